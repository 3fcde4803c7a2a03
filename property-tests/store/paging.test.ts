/** Packing must be invisible: a cluster that packs at every safe point behaves like one that never packs. */
import { expect, it } from 'vitest';
import type { Engine } from '../../src/store/engine.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { Random } from '../../src/testing/random.js';
import { expectEqual } from '../../test/expect-equal.js';
import { store } from '../../test/store/a-store.js';
import { Lab } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';

const NEVER_PACKS = 1e9;
const KEYS = 6;
/** Around the limits of inline names, packed tails and packed values. */
const LENGTHS = [0, 1, 2, 3, 27, 28, 29, 53, 54, 55, 56, 72, 73, 300, 9000];

function write(db: Engine, random: Random): void {
  const key = random.below(KEYS);
  const n = random.below(key === 0 ? 200 : 15);
  const name = `${n}`.padEnd(LENGTHS[n % LENGTHS.length]!, 'n');
  const value = random.pick([n, { n }, `${random.below(1e9)}`.padEnd(random.pick(LENGTHS), 'v')]);
  const [map, set, sorted] = [db.map(`map ${key}`), db.set(`set ${key}`), db.sorted(`sorted ${key}`)];
  const [list, stream] = [db.list(`list ${key}`), db.stream(`stream ${key}`)];
  random.pick<() => unknown>([
    () => map.set(name, value),
    () => map.assign({ [name]: value, other: n }),
    () => map.increment(`count ${n}`, n + 1),
    () => map.delete(name),
    () => set.add(name),
    () => set.delete(name),
    () => sorted.set(name, random.below(9) / 3),
    () => sorted.increment(name, 0.1),
    () => sorted.delete(name),
    () => list.append(value),
    () => list.prepend(value),
    () => list.range(n, n + 1).forEach(({ id }) => list.delete(id)),
    () => stream.append(value),
    () => stream.trim(n + 5),
    () => db.collection('documents').set(`${n}`, { value, n, key }),
    () => n === 0 && db.delete(`${random.pick(['map', 'set', 'sorted', 'list'])} ${key}`),
  ])();
}

function read(db: Pick<Engine, 'map' | 'set' | 'sorted' | 'list' | 'stream'>, key: number): unknown {
  return [
    db.map(`map ${key}`).entries(),
    db.set(`set ${key}`).values(),
    db.sorted(`sorted ${key}`).range(0, 1000),
    db.list(`list ${key}`).values(),
    db.stream(`stream ${key}`).last(1000),
  ];
}

function fixBudget({ replica }: Engine, pages: number): void {
  replica.pager.setLeastBudget(pages);
  replica.pager.step(0, 0);
}

function restarted(db: Engine, budget: number): Engine {
  const copy = store('copy');
  fixBudget(copy, budget);
  const writer = new JournalWriter(db.replica, { sliceCells: 50 });
  const reader = new JournalReader(copy.replica);
  for (let message = writer.next(0); message !== undefined; message = writer.next(0))
    if (message.length > 0) reader.read(message);
  return copy;
}

function run(seed: number, budget: number) {
  const random = Random.seeded(seed);
  const lab = new Lab();
  const [a, b] = [lab.start('a', { sliceCells: 40 }), lab.start('b', { sliceCells: 40 })];
  const stores = [a.store, b.store];
  for (const db of stores) fixBudget(db, budget);
  lab.link(a, b);
  lab.run(500);
  const seen: unknown[] = [];
  for (let round = 0; round < 30; round++) {
    const db = random.pick(stores);
    const snapshot = db.snapshot();
    if (round % 10 === 3) lab.cut(a, b);
    if (round % 10 === 7) lab.link(a, b);
    for (let i = 0; i < 80; i++) write(random.pick(stores), random);
    const undone = (): void => {
      for (let i = 0; i < 10; i++) write(db, random);
      throw new Error('undone');
    };
    expect(() => db.transaction(undone)).toThrow('undone');
    seen.push(read(db, random.below(KEYS)), read(snapshot, random.below(KEYS)));
    snapshot.close();
    db.replica.orderTrees.releaseIdle();
    lab.run(random.pick([10, 1200]), 50);
  }
  lab.run(5000, 50);
  const digests = [...stores, restarted(a.store, budget)].map((db) => db.digest());
  return { seen, digests, packedCells: a.store.replica.pager.packedCells };
}

it.each(seeds(extent(1, 60)))('packing changes no answer and no state, with seed %i', (seed) => {
  const [packed, plain] = [run(seed, seed % 3), run(seed, NEVER_PACKS)];
  expect(packed.packedCells).toBeGreaterThan(500);
  expect(plain.packedCells).toBe(0);
  expectEqual(packed.seen, plain.seen);
  expect(new Set([...packed.digests, ...plain.digests]).size).toBe(1);
});
