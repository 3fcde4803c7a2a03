import { expect, it } from 'vitest';
import { SMALL_ELEMENT_BYTES } from '../../src/base/limits.js';
import { positionBetween } from '../../src/crdt/containers/list-position.js';
import { Random } from '../../src/testing/random.js';

/** Inserts elements where `choose` says, given their number. Returns the positions in the order of the list. */
function positionsAfter(insertions: number, choose: (length: number, i: number) => number, marks = Random.seeded(1)) {
  const positions: string[] = [];
  for (let i = 0; i < insertions; i++) {
    const at = choose(positions.length, i);
    positions.splice(at, 0, positionBetween(positions[at - 1], positions[at], marks.below(2 ** 31)));
  }
  return positions;
}

const longest = (positions: readonly string[]): number => Math.max(...positions.map(({ length }) => length));

it.each(Array.from({ length: 20 }, (_, seed) => seed))('positions keep the order of random insertions (%i)', (seed) => {
  const random = Random.seeded(seed);
  const positions = positionsAfter(1000, (length) => random.below(length + 1));
  expect(positions.toSorted()).toEqual(positions);
  expect(new Set(positions).size).toBe(1000);
});

it('elements can be inserted between concurrent ones, whose numbers are equal', () => {
  const [a, b] = [1, 2].map((mark) => positionBetween(undefined, undefined, mark)) as [string, string];
  const between = positionBetween(a, b, 0);
  expect([a, positionBetween(a, between, 5), between, positionBetween(between, b, 0), b].toSorted()).toEqual([
    a,
    positionBetween(a, between, 5),
    between,
    positionBetween(between, b, 0),
    b,
  ]);
});

it('positions stay short at the ends of a list, and after the same or the last element', () => {
  expect(longest(positionsAfter(1000, (length, i) => (i % 2 === 0 ? 0 : length)))).toBe(16);
  expect(longest(positionsAfter(1000, (length) => Math.min(1, length)))).toBe(32);
  expect(longest(positionsAfter(1000, (length) => Math.max(0, length - 1)))).toBe(32);
});

it('a few thousand elements fit between the two that were inserted last', () => {
  let [before, after] = [positionBetween(undefined, undefined, 1), positionBetween(undefined, undefined, 2)];
  for (let i = 0; i < 4000; i++) {
    const between = positionBetween(before, after, i);
    expect(before < between && between < after).toBe(true);
    if (i % 2 === 0) before = between;
    else after = between;
  }
  expect(longest([before, after])).toBeLessThanOrEqual(SMALL_ELEMENT_BYTES);
});
