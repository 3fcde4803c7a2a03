/** A client that has deleted a key begins a new one with its next write, also at a node that lacks the deletion. */
import { expect, it } from 'vitest';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { aClient, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const KINDS = {
  map: [(db, key, name, options) => db.map(key).set(name, 1, options), (db, key) => db.map(key).clear()],
  set: [(db, key, name, options) => db.set(key).add(name, options), (db, key) => db.set(key).delete('trial')],
  counter: [(db, key, _, options) => db.counter(key).increment(1, options), (db, key) => db.counter(key).reset()],
  log: [(db, key, name, options) => db.log(key).append(name, options), (db, key) => db.log(key).clear()],
};
const REMOVALS = {
  deleted: (db, key) => db.delete(key),
  emptied: (db, key, type) => KINDS[type][1](db, key),
  'deleted in a transaction': (db, key) => db.transaction((tx) => tx.delete(key)),
};
const types = Object.keys(KINDS);
const writeAll = (db, prefix, name, options?) =>
  Promise.all(types.map((type) => KINDS[type][0](db, prefix + type, name, options)));

it.each(Object.keys(REMOVALS))(
  'a key that was %s before a failover passes its expiry only to survivors',
  async (how) => {
    const { us, eu, link, synchronised } = await twoRegions();
    const wire = await Wire.to(urlOf(us));
    const mover = await aClientAt(wire.url, urlOf(eu), { recheck: Infinity, timeout: 60_000 });
    const other = await aClient(urlOf(us));
    for (const prefix of ['paid/', 'limit/']) await writeAll(mover, prefix, 'trial', { ttl: '1h' });
    await synchronised();
    link.cut();
    for (const type of types)
      await Promise.all([REMOVALS[how](mover, `paid/${type}`, type), REMOVALS[how](other, `limit/${type}`, type)]);
    const connected = new Promise((resolve) => mover.on('connected', resolve));
    wire.refusing = true;
    wire.cut();
    await connected;
    for (const prefix of ['paid/', 'limit/']) await writeAll(mover, prefix, 'later');
    await mover.close();
    link.heal();

    const ttls = (prefix) => [us, eu].flatMap(({ store }) => types.map((type) => store.ttl(prefix + type)));
    await synchronised();
    await expect.poll(() => ttls('limit/').every((ttl) => ttl < Infinity)).toBe(true);
    await synchronised();
    expect([...new Set(ttls('paid/'))]).toEqual([Infinity]);
  },
);
