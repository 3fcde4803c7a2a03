/** A split that begins in the middle of other work ends without an operator. */
import { expect, it } from 'vitest';
import { HEADER_BYTES } from '../../src/node/storage/records.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { folderOf, type Inode } from './environment/file-system.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { checkRecovery } from './recovery.js';
import { settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();
const CLUSTER: Partial<Plan> = {
  regions: ['eu', 'us'],
  partitions: 1,
  copies: 1,
  hasDisks: true,
  isUnattended: true,
  fsync: '1s',
  networkMs: 10,
  diskMs: 1,
  skewMs: 0,
  roomBytes: AMPLE_BYTES,
};

async function failureOf(nodes: number, scenario: (world: World) => Promise<void>): Promise<string | undefined> {
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan: { ...CLUSTER, nodes }, scenario }))?.message;
}

function beginSplit(world: World): void {
  Object.assign(world.plan, { partitions: 2 });
  world.faults.push('split');
}

/** Keeps the header and the empty checkpoint. */
function eraseWrites(journal: Inode): void {
  const endOfRecord = (at: number): number => at + HEADER_BYTES + journal.bytes.readUInt32LE(at);
  journal.resize(endOfRecord(endOfRecord(0)));
  journal.sync();
}

it.each([2, 3])('a failover that was ordered before the split ends after it, with %d nodes', async (nodes) => {
  const scenario = async (world: World): Promise<void> => {
    const us = world.processes.get('us-2')!;
    await world.loop.pass(3_000);
    world.network.cuts.add([world.namesIn('eu'), ['us-2']]);
    await world.loop.call(us, () => us.node!.parts.primaries.region.order('eu', 'us', ['eu']));
    await world.loop.pass(2_000);
    beginSplit(world);
    strike(world, 'all killed', us, 0);
    await world.loop.pass(30_000);
    world.network.cuts.clear();
    await settle(world);
    await checkRecovery(world);
    expect(world.running.map(({ node }) => node!.parts.primaries.status.primaryRegion)).toEqual(
      Array(nodes).fill('us'),
    );
  };
  expect(await failureOf(nodes, scenario)).toBeUndefined();
});

it.each([2, 3])('%d nodes that were confirmed as a cluster but have no data get their partitions', async (nodes) => {
  const scenario = async (world: World): Promise<void> => {
    await world.loop.pass(1_000);
    for (const one of world.running) {
      world.kill(one, /* losesPower */ true);
      // On a slow disk, the member file can be saved before the first write is.
      const { entries } = world.files.get(folderOf(one.name));
      for (const [name, file] of entries) if (name.endsWith('.journal')) eraseWrites(file);
    }
    beginSplit(world);
    await settle(world);
    await checkRecovery(world);
  };
  expect(await failureOf(nodes, scenario)).toBeUndefined();
});
