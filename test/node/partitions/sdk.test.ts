/** The SDK and Yjs editors at any node of a cluster with partitions. */
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as forNode from '../../../src/client/index.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { CLIENT_PROTOCOL, encodeHello } from '../../../src/protocol/request.js';
import { root } from '../../example-code.js';
import { aToken, SECRET } from '../access/credentials.js';
import { aClient, atTheEnd, urlOf } from '../nodes.js';
import { anEditor, textOf, until } from '../frontends/yjs/editors.js';
import { aHolder, aKeyAt, aRegion, partitionsOf, settled, storesOf } from './region.js';

const forPages = (await import(join(root, 'dist/browser/client.js'))) as typeof forNode;
const KEYS = Array.from({ length: 20 }, (_, i) => `k${i + 10}`);
const PATIENT = { connectTimeout: 60_000, timeout: Number.POSITIVE_INFINITY };

beforeAll(() => void vi.stubGlobal('WebSocket', WebSocket));
afterAll(() => void vi.unstubAllGlobals());

describe.each([
  ['Node.js', forNode],
  ['pages', forPages],
])('the client for %s', (_, { createClient, MerganserError }) => {
  it('serves the keys of all partitions, also in calls that precede the connection', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    const db = createClient(urlOf(a), { ...PATIENT, read: 'session' });
    atTheEnd(() => db.close());
    const far = aKeyAt(b, 'far');
    const seen: unknown[] = [];
    const end = db.register(far).subscribe((value) => seen.push(value));
    await Promise.all(KEYS.map((key) => db.counter(key).increment(2, { ttl: 3_600_000 })));
    for (const key of KEYS) expect(storesOf([a, b], key)[0]?.counter(key).value()).toBe(2);
    expect(await db.ttl('k11')).toBeLessThanOrEqual(3_600_000);
    await Promise.all(KEYS.map((key) => db.register(far).set(key.repeat(30_000))));
    await vi.waitFor(() => expect(seen.at(-1) === 'k29'.repeat(30_000)).toBe(true));
    end();
    expect(db.status()).toMatchObject({ state: 'connected', subscriptions: 0, queued: 0, ackedWrite: 40 });
    expect(await db.keys('k', { after: 'k11', limit: 5 })).toEqual(KEYS.slice(2, 7));
    await db.waitFor(await db.token());
    await expect(db.waitFor('nonsense')).rejects.toBeInstanceOf(MerganserError);
    expect(await db.fresh()).toEqual({ unreachable: [] });

    const snapshot = await db.snapshot();
    await db.transaction((tx) => {
      tx.delete('k10');
      tx.counter('{k10}:deleted').increment();
    });
    expect([await db.counter('k10').value(), await snapshot.counter('k10').value()]).toEqual([0, 2]);
    expect(await snapshot.keys('k')).toEqual(KEYS);
    await snapshot.close();
    const near = aKeyAt(a);
    await expect(db.transaction((tx) => tx.delete(far), { if: { [near]: '0' } })).rejects.toMatchObject({
      code: 'CROSS_PARTITION',
      message: expect.stringContaining(`"${near}" and "${far}"`),
    });
  });

  it('merges the documents of all partitions', async () => {
    const [a] = await aRegion(['a', 'b']);
    const db = createClient(urlOf(a), PATIENT);
    atTheEnd(() => db.close());
    const jobs = db.collection<{ at: number }>('jobs', { indexes: ['at'] });
    await Promise.all(KEYS.map((id, at) => jobs.set(id, { at })));
    const seen: string[] = [];
    jobs.subscribe((entries) => seen.push(entries.map(({ id }) => id).join()), { order: 'at', limit: 2 });
    expect(await jobs.count()).toBe(20);
    expect(await jobs.keys('', { limit: 3 })).toEqual(KEYS.slice(0, 3));
    expect(await jobs.find({ none: { ne: 1 }, order: ['none', '-at'], limit: 2 })).toMatchObject([
      { id: 'k29' },
      { id: 'k28' },
    ]);
    expect(await jobs.find({ order: '-at', limit: 2 })).toMatchObject([{ id: 'k29' }, { id: 'k28' }]);
    expect(await (await db.snapshot()).collection('jobs').count()).toBe(20);
    expect(await jobs.take({ order: 'at' })).toMatchObject({ id: 'k10' });
    await vi.waitFor(() => expect(seen).toEqual(['k10,k11', 'k11,k12']));
    const taken = await Promise.all(KEYS.map(() => jobs.take()));
    expect(taken.flatMap((entry) => entry?.id ?? []).sort()).toEqual(KEYS.slice(1));

    await expect(db.collection('users', { unique: ['mail'] }).set('u', { mail: 'm' })).rejects.toThrow('hash tag');
    const users = db.collection('{users}', { unique: ['mail'] });
    await users.set('u', { mail: 'm' });
    expect(await users.findUnique({ mail: 'm' })).toMatchObject({ id: 'u' });
  });
});

