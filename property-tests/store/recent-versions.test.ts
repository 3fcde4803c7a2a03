/** A remembered version is always the one that a new computation gives. */
import { expect, it } from 'vitest';
import { Random } from '../../src/testing/random.js';
import { pair } from '../../test/sync/lab.js';
import { seeds } from '../runs.js';

const WRITES = {
  register: [(db, name) => db.register('k').set(name)],
  map: [
    (db, name, n) => db.map('k').set(name, n),
    (db, name) => db.map('k').increment(`count ${name}`),
    (db, name, n) => db.map('k').add(`set ${name}`, `${n}`),
    (db, name, n) => db.map('k').remove(`set ${name}`, `${n}`),
    (db, name, n) => db.map('k').expire(name, 100 * (1 + n)),
    (db, name) => db.map('k').delete(name),
  ],
  document: [
    (db, name, n) => db.collection('c').set('1', { [name]: n, other: 1 }),
    (db, name, n) => db.collection('c').update('1', { [name]: n }),
    (db, name) => db.map('c:1').delete(name),
  ],
  set: [(db, name) => db.set('k').add(name), (db, name) => db.set('k').delete(name)],
  sorted: [(db, name, n) => db.sorted('k').set(name, n), (db, name) => db.sorted('k').delete(name)],
  list: [(db, name) => db.list('k').append(name), (db) => db.list('k').delete(db.list('k').range(0, 1)[0]?.id ?? '')],
  stream: [(db, name) => db.stream('k').append(name), (db, _, n) => db.stream('k').trim(n)],
};

function rolledBack(db, write) {
  db.transaction(() => {
    write();
    throw Object.assign(new Error('abandoned'), { code: 'ABANDONED' });
  });
}

it.each(Object.keys(WRITES))('of a %s, through writes, merges, rollbacks, expiry and dropped tombstones', (type) => {
  const key = type === 'document' ? 'c:1' : 'k';
  for (const random of seeds(3).map((seed) => Random.seeded(seed))) {
    const { lab, a, b } = pair();
    for (let step = 0; step < 150; step++) {
      const db = random.pick([a, b]).store;
      const write = () => random.pick(WRITES[type])(db, `${random.below(4)}`, random.below(4));
      const rare = [
        () => db.delete(key),
        () => db.expire(key, 200),
        () => db.counter(key).increment(),
        () => rolledBack(db, write),
      ];
      try {
        (random.chance(85) ? write : random.pick(rare))();
      } catch (error) {
        // A write may be refused, for example because the key has another type.
        if (error.code === undefined) throw error;
      }
      if (random.chance(60)) lab.run(random.pick([10, 10, 100, 1000]));
      const stores = [a.store, b.store].filter(() => random.chance(60));
      expect(stores.map(({ commands }) => commands.recentVersion(key))).toEqual(stores.map((one) => one.version(key)));
    }
  }
});
