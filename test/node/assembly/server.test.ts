import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/client/index.js';
import { createNode } from '../../../src/node/index.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { readGreeting } from '../../../src/protocol/answer.js';
import { Wire } from '../../client/wire.js';
import { rawAnswer } from '../frontends/rest/http.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf, withoutOwnWrites } from '../nodes.js';
import { engineOf } from '../../../src/store/engine.js';
import { aSilentSeed } from '../silent-seed.js';

async function ask(
  url: string,
  path: string,
  init: RequestInit = {},
): Promise<{ status: number; text: string; json: () => unknown }> {
  const response = await fetch(`${url}${path}`, init);
  const text = await response.text();
  return { status: response.status, text, json: () => JSON.parse(text) as unknown };
}

/** Returns the HTTP answer to a refused WebSocket. */
async function refusal(
  url: string,
  path: string,
  headers: Record<string, string> = {},
): Promise<{ status: number; body: string }> {
  const socket = new WebSocket(`${url.replace('http', 'ws')}${path}`, { headers });
  socket.on('error', () => undefined);
  const [, response] = (await once(socket, 'unexpected-response')) as [
    unknown,
    NodeJS.ReadableStream & { statusCode: number },
  ];
  let body = '';
  for await (const chunk of response) body += String(chunk);
  socket.terminate();
  return { status: response.statusCode, body };
}

