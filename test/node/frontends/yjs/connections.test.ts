/** Tests how editors at /doc connect and disconnect: broken connections, silence, and moves between nodes. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import type * as Y from 'yjs';
import { MerganserError } from '../../../../src/base/error.js';
import { Rooms } from '../../../../src/node/frontends/yjs/rooms.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Engine } from '../../../../src/store/engine.js';
import { Wire } from '../../../client/wire.js';
import { ManualTimers } from '../../manual-timers.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { anEditor, type Editor, knows, textOf, until } from './editors.js';
import { aService } from '../../a-service.js';

const GRACE_MS = 1000;

/** Returns documents behind a real listener, with manual timers. */
async function someRooms(budget = Number.POSITIVE_INFINITY): Promise<{
  rooms: Rooms;
  timers: ManualTimers;
  url: string;
  store: Engine;
  memory: ConnectionMemory;
}> {
  const timers = new ManualTimers();
  const store = new Engine({ node: 'us-1', incarnation: 1, clock: Date.now });
  const memory = new ConnectionMemory(() => budget, silentLog);
  // `timers` gets only the timers of the rooms.
  const service = Object.assign(aService(new ManualTimers(), { store, connectionMemory: memory }), { timers });
  const rooms = new Rooms(service, GRACE_MS);
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  server.on('connection', (socket, { url = '', socket: wire }) =>
    rooms.accept(socket, wire, url.slice('/doc/'.length), { refusal: undefined, token: undefined }),
  );
  await once(server, 'listening');
  atTheEnd(() => {
    server.close();
  });
  return { rooms, timers, store, memory, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

function call(editor: Editor, name: string): void {
  editor.provider.awareness.setLocalStateField('name', name);
}

/** Resolves when the provider has lost its connection, or has connected again. */
async function becomes(editor: Editor, status: 'connected' | 'disconnected'): Promise<void> {
  await new Promise<void>((resolve) => {
    editor.provider.on('status', (event) => {
      if (event.status === status) resolve();
    });
  });
}

/** Resolves when the editor has received everything that the node had sent before. */
async function catchesUp(editor: Editor, writer: Editor, mark: string): Promise<void> {
  writer.doc.getText('body').insert(0, mark);
  await until(editor.doc, () => textOf(editor).includes(mark));
}

describe('an editor whose connection breaks', () => {
  it('stays visible to the others, and sees them as soon as it returns', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const [ann, bob] = [anEditor(wire.url, 'page'), anEditor(urlOf(node), 'page')];
    call(ann, 'Ann');
    call(bob, 'Bob');
    await Promise.all([knows(bob, ann, 'Ann'), knows(ann, bob, 'Bob')]);
    const gone: number[] = [];
    bob.provider.awareness.on('change', ({ removed }: { removed: number[] }) => gone.push(...removed));
    const lost = becomes(ann, 'disconnected');
    wire.cut();
    await lost;
    await becomes(ann, 'connected');
    await knows(ann, bob, 'Bob');
    expect(gone).not.toContain(ann.doc.clientID);
    call(ann, 'Anna');
    await knows(bob, ann, 'Anna');
  });

  it('is visible again after a restart of the node, which has forgotten it', async () => {
    const node = await aNode();
    const url = urlOf(node);
    const [ann, bob] = [anEditor(url, 'page'), anEditor(url, 'page')];
    // Otherwise, providers renew their states every 15 seconds.
    for (const { provider } of [ann, bob]) clearInterval(provider.awareness._checkInterval);
    call(ann, 'Ann');
    call(bob, 'Bob');
    await Promise.all([knows(bob, ann, 'Ann'), knows(ann, bob, 'Bob')]);
    const lost = [becomes(ann, 'disconnected'), becomes(bob, 'disconnected')];
    await node.close();
    await Promise.all(lost);
    await aNode({ listen: new URL(url).host });
    await Promise.all([knows(bob, ann, 'Ann'), knows(ann, bob, 'Bob')]);
    expect(ann.provider.awareness.getStates().size).toBe(2);
  });

  it('disappears for the others if it does not return within the grace period', async () => {
    const { rooms, timers, url } = await someRooms();
    const wire = await Wire.to(url);
    const [ann, bob] = [anEditor(wire.url, 'page'), anEditor(url, 'page')];
    call(ann, 'Ann');
    await knows(bob, ann, 'Ann');
    wire.refusing = true;
    const lost = becomes(ann, 'disconnected');
    wire.cut();
    await lost;
    await catchesUp(bob, anEditor(url, 'page'), 'still edited');
    timers.pass(GRACE_MS - 1);
    expect(bob.provider.awareness.getStates().get(ann.doc.clientID)).toEqual({ name: 'Ann' });
    timers.pass(1);
    await knows(bob, ann, undefined);
    wire.refusing = false;
    await knows(bob, ann, 'Ann');
    expect(rooms.editors).toBe(3);
  });

  it('is visible with its newest state when it continues at another node', async () => {
    const [east, west] = (await aCluster('east', 'west')) as [MerganserNode, MerganserNode];
    const wire = await Wire.to(urlOf(east));
    const [ann, bea, bob] = [anEditor(wire.url, 'page'), anEditor(urlOf(east), 'page'), anEditor(urlOf(west), 'page')];
    call(ann, 'Ann');
    await Promise.all([knows(bea, ann, 'Ann'), knows(bob, ann, 'Ann')]);
    wire.refusing = true;
    ann.provider.serverUrl = `${urlOf(west).replace('http', 'ws')}/doc`;
    wire.cut();
    await becomes(ann, 'connected');
    call(ann, 'Anna');
    await Promise.all([knows(bea, ann, 'Anna'), knows(bob, ann, 'Anna')]);
    ann.provider.destroy();
    await Promise.all([knows(bea, ann, undefined), knows(bob, ann, undefined)]);
    expect([east, west].map((node) => node.status().clients.editors)).toEqual([1, 1]);
  });
});

describe('an editor that returns at a node without its room', () => {
  it('sees the editors of other nodes at once, also after earlier interruptions', async () => {
    const [east, west, north] = await aCluster('east', 'west', 'north');
    const wire = await Wire.to(urlOf(east!));
    const [ann, bob] = [anEditor(wire.url, 'page'), anEditor(urlOf(west!), 'page')];
    for (const { provider } of [ann, bob]) clearInterval(provider.awareness._checkInterval);
    call(ann, 'Ann');
    call(bob, 'Bob');
    await Promise.all([knows(bob, ann, 'Ann'), knows(ann, bob, 'Bob')]);
    for (let i = 0; i < 2; i++) {
      wire.cut();
      await knows(ann, bob, undefined);
      await knows(ann, bob, 'Bob');
    }
    ann.provider.disconnect();
    await Promise.all([knows(bob, ann, undefined), knows(ann, bob, undefined)]);
    await north!.waitFor(east!.store.token());
    ann.provider.serverUrl = `${urlOf(north!).replace('http', 'ws')}/doc`;
    ann.provider.connect();
    await Promise.all([knows(bob, ann, 'Ann'), knows(ann, bob, 'Bob')]);
    expect(ann.provider.awareness.getStates().size).toBe(2);
  });
});

describe('a browser tab that publishes its state through another tab', () => {
  it('stays visible after a request for all states, and causes no further request', async () => {
    const { timers, url } = await someRooms();
    const [ann, bob, tab] = [anEditor(url, 'page'), anEditor(url, 'page'), anEditor(url, 'page')];
    tab.provider.disconnect();
    await catchesUp(ann, bob, 'connected');
    for (const { provider } of [ann, tab]) {
      provider.disableBc = false;
      provider.connectBc();
    }
    call(tab, 'Tab');
    await knows(bob, tab, 'Tab');
    const gone: number[] = [];
    bob.provider.awareness.on('change', ({ removed }: { removed: number[] }) => gone.push(...removed));
    timers.pass(100);
    await catchesUp(ann, bob, 'requested');
    await catchesUp(bob, ann, 'answered');
    expect(gone).not.toContain(tab.doc.clientID);
    expect(timers.size).toBe(0);
    tab.provider.awareness.setLocalState(null);
    await knows(bob, tab, undefined);
  });
});

describe('a silent editor', () => {
  it('is disconnected, unless it answers pings', async () => {
    const { rooms, url } = await someRooms();
    const silent = new WebSocket(`${url.replace('http', 'ws')}/doc/page`, { autoPong: false });
    atTheEnd(() => silent.terminate());
    await once(silent, 'open');
    const ann = anEditor(url, 'page');
    await catchesUp(anEditor(url, 'page'), ann, 'connected');
    const socket = ann.provider.ws as unknown as WebSocket;
    const closed = once(silent, 'close');
    rooms.probe();
    await once(socket, 'ping');
    await catchesUp(anEditor(url, 'page'), ann, 'here');
    rooms.probe();
    await closed;
    expect([rooms.editors, socket.readyState]).toEqual([3, WebSocket.OPEN]);
  });

  it('receives messages often enough that its provider keeps the connection', async () => {
    const { rooms, url } = await someRooms();
    const socket = new WebSocket(`${url.replace('http', 'ws')}/doc/page`);
    atTheEnd(() => socket.terminate());
    await once(socket, 'message');
    const next = once(socket, 'message');
    rooms.probe();
    const [message] = (await next) as [Buffer];
    const d = decoding.createDecoder(new Uint8Array(message));
    expect([decoding.readVarUint(d), [...decoding.readVarUint8Array(d)]]).toEqual([1, [0]]);
  });
});

it('an editor that may return counts towards the memory for connections', async () => {
  const { rooms, memory, url } = await someRooms();
  const socket = new WebSocket(`${url}/doc/page`);
  await once(socket, 'message');
  socket.terminate();
  await vi.waitUntil(() => rooms.editors === 0);
  memory.check(0);
  expect(memory.status.heldBytes).toBeGreaterThan(11_000 + 8000);
});

/** Connects an editor that publishes a state for so many clients. Resolves when the node has handled them. */
async function publishes(url: string, clients: number, state: unknown): Promise<WebSocket> {
  const socket = new WebSocket(`${url}/doc/page`);
  atTheEnd(() => socket.terminate());
  await once(socket, 'message');
  const update = encoding.encode((encoder) => {
    encoding.writeVarUint(encoder, clients);
    for (let client = 0; client < clients; client++) {
      encoding.writeUint8Array(encoder, Uint8Array.of(client, 0));
      encoding.writeVarString(encoder, JSON.stringify(state));
    }
  });
  socket.send(
    Buffer.concat([Uint8Array.of(1), encoding.encode((encoder) => encoding.writeVarUint8Array(encoder, update))]),
  );
  await once(socket, 'message');
  return socket;
}

it('awareness states count while their editor may return, and their clocks until they are forgotten', async () => {
  const { rooms, memory, timers, url } = await someRooms();
  const heldAt = (now: number): number => {
    memory.check(now);
    return memory.status.heldBytes;
  };
  await publishes(url, 0, {});
  const before = heldAt(0);
  (await publishes(url, 100, '€'.repeat(250))).terminate();
  await vi.waitUntil(() => rooms.editors === 1);
  expect(heldAt(1000) - before).toBeGreaterThan(100_000);
  timers.pass(GRACE_MS);
  const clockBytes = heldAt(2000) - before;
  expect(clockBytes).toBeGreaterThan(5000);
  expect(clockBytes).toBeLessThan(15_000);
});

it('lost editors that exceed the budget are forgotten, and the others stay', async () => {
  const { rooms, memory, url } = await someRooms(80_000);
  const other = await publishes(url, 0, {});
  (await publishes(url, 1, 'x'.repeat(50_000))).terminate();
  await vi.waitUntil(() => rooms.editors === 1);
  memory.check(0);
  memory.check(1000);
  expect(memory.status.released).toBe(1);
  other.ping();
  await Promise.race([once(other, 'pong'), once(other, 'close')]);
  expect(other.readyState).toBe(WebSocket.OPEN);
});

it.each([
  ['in the first step', Array.from({ length: 2000 }, () => []), 'OUT_OF_MEMORY'],
  ['in a later step', Array.from({ length: 100 }, () => 'x'.repeat(1000)), 'OVER_BUDGET'],
])('an editor may try again if its doc exhausts the memory %s', async (_, values, reason) => {
  const { rooms, store, url } = await someRooms();
  store.doc('page').transact((doc: Y.Doc) => doc.getArray('rows').push(values));
  store.host.memory.checkRoomForCommand = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  const socket = new WebSocket(`${url}/doc/page`);
  atTheEnd(() => socket.terminate());
  const event = await Promise.race([once(socket, 'close'), once(socket, 'message')]);
  expect(event.map(String)).toEqual(['1013', reason]);
  await vi.waitUntil(() => rooms.docs === 0);
});
