import { describe, expect, it } from 'vitest';
import { Engine } from '../../../../src/store/engine.js';
import { pair } from '../../../sync/lab.js';

describe('a digest', () => {
  it('of nothing is the same everywhere', () => {
    const digests = ['a', 'b'].map((node) => new Engine({ node, incarnation: 1, clock: () => 0 }).digest());
    expect(digests).toEqual(['0000000000000000', '0000000000000000']);
  });

  it('is equal for equal writes, in any order and with any actor numbers', () => {
    const { lab, a, b } = pair();
    lab.cut(a, b);
    for (let i = 0; i < 50; i++) {
      a.store.increment(`k${i}`);
      b.store.set('s').add(`e${i}`);
      b.store.increment(`k${49 - i}`, 2);
    }
    expect(a.store.digest()).not.toBe(b.store.digest());
    lab.link(a, b);
    lab.run(50);
    expect(a.store.digest()).toBe(b.store.digest());
  });

  it('differs if one value, one name or one type differs', () => {
    const digests = new Set<string>();
    const writes = [
      (db: Engine): void => db.increment('a'),
      (db: Engine): void => db.increment('a', 2),
      (db: Engine): void => db.increment('b'),
      (db: Engine): void => db.gauge('a').set(1),
      (db: Engine): void => db.set('a').add('x'),
      (db: Engine): void => db.set('ax').add(''),
      (db: Engine): void => db.register('a').set(1),
      (db: Engine): void => db.register('a').set('1'),
    ];
    for (const write of writes) {
      const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000 });
      write(db);
      digests.add(db.digest());
    }
    expect(digests.size).toBe(writes.length);
  });

  it('does not depend on ghosts', () => {
    const { lab, a, b } = pair();
    a.store.set('s').add('x');
    a.store.increment('k');
    lab.run(50);
    b.store.delete('s');
    b.store.delete('k');
    lab.hold(a, b, true);
    lab.run(2000);
    expect([a.store.replica.ghosts.count, b.store.replica.ghosts.count]).toEqual([0, 2]);
    expect(a.store.digest()).toBe(b.store.digest());
  });
});

it('has a digest for a counter whose sum since a reset is not a safe integer', () => {
  const { lab, a, b } = pair();
  const counter = a.store.counter('c');
  counter.increment(-Number.MAX_SAFE_INTEGER);
  counter.reset();
  counter.increment(Number.MAX_SAFE_INTEGER);
  b.store.increment('c', -Number.MAX_SAFE_INTEGER);
  lab.run(100);
  counter.increment();
  lab.run(100);
  expect(a.store.digest()).toBe(b.store.digest());
});

it('versions keep their values, because clients and nodes of other releases compare them', () => {
  const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000 });
  const versions = [1, 2, 3, 4, 70_001].map((length) => {
    db.register('k').set(Uint8Array.from({ length }, (_, i) => 255 - i));
    return db.version('k');
  });
  expect(versions).toEqual([
    '8a6abe3707f2df1f',
    '4e5809f02d47d063',
    '79875ef42e23e855',
    '1b360abd06429464',
    '06315b63b4086762',
  ]);
});