it('counts each write once, and keeps gauges and subscriptions, while a node joins and the connected node leaves', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const db = await aClient([urlOf(a), urlOf(b)]);
  await Promise.all(KEYS.map((key) => db.gauge(`g${key}`).set(1)));
  const seen: number[] = [];
  for (const [i, key] of KEYS.entries()) db.counter(key).subscribe((value) => (seen[i] = value));
  const stop = new AbortController();
  const writers = KEYS.map(async (key) => {
    let count = 0;
    for (; !stop.signal.aborted; count++) await db.counter(key).increment();
    return count;
  });
  await settled([a, b, await aHolder('c', a)]);
  await (db.status().connected?.node === 'a' ? a : b).leave();
  stop.abort();
  const counts = await Promise.all(writers);
  expect(await Promise.all(KEYS.map((key) => db.counter(key).value()))).toEqual(counts);
  await vi.waitFor(() => expect(seen).toEqual(counts));
  await vi.waitFor(async () =>
    expect(await Promise.all(KEYS.map((key) => db.gauge(`g${key}`).value()))).toEqual(KEYS.map(() => 1)),
  );
});

it('relays with the permissions of the client, with TLS between the nodes', async () => {
  const [a, b] = await aRegion(['a', 'b'], { secret: SECRET, tls: true });
  const url = urlOf(a).replace('https', 'http');
  const token = await aToken({ url } as MerganserNode, 'writer', ['read:key*', 'write:key*']);
  // A token is valid at another node only once it has arrived there.
  await b.fresh();
  const db = await aClient(url, { token });
  await db.counter(aKeyAt(b)).increment();
  await expect(db.counter(aKeyAt(b, 'other')).value()).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await expect(aClient(url)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  const editorOf = (key: string, protocols: string[]): WebSocket =>
    new WebSocket(`${url}/doc/${aKeyAt(b, key)}`, protocols);
  await once(editorOf('key-doc', ['yjs', token]), 'message');
  expect(String(await once(editorOf('other', ['yjs', token]), 'close'))).toContain('NOT_ALLOWED');
  expect(String(await once(editorOf('key-doc', []), 'close'))).toContain('NOT_AUTHENTICATED');
});

it('serves durable writes, tokens, bounded counters and presence across regions', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const far = await aHolder('far', a, { region: 'far' });
  await settled([a, b, far]);
  const [here, there] = [await aClient(urlOf(a)), await aClient(urlOf(far))];
  const [seats, room] = [aKeyAt(b, 'seats'), aKeyAt(b, 'room')];
  await here.bounded(seats, { min: 0 }).increment(2, { durable: 1 });
  // One call waits only two seconds for the rights.
  await vi.waitFor(() => there.bounded(seats, { min: 0 }).decrement(2));
  await here.presence(room).join('ann', {});
  await there.waitFor(await here.token());
  expect(await there.presence(room).members()).toHaveLength(1);
  await here.close();
  await vi.waitFor(async () => expect(await there.presence(room).members()).toEqual([]));
});

it('refuses a client that knows no partitions', async () => {
  const socket = new WebSocket(`${urlOf(await aHolder('a'))}/client`);
  await once(socket, 'message');
  socket.send(encodeHello({ version: CLIENT_PROTOCOL, session: 's'.repeat(16), acked: 0, isResumed: false }));
  expect(String(await once(socket, 'message'))).toMatch(/UNSUPPORTED_VERSION.*6 partitions/s);
});

it('connects the editors of a doc at any node, also after a move', async () => {
  const [a, b, c] = await aRegion(['a', 'b', 'c']);
  const key = aKeyAt(c, 'notes/ä');
  const [one, other] = [anEditor(urlOf(a), key), anEditor(urlOf(b), key)];
  one.doc.getText('body').insert(0, 'one');
  await until(other.doc, () => textOf(other) === 'one');
  await c.leave();
  other.doc.getText('body').insert(3, ' two');
  await until(one.doc, () => textOf(one) === 'one two');
  expect(storesOf([a, b], key)[0]?.keys('notes')).toEqual([key]);
});

it('relays an editor to the second holder if the first one cannot be dialled', async () => {
  const [a] = await aRegion(['a', 'b', 'c'], { copies: 2 });
  const key = KEYS.find((one) => storesOf([a], one).length === 0) as string;
  const dial = vi.spyOn(partitionsOf(a).requests, 'dial').mockRejectedValueOnce(new Error('refused'));
  const editor = new WebSocket(`${urlOf(a)}/doc/${key}`);
  await Promise.race([once(editor, 'message'), once(editor, 'close')]);
  expect([editor.readyState, new Set(dial.mock.calls.map(([node]) => node)).size]).toEqual([editor.OPEN, 2]);
});
