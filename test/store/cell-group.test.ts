import { expect, it } from 'vitest';
import { CellGroup } from '../../src/store/cell-group.js';
import { Cells, NO_PARENT } from '../../src/store/cells.js';
import { EntryPool } from '../../src/store/entry-pool.js';

const cellsOf = (group: CellGroup): Cells => new Cells(undefined, undefined, group);
const add = (cells: Cells, key: string): number => cells.create(1, cells.encode(key, NO_PARENT), NO_PARENT, 0);

it('a table of a group outgrows only tiny segments, and counts only the records that it has used', () => {
  const cells = cellsOf(new CellGroup(64, 64 << 20));
  for (let i = 1; i < 200; i++) add(cells, `key ${i}`);
  expect(cells.recordBytes).toBe(200 * 64);
  const [segment] = cells.records.words;
  for (let i = 200; i < 17_000; i++) add(cells, `key ${i}`);
  expect(cells.records.words[0] === segment).toBe(true);
  expect(cells.recordBytes).toBe(17_000 * 64);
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
