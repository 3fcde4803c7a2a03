/**
 * A bounded counter whose tombstones lose their names must behave as one that keeps them. The model: each write has the
 * generation that its node knew, and a node shows the sum of the writes that it has in its latest generation.
 */
import { expect, it } from 'vitest';
import { finish } from '../../src/base/steps.js';
import { accessOf } from '../../src/store/api/store.js';
import { Traces } from '../../src/store/features/erasure/traces.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { Random } from '../../src/testing/random.js';
import { code } from '../../test/error-code.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';

const KEY = 'credit';

function backUp({ store }: LabNode): Uint8Array[] {
  const writer = new JournalWriter(store.replica, { isBackup: true });
  const messages: Uint8Array[] = [];
  while (!writer.isComplete) messages.push(writer.next(0)!.slice());
  writer.close();
  return messages.filter(({ length }) => length > 0);
}

function purge({ store }: LabNode): void {
  // The search waits for a large frame that is partly merged.
  store.replica.finishMerging();
  finish(new Traces(accessOf(store), store.ids).find(false));
}

/** Returns how often a node was seen without any cell of a deleted counter. */
function play(seed: number): number {
  const [random, lab] = [Random.seeded(seed), new Lab()];
  // Without room for ghosts, a node drops them while a member is away, which then needs a full frame.
  const options = { newcomerMs: 0, maxGhosts: random.pick([0, 1e6]), sliceCells: random.pick([1, 2000]) };
  const nodes = ['us', 'eu', 'ap'].map((name) => lab.start(name, options));
  const relink = (a: LabNode): void => {
    for (const b of nodes.filter((other) => other !== a)) {
      lab.cut(a, b);
      lab.link(a, b);
    }
  };
  for (const node of nodes) node.store.rights.assignInitialRights();
  nodes.forEach(relink);
  lab.run(3000, 50);
  for (const { store } of nodes) expect(accessOf(store).gate.tryUse(9)).toBe(true);
  const writes: { actor: string; dot: number; generation: number; amount: number }[] = [];
  const backups: Uint8Array[][] = [];
  const knownAt = ({ store }: LabNode) => writes.filter(({ actor, dot }) => (store.vv()[actor] ?? 0) >= dot);
  const generationAt = (node: LabNode) => Math.max(0, ...knownAt(node).map(({ generation }) => generation));
  let nameless = 0;
  const check = (node: LabNode): void => {
    node.store.replica.finishMerging();
    const generation = generationAt(node);
    const value = knownAt(node).reduce((sum, one) => sum + (one.generation === generation ? one.amount : 0), 0);
    expect(node.store.bounded(KEY, { min: 0 }).value(), `seed ${seed}`).toBe(value);
    expect(value).toBeGreaterThanOrEqual(0);
    nameless += Number(generation > 0 && node.store.replica.cells.cellsOfKey(KEY).length === 0);
  };
  for (let step = 0; step < 80; step++) {
    const node = random.pick(nodes);
    const { store } = node;
    const [counter, generation, dot] = [store.bounded(KEY, { min: 0 }), generationAt(node), store.dot];
    const note = (amount: number, next = generation) =>
      writes.push({ actor: `${store.replica.node}@1`, dot: store.dot, generation: next, amount });
    const n = random.between(1, 9);
    random.pick<() => unknown>([
      () => (counter.increment(n), note(n)),
      () => code(() => store.transaction(() => counter.decrement(n))) ?? note(-n),
      () => (counter.forceDelete(), store.dot > dot && note(0, generation + 1)),
      () => (counter.forceDelete(), store.dot > dot && note(0, generation + 1)),
      () => nodes.forEach((one) => (purge(one), lab.run(50))),
      () => (purge(node), lab.run(random.pick([50, 3000, 8000]), 50)),
      () => lab.run(random.pick([10, 3000]), 50),
      () => nodes.filter((other) => other !== node).forEach((other) => lab.cut(node, other)),
      () => relink(node),
      () => backups.push(backUp(node)),
      () => {
        const reader = new JournalReader(store.replica, { isBackup: true });
        for (const message of backups.length > 0 ? random.pick(backups) : []) reader.read(message);
      },
    ])();
    nodes.forEach(check);
  }
  nodes.forEach(relink);
  lab.run(10_000, 50);
  nodes.forEach(check);
  for (const node of nodes)
    expect([knownAt(node).length, node.store.digest()]).toEqual([writes.length, nodes[0].store.digest()]);
  return nameless;
}

it('a deleted bounded counter that has lost its name stays deleted, and begins anew', { timeout: 1_800_000 }, () => {
  expect(seeds(extent(25, 1000)).reduce((sum, seed) => sum + play(seed), 0)).toBeGreaterThan(100);
});