describe('the HTTP interface of a node', () => {
  it('reports that the node is alive, ready and healthy', async () => {
    const url = urlOf(await aNode());
    expect(await ask(url, '/livez')).toMatchObject({ status: 200, text: 'ok\n' });
    expect(await ask(url, '/readyz')).toMatchObject({ status: 200, text: 'ok\n' });
    expect((await ask(url, '/readyz?verbose')).json()).toEqual({ ready: true, seeds: [] });
    expect((await ask(url, '/healthz')).json()).toEqual({ ready: true, healthy: true, problems: [] });
  });

  it('shows that refused connections are dialled less and less often', async () => {
    const us = await aNode({ region: 'us' });
    const join = [urlOf(us).replace('http', 'ws')];
    await aNode({ region: 'eu', node: 'eu-1', join });
    const second = await aNode({ region: 'eu', node: 'eu-1', join, eager: true });
    await expect.poll(() => second.status().seeds[0]?.failures).toBeGreaterThan(3);
    expect(second.status().problems.join()).toContain('DUPLICATE_NODE');
  });

  it('counts the writes of clients and the data from peers', async () => {
    withoutOwnWrites();
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!));
    await Promise.all([db.counter('c').increment(), db.counter('c').increment(), db.register('r').set('value')]);
    await vi.waitFor(() => expect(eu!.store.register('r').get()).toBe('value'));
    const { writes, writeBytes } = us!.status().clients;
    // A code, a slot and an amount; a code, a slot, and a string with its tag and length.
    expect([writes, writeBytes]).toEqual([3, 3 + 3 + 9]);
    const [peer] = eu!.status().peers;
    expect(peer!.receivedFrames).toBeGreaterThan(0);
    expect(peer!.receivedCells).toBeGreaterThanOrEqual(2);
    expect(us!.status().peers[0]!.receivedCells).toBe(0);
  });

  it('includes the version vector and the digest in the status on request', async () => {
    withoutOwnWrites();
    const [us, eu] = await aCluster('us', 'eu');
    us!.store.counter('c').increment();
    await vi.waitFor(() => expect(eu!.store.size).toBe(1));
    const brief = (await ask(urlOf(eu!), '/status')).json() as object;
    expect(brief).toMatchObject({
      node: eu!.name,
      region: 'eu',
      ready: true,
      keys: 1,
      peers: [{ region: 'us', state: 'live' }],
    });
    expect(brief).not.toHaveProperty('digest');
    expect(brief).not.toHaveProperty('vv');
    expect((await ask(urlOf(us!), '/status?digest=false')).json()).not.toHaveProperty('digest');
    for (const path of ['/status?digets', '/status?vv=maybe', '/history?minutes=5', '/metrics?name=up'])
      expect((await ask(urlOf(us!), path)).json()).toMatchObject({ status: 400, code: 'BAD_ARGUMENT' });
    expect((await ask(urlOf(us!), '/status?vv')).json()).toMatchObject({ vv: engineOf(us!.store).vv() });
    const [one, two] = await Promise.all(
      [us!, eu!].map(async (node) => (await ask(urlOf(node), '/status?digest')).json()),
    );
    expect((one as { digest: string }).digest).toBe((two as { digest: string }).digest);
    expect((one as { vv: object }).vv).toEqual((two as { vv: object }).vv);
  });

  it('answers unknown paths with a problem document and a code', async () => {
    const url = urlOf(await aNode());
    const answer = await ask(url, '/nowhere');
    expect(answer.status).toBe(404);
    expect(answer.json()).toMatchObject({ status: 404, code: 'NOT_FOUND', detail: 'GET /nowhere does not exist' });
    expect((await ask(url, '/status', { method: 'DELETE' })).json()).toMatchObject({ code: 'NOT_FOUND' });
    expect(await refusal(url, '/elsewhere')).toMatchObject({ status: 404, body: expect.stringContaining('NOT_FOUND') });
  });

  it('accepts pages from the node and from this machine, and others only if they are allowed', async () => {
    const node = await aNode({ allowOrigins: ['https://calls.example'] });
    const url = urlOf(node);
    expect(await refusal(url, '/peer', { origin: url })).toMatchObject({ status: 403 });
    for (const origin of [url, 'http://localhost:5173', 'https://calls.example'])
      expect(await greeting(url, '/client', origin)).toBeUndefined();
  });

  it('accepts allowed origins and hosts in the spelling of browsers', async () => {
    const others = ['capacitor://app', 'chrome-extension://abc', 'file://', 'null', 'http://[fd00::5]:3000'];
    const allowOrigins = ['https://D.example:443/', 'app://shop/', '', ...others];
    const url = urlOf(await aNode({ allowOrigins, allowHosts: ['fd00::5', 'DB.example:443', 'db.123', ''] }));
    for (const origin of ['https://d.example', 'app://shop', ...others])
      expect(await greeting(url, '/client', origin)).toBeUndefined();
    for (const host of ['[fd00::5]:7400', 'db.example']) expect(await statusFor(url, '/status', host)).toBe(200);
  });

  it('refuses every request to a host name that is not its own, because a web page can lead its name here', async () => {
    const url = urlOf(await aNode({ allowHosts: ['db.example'] }));
    const { port } = new URL(url);
    const evil = `evil.example:${port}`;
    for (const path of ['/status', '/livez', '/', '/v1/backup']) {
      expect(await statusFor(url, path, evil)).toBe(403);
      expect(await statusFor(url, path, `127.0.0.1.evil.example:${port}`)).toBe(403);
      expect(await statusFor(url, path, `localhost:${port}@evil.example`)).toBe(403);
    }
    for (const host of [`localhost:${port}`, `[::1]:${port}`, 'LOCALHOST', 'db.example', 'db.example:443'])
      expect(await statusFor(url, '/status', host)).toBe(200);
    expect(await greeting(url, '/client', `http://${evil}`, evil)).toMatchObject({ code: 'HOST_REFUSED' });
    expect(await greeting(url, '/client', 'http://db.example', 'db.example')).toBeUndefined();
    // Other nodes may use any name that leads here. They send no origin.
    expect(await refusal(url, '/peer', { host: evil, origin: `http://${evil}` })).toMatchObject({ status: 403 });
  });

  it('tells a page of another origin why it is refused, and logs how to allow it', async () => {
    const warnings: unknown[] = [];
    const log = { ...silentLog, warn: (fields: object, message: string) => void warnings.push([fields, message]) };
    const url = urlOf(await aNode({ log }));
    const evil = 'https://evil.example';
    const advice = `pages from ${evil} may not connect; allow them with --allow-origin ${evil}`;
    for (const origin of [evil, evil])
      expect(await greeting(url, '/client', origin)).toMatchObject({ code: 'ORIGIN_REFUSED', message: advice });
    expect(await greeting(url, '/client', 'null')).toMatchObject({ code: 'ORIGIN_REFUSED' });
    const editor = new WebSocket(`${url.replace('http', 'ws')}/doc/text`, { headers: { origin: evil } });
    const [status, reason] = (await once(editor, 'close')) as [number, Buffer];
    expect([status, reason.toString()]).toEqual([
      4400,
      expect.stringContaining('ORIGIN_REFUSED: pages from https://evil'),
    ]);
    expect(warnings).toEqual([
      [{ code: 'ORIGIN_REFUSED' }, advice],
      [{ code: 'ORIGIN_REFUSED' }, expect.stringContaining('null')],
    ]);
  });

  it('names a remedy if its address is in use', async () => {
    const taken = urlOf(await aNode()).replace('http://', '');
    await expect(createNode({ listen: taken })).rejects.toMatchObject({
      code: 'ADDRESS_IN_USE',
      message: expect.stringContaining('--listen'),
    });
  });
});

/** Returns the status of the answer to a request with this `Host`. */
async function statusFor(url: string, path: string, host: string): Promise<number | undefined> {
  const [answer] = (await once(request(`${url}${path}`, { headers: { host } }).end(), 'response')) as [IncomingMessage];
  answer.resume();
  return answer.statusCode;
}

