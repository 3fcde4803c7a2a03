/**
 * Tests the budget for the memory of clients and peers: the largest consumer is disconnected first, without effect on
 * others.
 */
import { once } from 'node:events';
import { type ClientRequest, IncomingMessage, request } from 'node:http';
import { connect, Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { MerganserError } from '../../../src/base/error.js';
import { ClusterSecret } from '../../../src/node/access/secret.js';
import { TurnShare } from '../../../src/node/runtime/turn-share.js';
import { readBody } from '../../../src/node/frontends/rest/request-body.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { type Consumer, ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { connectionLimit } from '../../../src/node/memory/budgets.js';
import type { NodeStatus } from '../../../src/node/index.js';
import { Op } from '../../../src/protocol/methods.js';
import { Cluster } from '../../processes/cluster.js';
import { aClosedNode, SECRET } from '../access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { operation, RawClient } from '../raw-client.js';
import { anEditor } from '../frontends/yjs/editors.js';

/** Returns consumers of the given sizes. A released consumer holds no memory. */
function budgetOf(budget: number, ...sizes: number[]): { memory: ConnectionMemory; reasons: (string | undefined)[] } {
  const memory = new ConnectionMemory(() => budget, silentLog);
  const reasons: (string | undefined)[] = sizes.map(() => undefined);
  sizes.forEach((bytes, i) => {
    const consumer: Consumer = {
      purpose: 'clients',
      name: `consumer ${i}`,
      usedBytes: () => (reasons[i] === undefined ? bytes : 0),
      release: ({ code }: MerganserError) => void (reasons[i] = code),
    };
    memory.add(consumer);
  });
  return { memory, reasons };
}

describe('the budget for clients and peers', () => {
  it('releases no consumer while it is not exceeded', () => {
    const { memory, reasons } = budgetOf(100, 60, 40);
    memory.check(0);
    expect(reasons).toEqual([undefined, undefined]);
  });

  it('releases the largest consumers first, and no more than necessary', () => {
    const { memory, reasons } = budgetOf(100, 30, 90, 20, 40);
    memory.check(0);
    expect(reasons).toEqual([undefined, 'OVER_BUDGET', undefined, undefined]);
    expect(memory.status).toEqual({ heldBytes: 90, budgetBytes: 100, released: 1 });
  });

  it.each([
    ['a large client before any transfer', 90, ['OVER_BUDGET'], []],
    ['a stalled transfer in place of a larger one', 15, [undefined], ['stalled']],
  ])('releases %s', (_, clientBytes, clientReasons, releasedTransfers) => {
    const { memory, reasons } = budgetOf(60, clientBytes);
    const released: string[] = [];
    for (const [name, bytes, rank] of [['fast', 30, 1] as const, ['stalled', 20, 9] as const])
      memory.add({
        purpose: 'clients',
        name,
        usedBytes: () => bytes,
        rank: () => rank,
        release: () => released.push(name),
      });
    memory.check(0);
    expect([reasons, released]).toEqual([clientReasons, releasedTransfers]);
  });

  it('releases copies before it closes any connection', () => {
    const { memory, reasons } = budgetOf(100, 60, 30);
    let bytes = 40;
    const release = (): void => void (bytes /= 2);
    memory.add({ purpose: 'clients', name: 'copies', isCache: true, usedBytes: () => bytes, release });
    memory.check(0);
    expect([bytes, reasons, memory.status.released]).toEqual([10, [undefined, undefined], 0]);
  });

  it('measures many consumers in portions, and each within a second', () => {
    const memory = new ConnectionMemory(() => 100, silentLog);
    const measured = new Map<number, number>();
    const release = vi.fn();
    const many = 20_000;
    for (let i = 0; i < many; i++) {
      const usedBytes = (): number => {
        measured.set(i, (measured.get(i) ?? 0) + 1);
        return i === many - 1 ? 101 : 0;
      };
      memory.add({ purpose: 'clients', name: String(i), usedBytes, release });
    }
    memory.check(0);
    expect(measured.size).toBe(many / 10);
    for (let now = 100; now < 900; now += 100) memory.check(now);
    expect([measured.size, release.mock.calls.length]).toEqual([(many * 9) / 10, 0]);
    memory.check(900);
    expect([measured.size, release.mock.calls.length]).toEqual([many, 1]);
  });

  it('depends on the available memory', () => {
    let budget = 100;
    const memory = new ConnectionMemory(() => budget, silentLog);
    const release = vi.fn();
    memory.add({ purpose: 'clients', name: 'one', usedBytes: () => 80, release });
    memory.check(0);
    expect(release).not.toHaveBeenCalled();
    budget = 50;
    memory.check(1000);
    expect(release).toHaveBeenCalledOnce();
  });
});

const CLUSTER = `connections-${process.pid}`;

/** Returns a node whose budget is an eighth of a heap of 112 MB. */
async function aSmallNode(): Promise<{ url: string; status: () => Promise<NodeStatus> }> {
  const cluster = await Cluster.start({
    name: CLUSTER,
    regions: ['us'],
    oneWayMs: () => 0,
    nodeFlags: () => ['--max-old-space-size=64'],
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  const { url } = cluster.region('us');
  return { url, status: async () => (await (await fetch(`${url}/status`)).json()) as NodeStatus };
}

/** Sends the beginning of a message of 8 MB to a WebSocket of the node. */
async function begin(url: string, path: string): Promise<Socket> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  atTheEnd(() => void socket.destroy());
  socket.on('error', () => undefined);
  const lines = [`GET ${path} HTTP/1.1`, 'Host: x', 'Connection: Upgrade', 'Upgrade: websocket'];
  socket.write(
    `${lines.join('\r\n')}\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n`,
  );
  await once(socket, 'data');
  socket.resume();
  const length = 8_000_000;
  const head = Buffer.from([0x82, 0x80 | 127, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
  head.writeBigUInt64BE(BigInt(length), 2);
  socket.write(head);
  socket.write(Buffer.alloc(length - 1));
  return socket;
}

it('unfinished messages end only their own connections', async () => {
  const { url, status } = await aSmallNode();
  const client = await aClient(url);
  const lost = vi.fn();
  client.on('disconnected', lost);
  const paths = ['/client', '/doc/text', '/peer'];
  const sockets = await Promise.all([...paths, ...paths].map((path) => begin(url, path)));
  // Clients and peers have not introduced themselves, so all of theirs end. Those of documents share the budget.
  const strangers = sockets.filter((_, i) => paths[i % paths.length] !== '/doc/text');
  await vi.waitFor(() => expect(strangers.map(({ closed }) => closed)).toEqual([true, true, true, true]));
  await vi.waitFor(async () => {
    const { connections } = (await status()).memory;
    expect(connections.released).toBeGreaterThan(0);
    expect(connections.heldBytes).toBeLessThan(connections.budgetBytes);
  });
  await client.counter('calls').increment();
  expect(lost).not.toHaveBeenCalled();
});

it('a client that uses ever more keys is served, and takes no more memory', async () => {
  const { url, status } = await aSmallNode();
  const client = await aClient(url);
  for (let i = 0; i < 20; i++) {
    const keys = Array.from({ length: 1000 }, (_, j) => `session/${i * 1000 + j}`);
    await Promise.all(keys.map((key) => client.register(key).get()));
  }
  expect((await status()).memory.connections.heldBytes).toBeLessThan(500_000);
});

it('a client that does not read its answers is disconnected, and learns the reason when it returns', async () => {
  const { url, status } = await aSmallNode();
  const writer = await aClient(url);
  const text = 'x'.repeat(900_000);
  for (let i = 0; i < 30; i++) await writer.list('large').append(i + text);
  const client = await RawClient.to(url);
  client.socket.pause();
  client.send(1, (batch) => {
    batch.define(0, 'list', 'large', {});
    batch.read(1, operation(Op.list.values, 0, {}));
  });
  const released = { memory: { connections: { released: 1 } }, clients: { connections: 1 } };
  await vi.waitFor(async () => expect(await status()).toMatchObject(released));
  const again = await RawClient.returns(url);
  await again.hears('closingError');
  expect(again.of('closingError')).toMatchObject([
    ['closingError', 'OVER_BUDGET', expect.stringContaining('MB') as string],
  ]);
});

it('a client that has not confirmed the close learns the reason when it returns', async () => {
  const node = await aNode();
  const add = vi.spyOn(ConnectionMemory.prototype, 'add');
  atTheEnd(() => add.mockRestore());
  const client = await RawClient.to(urlOf(node));
  client.socket.pause();
  add.mock.lastCall?.[0].release(new MerganserError('OVER_BUDGET', 'too large'));
  await vi.waitUntil(() => node.status().clients.connections === 0);
  const again = await RawClient.returns(urlOf(node));
  await again.hears('closingError');
  expect(again.of('closingError')).toEqual([['closingError', 'OVER_BUDGET', expect.stringContaining('too large')]]);
});

it('an HTTP answer counts while it is encoded, and is refused with the reason if it exceeds the budget', async () => {
  const node = await aNode();
  node.store.register('large').set(Array.from({ length: 200 }, () => 'x'.repeat(10_000)));
  // Checks the budget after each step, as if it were 500 kB.
  const add = vi.spyOn(ConnectionMemory.prototype, 'add');
  atTheEnd(() => void vi.restoreAllMocks());
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    const memory = new ConnectionMemory(() => 500_000, silentLog);
    for (const consumer of new Set(add.mock.calls.flat())) memory.add(consumer);
    memory.check(0);
    return false;
  });
  const response = await fetch(`${urlOf(node)}/v1/registers/large`);
  expect([response.status, await response.json()]).toEqual([503, expect.objectContaining({ code: 'OVER_BUDGET' })]);
});

/** An update with this number of operations, each small. */
function manyOperations(count: number): Uint8Array {
  const doc = new Y.Doc();
  const rows = Array.from({ length: count }, () => new Y.Map([['a', 1]]));
  doc.getArray('rows').push(rows);
  return Y.encodeStateAsUpdate(doc);
}

it('the largest document is closed for its editors, with the reason, and no other', async () => {
  const { url, status } = await aSmallNode();
  const small = anEditor(url, 'small');
  small.doc.getText('body').insert(0, 'a');
  const lost = vi.fn();
  small.provider.on('connection-close', lost);
  const large = anEditor(url, 'large');
  const closed = new Promise<CloseEvent | null>((resolve) => large.provider.on('connection-close', resolve));
  // Its own editors cannot make a document so large. A node with a larger heap can.
  const other = await aNode({ node: 'eu-1', region: 'eu', cluster: CLUSTER, join: [url] });
  other.store.doc('large').apply(manyOperations(25_000));
  expect(await closed).toMatchObject({ code: 1013, reason: 'OVER_BUDGET' });
  large.provider.disconnect();
  await vi.waitFor(async () => expect((await status()).clients).toMatchObject({ editors: 1, documents: 1 }));
  const { memory } = await status();
  expect(memory.connections.heldBytes).toBeLessThan(memory.connections.budgetBytes);
  expect(lost).not.toHaveBeenCalled();
});

it.each([
  ['an import whose first line does not end', 'import', Buffer.alloc(1 << 20, 'x')],
  // A record of 538 MB.
  ['a backup whose first record does not end', 'backup', Buffer.alloc(1 << 20, 0x20)],
])('%s is refused, and the node keeps nothing of it', async (_, path, megabyte) => {
  const { url } = await aSmallNode();
  const upload = request(`${url}/v1/${path}`, { method: 'POST' });
  upload.on('error', () => undefined);
  atTheEnd(() => void upload.destroy());
  const answered = once(upload, 'response') as Promise<[IncomingMessage]>;
  for (let sent = 0; sent < 30; sent++) upload.write(megabyte);
  const [response] = await answered;
  expect([response.statusCode, await json(response)]).toEqual([503, expect.objectContaining({ code: 'OVER_BUDGET' })]);
});

it('a request with a body of megabytes is refused before it is read', async () => {
  const node = await aNode();
  const response = await fetch(`${urlOf(node)}/v1/admin/evict`, { method: 'POST', body: '['.repeat(100_000) });
  expect(response.status).toBe(413);
  expect(await response.json()).toMatchObject({ code: 'MESSAGE_TOO_LARGE' });
});

it('a request keeps no reference to its body, because it may wait long for its copies', async () => {
  const received = new IncomingMessage(new Socket());
  received.headers = { 'content-length': '2' };
  const body = readBody(received, budgetOf(100).memory);
  received.push('{}');
  received.push(null);
  expect([String(await body), received.listenerCount('data')]).toEqual(['{}', 0]);
});

it('a body that arrives whole is no consumer, and leaves no listener that would create an error', async () => {
  const received = new IncomingMessage(new Socket());
  received.headers = { 'content-length': '2' };
  const { memory } = budgetOf(100);
  const add = vi.spyOn(memory, 'add');
  const body = readBody(received, memory);
  received.push('{}');
  received.push(null);
  let listeners;
  received.on('end', () => (listeners = received.listenerCount('close')));
  await body;
  expect([add.mock.calls.length, listeners]).toEqual([0, 0]);
});

it('uploads of objects that never end are closed when they exceed their budget, and a fast one continues', async () => {
  const node = await aNode({ maxMemory: 1 << 30 });
  const closed = vi.fn();
  const begin = (length: number): ClientRequest => {
    const upload = request(`${urlOf(node)}/v1/blobs`, { method: 'POST', headers: { 'content-length': length } });
    atTheEnd(() => void upload.destroy());
    return upload.on('error', closed);
  };
  const fast = begin(9e6);
  fast.write(Buffer.alloc(5e6));
  await vi.waitUntil(() => node.status().objects.bytesInMemory > 0);
  // Each reserves a slice of 4 MB, and 63 of them fit into a quarter of the limit.
  for (let i = 0; i < 69; i++) begin(5e6).write('a');
  await vi.waitFor(() => expect(closed).toHaveBeenCalledTimes(7));
  expect(fast.destroyed).toBe(false);
  expect(await once(fast.end(Buffer.alloc(4e6)), 'response')).toMatchObject([{ statusCode: 201 }]);
  expect(node.status().problems).toContainEqual(expect.stringMatching(/^OVER_BUDGET/));
});

it('the unfinished message of a stranger who pretends to be a node is counted', async () => {
  const node = await aClosedNode({ tls: false });
  const headers = { 'merganser-proof': `nonce ${new ClusterSecret([SECRET]).fingerprints[0]}` };
  const socket = new WebSocket(`${urlOf(node)}/peer`, { headers }).on('error', () => undefined);
  atTheEnd(() => socket.terminate());
  await once(socket, 'open');
  socket.send(Buffer.alloc(500_000), { fin: false });
  await vi.waitFor(() => expect(node.status().memory.connections.heldBytes).toBeGreaterThan(500_000));
});

it('a consumer that reports its growth is released before the next check', () => {
  const { memory, reasons } = budgetOf(100, 30);
  memory.check(0);
  const consumer: Consumer = { purpose: 'clients', name: 'growing', usedBytes: () => 80, release: vi.fn() };
  memory.add(consumer);
  memory.noteGrowth(consumer);
  expect([memory.status.released, reasons]).toEqual([1, [undefined]]);
});

it.each([
  ['the first request', ''],
  ['a request that follows others', 'GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(2)],
])('the unfinished headers of %s are counted', async (_, before) => {
  const node = await aClosedNode();
  const socket = connect(Number(new URL(urlOf(node)).port), '127.0.0.1').on('error', () => undefined);
  atTheEnd(() => void socket.destroy());
  socket.write(`${before}GET / HTTP/1.1\r\n${`name: ${'x'.repeat(50)}\r\n`.repeat(900)}`);
  await vi.waitFor(() => expect(node.status().memory.connections.heldBytes).toBeGreaterThan(100_000));
});

it('the operands of subscriptions and the options of keys are counted', async () => {
  const node = await aNode();
  const client = await RawClient.to(urlOf(node));
  const held = (): number => node.status().memory.connections.heldBytes;
  client.send(1, (batch) => {
    batch.define(0, 'set', 'names', {});
    batch.subscribe(1, operation(Op.set.has, 0, { value: 'x'.repeat(500_000) }));
  });
  await vi.waitFor(() => expect(held()).toBeGreaterThan(1e6));
  const before = held();
  client.send(1, (batch) => {
    for (let i = 0; i < 100; i++) batch.define(i, 'set', 'names', { text: 'x'.repeat(4000) });
  });
  await vi.waitFor(() => expect(held()).toBeGreaterThan(before + 400_000));
  await client.breaks();
  await vi.waitFor(() => expect(held()).toBeLessThan(400_000));
});

it('idle TLS connections may take a quarter of the memory of the process, at 45 kB each', () => {
  expect(connectionLimit(144e6, true)).toMatchObject({ count: 800, remedy: expect.stringContaining('--max-memory') });
});

it('a TLS handshake is counted until it has succeeded', async () => {
  const node = await aClosedNode();
  const port = Number(new URL(urlOf(node)).port);
  const held = (): number => node.status().memory.connections.heldBytes;
  const finished = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false }).on('error', () => undefined);
  atTheEnd(() => void finished.destroy());
  await once(finished, 'session');
  const unfinished = connect(port, '127.0.0.1').on('error', () => undefined);
  atTheEnd(() => void unfinished.destroy());
  // The beginning of a record of 16 KiB.
  unfinished.write(Buffer.concat([Uint8Array.of(22, 3, 1, 64, 0), Buffer.alloc(10_000)]));
  await vi.waitFor(() => expect(Math.floor(held() / 10_000)).toBe(5));
});
