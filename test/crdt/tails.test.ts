import { expect, it } from 'vitest';
import { TailTable } from '../../src/crdt/memory/tail-table.js';
import { VersionVector } from '../../src/crdt/version-vector.js';

const ACTORS = 100;
const vectorAt = (dot) => new VersionVector(Array.from({ length: ACTORS }, () => dot));
const recordsAt = (dot) =>
  Array.from({ length: ACTORS }, (_, actor) => ({ slot: dot * ACTORS + actor, kind: actor, actor, dot }));

function tailsAt(...dots) {
  const table = new TailTable();
  for (const dot of dots) table.add(recordsAt(dot), []);
  return table;
}

it('one pass over a vector shows that it knows all long tails', () => {
  const table = tailsAt(1, 2, 3);
  let reads = 0;
  const get = (dots, at) => {
    if (at === '50') reads++;
    return dots[at];
  };
  const seen = new VersionVector(new Proxy(vectorAt(3).dots, { get }));
  for (const dot of [1, 2, 3]) expect(table.isKnownTo(table.of(dot * ACTORS), seen)).toBe(true);
  expect(reads).toBe(1);
});

it('a vector that knew all tails does not know a later one', () => {
  const [table, seen] = [tailsAt(1), vectorAt(1)];
  expect(table.isKnownTo(table.of(ACTORS), seen)).toBe(true);
  table.add(recordsAt(2), []);
  expect([1, 2].map((dot) => table.isKnownTo(table.of(dot * ACTORS), seen))).toEqual([true, false]);
});

it.each([
  ['set', (seen) => seen.set(7, 1)],
  ['meet', (seen) => seen.meet(vectorAt(1))],
  ['assign', (seen) => seen.assign(vectorAt(1))],
  ['clear', (seen) => seen.clear()],
])('a vector that %s has lowered no longer knows a tail', (_, lower) => {
  const [table, seen] = [tailsAt(2), vectorAt(2)];
  expect(table.isKnownTo(table.of(2 * ACTORS), seen)).toBe(true);
  lower(seen);
  expect(table.isKnownTo(table.of(2 * ACTORS), seen)).toBe(false);
});