/** Returns the first message to a page of an origin: an error, after which the node closes, or none. */
async function greeting(url: string, path: string, origin: string, host = new URL(url).host): Promise<unknown> {
  const socket = new WebSocket(`${url.replace('http', 'ws')}${path}`, { headers: { origin, host } });
  const closed = once(socket, 'close');
  const [bytes] = (await once(socket, 'message')) as [Buffer];
  const error = readGreeting(bytes);
  if (error === undefined) socket.terminate();
  await closed;
  return error;
}

describe('a node that joins', () => {
  it('has the data of its seeds before it is ready', async () => {
    withoutOwnWrites();
    const us = await aNode({ region: 'us' });
    for (let i = 0; i < 5_000; i += 1) us.store.counter(`c/${i}`).increment(i);
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    expect(eu.store.size).toBe(5_000);
    expect(engineOf(eu.store).digest()).toBe(engineOf(us.store).digest());
  });

  it('accepts clients only when it is ready; they retry automatically', async () => {
    const seed = await aSilentSeed();
    const node = await aNode({ join: [seed.address], eager: true });
    expect(await ask(urlOf(node), '/readyz')).toMatchObject({ status: 503, text: expect.stringMatching(/^joining: /) });
    expect(node.status().problems[0]).toContain('joining');
    await expect(connect(urlOf(node), { connectTimeout: 1 })).rejects.toMatchObject({ code: 'CONNECT_FAILED' });
    const connecting = aClient(urlOf(node));
    seed.die();
    const db = await connecting;
    expect(node.isReady).toBe(true);
    await db.counter('c').increment();
    expect(node.store.counter('c').value()).toBe(1);
  });

  it('refuses an early client with a code', async () => {
    const node = await aNode({ join: [(await aSilentSeed()).address], eager: true });
    const refusal = { code: 'CONNECT_FAILED', message: expect.stringContaining('NOT_READY') as string };
    // On a busy machine, an attempt may end before the node has answered.
    await vi.waitFor(() => expect(connect(urlOf(node), { connectTimeout: 300 })).rejects.toMatchObject(refusal));
  });

  it('serves without an unreachable seed, and names it', async () => {
    const node = await aNode({ join: ['127.0.0.1:9'] });
    expect(node.isReady).toBe(true);
    expect(node.status().problems[0]).toContain('ws://127.0.0.1:9/peer is not connected');
  });

  it('finds a seed that starts later', async () => {
    const first = await aNode({ region: 'us' });
    const address = urlOf(first).replace('http://', '');
    await first.close();
    const node = await aNode({ region: 'eu', join: [address] });
    node.store.counter('c').increment();
    const late = await aNode({ region: 'us', listen: address });
    await vi.waitFor(() => expect(late.store.counter('c').value()).toBe(1));
    await vi.waitFor(() => expect(node.status().healthy).toBe(true));
  });
});

describe('nodes', () => {
  it('become equal after writes at any of them', async () => {
    const nodes = await aCluster('us', 'eu', 'ap');
    for (const [i, { store }] of nodes.entries()) {
      store.counter('c').increment(i + 1);
      store.set('s').add(`from ${i}`);
      store.register('r').set(i);
    }
    await vi.waitFor(() => expect(new Set(nodes.map((node) => engineOf(node.store).digest())).size).toBe(1));
    expect(nodes.map(({ store }) => store.counter('c').value())).toEqual([6, 6, 6]);
    expect(nodes[0]!.store.set('s').size()).toBe(3);
  });

  it('that dial each other keep one connection', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    await us!.join(urlOf(eu!));
    await vi.waitFor(() =>
      expect(
        [...us!.status().seeds, ...eu!.status().seeds].filter(({ code }) => code === 'DUPLICATE_LINK').length,
      ).toBe(1),
    );
    us!.store.counter('c').increment();
    await vi.waitFor(() => expect(eu!.store.counter('c').value()).toBe(1));
    expect([us!.status().healthy, eu!.status().healthy]).toEqual([true, true]);
    expect([us!.status().peers.length, eu!.status().peers.length]).toEqual([1, 1]);
  });

  it('that dial each other confirm a durable write after one was killed right after its restart', async () => {
    const us = await aNode({ region: 'us', node: 'us', advertise: [] });
    const toUs = await Wire.to(urlOf(us));
    const options = { region: 'eu', node: 'eu', advertise: [], join: [toUs.url] };
    const first = await aNode(options);
    const listen = new URL(urlOf(first)).host;
    const toEu = await Wire.to(urlOf(first));
    await us.join(toEu.url);
    await first.close();
    const second = await aNode({ ...options, listen });
    await vi.waitFor(() => expect(us.status().seeds).toMatchObject([{ state: 'waiting', code: 'DUPLICATE_LINK' }]));
    // As after a kill, the links end without a goodbye.
    for (const wire of [toUs, toEu]) {
      wire.refusing = true;
      wire.cut();
    }
    await second.close();
    const write = (await aClient(urlOf(us), { durable: 1 })).counter('c').increment();
    // The third process cannot reach `us`, which must dial although its last attempt was one too many.
    const third = await aNode({ ...options, listen });
    toEu.refusing = false;
    await write;
    expect(third.store.counter('c').value()).toBe(1);
  });

  it('hand over their data when they stop', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    us!.store.counter('c').increment(7);
    await us!.close();
    expect(eu!.store.counter('c').value()).toBe(7);
    await expect.poll(() => eu!.status().healthy).toBe(false);
  });

  it('that restart under their name are new incarnations with all data', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    us!.store.counter('c').increment(7);
    const before = us!.incarnation;
    const [name, address] = [us!.name, urlOf(us!).replace('http://', '')];
    await us!.close();
    const again = await aNode({ region: 'us', node: name, listen: address, join: [urlOf(eu!)] });
    expect(again.incarnation).toBeGreaterThan(before);
    expect(again.store.counter('c').value()).toBe(7);
    again.store.counter('c').increment();
    await vi.waitFor(() => expect(eu!.store.counter('c').value()).toBe(8));
  });

  it('can be embedded without a listener', async () => {
    const us = await aNode({ region: 'us' });
    const embedded = await createNode({ region: 'eu', join: [urlOf(us)], flushMs: 0 });
    atTheEnd(() => embedded.close());
    expect(embedded.url).toBeUndefined();
    embedded.store.transaction((tx) => {
      tx.counter('c').increment();
      tx.register('r').set('x');
    });
    await vi.waitFor(() => expect(us.store.register('r').get()).toBe('x'));
    expect(us.store.counter('c').value()).toBe(1);
  });
});

