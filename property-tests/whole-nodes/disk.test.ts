/** What a lone node has confirmed with `durable: 'disk'` survives the ways in which a disk can fail. */
import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { AMPLE_BYTES, LONE } from './plan.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();
const NODE = 'eu-1';

async function failureOf(scenario: (world: World) => Promise<void>): Promise<string | undefined> {
  const plan = { ...LONE, partitions: 1, fsync: 'always', roomBytes: AMPLE_BYTES } as const;
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message;
}

function pay(world: World, key: string, isDurable: boolean): Promise<void> {
  const process = world.processes.get(NODE)!;
  return world.loop.call(process, async () => {
    process.node!.store.register(key).set('paid'.padEnd(2000));
    if (isDurable) await process.node!.durable('disk');
  });
}

async function restart(world: World, losesPower: boolean): Promise<void> {
  world.kill(world.processes.get(NODE)!, losesPower);
  world.files.faults.clear();
  world.start(NODE);
  await world.eventually('starts', () => (world.processes.get(NODE)!.isReady === true ? undefined : NODE));
}

function expectPaid(world: World, key: string): void {
  const process = world.processes.get(NODE)!;
  expect(world.loop.inspect(process, () => process.node!.store.register(key).get())).toMatch('paid');
}

it('a new data folder survives a loss of power', async () => {
  const failure = await failureOf(async (world) => {
    await pay(world, 'first', true);
    await restart(world, true);
    expectPaid(world, 'first');
  });
  expect(failure).toBeUndefined();
});

it('a restart does not build on pages that a failed sync has left in the cache', async () => {
  const failure = await failureOf(async (world) => {
    await pay(world, 'first', true);
    world.files.faults.set(NODE, { kind: 'lossy', since: world.loop.now });
    await pay(world, 'unconfirmed', false);
    await world.loop.pass(1_000);
    await restart(world, false);
    await pay(world, 'second', true);
    await restart(world, true);
    for (const key of ['first', 'second']) expectPaid(world, key);
  });
  expect(failure).toBeUndefined();
});

it('a loss of power during the start after a crash does not erase the uses of rights', async () => {
  const plan = { ...LONE, partitions: 1, fsync: '1s', diskMs: 4, diskRate: 40, roomBytes: AMPLE_BYTES } as const;
  async function scenario(world: World): Promise<void> {
    const atNode = (work) => {
      const process = world.processes.get(NODE)!;
      return world.loop.call(process, () => work(process.node!.store.bounded('stock', { min: 0 })));
    };
    await Promise.all(Array.from({ length: 40 }, (_, i) => pay(world, `slow to read ${i}`, true)));
    await atNode((stock) => stock.increment(20));
    await world.loop.pass(5_000);
    await atNode((stock) => stock.decrement(18));
    world.kill(world.processes.get(NODE)!, false);
    world.start(NODE);
    await world.loop.pass(1_000);
    await restart(world, true);
    await world.loop.pass(5_000);
    expect(await atNode((stock) => stock.value() - stock.lost().down)).toBeLessThanOrEqual(2);
  }
  for (const seed of [1, 2, 3])
    expect((await runNodeSeed(seed, newStatistics(), { lines: 0, program, plan, scenario }))?.message).toBeUndefined();
});
