import { expect, it } from 'vitest';
import { CellGroup } from '../../../../src/store/replica/cells/cell-group.js';
import { Cells, NO_PARENT } from '../../../../src/store/replica/cells/cells.js';
import { Changes } from '../../../../src/store/replica/changes/changes.js';
import { EntryPool } from '../../../../src/store/replica/changes/entry-pool.js';
import { finishHash, HASHES, KeyIndex } from '../../../../src/store/replica/indexes/key-index.js';

const cellsOf = (group: CellGroup): Cells => new Cells(undefined, undefined, group);
const add = (cells: Cells, key: string): number => cells.create(1, cells.encode(key, NO_PARENT), NO_PARENT, 0);

it('a table of a group outgrows only tiny segments, and counts only the records that it has used', () => {
  const cells = cellsOf(new CellGroup(64, 64 << 20));
  for (let i = 1; i < 200; i++) add(cells, `key ${i}`);
  expect(cells.recordBytes).toBe(224 * 64);
  const [segment] = cells.records.words;
  for (let i = 200; i < 17_000; i++) add(cells, `key ${i}`);
  expect(cells.records.words[0] === segment).toBe(true);
  expect(cells.recordBytes).toBe(17_024 * 64);
});

it('a group with little memory allocates nothing ahead', () => {
  const cells = cellsOf(new CellGroup(64, 16 << 20));
  for (let i = 1; i < 200; i++) add(cells, `key ${i}`);
  expect(cells.recordBytes).toBe(512 * 64);
  expect(cells.records.words[0]!.byteLength).toBeLessThan(513 * 64);
});

it('indexes that split their tables in place find their own keys', () => {
  const group = new CellGroup(3, 0);
  const all = [cellsOf(group), cellsOf(group), cellsOf(group)];
  const created = Array.from({ length: 30_000 }, (_, i) => add(all[i % 3]!, `key ${i}`));
  expect(created.filter((cell, i) => all[i % 3]!.findKey(1, `key ${i}`) !== cell)).toEqual([]);
});

it('the pool keeps a limited number of arrays', () => {
  const pool = new EntryPool();
  const tables = new Set(Array.from({ length: 600 }, () => pool.take(1024)));
  for (const table of tables) pool.release(table);
  const reused = Array.from({ length: 600 }, () => pool.take(1024)).filter((table) => tables.has(table));
  expect(reused.length).toBe(512);
});

const indexOf = (hashOf: (cell: number) => number): KeyIndex =>
  new KeyIndex({ prefetch: () => undefined, hashOf }, true);

it('a growing index of a group keeps using all its tables', () => {
  const index = indexOf(finishHash);
  const tables = new Set<Int32Array>();
  for (let cell = 1; cell <= 30_000; cell++) {
    index.insert(finishHash(cell), cell);
    tables.add(index.table(finishHash(cell)));
  }
  expect([...tables].reduce((sum, table) => sum + table.byteLength, 0)).toBe(index.bytes);
  expect(index.bytes).toBeLessThan(8 * 30_000);
});

it.each([
  ['even hashes', -1, 0],
  ['hashes in two places', 0x803f_ffff, 0],
  ['a reservation that is too small', -1, 9000],
  ['a large reservation', -1, 2_000_000],
])('an index of a group lists its cells in the order of their hashes: %s', (_, mask, reserved) => {
  const hashOf = (cell: number): number => finishHash(cell) & mask;
  const index = indexOf(hashOf);
  for (let cell = 1; cell <= 30_000; cell++) {
    if (cell === 5000) index.reserve(reserved);
    index.insert(hashOf(cell), cell);
    if (cell % 3 === 0) index.remove(hashOf(cell / 3), cell / 3);
  }
  const listed: number[] = [];
  for (let from = 0; from < HASHES;) {
    const { cells, end } = index.range(from, 300);
    listed.push(...cells.map(({ hash }) => hash));
    from = end;
  }
  expect(listed.join()).toBe(
    Uint32Array.from({ length: 20_000 }, (_none, i) => hashOf(10_001 + i))
      .sort()
      .join(),
  );
});

function feedOf(pool: EntryPool): { changes: Changes; touch: (cell: number) => void } {
  const entries = new Uint32Array(100_001);
  const cells = {
    end: 1,
    feedEntry: (cell: number) => entries[cell]!,
    setFeedEntry: (cell: number, entry: number) => void (entries[cell] = entry),
  };
  const changes = new Changes(cells, pool);
  const touch = (cell: number): void => {
    cells.end = Math.max(cells.end, cell + 1);
    changes.touch(cell);
  };
  return { changes, touch };
}

it.each([50, 300, 1100])('a small feed of a group stays compact in steps of %i changes', (step) => {
  const { changes, touch } = feedOf(new EntryPool());
  for (let cell = 1; cell <= 16_000; cell++) {
    touch(cell);
    if (cell % step === 0) changes.seal();
  }
  expect(changes.bytes).toBeLessThan(4 * 16_000);
});

it('feeds that exchange their arrays keep their own cells, also beyond 16 bits', () => {
  const pool = new EntryPool();
  const feeds = [7, 128, 300, 1024, 90_000].map((step) => ({ step, ...feedOf(pool) }));
  for (let cell = 1; cell <= 100_000; cell++)
    for (const { changes, step, touch } of feeds) {
      touch(cell);
      if (cell % 4 === 0) touch(cell / 2);
      if (cell % step === 0) changes.seal();
    }
  for (const { changes } of feeds) {
    const visits = new Uint8Array(100_000);
    changes.scan(0, (cell, position) => void (visits[cell - 1]! += position === changes.positionOf(cell) ? 1 : 2));
    expect(new Set(visits)).toEqual(new Set([1]));
  }
});

it.each([252, 253, 256, 257, 261, 1000])('a new table keeps a first name of %i bytes', (length) => {
  for (const name of ['n'.repeat(length), 'é'.padEnd(length - 1, 'n')]) {
    const cells = new Cells();
    const parent = add(cells, 'parent');
    expect(cells.name(cells.create(1, cells.encode(name, parent), parent, 0))).toBe(name);
  }
});
