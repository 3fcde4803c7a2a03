/** After a failover, the new node may lack the client's latest writes. */
import { expect, it } from 'vitest';
import { RecentKeys } from '../../src/client/recent-keys.js';
import { Op } from '../../src/protocol/methods.js';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const CALL = { queue: 'sales', state: 'ringing' };
const MISSING = { code: 'WRITES_MISSING', mayBeDone: false };

async function afterFailover() {
  const { us, eu, link, synchronised } = await twoRegions();
  const wire = await Wire.to(urlOf(us));
  const db = await aClientAt(wire.url, urlOf(eu), { recheck: Infinity, timeout: 60_000 });
  const calls = db.collection('calls');
  await calls.set('ended', CALL);
  await calls.delete('ended');
  await synchronised();
  link.cut();
  await Promise.all([calls.set('a', CALL), db.transaction((tx) => tx.collection('calls').set('b', CALL))]);
  await Promise.all([calls.set('short', CALL), calls.delete('short'), db.expire('calls:unknown', '1h')]);
  const connected = new Promise((resolve) => db.on('connected', resolve));
  wire.refusing = true;
  wire.cut();
  await connected;
  return { db, calls, us, eu, link, synchronised };
}

it('a change of a key that has not arrived throws, and only that', async () => {
  const { db, calls, link, synchronised } = await afterFailover();
  for (const id of ['a', 'b']) await expect(calls.update(id, { state: 'up' })).rejects.toMatchObject(MISSING);
  await expect(calls.update('a', { state: 'up' }, { id: 'answer' })).rejects.toMatchObject(MISSING);
  await expect(db.transaction(() => void calls.update('a', { state: 'up' }))).rejects.toMatchObject(MISSING);
  await expect(db.expire('calls:a', '1h')).rejects.toMatchObject(MISSING);
  for (const id of ['ended', 'short', 'unknown']) expect(await calls.update(id, { state: 'up' })).toBe(false);

  link.heal();
  await synchronised();
  expect(await calls.get('a')).toEqual(CALL);
  expect(await calls.update('a', { state: 'up' })).toBe(true);
});

it('its deletion succeeds, and takes effect when it arrives', async () => {
  const { calls, us, link } = await afterFailover();
  expect([await calls.delete('a'), await calls.delete('a')]).toEqual([true, false]);
  expect(await calls.update('a', { state: 'up' })).toBe(false);
  await calls.set('b', CALL);
  expect([await calls.delete('b'), await calls.delete('b')]).toEqual([true, false]);
  link.heal();
  await expect.poll(() => us.store.collection('calls').keys()).toEqual([]);
});

it('once the writes have arrived, a missing document is missing', async () => {
  const { calls, us, link } = await afterFailover();
  await expect(calls.update('a', { state: 'up' })).rejects.toMatchObject(MISSING);
  us.store.delete('calls:a');
  link.heal();
  await expect.poll(() => calls.update('a', { state: 'up' }).catch(({ code }) => code)).toBe(false);
});

it('a client that has written more than it remembers names no keys', () => {
  const keys = new RecentKeys();
  for (let write = 1; write <= 5000; write++)
    for (const key of [`k${write}`, 'shared']) keys.note(write, key, Op.map.set);
  expect(keys.between(4998, 5000)).toEqual(['k4999', 'shared', 'k5000']);
  expect(keys.between(904, 905)).toEqual(['k905', 'shared']);
  expect(keys.between(903, 905)).toBeUndefined();
});
