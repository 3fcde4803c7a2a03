/** A client's writes take effect in its order, although its node changes. */
import { describe, expect, it, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { versionsAt } from '../../src/store/data-types/versions.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { aClient, aFolder, aNode, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const KINDS = {
  document: [
    (db, id, state) => db.collection('calls').set(id, { queue: 'sales', state }),
    (db, id) => db.collection('calls').delete(id),
    (s, id) =>
      s.collection('calls').get(id) && s.collection('calls').get(id).queue && s.map(`calls:${id}`).get('state'),
  ],
  register: [(db, id, state) => db.register(id).set(state), (db, id) => db.delete(id), (s, id) => s.register(id).get()],
  field: [
    (db, id, state) => db.map('lines').set(id, state),
    (db, id) => db.map('lines').delete(id),
    (s, id) => s.map('lines').get(id),
  ],
  member: [
    (db, id, state) => db.presence('up').join(id, state, { lease: 'pbx' }),
    (db, id) => db.presence('up').leave(id),
    (s, id) => s.presence('up').get(id),
  ],
};
const kinds = Object.values(KINDS);
const write = (db, id, state) => Promise.all(kinds.map(([set]) => set(db, id, state)));
const end = (db, id) => Promise.all(kinds.map(([, remove]) => remove(db, id)));
const everywhere = (state) => kinds.map(() => state);

/** The client is at `us`, which is cut off from `eu`. */
async function cutOff(prepare = async (_db) => undefined) {
  const regions = await twoRegions();
  const { us, eu, link, synchronised } = regions;
  const wire = await Wire.to(urlOf(us));
  const db = await aClientAt(wire.url, urlOf(eu), { recheck: Infinity, timeout: 60_000 });
  await db.lease('pbx', '1h');
  await prepare(db);
  await synchronised();
  link.cut();
  const move = async () => {
    const connected = new Promise((resolve) => db.on('connected', resolve));
    wire.refusing = true;
    wire.cut();
    await connected;
  };
  const healed = async (...ids) => {
    link.heal();
    await synchronised();
    await expect.poll(() => [us, eu].some((node) => node.parts.engine.ids.hasStaleVersions)).toBe(false);
    await synchronised();
    const shown = ({ store }) => Object.fromEntries(ids.map((id) => [id, kinds.map(([, , read]) => read(store, id))]));
    expect(shown(us)).toEqual(shown(eu));
    return shown(us);
  };
  return { ...regions, wire, db, move, healed };
}

