import { expect, it, vi } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import type { Engine } from '../../../../src/store/engine.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../a-store.js';

const KEYS = 4000;
const BUDGET = 64;
const FIELDS = Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`field${i}`, `value-of-${i}`]));

const SHAPES: Record<string, (db: Engine, key: string) => void> = {
  maps: (db, key) => db.map(key).assign(FIELDS),
  sets: (db, key) => Object.keys(FIELDS).forEach((name) => db.set(key).add(name)),
  'sorted sets': (db, key) => Object.keys(FIELDS).forEach((name, i) => db.sorted(key).set(name, i)),
  lists: (db, key) => Object.keys(FIELDS).forEach((name) => db.list(key).append(name)),
};

function filled(shape = 'maps', budget = BUDGET): Engine {
  const db = store();
  db.replica.pager.setLeastBudget(budget);
  db.replica.rows.policy.minFields = Infinity;
  for (let i = 0; i < KEYS; i++) {
    SHAPES[shape]!(db, `key ${i}`);
    db.replica.orderTrees.releaseIdle();
  }
  return db;
}

function readAll(db: Engine, times: number): void {
  for (let i = 0; i < times * KEYS; i++)
    if (db.map(`key ${i % KEYS}`).get('field3') !== 'value-of-3') throw new Error(`key ${i % KEYS} is wrong`);
}

const packedShare = ({ replica }: Engine): number => replica.pager.packedCells / replica.cells.count;

it.each(extent(['maps'], Object.keys(SHAPES)))('idle %s take less memory', (shape) => {
  expect(filled(shape).bytes).toBeLessThan(0.6 * filled(shape, 1e9).bytes);
});

itAtSize('new keys and scans for flags unpack nothing', () => {
  const db = filled();
  const load = vi.spyOn(db.replica.pager, 'load');
  for (let i = 0; i < 70_000; i++) {
    db.counter(`counter ${i}`).increment();
    if (i % 1000 === 0) db.replica.changes.seal();
  }
  db.replica.cells.forEach((cell) => db.replica.cells.flags(cell));
  expect(load).toHaveBeenCalledTimes(0);
});

it('a scan leaves the cells packed, repeated use unpacks them, and time packs them again', () => {
  const db = filled();
  const { pager, cells } = db.replica;
  const { recordBytes } = cells;
  const digest = db.digest();
  expect(packedShare(db)).toBeGreaterThan(0.9);
  readAll(db, 4);
  expect(packedShare(db)).toBeLessThan(0.1);
  for (let now = 0; now < 1_000_000; now += 1000) pager.step(now, Number.POSITIVE_INFINITY);
  expect(packedShare(db)).toBeGreaterThan(0.9);
  expect(cells.recordBytes).toBeLessThanOrEqual(2 * recordBytes);
  expect(db.digest()).toBe(digest);
  readAll(db, 1);
});

itAtSize('neither reads nor deletions unpack more than the limit', () => {
  const db = filled();
  const { recordBytes } = db.replica.cells;
  db.replica.pager.step(0, 0);
  readAll(db, 4);
  for (let i = 0; i < KEYS; i++) db.delete(`key ${i}`);
  const { ghosts, vv, cells } = db.replica;
  while (ghosts.count > 0) ghosts.collect(vv, vv, 256);
  expect(cells).toMatchObject({ count: 0, recordBytes });
  expect(cells.reusableBytes).toBeLessThanOrEqual(recordBytes);
  for (let i = 0; i < KEYS; i++) SHAPES['maps']!(db, `key ${i}`);
  readAll(db, 1);
});

it('later generations of documents lie as close together as the first, and long-lived ones pin no pages', () => {
  const db = store();
  const { cells, containers, ghosts, rows, vv } = db.replica;
  rows.policy.minFields = Infinity;
  const KEPT = 500;
  const endings: number[][] = [];
  for (let i = 0; i < 8 * KEPT; i++) {
    db.map(`call ${i}`).assign(FIELDS);
    (endings[i + 20 + ((i * 7919) % 100)] ??= []).push(i);
    for (const ended of endings[i] ?? []) db.map(`call ${ended}`).assign({ talk: 1, price: 2, cause: 3 });
    if (i % 8 === 0) db.increment(`account ${i}`);
    if (i >= KEPT) db.delete(`call ${i - KEPT}`);
    if (i % 3 === 0) ghosts.collect(vv, vv);
  }
  let pages = 0;
  for (let i = 7 * KEPT; i < 8 * KEPT; i++)
    pages += new Set(Array.from(containers.children(cells.cellsOfKey(`call ${i}`)[0]!), (cell) => cell >>> 5)).size;
  expect(pages / KEPT).toBeLessThan(2.6);
  expect(cells.end).toBeLessThan(1.3 * cells.count);
});
