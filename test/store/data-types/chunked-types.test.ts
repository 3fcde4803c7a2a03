/** Logs and windows keep their items in chunks outside the heap (src/crdt/memory/chunk-pool.ts). */
import { expect, it } from 'vitest';
import { replicate } from '../../../property-tests/store/exchange.js';
import { finish } from '../../../src/base/steps.js';
import { DigestWalk } from '../../../src/store/replica/digests/digest-walk.js';
import { cellDigest, cellDigestInSteps } from '../../../src/store/replica/digests/digest.js';
import { DigestRun } from '../../../src/store/replica/digests/exact-digest.js';
import { Engine } from '../../../src/store/engine.js';
import { itAtSize } from '../../at-size.js';

const NOW = 1_700_000_000_000;
const store = (node = 'a') => new Engine({ node, incarnation: 1, clock: () => NOW });
const FILL = {
  log(db: Engine, key: string, count: number) {
    for (let i = 0; i < count; i++) db.log(key, { cap: 10_000 }).append(i);
  },
  window(db: Engine, key: string, count: number) {
    for (let i = count; i > 0; i--) db.window(key, { bucket: 1000 }).add(1, NOW - 1000 * i);
  },
};
const TYPES = ['log', 'window'] as const;

itAtSize.each([
  ['log', 25],
  ['window', 4],
] as const)('an item of a %s counts as data, with less than %i bytes', (type, limit) => {
  const db = store();
  const before = db.replica.bytes;
  for (let i = 0; i < 20; i++) FILL[type](db, `k${i}`, 5000);
  const bytes = (db.replica.bytes - db.replica.slots.freeBytes - before) / 100_000;
  // `maxmemory` cannot evict them, so they must not displace other keys.
  expect(db.eviction.dataBytes - store().eviction.dataBytes).toBeLessThan(10_000);
  expect(bytes).toBeGreaterThan(2);
  expect(bytes).toBeLessThan(limit);
});

it('objects with the same fields share them, also when regions have different templates', () => {
  const [us, eu] = [store('us'), store('eu')];
  const calls = Array.from({ length: 2000 }, (_, i) => ({
    caller: `+1555${1e6 + i}`,
    outcome: 'answered by an agent',
  }));
  for (const [at, call] of calls.entries()) (at % 2 === 0 ? us : eu).log('k', { cap: 2000 }).append(call, { at });
  replicate(us, eu);
  expect(
    eu
      .log('k')
      .last(2000)
      .map(({ value }) => value),
  ).toEqual(calls);
  const { bytes, freeBytes } = eu.replica.slots.chunks;
  expect((bytes - freeBytes) / 2000).toBeLessThan(35);
});

it.each(TYPES)('a deleted %s leaves no chunk in any region, also after transactions', (type) => {
  const [us, eu] = [store('us'), store('eu')];
  FILL[type](us, 'k', 1000);
  us.transaction(() => FILL[type](us, 'k', 300));
  const digest = us.digest();
  const failing = () => {
    FILL[type](us, 'k', 300);
    throw new Error('undo');
  };
  expect(() => us.transaction(failing)).toThrow('undo');
  replicate(us, eu);
  expect([us.digest(), eu.digest()]).toEqual([digest, digest]);
  eu.delete('k');
  replicate(eu, us);
  us.replica.finishMerging();
  expect([us, eu].map((db) => db.replica.slots.chunks.count)).toEqual([0, 0]);
});

itAtSize.each(TYPES)('the digest of a large %s takes steps, and ignores writes between them', (type) => {
  const db = store();
  FILL[type](db, 'k', 10_000);
  const [cell] = db.replica.cells.cellsOfKey('k');
  const { high, low } = cellDigest(db.replica, cell!);
  const steps = cellDigestInSteps(db.replica, cell!)!;
  expect(steps.next().done).toBe(false);
  db.delete('k');
  FILL[type](db, 'other', 10_000);
  expect(finish(steps)).toMatchObject({ high, low });
});

it.each(TYPES)('a slice of a comparison or digest reads only some of many %ss', (type) => {
  const db = store();
  for (let i = 0; i < 50; i++) FILL[type](db, `k${i}`, 400);
  const [walk, exact] = [new DigestWalk(db.replica, db.replica.vv.clone(), 0, 8), new DigestRun(db.replica)];
  const run = (slices: number) => {
    for (let i = 0; i < slices; i++) for (const one of [walk, exact]) one.step(100);
    return [walk.done, exact.result];
  };
  expect(run(3)).toEqual([false, undefined]);
  expect(run(15)[0]).toBe(false);
  expect(run(15)[1]).toBe(db.digest());
  expect(run(100)[0]).toBe(true);
});