describe('after a move to a node that lacks its writes', () => {
  it('a client ends and overwrites its answered writes, and not those of others', async () => {
    const { us, db, move, healed } = await cutOff((first) => write(first, 'reverted', 'free'));
    const other = await aClient(urlOf(us));
    // The turns of two clients give the trail more spans than the record of its session takes.
    for (let i = 0; i < 70; i++) for (const one of [db, other]) await one.register('turn').set(i);
    for (const id of ['ended', 'running', 'shared', 'reverted']) await write(db, id, 'ringing');
    await Promise.all(kinds.slice(0, 3).map(([set]) => set(other, 'shared', 'ringing')));
    await db.set('tags').add('own');
    await other.set('tags').add('foreign');
    await move();
    await Promise.all([end(db, 'ended'), end(db, 'shared'), write(db, 'reverted', 'free'), db.set('tags').clear()]);
    await db.close();
    expect(await healed('ended', 'running', 'shared', 'reverted')).toEqual({
      ended: everywhere(undefined),
      running: everywhere('ringing'),
      shared: ['ringing', 'ringing', 'ringing', undefined],
      reverted: everywhere('free'),
    });
    expect([us.store.set('tags').values(), us.store.register('turn').get()]).toEqual([['foreign'], 69]);
  });

  it('a persist ends the expiry that its client has given before', async () => {
    const keys = ['counter', 'register', 'set', 'calls:1', 'in a transaction'];
    const { us, eu, db, move, healed } = await cutOff(async (first) => {
      await first.counter('counter').increment(1);
      await first.register('register').set(1);
      await first.set('set').add('a');
      await first.collection('calls').set('1', { state: 'ringing' });
      await first.counter('in a transaction').increment(1);
      await first.map('fields').assign({ a: 1, b: 2, c: 3 });
      await first.gauge('gauge').set(1);
    });
    for (const key of keys) await db.expire(key, '1h');
    for (const field of ['a', 'c']) await db.map('fields').expire(field, '1h');
    await move();
    await db.map('fields').expire('c', Infinity);
    await db.map('fields').persist('a');
    for (const key of [...keys.slice(0, -1), 'gauge', 'missing']) await db.persist(key);
    await db.transaction((tx) => void tx.persist('in a transaction'));
    await healed();
    for (const { store } of [us, eu]) {
      expect(keys.map((key) => store.ttl(key))).toEqual(keys.map(() => Infinity));
      expect(['a', 'c'].map((field) => store.map('fields').ttl(field))).toEqual([Infinity, Infinity]);
      expect([store.map('fields').get('b'), store.collection('calls').get('1')]).toEqual([2, { state: 'ringing' }]);
    }
  });

  it('a leave ends a join with a later timestamp, although the node of the join repairs it late', async () => {
    const { us, eu, link, db, move, healed } = await cutOff();
    const ahead = vi.spyOn(us.parts.engine.replica.clock, 'wall', 'get').mockReturnValue(Date.now() + 10_000);
    await db.presence('up').join('call', 'ringing', { lease: 'pbx' });
    ahead.mockRestore();
    await move();
    await Promise.all(['call', 'other'].map((member) => db.presence('up').leave(member)));
    us.parts.engine.fence(new MerganserError('NOT_READY', 'as during a start'), { isTemporary: true });
    link.heal();
    // The marks of both leaves are due at the same time.
    const hasMark = () => versionsAt(eu.parts.engine.replica, ['up', 'other'], false)[0]?.changes[0].isLive === true;
    await vi.waitFor(() => expect(hasMark()).toBe(false));
    us.parts.engine.removeTemporaryFence();
    expect(await healed('call')).toEqual({ call: everywhere(undefined) });
  });

  it('a repeated write goes if anybody removes either execution', async () => {
    const { us, eu, wire, db, move, healed } = await cutOff();
    wire.deaf = true;
    const written = Promise.all(['own', 'at us', 'at eu', 'running'].map((id) => write(db, id, 'ringing')));
    await expect.poll(() => us.store.presence('up').has('running')).toBe(true);
    await move();
    await written;
    await Promise.all([end(db, 'own'), end(await aClient(urlOf(us)), 'at us'), end(await aClient(urlOf(eu)), 'at eu')]);
    const gone = everywhere(undefined);
    expect(await healed('own', 'at us', 'at eu', 'running')).toEqual({
      own: gone,
      'at us': gone,
      'at eu': gone,
      running: everywhere('ringing'),
    });
  });

  it('a write that the former node executes late does not undo a newer one', async () => {
    const { wire, db, healed } = await cutOff();
    const held = wire.delayAndCut();
    await Promise.all([write(db, 'ended', 'ringing'), write(db, 'answered', 'ringing'), end(db, 'again')]);
    await Promise.all([end(db, 'ended'), write(db, 'answered', 'answered'), write(db, 'again', 'ringing')]);
    const deliver = await held;
    await deliver();
    expect(await healed('ended', 'answered', 'again')).toEqual({
      ended: everywhere(undefined),
      answered: everywhere('answered'),
      again: everywhere('ringing'),
    });
  });

  it('a redelivered event that has replaced a later one leaves a whole document', async () => {
    const { eu, db, move, link, synchronised } = await cutOff();
    const event = (client, state) => client.collection('calls').set('c', { queue: 'sales', state }, { id: state });
    await event(db, 'ringing');
    await move();
    await event(db, 'answered');
    await event(await aClient(urlOf(eu)), 'ringing');
    link.heal();
    for (let round = 0; round < 3; round++) await synchronised();
    expect(Object.keys(eu.store.collection('calls').get('c')!)).toEqual(['queue', 'state']);
  });
});

