/** Forwarding gives an HTTP client no further rights or resources, and changes no answer. */
import { expect, test, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { Forwarder } from '../../../src/node/partitions/http/forwarder.js';
import { NodeUnreachable } from '../../../src/node/partitions/node-requests.js';
import { administer, aToken, SECRET } from '../access/credentials.js';
import { eventsAt, type Http, httpTo, nextOf } from '../frontends/rest/http.js';
import { aFolder, aNode } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled } from './region.js';

const at = (node: MerganserNode): Http => httpTo(node.url as string);

test('a client cannot use the headers and paths of nodes', async () => {
  const a = await aHolder('a');
  for (const node of [a, await aNode()]) {
    await at(node)('PUT /v1/registers/k', '1', { 'idempotency-key': 'k', 'merganser-replay': '1' });
    expect((await at(node)('GET /v1/registers/k')).json).toBe(1);
  }
  for (const path of ['admin/drain', 'import', 'blobs'])
    expect((await at(a)(`POST /v1/partitions/0/v1/${path}`, '{}')).status).toBe(404);
});

test('a forwarded stream obeys the allowed origins, and ends with its token', async () => {
  const origin = 'https://app.example';
  const [a, b] = await aRegion(['a', 'b'], { secret: SECRET, allowOrigins: [origin] });
  const reader = { authorization: `Bearer ${await aToken(a, 'reader', ['read:*'])}` };
  // A token is valid at another node only once it has arrived there.
  await b.fresh();
  const paths = [`/v1/counters/${aKeyAt(b)}?`, '/v1/collections/d?count&'];
  for (const path of paths) {
    const { headers } = await at(a)(`GET ${path}`, undefined, { ...reader, origin });
    expect(headers['access-control-allow-origin']).toBe(origin);
    expect((await at(a)(`GET ${path}watch`, undefined, { ...reader, origin: 'https://x.example' })).status).toBe(403);
  }
  for (const line of ['POST /v1/collections/d?take', 'PUT /v1/collections/d?policy', 'POST /v1/backing/d?load'])
    expect((await at(a)(line, '{}', reader)).status).toBe(403);
  const streams = paths.map((path) => eventsAt(`${a.url}${path}watch`, reader));
  await Promise.all(streams.map(nextOf));
  await administer(b, '/v1/admin/tokens/revoke', { name: 'reader' });
  for (const stream of streams) expect(await nextOf(stream).catch(() => undefined)).toBeUndefined();
});

test('streams and fresh queries open a limited number of connections', async () => {
  const a = await aHolder('a');
  partitionsOf(a).requests.freeConnections = PARTITIONS;
  const path = '/v1/collections/d?count';
  const fresh = async (): Promise<unknown> =>
    (await at(a)(`GET ${path}`, undefined, { 'cache-control': 'no-cache' })).json;
  const stream = eventsAt(`${a.url}${path}&watch`);
  await nextOf(stream);
  expect((await fetch(`${a.url}${path}&watch`)).status).toBe(503);
  expect([await fresh(), (await at(a)(`GET ${path}`)).json]).toEqual([0, 0]);
  await stream.return(undefined);
  await expect.poll(() => partitionsOf(a).requests.freeConnections).toBe(PARTITIONS);
});

test('a live query stops reading an event that is too large to merge', async () => {
  const a = await aHolder('a');
  vi.spyOn(partitionsOf(a).local(0)!.handlers, 'data').mockImplementation(
    (_, response) => void response.write(Buffer.alloc(33 << 20, 'x')),
  );
  expect((await nextOf(eventsAt(`${a.url}/v1/collections/d?watch`)))?.['data']).toContain('VALUE_TOO_LARGE');
});

test('a copy that was not reached does not count as up to date', async () => {
  const partitions = partitionsOf(await aHolder('a'));
  const forwarder = new Forwarder(partitions);
  forwarder.noteUse(0, 'b');
  const refused = new NodeUnreachable('a', 'refused', false);
  const send = vi.spyOn(partitions.requests, 'send').mockRejectedValueOnce(refused).mockRejectedValueOnce(refused);
  (await forwarder.send(0, { method: 'GET', path: '/v1/keys' })).resume();
  expect(send.mock.calls.at(-2)?.[1].headers).toEqual({ 'cache-control': 'no-cache', 'merganser-sources': '' });
});

test('logs, blobs and backing stores work through any node', async () => {
  const options = { objects: [`file://${await aFolder()}/box`] };
  const a = await aHolder('a', undefined, options);
  const http = at(a);
  const log = eventsAt(`${a.url}/v1/logs/l?since&watch`);
  const append = async (node: MerganserNode, value: string): Promise<void> => {
    node.storeOf('l').log('l').append(value);
    expect(JSON.parse((await nextOf(log))!['data']!)).toMatchObject({ entries: [{ value }] });
  };
  await append(a, 'before the move');
  const b = await aHolder('b', a, { ...options, weight: 1000 });
  await settled([a, b]);
  await append(b, 'after the move');

  const { location } = (await http('POST /v1/blobs', 'content')).headers;
  await expect.poll(async () => (await at(b)(`GET ${location}`)).body).toBe('content');

  await http('PUT /v1/collections/d?policy', '{"backing":"box"}');
  await http('PUT /v1/collections/d/1', '{"n":1}');
  for (const path of ['d/1', 'd']) expect((await http(`POST /v1/backing/${path}?save`)).status).toBe(204);
  expect((await http('GET /v1/backing/d/1')).json).toEqual({ n: 1 });
  expect((await http('POST /v1/backing/d?load')).json).toEqual(expect.any(Number));
});

test('a merged answer keeps its values, and no transaction acts on a part of a collection', async () => {
  const http = at(await aHolder('a'));
  await http('PUT /v1/collections/d/1', '{"n":-0}');
  for (const [method, query] of [
    ['PUT', 'policy'],
    ['POST', 'take'],
  ]) {
    const body = JSON.stringify([{ method, path: `/v1/collections/d?${query}`, body: {} }]);
    expect((await http('POST /v1/transaction', body)).status).toBe(400);
  }
  expect((await http('GET /v1/collections/d')).body).toContain('{"n":-0}');
});

test('the store of a partition refuses to read or delete the keys of others', async () => {
  const store = (await aHolder('a')).storeOf('x');
  const snapshot = store.snapshot();
  for (const use of [
    () => store.register('b').get(),
    () => store.collection('{b}').get('1'),
    () => store.ttl('b'),
    () => store.version('b'),
    () => store.delete('b'),
    () => snapshot.type('b'),
  ])
    expect(use).toThrow(/belongs to partition/);
});
