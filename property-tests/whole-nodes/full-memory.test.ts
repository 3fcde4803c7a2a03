/** If the live data fits, regions converge after a cut and accept writes, although the transfer does not fit beside it. */
import { describe, expect, it } from 'vitest';
import type { Store } from '../../src/store/api/store.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { checkRecovery } from './recovery.js';
import { converge, settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();
const KEYS = 1200;
const VALUE_BYTES = 30_000;
const valueOf = (day: number) => new Uint8Array(VALUE_BYTES).fill(day);

async function run(hasDisks: boolean, scenario: (world: World) => Promise<void>) {
  const roomBytes = 1.3 * KEYS * VALUE_BYTES;
  const plan = { partitions: 1, regions: ['eu', 'us'], nodes: 2, networkMs: 10, skewMs: 0, roomBytes, hasDisks };
  const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan, scenario });
  expect(failure?.message).toBeUndefined();
}

function at<T>(world: World, name: string, work: (store: Store) => T): Promise<T> {
  const process = world.processes.get(name)!;
  return world.loop.call(process, () => work(process.node!.store));
}

async function forAllKeys(world: World, name: string, write: (store: Store, i: number) => unknown) {
  for (let from = 0; from < KEYS; from += 50) {
    await at(world, name, (store) => Array.from({ length: 50 }, (_, i) => write(store, from + i)));
    await world.loop.pass(100);
  }
}

async function cut(world: World) {
  strike(world, 'region cut', world.running[0]!, 1e9);
  await world.loop.pass(10_000);
}

async function recover(world: World) {
  world.network.cuts.clear();
  await settle(world);
  await checkRecovery(world);
  await converge(world);
}

/** Each writes the data of a day, in place of that of the day before. */
const DAYS: Record<string, (store: Store, i: number, day: number) => unknown> = {
  'replaces its keys': (store, i, day) => [
    store.delete(`k/${day - 1}/${i}`),
    store.register(`k/${day}/${i}`).set(valueOf(day)),
  ],
  'overwrites its values': (store, i, day) => store.register(`k/${i}`).set(valueOf(day)),
  'turns its logs over': (store, i, day) => store.log(`k/${i}`, { cap: 1 }).append(valueOf(day)),
  'moves its values to older keys': (store, i, day) =>
    [i, KEYS - 1 - i].map((n) =>
      store.register(`k/${n}`).set(n < KEYS / 2 === (day === 2) ? [valueOf(day), valueOf(day)] : 0),
    ),
  'replaces its maps': (store, i, day) => [
    store.delete(`k/${day - 1}/${i}`),
    store.map(`k/${day}/${i}`).set('f', valueOf(day)),
  ],
  'replaces its logs': (store, i, day) => [
    store.delete(`k/${day - 1}/${i}`),
    store.log(`k/${day}/${i}`).append(valueOf(day)),
  ],
};

describe('well-filled regions after a cut', () => {
  it.each([
    ...Object.keys(DAYS).map((kind) => [kind, false] as const),
    ['replaces its logs', true] as const,
    ['turns its logs over', true] as const,
  ])('converge if one %s, and clients never miss a key (disks: %s)', (kind, hasDisks) =>
    run(hasDisks, async (world) => {
      await forAllKeys(world, 'us-2', (store, i) => DAYS[kind]!(store, i, 1));
      await converge(world);
      await cut(world);
      await forAllKeys(world, 'us-2', (store, i) => DAYS[kind]!(store, i, 2));
      await at(world, 'eu-1', (store) => store.register('own').set('kept'));
      const eu = world.processes.get('eu-1')!;
      const shown = new Set<number>();
      world.runIn(eu, async () => {
        for (; ; await world.loop.pass(100))
          shown.add(eu.node!.isReady ? eu.node!.store.keys('k/', { limit: 2 * KEYS }).length : 0);
      });
      await recover(world);
      expect(await at(world, 'us-2', (store) => store.register('own').get())).toBe('kept');
      expect([...shown]).toEqual([KEYS]);
      if (!hasDisks) return;
      strike(world, 'kill', eu, 100);
      await recover(world);
    }),
  );

  it('keep their old state without room on any disk, and name the remedy', () =>
    run(false, async (world) => {
      const eu = world.processes.get('eu-1')!;
      await forAllKeys(world, 'us-2', (store, i) => DAYS['replaces its keys']!(store, i, 1));
      await converge(world);
      await cut(world);
      await forAllKeys(world, 'us-2', (store, i) => DAYS['replaces its keys']!(store, i, 2));
      world.files.faults.set(eu.name, { kind: 'full', since: world.loop.now });
      world.network.cuts.clear();
      await world.loop.pass(40_000);
      expect(await at(world, eu.name, (store) => store.keys('k/1/', { limit: 2 * KEYS }))).toHaveLength(KEYS);
      expect(await at(world, eu.name, () => eu.node!.status().problems.join())).toMatch(/ENOSPC.*TMPDIR/);
      world.files.faults.clear();
      await recover(world);
    }));

  it.each(['register', 'map'])('free their expired sessions, but not one that the other has extended: %s', (type) =>
    run(false, async (world) => {
      const login = (store: Store, key: string) => {
        if (type === 'map') store.map(key).set('f', valueOf(1));
        else store.register(key).set(valueOf(1));
        store.expire(key, 40_000);
      };
      await at(world, 'eu-1', (store) => login(store, 'k/extended'));
      await converge(world);
      await cut(world);
      await at(world, 'us-2', (store) => store.expire('k/extended', 3_600_000));
      for (const name of ['eu-1', 'us-2']) await forAllKeys(world, name, (store, i) => login(store, `k/${name}/${i}`));
      await recover(world);
      expect(await at(world, 'eu-1', (store) => store.keys('k/'))).toEqual(['k/extended']);
    }),
  );
});
