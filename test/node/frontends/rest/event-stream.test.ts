import { EventEmitter, once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { EventStream, type LiveSource, type StreamHost } from '../../../../src/node/frontends/rest/event-stream.js';
import { LiveLog } from '../../../../src/node/frontends/rest/live-log.js';
import type { RequestTurns } from '../../../../src/node/frontends/rest/request-turns.js';
import { Listener } from '../../../../src/node/assembly/listener.js';
import { aClosedNode, administer, aToken } from '../../access/credentials.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { eventsAt, httpTo, nextOf } from './http.js';

it('a stream delivers the value, and then the last of several changes', async () => {
  const node = await aNode();
  node.store.map('ann').set('city', 'Rome');
  const events = eventsAt(`${urlOf(node)}/v1/maps/ann?watch`);
  expect((await nextOf(events))?.['data']).toBe('{"city":"Rome"}');
  for (const city of ['Oslo', 'Pécs']) node.store.map('ann').set('city', city);
  const { data, id = '' } = (await nextOf(events)) ?? {};
  expect(data).toBe('{"city":"Pécs"}');
  await events.return(undefined);

  const later = eventsAt(`${urlOf(node)}/v1/maps/ann`, { accept: 'text/event-stream', 'last-event-id': id });
  const next = nextOf(later);
  await httpTo(urlOf(node))('PUT /v1/maps/ann/city', '"Bonn"');
  expect((await next)?.['data']).toBe('{"city":"Bonn"}');
  await later.return(undefined);
});

it('a stream of a log delivers each entry once, also at another node', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  if (us === undefined || eu === undefined) throw new Error('no cluster');
  us.store.log('calls').append('a');
  const events = eventsAt(`${urlOf(us)}/v1/logs/calls?since&watch`);
  const valuesIn = (data = ''): unknown[] =>
    (JSON.parse(data) as { entries: { value: unknown }[] }).entries.map(({ value }) => value);
  expect(valuesIn((await nextOf(events))?.['data'])).toEqual(['a']);
  us.store.log('calls').append('b');
  const { data, id = '' } = (await nextOf(events)) ?? {};
  expect(valuesIn(data)).toEqual(['b']);
  await events.return(undefined);
  us.store.log('calls').append('c');
  await eu.waitFor(us.store.token());
  const later = eventsAt(`${urlOf(eu)}/v1/logs/calls?since&watch`, { 'last-event-id': id });
  expect(valuesIn((await nextOf(later))?.['data'])).toEqual(['c']);
  await later.return(undefined);
});

it('a stream reports a value that cannot be read, and goes on when it can', async () => {
  const node = await aNode();
  node.store.counter('a').increment();
  const events = eventsAt(`${urlOf(node)}/v1/registers/a?watch`);
  expect(await nextOf(events)).toMatchObject({
    event: 'problem',
    data: expect.stringContaining('TYPE_CONFLICT') as string,
  });
  node.store.delete('a');
  node.store.register('a').set(5);
  expect((await nextOf(events))?.['data']).toBe('5');
  await events.return(undefined);
});

it('a stream reports that its key was deleted, and goes on when it exists again', async () => {
  const node = await aNode();
  node.store.register('a').set(5);
  const events = eventsAt(`${urlOf(node)}/v1/registers/a?watch`);
  expect((await nextOf(events))?.['data']).toBe('5');
  node.store.delete('a');
  const { event, data = '' } = (await nextOf(events)) ?? {};
  expect([event, JSON.parse(data)]).toMatchObject(['problem', { status: 404, code: 'NOT_FOUND' }]);
  node.store.register('a').set(5);
  expect((await nextOf(events))?.['data']).toBe('5');
  await events.return(undefined);
});

it('a client that reconnects after a problem receives the value, also if it had that value before', async () => {
  const node = await aNode();
  node.store.register('a').set(5);
  const url = `${urlOf(node)}/v1/registers/a?watch`;
  const events = eventsAt(url);
  const value = await nextOf(events);
  node.store.delete('a');
  const problem = await nextOf(events);
  await events.return(undefined);
  // A browser sends the id of the last event that had one.
  const lastId = problem?.['id'] ?? value?.['id'] ?? '';
  expect(lastId).not.toBe(value?.['id']);
  node.store.register('a').set(5);
  const later = eventsAt(url, { 'last-event-id': lastId });
  expect((await nextOf(later))?.['data']).toBe('5');
  await later.return(undefined);
});

it('a stream ends if an event exceeds the memory for connections, and the client receives it after a reconnect', async () => {
  const node = await aNode();
  node.store.log('calls').append('a');
  const url = `${urlOf(node)}/v1/logs/calls?since&watch`;
  const events = eventsAt(url);
  const { id = '' } = (await nextOf(events)) ?? {};
  // eslint-disable-next-line require-yield -- fails at its first step
  const reads = vi.spyOn(LiveLog.prototype, 'next').mockImplementationOnce(function* () {
    throw new MerganserError('OVER_BUDGET', 'too large');
  });
  atTheEnd(() => reads.mockRestore());
  node.store.log('calls').append('b');
  expect((await nextOf(events))?.['data']).toContain('OVER_BUDGET');
  expect(await nextOf(events)).toBeUndefined();
  const later = eventsAt(url, { 'last-event-id': id });
  expect((await nextOf(later))?.['data']).toContain('"b"');
  await later.return(undefined);
});