it('a client ends its call at a node that had the call, and has lost it in a crash', async () => {
  const { us, eu, link, join } = await twoRegions();
  const [toUs, toEu] = [await Wire.to(urlOf(us)), await Wire.to(urlOf(eu))];
  const db = await aClientAt(toUs.url, toEu.url, { recheck: Infinity, timeout: 60_000 });
  await db.register('call').set('ringing');
  const { engine } = us.parts;
  const { dot } = engine;
  await expect.poll(() => engine.ids.order.stableDot()).toBeGreaterThanOrEqual(dot);
  // A refusal saves the session anew, without the spans that have served.
  await expect(db.counter('call').increment()).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
  link.cut();
  await (await aClient(urlOf(us))).set('tags').add('concurrent');
  const [listen, node] = [Number(new URL(urlOf(eu)).port), eu.status().node];
  await eu.close();
  const empty = await aNode({ region: 'eu', node, listen: `127.0.0.1:${listen}`, advertise: [], join, joinMs: 100 });
  toUs.refusing = true;
  toUs.cut();
  await Promise.all([db.delete('call'), db.set('tags').clear()]);
  link.heal();
  await expect.poll(() => empty.store.set('tags').values()).toEqual(['concurrent']);
  await expect.poll(() => [us, empty].map(({ store }) => store.register('call').get())).toEqual([undefined, undefined]);
  await us.waitFor(empty.store.token(), { timeoutMs: 60_000 });
  expect(us.store.set('tags').values()).toEqual(['concurrent']);
});

it('a client ends its call at a new node, which restarts before it meets the cluster', async () => {
  const { us, link, join } = await twoRegions();
  link.cut();
  const data = await aFolder();
  const options = { region: 'eu', node: 'eu-new', data, advertise: [], join, joinMs: 100, idRetentionMs: 1000 };
  const [first, toUs] = [await aNode(options), await Wire.to(urlOf(us))];
  const db = await aClientAt(toUs.url, urlOf(first), { recheck: Infinity, timeout: 60_000 });
  await db.register('call').set('ringing');
  toUs.refusing = true;
  toUs.cut();
  await db.delete('call');
  await first.close();
  const second = await aNode(options);
  // A node without members takes all its records for stable. They are older than the retention once this key has expired.
  second.store.register('clock').set(true, { ttl: 2500 });
  await expect.poll(() => second.store.register('clock').get()).toBeUndefined();
  link.heal();
  await expect.poll(() => us.store.register('call').get()).toBeUndefined();
  await second.waitFor(us.store.token(), { timeoutMs: 60_000 });
  expect(second.store.register('call').get()).toBeUndefined();
});

it('an event that both regions got over HTTP or with MG.ONCE ends with either execution', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  for (const node of [us, eu]) {
    const headers = { 'idempotency-key': 'ring', 'content-type': 'application/json' };
    for (const path of ['registers/http', 'collections/calls/c', 'maps/lines/c']) {
      const response = await fetch(`${urlOf(node)}/v1/${path}`, {
        method: 'PUT',
        headers,
        body: '{"state":"ringing"}',
      });
      expect(response.ok).toBe(true);
    }
    const redis = await RawClient.open(urlOf(node));
    for (const line of ['MULTI', 'MG.ONCE ring', 'HSET redis state ringing', 'EXEC'])
      await redis.call(...line.split(' '));
  }
  for (const key of ['http', 'lines']) expect(eu.store.delete(key)).toBe(true);
  for (const key of ['redis', 'calls:c']) expect(us.store.delete(key)).toBe(true);
  link.heal();
  await synchronised();
  await expect.poll(() => [us, eu].flatMap(({ store }) => store.keys(''))).toEqual([]);
});
