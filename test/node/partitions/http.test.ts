/** The HTTP data API, and the waits of an embedded node, with partitions. */
import { expect, test, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { joinTokens, splitToken } from '../../../src/protocol/partitions/compound-token.js';
import { administer, aToken, SECRET } from '../access/credentials.js';
import { eventsAt, type Http, httpTo, nextOf } from '../frontends/rest/http.js';
import { aFolder, withoutFailureDetection } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled } from './region.js';

const at = (node: MerganserNode): Http => httpTo(node.url as string);
const INCREMENT = '{"increment":1}';
const ONCE = { 'idempotency-key': 'once' };
const NUMBERS = Array.from({ length: 20 }, (_, i) => i);

test('any node serves keys, conditions and transactions', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const [http, near, far] = [at(a), aKeyAt(a), aKeyAt(b)];
  for (const key of [near, far]) {
    const path = `/v1/counters/${key}`;
    for (const node of [a, b]) expect((await at(node)(`POST ${path}`, INCREMENT, ONCE)).status).toBe(204);
    const { json, headers } = await http(`GET ${path}`, undefined, { 'cache-control': 'no-cache' });
    expect(json).toBe(1);
    expect((await http(`GET ${path}`, undefined, { 'if-none-match': String(headers.etag) })).status).toBe(304);
    expect((await http(`POST ${path}`, INCREMENT, { 'if-match': '"0"' })).status).toBe(412);
    expect((await http(`POST ${path}?durable=1`, INCREMENT)).json).toMatchObject({ code: 'TOO_FEW_REGIONS' });
  }
  const puts = (...keys: string[]): string =>
    JSON.stringify(keys.map((key) => ({ method: 'PUT', path: `/v1/registers/${key}`, body: 'x'.repeat(2000) })));
  expect((await http('POST /v1/transaction', puts(`{${far}}1`, `{${far}}2`))).status).toBe(204);
  expect((await http('POST /v1/transaction', puts(near, far))).body).toMatch(
    new RegExp(`CROSS_PARTITION.*${near}.*${far}`),
  );
  expect((await http('GET /v1/keys?limit=3')).json).toEqual([near, far, `{${far}}1`].sort());
  expect((await http('GET /v1/nothing')).status).toBe(404);
  expect(partitionsOf(a).host.engine.publicStore.type(near)).toBeUndefined();
});

test('a collection spans all partitions', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const http = at(a);
  const jobs = '/v1/collections/jobs';
  expect((await http(`PUT ${jobs}?policy`, '{"unique":["n"]}')).json).toMatchObject({ code: 'CROSS_PARTITION' });
  expect((await http('PUT /v1/collections/{jobs}?policy', '{"unique":["n"]}')).status).toBe(204);
  await http(`PUT ${jobs}?policy`, '{"indexes":["n"]}');
  expect(b.storeOf(aKeyAt(b)).collection('jobs').policy().indexes).toEqual([['n']]);
  for (const n of NUMBERS) {
    const { headers } = await http(`POST ${jobs}`, JSON.stringify({ n }));
    expect((await at(b)(`GET ${headers.location}`)).json).toEqual({ n });
  }
  const found: unknown[] = [];
  for (let next: string | undefined = `${jobs}?n:ne=-1&order=none,-n&limit=7&after`; next !== undefined;) {
    const page = await http(`GET ${next}`);
    found.push(...(page.json as unknown[]));
    next = /<(.*)>/.exec(String(page.headers['link']))?.[1];
  }
  expect(found).toMatchObject(NUMBERS.toReversed().map((n) => ({ doc: { n } })));
  for (const node of [a, b])
    expect((await at(node)(`POST ${jobs}?take&order=n`, '', ONCE)).json).toMatchObject({ doc: { n: 0 } });
  const taken = await Promise.all(NUMBERS.map(() => http(`POST ${jobs}?take`)));
  expect(taken.filter(({ status }) => status === 200)).toHaveLength(19);
  expect((await http(`GET ${jobs}?count`)).json).toBe(0);
});

