import { deepStrictEqual } from 'node:assert';
import { expect, it } from 'vitest';
import { Cells } from '../../../../src/store/replica/cells/cells.js';
import { Random } from '../../../../src/testing/random.js';
import { OrderTrees } from '../../../../src/store/replica/indexes/order-trees.js';
import { itAtSize } from '../../../at-size.js';

interface Entry {
  readonly cell: number;
  readonly name: string;
  readonly score: number;
}

const PARENT = 1;

function bytewise(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** The number of scores below the bound, without and with those that equal it. */
function countsBelow(scores: Float64Array, bound: number): [number, number] {
  let [below, equal] = [0, 0];
  for (let i = 0; i < scores.length; i++) {
    if ((scores[i] as number) < bound) below++;
    else if (scores[i] === bound) equal++;
  }
  return [below, below + equal];
}

/** Members in an order tree, and the same members as a list that is sorted for each read. */
class World {
  readonly cells = new Cells();
  readonly orders = new OrderTrees(this.cells);
  readonly known = new Map<number, Entry>();

  constructor() {
    this.cells.create(9, this.cells.encode('root', 0), 0, 0);
  }

  file(name: string, score: number | undefined): void {
    const length = this.cells.encode(name, PARENT);
    const cell = this.cells.find(9, length, PARENT) || this.cells.create(9, length, PARENT, 0);
    this.orders.update(PARENT, cell, score);
    if (score === undefined) this.known.delete(cell);
    else this.known.set(cell, { cell, name, score });
  }

  sorted(): Entry[] {
    return [...this.known.values()].sort((a, b) => a.score - b.score || bytewise(a.name, b.name));
  }

  ranged(from: number, to: number): [number, number][] {
    const found: [number, number][] = [];
    this.orders.treeOf(PARENT)?.range(from, to, (cell, score) => {
      found.push([cell, score]);
    });
    return found;
  }

  /** Compares results of the tree with the expected ones. */
  check(random: Random): void {
    const sorted = this.sorted();
    const scores = new Float64Array(sorted.map(({ score }) => score));
    const order = this.orders.treeOf(PARENT);
    const looks: [unknown, unknown][] = [
      [this.ranged(0, Number.MAX_SAFE_INTEGER), sorted.map(({ cell, score }) => [cell, score])],
      [order?.size ?? 0, sorted.length],
    ];
    for (let i = 0; i < 20 && sorted.length > 0; i++) {
      const at = random.below(sorted.length);
      const { cell, score } = sorted[at] as Entry;
      const to = at + random.below(700);
      looks.push([order?.rank(cell), at]);
      looks.push([this.ranged(at, to), sorted.slice(at, to).map((entry) => [entry.cell, entry.score])]);
      for (const bound of [score, score + 0.5]) {
        looks.push([[order?.countBelow(bound, false), order?.countBelow(bound, true)], countsBelow(scores, bound)]);
      }
    }
    // `toEqual` is slow for long lists.
    for (const [found, expected] of looks) deepStrictEqual(found, expected);
  }
}

it.each([
  ['few scores', 3],
  ['some', 700],
  ['many', 1_000_000],
])('keeps members in order while they come, change and go: %s', (_name, scores) => {
  const random = Random.seeded(scores);
  const world = new World();
  for (let round = 0; round < 12; round++) {
    // The tree grows, shrinks, and is empty in the end.
    const leaving = round < 6 ? 20 : 70;
    for (let i = 0; i < 1500; i++) {
      const name = `${random.chance(50) ? 'm' : 'a name that is longer than what fits a record, '}${random.below(4000)}`;
      world.file(name, random.chance(leaving) ? undefined : random.below(scores) - scores / 2);
    }
    world.check(random);
  }
  for (const { name } of world.sorted()) world.file(name, undefined);
  expect([world.orders.treeOf(PARENT), world.orders.bytes]).toEqual([undefined, 256 << 10]);
});

itAtSize.each([
  ['rising', (i: number) => i],
  ['falling', (i: number) => -i],
  ['without a pattern', (i: number) => (i * 7919) % 10_007],
  ['often equal', (i: number) => (i * 7919) % 97],
])('keeps so many in order that leaves have floors above them, which go again: %s', (_name, scoreOf) => {
  const random = Random.seeded(5);
  const world = new World();
  const known = 30_000;
  for (let i = 0; i < known; i++) world.file(`m${i}`, scoreOf(i));
  const bytes = world.orders.bytes;
  world.check(random);
  for (let i = 0; i < known; i += 3) world.file(`m${i}`, scoreOf((i * 31) % known) + 0.25);
  world.check(random);
  // Leaves become empty between full ones, and entries move there from the end.
  const sorted = world.sorted();
  for (let rank = 0; rank < known; rank++) if (rank % 400 < 150) world.file((sorted[rank] as Entry).name, undefined);
  world.check(random);
  for (const { name, score } of sorted.toReversed()) world.file(name, score);
  world.check(random);
  for (let i = 0; i < known; i++) if (i % 50 !== 0) world.file(`m${(i * 7) % known}`, undefined);
  world.check(random);
  for (let i = 0; i < known; i++) world.file(`m${i}`, scoreOf(i));
  world.check(random);
  // Freed space must have been reused.
  expect(world.orders.bytes).toBeLessThanOrEqual(bytes * 2);
});

it('members with equal scores are ordered by the bytes of their names', () => {
  const world = new World();
  const names = ['', 'a', 'a\u0000', 'a\u0000b', 'ab', 'abc', 'abcd', 'abcde', 'b', 'é', 'ｚ', '🦆', 'x'.repeat(40)];
  for (const name of names.toReversed()) world.file(name, 0);
  const shown = world.ranged(0, names.length).map(([cell]) => world.cells.name(cell));
  expect(shown).toEqual(names.toSorted(bytewise));
});

it('the bookmark of a member is removed with the member', () => {
  const world = new World();
  for (const name of ['a', 'b', 'c']) world.file(name, 0);
  const [, reader = 0] = world.sorted().map(({ cell }) => cell);
  const order = world.orders.treeOf(PARENT);
  Object.assign(order?.bookmark(reader) ?? {}, { rank: 3 });
  world.file('b', undefined);
  world.file('b', 0);
  expect(order?.bookmark(reader).rank).toBe(0);
});
