/** Tests which values a replica may evict from keys that an operator has declared as caches. */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../../src/store/engine.js';
import { itAtSize } from '../../../at-size.js';
import { Lab, type LabNode } from '../../../sync/lab.js';
import { EncodedFrame } from '../../../../property-tests/store/exchange.js';
import { store } from '../../a-store.js';

function aCache(): Engine {
  const db = store();
  db.cachePrefixes = ['cache:'];
  return db;
}

function linked(): { lab: Lab; a: LabNode; b: LabNode } {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  for (const node of [a, b]) node.store.cachePrefixes = ['cache:'];
  lab.link(a, b);
  lab.run(100);
  return { lab, a, b };
}

/** Evicts all that can be. Returns the number. */
function evictAll({ replica: { caches } }: Engine): number {
  const before = caches?.evicted ?? 0;
  for (let left = caches?.size ?? 0; left > 0; left--) caches?.evict();
  return (caches?.evicted ?? 0) - before;
}

function cellsOf({ replica: { cells } }: Engine, prefix: string): number {
  let count = 0;
  cells.forEach((cell) => {
    if (cells.name(cell).startsWith(prefix)) count++;
  });
  return count;
}

describe('a cache', () => {
  it('forgets a key whose deletion is merged during its eviction', () => {
    const [db, other] = [aCache(), store('b')];
    other.register('cache:1').set(1);
    db.replica.apply([new EncodedFrame(other).decodeFor(db)]);
    other.register('cache:1').delete();
    const isDeferred = true;
    db.replica.apply([new EncodedFrame(other).decodeFor(db)], isDeferred);
    db.replica.caches?.evict();
    db.register('cache:1').set(2);
    expect(db.replica.caches?.size).toBe(1);
  });

  it('evicts unread values first', () => {
    const db = aCache();
    for (let i = 0; i < 1000; i++) {
      db.register(`cache:${i}`).set(i);
      for (let j = 0; j < 10; j++) expect(db.register(`cache:${j}`).get()).toBe(j <= i ? j : undefined);
      if (i >= 100) db.replica.caches?.evict();
    }
    expect(db.replica.caches).toMatchObject({ size: 100, evicted: 900, hits: 9955, misses: 45 });
    for (let j = 0; j < 10; j++) expect(db.register(`cache:${j}`).get()).toBe(j);
  });

  it('shows an evicted key as one that does not exist, and takes writes to it', () => {
    const db = aCache();
    const key = 'cache:x';
    db.register(key).set({ a: 1 });
    const version = db.version(key);
    expect(version).not.toBe('0');
    expect(evictAll(db)).toBe(1);
    expect([db.register(key).get(), db.register(key).values(), db.type(key), db.keys(), db.version(key)]).toEqual([
      undefined,
      [],
      undefined,
      [],
      '0',
    ]);
    expect(db.expire(key, 1000)).toBe(false);
    expect(() => db.transaction((tx) => tx.register(key).set(2), { if: { [key]: version } })).toThrow('does not exist');
    db.transaction((tx) => tx.register(key).set(2), { if: { [key]: '0' } });
    expect(db.register(key).get()).toBe(2);
  });

  it('keeps keys of other names and types, keys with watchers, and what was written before it was declared', () => {
    const db = store();
    db.register('cache:early').set(1);
    db.cachePrefixes = ['cache:'];
    db.register('other').set(1);
    db.counter('cache:counter').increment();
    db.map('cache:map').set('field', 1);
    db.register('cache:watched').set(1);
    db.watch('register', 'cache:watched', () => undefined);
    db.register('cache:early').get();
    db.register('cache:x').set(1);
    expect(evictAll(db)).toBe(1);
    expect(db.keys()).toEqual(['cache:counter', 'cache:early', 'cache:map', 'cache:watched', 'other']);
  });

  it('evicts a few values among many that must stay, and reports when only those are left', () => {
    const db = aCache();
    const unwatchers = Array.from({ length: 100 }, (_, i) => {
      db.register(`cache:watched${i}`).set(i);
      return db.watch('register', `cache:watched${i}`, () => undefined);
    });
    expect(evictAll(db)).toBe(0);
    for (let i = 0; i < 5; i++) db.register(`cache:${i}`).set(i);
    expect(evictAll(db)).toBe(5);
    evictAll(db);
    expect(db.replica.caches?.evict()).toBe(false);
    // Values whose watchers have left do not stay at the expense of new ones.
    for (const unwatch of unwatchers) unwatch();
    for (let i = 0; i < 2000; i++) {
      db.register(`cache:${i}`).set(i);
      db.replica.caches?.evict();
    }
    expect(db.keys('cache:watched')).toEqual([]);
  });

  it('has its old values after a transaction that failed, and in a snapshot that was taken before', () => {
    const db = aCache();
    for (let i = 0; i < 10; i++) db.register(`cache:${i}`).set(i);
    const snapshot = db.snapshot();
    const fail = (): void =>
      db.transaction((tx) => {
        tx.register('cache:0').set('new');
        expect(evictAll(db)).toBe(10);
        throw new Error('no');
      });
    expect(fail).toThrow('no');
    expect(db.keys()).toEqual(['cache:0']);
    expect(db.register('cache:0').get()).toBe(0);
    for (let i = 0; i < 10; i++) expect(snapshot.register(`cache:${i}`).get()).toBe(i);
    snapshot.close();
  });
});