describe('a stopping node', () => {
  it('tells its clients to reconnect, which they do', async () => {
    const node = await aNode();
    const address = urlOf(node).replace('http://', '');
    const db = await aClient(urlOf(node));
    await db.counter('c').increment();
    const reasons: string[] = [];
    db.on('disconnected', ({ reason }) => reasons.push(reason));
    await node.close();
    await vi.waitFor(() => expect(reasons).toEqual(['SHUTTING_DOWN']));
    const waiting = db.counter('c').increment();
    const again = await aNode({ listen: address });
    await waiting;
    expect(again.store.counter('c').value()).toBe(1);
    expect(db.status().connected?.missing).toBe(1);
  });

  it('can be stopped twice', async () => {
    const node = await aNode();
    expect(await Promise.all([node.close(), node.close()])).toHaveLength(2);
  });
});

describe('a session', () => {
  it('that is unknown to a freshly started node waits for the peer that knows it', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!), { durable: 1 });
    await db.counter('c').increment();
    const [name, address] = [us!.name, urlOf(us!).replace('http://', '')];
    await us!.close();
    const again = await aNode({ region: 'us', node: name, listen: address, settleMs: 60_000 });
    await vi.waitFor(async () => expect(db.status().state).toBe('connecting'));
    await eu!.join(urlOf(again));
    await db.counter('c').increment();
    expect(again.store.counter('c').value()).toBe(2);
    expect(db.status().connected?.missing).toBe(0);
  });

  it('whose connection became silent continues on a new one', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url, { heartbeat: 20 });
    await db.counter('c').increment();
    wire.deaf = true;
    const lost = new Promise<string>((resolve) => db.on('disconnected', ({ reason }) => resolve(reason)));
    const write = db.counter('c').increment();
    await lost;
    wire.deaf = false;
    await write;
    expect(node.store.counter('c').value()).toBe(2);
  });

  it('counts decimals exactly', async () => {
    const node = await aNode();
    const revenue = (await aClient(urlOf(node))).counter('revenue', { scale: 2 });
    await Promise.all([revenue.increment(0.1), revenue.increment(0.2)]);
    expect([await revenue.value(), node.store.counter('revenue', { scale: 0 }).value()]).toEqual([0.3, 30]);
    await expect(revenue.increment(0.001)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });
});

it('administration accepts requests without Content-Length, as `curl -X POST` and streams send them', async () => {
  const url = urlOf(await aNode());
  const head = 'POST /v1/admin/verify HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n';
  const chunked = (body: string): string =>
    `${head}Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
  expect(await rawAnswer(url, `${head}\r\n`)).toContain('200 OK');
  expect(await rawAnswer(url, chunked('{"repair":false}'))).toContain('200 OK');
  expect(await rawAnswer(url, chunked('{"repiar":true}'))).toContain('did you mean repair');
  expect(await rawAnswer(url, chunked(' '.repeat(20_000)))).toContain('MESSAGE_TOO_LARGE');
  expect((await ask(url, '/v1/admin/tokens/web', { method: 'DELETE' })).status).toBe(404);
});
