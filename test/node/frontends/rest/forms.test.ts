/** Forms of requests that other servers are known to misread. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { itAtSize } from '../../../at-size.js';
import { aNode, urlOf } from '../../nodes.js';
import { type Http, httpTo, rawAnswer } from './http.js';
import { MAX_BODY_BYTES } from '../../../../src/node/frontends/rest/request-body.js';

async function aServer(): Promise<{ readonly node: MerganserNode; readonly http: Http }> {
  const node = await aNode({ region: 'us' });
  return { node, http: httpTo(urlOf(node)) };
}

const END = 'Host: 127.0.0.1\r\nConnection: close\r\n\r\n';

it('a request that cannot be read is answered with the reason', async () => {
  const { node } = await aServer();
  const requests: readonly (readonly [request: string, status: number, detail: string])[] = [
    [`GET /v1/counters/ő HTTP/1.1\r\n${END}`, 400, 'percent-encode'],
    [`GET /v1/counters/a b HTTP/1.1\r\n${END}`, 400, 'percent-encode'],
    [`GET /v1/counters/${'a'.repeat(270_000)} HTTP/1.1\r\n${END}`, 431, 'too long'],
    ['GET / HTTP/1.1\r\nno header\r\n\r\n', 400, 'Invalid header'],
  ];
  for (const [request, status, detail] of requests) {
    const answer = await rawAnswer(urlOf(node), request);
    expect(answer).toContain(`HTTP/1.1 ${status} `);
    expect(answer).toContain(detail);
  }
});

it('an empty text after the name of a read is the empty element', async () => {
  const { node, http } = await aServer();
  node.store.set('tags').add('');
  for (const member of ['', 'ann']) node.store.presence('agents').join(member);
  expect((await http('GET /v1/sets/tags?has=')).json).toBe(true);
  expect((await http('GET /v1/sets/tags/?has=')).json).toBe(true);
  expect((await http('GET /v1/sets/tags?has')).status).toBe(400);
  expect((await http('GET /v1/presences/agents?members&limit=1')).json).toMatchObject([{ member: '' }]);
  expect((await http('GET /v1/presences/agents?members=&limit=1')).json).toMatchObject([{ member: 'ann' }]);
  expect((await http('GET /v1/presences/agents?members=&after=&limit=1')).json).toMatchObject([{ member: 'ann' }]);
  expect((await http('GET /v1/logs/calls?since=')).status).toBe(200);
});

it('a request can have the cookies of many other programs on localhost', async () => {
  const { node } = await aServer();
  const cookies = Array.from({ length: 12 }, (_, i) => `session${i}=${'x'.repeat(4000)}`).join('; ');
  const answer = await rawAnswer(urlOf(node), `GET /v1/counters/a HTTP/1.1\r\nCookie: ${cookies}\r\n${END}`);
  expect(answer).toMatch(/^HTTP\/1.1 200 /);
});

it('a request through a proxy can name the whole address', async () => {
  const { node } = await aServer();
  const answer = await rawAnswer(urlOf(node), `GET ${urlOf(node)}/v1/counters/a HTTP/1.1\r\n${END}`);
  expect(answer).toMatch(/^HTTP\/1.1 200 OK[^]*\r\n\r\n0\n$/);
});

it('an Idempotency-Key that is empty or repeated is refused', async () => {
  const { node } = await aServer();
  for (const keys of [[''], ['""'], ['7', '7']]) {
    const headers = `${keys.map((key) => `Idempotency-Key: ${key}\r\n`).join('')}Content-Length: 15\r\n`;
    const answer = await rawAnswer(urlOf(node), `POST /v1/counters/a HTTP/1.1\r\n${headers}${END}{"increment":1}`);
    expect(answer).toMatch(/^HTTP\/1.1 400 [^]*Idempotency-Key/);
  }
  expect(node.store.counter('a').value()).toBe(0);
});

// Clients of Electric ignored the pause that a busy server asked for (electric-sql/electric#3437).
it('a page of another origin can read the headers that tell it how to continue', async () => {
  const { http } = await aServer();
  const { headers } = await http('GET /v1/counters/a', undefined, { origin: 'http://localhost:3000' });
  expect(headers['access-control-expose-headers']?.split(', ')).toEqual(
    expect.arrayContaining(['retry-after', 'allow', 'content-range', 'accept-ranges']),
  );
});

it('a read that follows at once sees the write before it', async () => {
  const { node } = await aServer();
  const body = '{"increment":1}';
  const write = `POST /v1/counters/a HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  expect(await rawAnswer(urlOf(node), `${write}GET /v1/counters/a HTTP/1.1\r\n${END}`)).toMatch(/\r\n\r\n1\n$/);
});

it('the connection stays usable after HEAD of an event stream', async () => {
  const { node } = await aServer();
  const head = 'HEAD /v1/counters/a?watch HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n';
  const answer = await rawAnswer(urlOf(node), `${head}GET /v1/counters/a HTTP/1.1\r\n${END}`);
  expect(answer).toMatch(/text\/event-stream[^]*HTTP\/1.1 200 OK[^]*\r\n\r\n0\n$/);
});

it('a path names the same key, however it is encoded', async () => {
  const { node, http } = await aServer();
  const paths: readonly (readonly [path: string, key: string])[] = [
    // CouchDB stores such a document under "a b" (apache/couchdb#3565).
    ['a+b', 'a+b'],
    // Consul decodes the path once more, and redirects to another key (hashicorp/consul#1409).
    ['%2Fv9%2F', '/v9/'],
    ['%252Fv9%252F', '%2Fv9%2F'],
    ["a:b@c;d=e,f!g$h'i(j)*", "a:b@c;d=e,f!g$h'i(j)*"],
    ['%61', 'a'],
  ];
  for (const [path, key] of paths) {
    expect([path, (await http(`PUT /v1/registers/${path}`, `"${path}"`)).status]).toEqual([path, 204]);
    expect(node.store.register(key).get()).toBe(path);
  }
  expect(node.store.keys().length).toBe(paths.length);
  // A redirect to a/b would lose the body (python-consul#141).
  expect((await http('PUT /v1/registers/a//b', '1')).status).toBe(400);
});

it('a node forgets the event streams of a client that disconnects', async () => {
  const { node } = await aServer();
  const sockets = Array.from({ length: 20 }, () => connect(Number(new URL(urlOf(node)).port), '127.0.0.1'));
  for (const [i, socket] of sockets.entries())
    socket.write(`GET /v1/counters/${i}?watch HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
  await Promise.all(sockets.map((socket) => once(socket, 'data')));
  const topics = (): number | undefined => node.status().clients?.topics;
  expect(topics()).toBe(20);
  for (const socket of sockets) socket.destroy();
  await vi.waitFor(() => expect(topics()).toBe(0));
});

it('bodies are accepted as other programs write them, or refused', async () => {
  const { http } = await aServer();
  const binary = { 'content-type': 'Application/Octet-Stream' };
  const bodies: readonly (readonly [body: string, headers: Record<string, string>, status: number, stored: string])[] =
    [
      // Windows writes a byte order mark.
      ['\u{feff}"x"', {}, 204, '"x"\n'],
      ['[0.12345678901234566, 1.2345678901234567e-5]', {}, 204, '[0.12345678901234566,0.000012345678901234568]\n'],
      ['hello', binary, 204, 'hello'],
      ['"x"', { 'content-encoding': 'gzip' }, 400, 'hello'],
    ];
  for (const [body, headers, status, stored] of bodies) {
    expect([body, (await http('PUT /v1/registers/a', body, headers)).status]).toEqual([body, status]);
    expect((await http('GET /v1/registers/a')).body).toBe(stored);
  }
});

itAtSize('a connection stays usable after a body that is too large', async () => {
  const { node } = await aServer();
  const [size, text] = [MAX_BODY_BYTES + 1, 'x'.repeat(MAX_BODY_BYTES + 1)];
  const bodies = [
    `Content-Length: ${size}\r\n\r\n${text}`,
    `Transfer-Encoding: chunked\r\n\r\n${size.toString(16)}\r\n${text}\r\n0\r\n\r\n`,
  ];
  // Clients of CouchDB saw a broken connection instead of the error (apache/couchdb#1234).
  for (const body of bodies) {
    const write = `PUT /v1/registers/a HTTP/1.1\r\nHost: 127.0.0.1\r\n${body}`;
    const answer = await rawAnswer(urlOf(node), `${write}GET /v1/counters/a HTTP/1.1\r\n${END}`);
    expect(answer).toMatch(/^HTTP\/1.1 413 [^]*HTTP\/1.1 200 OK[^]*\r\n\r\n0\n$/);
  }
});

it('an entity tag is recognised after a proxy has compressed the answer', async () => {
  const { http } = await aServer();
  await http('PUT /v1/registers/a', '1');
  // Of HAProxy (apache/couchdb#1971), Apache (symfony/symfony#25475) and Jetty (jetty/jetty.project#1416).
  const changes = ['W/"VERSION"', '"VERSION-gzip"', '"VERSION--gzip"', '"VERSION"-gzip'];
  for (const change of changes) {
    const { etag = '' } = (await http('GET /v1/registers/a')).headers;
    const tag = change.replace('"VERSION', etag.slice(0, -1));
    const statuses = [
      await http('GET /v1/registers/a', undefined, { 'if-none-match': tag }),
      await http('PUT /v1/registers/a', '1', { 'if-match': `"0", ${tag}` }),
      await http('PUT /v1/registers/a', '1', { 'if-match': tag }),
    ].map(({ status }) => status);
    expect([change, ...statuses]).toEqual([change, 304, 204, 412]);
  }
});

it('a query in the body of a GET is refused, because the answer would ignore it', async () => {
  const { http } = await aServer();
  // Elasticsearch reads it, and proxies remove it (elastic/elasticsearch#28326).
  const headers = { 'content-length': '18' };
  const answer = await http('GET /v1/collections/calls', '{"state":"queued"}', headers);
  expect([answer.status, answer.body]).toEqual([400, expect.stringContaining('?state=queued')]);
  expect((await http('GET /v1/collections/calls', undefined, { 'content-length': '0' })).json).toEqual([]);
});

it('connections and event streams outlast what proxies do with them', async () => {
  const { node } = await aServer();
  const { headers } = await fetch(`${urlOf(node)}/v1/counters/a`);
  // A load balancer that keeps connections for longer than the node answers with 502 (nodejs/node#20256).
  expect(Number(/timeout=(\d+)/.exec(headers.get('keep-alive') ?? '')?.[1])).toBeGreaterThan(600);
  const events = await fetch(`${urlOf(node)}/v1/counters/a?watch`);
  // A proxy that compresses the stream would collect events (expressjs/compression#17).
  expect(events.headers.get('cache-control')).toContain('no-transform');
  await events.body?.cancel();
});

it('two operands can have the same value', async () => {
  const http = httpTo(urlOf(await aNode()));
  await http('PUT /v1/sorted/scores/ann', '5');
  expect((await http('GET /v1/sorted/scores?count=5&to=5')).json).toBe(1);
  expect((await http('POST /v1/quantiles/waits', '{"add": 2, "n": 2}')).status).toBe(204);
});

it('an answer keeps the sign of zero', async () => {
  const http = httpTo(urlOf(await aNode()));
  for (const json of ['-0', '{"a":[-0]}', `["${'x'.repeat(2000)}",-0]`]) {
    await http('PUT /v1/registers/r', json);
    expect((await http('GET /v1/registers/r')).body).toBe(`${json}\n`);
  }
});

it('in a pattern of ids, `?` stands for a whole emoji', async () => {
  const node = await aNode();
  for (const id of ['a', 'ab', '🦆']) node.store.collection('c').set(id, { n: 1 });
  const http = httpTo(urlOf(node));
  expect((await http('GET /v1/collections/c?keys&match=%3F')).json).toEqual(['a', '🦆']);
  expect((await http('GET /v1/collections/c?keys&match=*%3F%3F')).json).toEqual(['ab']);
});