it('the query and the value of a stream count towards the memory for connections', async () => {
  const node = await aNode();
  const held = (): number => node.status().memory.connections.heldBytes;
  const values = Array.from({ length: 2000 }, (_, i) => i).join();
  const query = eventsAt(`${urlOf(node)}/v1/collections/c?watch&n:in=${values}`);
  await nextOf(query);
  expect(held()).toBeGreaterThan(1_300_000);
  await query.return(undefined);
  await vi.waitFor(() => expect(held()).toBeLessThan(100_000));
  node.store.register('a').set('x'.repeat(200_000));
  const value = eventsAt(`${urlOf(node)}/v1/registers/a?watch`);
  await nextOf(value);
  await vi.waitFor(() => expect(held()).toBeGreaterThan(400_000));
  await value.return(undefined);
});

it('a node that is not ready ends a stream after a problem, because browsers give up after the status 503', async () => {
  const listener = await Listener.open({ host: '127.0.0.1', port: 0 });
  atTheEnd(() => listener.close());
  const page = { accept: 'text/event-stream', origin: 'http://localhost:3000' };
  const answers = [];
  for (const prepare of [(): void => undefined, (): void => listener.answerJoining(() => 'reading its data')]) {
    prepare();
    answers.push(await httpTo(listener.url)('GET /v1/counters/a?watch', undefined, page));
  }
  for (const { status, headers, body } of answers) {
    expect([status, headers['content-type'], headers['access-control-allow-origin']]).toEqual([
      200,
      page.accept,
      page.origin,
    ]);
    expect(body).toMatch(/^event: problem\ndata: .*"NOT_READY".*\n\n$/);
  }
  expect((await httpTo(listener.url)('GET /v1/counters/a?watch')).status).toBe(503);
});

it('a stream ends when its token is revoked, and when the node stops', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'reader', ['read:*']);
  const events = eventsAt(`${urlOf(node)}/v1/counters/a?watch`, { authorization: `Bearer ${token}` });
  expect((await nextOf(events))?.['data']).toBe('0');
  await administer(node, '/v1/admin/tokens/revoke', { name: 'reader' });
  expect(await nextOf(events)).toBeUndefined();

  const open = await aNode();
  const others = eventsAt(`${urlOf(open)}/v1/counters/a?watch`);
  await nextOf(others);
  await open.close();
  expect(await nextOf(others)).toBeUndefined();
});

it('a stream that has ended is closed although its client reads nothing', async () => {
  const streams: EventStream[] = [];
  const server = createServer((_, response) => {
    const turns = { execute: (work: () => Iterable<unknown>) => void [...work()] };
    const source: LiveSource = {
      *next() {
        yield;
        return undefined;
      },
      end: () => undefined,
    };
    const host = { turnQueue: { add: (work: () => void) => work() } };
    streams.push(new EventStream(host as StreamHost, response, turns as unknown as RequestTurns, () => source));
    // More than the buffers of both sides hold.
    response.write(Buffer.alloc(1 << 25));
    streams[0]?.end();
    response.emit('drain');
    streams[0]?.sendHeartbeat();
    response.once('close', () => server.close());
  });
  const closed = once(server, 'close');
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').pause();
  client.on('error', () => undefined);
  client.write('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n');
  expect(await closed).toEqual([]);
  client.destroy();
});

it('no value is read for a client that has not taken the previous one', () => {
  let reads = 0;
  let change = (): void => undefined;
  const later: (() => void)[] = [];
  const run = (): void => later.splice(0).forEach((work) => work());
  const response = Object.assign(new EventEmitter(), {
    writableNeedDrain: false,
    writableLength: 0,
    closed: false,
    writeHead: () => response,
    flushHeaders: () => undefined,
    cork: () => undefined,
    uncork: () => undefined,
    end: () => undefined,
    destroy: () => undefined,
    write: () => (response.writableNeedDrain = true),
  });
  const source: LiveSource = {
    *next() {
      yield;
      return { id: `${++reads}`, json: [Buffer.from('1\n')] };
    },
    end: () => undefined,
  };
  const host = {
    turnQueue: { add: (work: () => void) => later.push(work) },
    pushes: { add: (receiver: EventStream) => later.push(() => receiver.pushChanges()) },
    throttleMs: 0,
  };
  const turns = { execute: (work: () => Iterable<unknown>) => void [...work()] };
  const stream = new EventStream(
    host as unknown as StreamHost,
    response as unknown as ServerResponse,
    turns as unknown as RequestTurns,
    (changed) => {
      change = changed;
      return source;
    },
  );
  run();
  for (let i = 0; i < 5; i++) change();
  run();
  expect(reads).toBe(1);
  response.writableNeedDrain = false;
  response.emit('drain');
  run();
  expect(reads).toBe(2);
  stream.end();
});

it('a stream of a document reports that it does not exist, before it is created and after it is deleted', async () => {
  const node = await aNode();
  const events = eventsAt(`${urlOf(node)}/v1/collections/calls/c1?watch`);
  expect((await nextOf(events))?.['event']).toBe('problem');
  node.store.collection('calls').set('c1', { at: 1 });
  expect((await nextOf(events))?.['data']).toBe('{"at":1}');
  node.store.collection('calls').delete('c1');
  expect((await nextOf(events))?.['event']).toBe('problem');
  await events.return(undefined);
});