describe('a cache in two regions', () => {
  it('loses only what a region itself evicts, and the regions do not differ', () => {
    const { lab, a, b } = linked();
    for (let i = 0; i < 50; i++) a.store.register(`cache:${i}`).set(i);
    lab.run(100);
    expect(evictAll(b.store)).toBe(50);
    lab.run(3000);
    lab.cut(a, b);
    a.store.register('cache:new').set(1);
    lab.link(a, b);
    lab.run(3000);
    expect([a.store.keys().length, b.store.keys()]).toEqual([51, ['cache:new']]);
    expect(a.store.digest()).toBe(b.store.digest());
  });

  itAtSize('takes no memory for evicted keys, however many there were', () => {
    const { lab, a, b } = linked();
    for (let round = 0; round < 10; round++) {
      for (let i = 0; i < 1000; i++) a.store.register(`cache:${round}/${i}`).set('x');
      lab.run(500);
      for (const { store: db } of [a, b]) evictAll(db);
    }
    lab.run(3000);
    for (const { store: db } of [a, b]) expect(cellsOf(db, 'cache:')).toBe(0);
  });

  it('can be invalidated by the region that has evicted the value', () => {
    const { lab, a, b } = linked();
    for (const key of ['cache:1', 'cache:2', 'cache:3']) a.store.register(key).set('old');
    lab.run(100);
    evictAll(b.store);
    b.store.delete('cache:1');
    lab.run(3000);
    b.store.register('cache:2').delete();
    lab.run(100);
    expect(a.store.keys()).toEqual(['cache:3']);
  });

  it('shows no older value when the new one was evicted before it was sent', () => {
    const { lab, a, b } = linked();
    a.store.register('cache:x').set('old');
    lab.run(100);
    lab.cut(a, b);
    a.store.register('cache:x').set('new');
    evictAll(a.store);
    lab.link(a, b);
    lab.run(100);
    expect(b.store.register('cache:x').get()).toBeUndefined();
  });

  it('shows no value that loses against an evicted one', () => {
    const { lab, a, b } = linked();
    lab.cut(a, b);
    b.store.register('cache:x').set('loses');
    lab.run(100);
    a.store.register('cache:x').set('wins');
    evictAll(a.store);
    lab.link(a, b);
    lab.run(100);
    for (const { store: db } of [a, b]) expect(db.register('cache:x').values()).toEqual([]);
    lab.run(3000);
    for (const { store: db } of [a, b]) expect(cellsOf(db, 'cache:')).toBe(0);
  });

  it('ends its values everywhere, even if the region that wrote them has evicted them', () => {
    const { lab, a, b } = linked();
    a.store.register('cache:x').set(1, { ttl: 5000 });
    lab.run(1000);
    evictAll(a.store);
    lab.run(3000);
    expect(b.store.register('cache:x').get()).toBe(1);
    lab.run(20_000);
    expect([b.store.register('cache:x').get(), cellsOf(b.store, 'cache:')]).toEqual([undefined, 0]);
  });

  it.each([0, 3000])('shows the same number everywhere, if it is incremented %i ms after its eviction', (ms) => {
    const { lab, a, b } = linked();
    const numbers = [a, b].map(({ store: db }) => db.register<number>('cache:n'));
    numbers[1]?.set(40);
    lab.run(100);
    expect(evictAll(a.store)).toBe(1);
    lab.run(ms);
    numbers[0]?.increment(2);
    lab.run(100);
    numbers[1]?.increment();
    lab.run(100);
    expect(numbers.map((number) => number.get())).toEqual([3, 3]);
  });

  it('is given to a new region by the one that still has it', () => {
    const { lab, a, b } = linked();
    for (let i = 0; i < 50; i++) a.store.register(`cache:${i}`).set(i);
    lab.run(3000);
    evictAll(a.store);
    const c = lab.start('c');
    lab.link(c, b);
    lab.run(3000);
    expect(c.store.keys()).toHaveLength(50);
    lab.link(c, a);
    lab.run(3000);
    expect([a, b, c].map(({ store: db }) => db.keys().length)).toEqual([0, 50, 50]);
    expect(new Set([a, b, c].map(({ store: db }) => db.digest())).size).toBe(1);
  });
});