test('clients notice nothing while partitions move', async () => {
  withoutFailureDetection();
  const a = await aHolder('a');
  const http = at(a);
  for (const n of NUMBERS) await http(`PUT /v1/collections/d/${n}`, '{"n":0}');
  const streams = [...NUMBERS.map((n) => `/${n}?`), '?count&n=1&'].map((read) =>
    eventsAt(`${a.url}/v1/collections/d${read}watch`),
  );
  await Promise.all(streams.map(nextOf));
  const moves = { areOver: false };
  const count = async (n: number): Promise<void> => {
    for (let sum = 1; !moves.areOver; sum++) {
      expect((await http(`POST /v1/counters/c${n}`, INCREMENT)).body).toBe('');
      expect((await http(`GET /v1/counters/c${n}`)).json).toBe(sum);
      expect((await http('GET /v1/keys?prefix=d')).json).toEqual(NUMBERS.map((id) => `d:${id}`).sort());
    }
  };
  const move = async (): Promise<void> => {
    const b = await aHolder('b', a);
    await settled([a, b]);
    await b.leave();
    moves.areOver = true;
  };
  await Promise.all([move(), ...NUMBERS.slice(0, 5).map(count)]);
  for (const n of NUMBERS) {
    await http(`PUT /v1/collections/d/${n}`, '{"n":1}');
    expect(await nextOf(streams[n]!)).toMatchObject({ data: '{"n":1}' });
    expect(await nextOf(streams.at(-1)!)).toMatchObject({ data: String(n + 1) });
  }
});

test('a write without an answer is not repeated, and no list is partial', async () => {
  const a = await aHolder('a');
  const b = await aHolder('b', a, { data: await aFolder() });
  await settled([a, b]);
  const key = aKeyAt(b);
  const { handlers } = partitionsOf(b).local(partitionsOf(b).of(key))!;
  await at(a)(`POST /v1/counters/${key}`, INCREMENT);
  const data = vi.spyOn(handlers, 'data').mockImplementation(({ socket }) => void socket.destroy());
  expect((await at(a)(`POST /v1/counters/${key}`, INCREMENT)).status).toBe(504);
  expect(data).toHaveBeenCalledOnce();
  await b.close();
  for (const path of [`counters/${key}`, 'keys', 'collections/jobs?count'])
    expect((await at(a)(`GET /v1/${path}`)).json).toMatchObject({ status: 503, code: 'PARTITION_UNAVAILABLE' });
});

test('a forwarded request has the permissions of its client, with TLS between the nodes', async () => {
  const [a, b] = await aRegion(['a', 'b'], { secret: SECRET, tls: true });
  const plain = { url: a.url?.replace('https', 'http') } as MerganserNode;
  const key = aKeyAt(b);
  const path = `/v1/counters/${key}`;
  const reader = { authorization: `Bearer ${await aToken(plain, 'reader', ['read:key*'])}` };
  // A token is valid at another node only once it has arrived there.
  await b.fresh();
  await administer(plain, path, { increment: 1 }).catch(() => undefined);
  expect((await at(plain)(`GET ${path}`, undefined, reader)).json).toBe(1);
  expect((await at(plain)('GET /v1/keys?prefix=key', undefined, reader)).json).toEqual([key]);
  for (const line of [`DELETE ${path}`, 'GET /v1/keys', `GET /v1/partitions/0${path}`, 'GET /v1/partitions/greeting'])
    expect((await at(plain)(line, undefined, reader)).status).toBe(403);
  expect((await at(plain)(`GET ${path}`)).status).toBe(401);
});

test('an embedded node waits for its partitions, and keeps keys out of the wrong store', async () => {
  const a = await aHolder('a');
  const far = await aHolder('far', a, { region: 'far' });
  const store = a.storeOf('x');
  expect(() => store.counter('b').increment()).toThrow(/belongs to partition/);
  expect(() => store.collection('{b}').set('1', { n: 1 })).toThrow(/belongs to partition/);
  await a.acquire((one) => one.counter('x').increment(), { key: 'x' });
  const tokens = new Map([[partitionsOf(a).of('x'), store.token()]]);
  expect(splitToken(joinTokens(tokens), PARTITIONS)).toEqual(tokens);
  await far.waitFor(joinTokens(tokens));
  expect(far.storeOf('x').type('x')).toBe('counter');
  await far.waitFor(store.token(), { key: 'x' });
  await expect(far.waitFor(joinTokens(tokens).slice(0, -2))).rejects.toMatchObject({ code: 'BAD_TOKEN' });
  for (const n of NUMBERS) a.storeOf(`k${n}`).counter(`k${n}`).increment();
  expect(await far.fresh()).toEqual({ unreachable: [] });
  for (const n of NUMBERS) expect(far.storeOf(`k${n}`).type(`k${n}`)).toBe('counter');
  await settled([a, await aHolder('b', a)]);
  await a.durable(1);
});

test('a listing asks a partition again if its answer breaks off', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const key = aKeyAt(b);
  b.storeOf(key).counter(key).increment();
  const { handlers } = partitionsOf(b).local(partitionsOf(b).of(key))!;
  const data = vi.spyOn(handlers, 'data').mockImplementationOnce(({ socket }, response) => {
    response.writeHead(200).write('["ke', () => socket.end());
  });
  expect((await at(a)('GET /v1/keys')).json).toEqual([key]);
  expect(data).toHaveBeenCalledTimes(2);
});
