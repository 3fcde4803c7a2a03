import { once } from 'node:events';
import { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { CLIENT_PROTOCOL, encodeHello } from '../../../../src/protocol/request.js';
import { LongMessagePace } from '../../../../src/node/runtime/websocket/unfinished-message.js';
import { exposeGc } from '../../../../src/node/runtime/garbage-collector.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import { itAtSize } from '../../../at-size.js';
import { nextTurn } from '../../../next-turn.js';
import { aNode, urlOf } from '../../nodes.js';

itAtSize.each(['/doc/notes', '/client'])('long messages to %s arrive in small portions per turn', async (path) => {
  const url = urlOf(await aNode());
  const sockets = Array.from({ length: 8 }, () => new WebSocket(url + path));
  onTestFinished(() => sockets.forEach((socket) => socket.terminate()));
  await Promise.all(sockets.map((socket) => once(socket, 'open')));
  const events = vi.spyOn(Socket.prototype, 'emit');
  onTestFinished(() => events.mockRestore());
  for (const socket of sockets) socket.send(Buffer.alloc(2e6), { fin: false });
  const portions: number[] = [];
  for (let left = 16e6; left > 0; left -= portions.at(-1) as number) {
    await nextTurn();
    const received = (events.mock.calls as unknown as [string, Buffer][]).filter(([event]) => event === 'data');
    portions.push(received.reduce((sum, [, { length }]) => sum + length, 0));
    events.mockClear();
  }
  expect(portions.filter((bytes) => bytes > 3e6)).toEqual([]);
});

it.each([false, true])('the pace resumes a socket unless its owner has paused it: %s', async (isPaused) => {
  const [tcp, resume] = [new Socket(), vi.fn()];
  new LongMessagePace().count({ isPaused, resume } as never, tcp, 1e6);
  expect(tcp.isPaused()).toBe(true);
  await nextTurn();
  expect(resume).toHaveBeenCalledTimes(isPaused ? 0 : 1);
});

/** Connects an editor. Returns its WebSocket and TCP connection, and those of the node. */
async function bothEnds() {
  let ends;
  const countSocket = Reflect.get(ConnectionMemory.prototype, 'countSocket');
  // A spy would keep the arguments alive.
  ConnectionMemory.prototype.countSocket = function (...args) {
    ends = { socket: args[2], tcp: args[3] };
    countSocket.apply(this, args);
  };
  try {
    const editor = new WebSocket(`${urlOf(await aNode())}/doc/notes`).on('error', () => undefined);
    onTestFinished(() => editor.terminate());
    const [[{ socket: line }]] = await Promise.all([once(editor, 'upgrade'), once(editor, 'message')]);
    return { editor, line, ...ends };
  } finally {
    ends = undefined;
    ConnectionMemory.prototype.countSocket = countSocket;
  }
}

async function isCollected(object: WeakRef<object>): Promise<boolean> {
  const gc = exposeGc();
  for (let turns = 0; turns < 10; turns++) {
    await nextTurn();
    gc();
    if (object.deref() === undefined) return true;
  }
  return false;
}

it('a broken connection keeps nothing of its unfinished message', async () => {
  const socket = await (async () => {
    const { editor, socket, tcp } = await bothEnds();
    editor.send(Buffer.alloc(100_000), { fin: false });
    await vi.waitUntil(() => tcp.bytesRead > 100_000);
    editor.terminate();
    await once(socket, 'close');
    return new WeakRef(socket);
  })();
  expect(await isCollected(socket)).toBe(true);
});

it('a message beyond the budget ends its connection as it arrives, before the next check', async () => {
  const { editor, socket, tcp } = await bothEnds();
  const memory = new ConnectionMemory(() => 100_000, silentLog);
  memory.check(0);
  memory.countSocket('documents', 'editor', socket, tcp);
  editor.send(Buffer.alloc(400_000), { fin: false });
  await once(socket, 'close');
  expect(memory.status.released).toBe(1);
  expect(tcp.bytesRead).toBeLessThan(400_000);
});

it('a node survives if the end of a long message crosses its close', async () => {
  const { line, socket, tcp } = await bothEnds();
  let budget = 1e9;
  const memory = new ConnectionMemory(() => budget, silentLog);
  memory.countSocket('documents', 'editor', socket, tcp);
  const expected = tcp.bytesRead + 8 + 40_000;
  // A masked frame of 50,000 bytes.
  line.write(Buffer.concat([Uint8Array.of(0x82, 0xfe, 0xc3, 0x50, 1, 2, 3, 4), Buffer.alloc(40_000)]));
  await vi.waitUntil(() => tcp.bytesRead === expected);
  budget = 1000;
  const closed = once(socket, 'close');
  memory.check(0);
  line.write(Buffer.alloc(10_000));
  await closed;
  expect(memory.status.released).toBe(1);
});

it.each(['/client', '/peer'])('nothing refers to a broken connection to %s', async (path) => {
  let socket;
  const handleUpgrade = Reflect.get(WebSocketServer.prototype, 'handleUpgrade');
  onTestFinished(() => void (WebSocketServer.prototype.handleUpgrade = handleUpgrade));
  WebSocketServer.prototype.handleUpgrade = function (request, tcp, head, opened) {
    handleUpgrade.call(this, request, tcp, head, (one) => ((socket = new WeakRef(one)), opened(one)));
  };
  const url = urlOf(await aNode());
  const client = new WebSocket(url + path).on('error', () => undefined);
  await once(client, 'open');
  if (path === '/client')
    client.send(encodeHello({ version: CLIENT_PROTOCOL, session: 's'.repeat(16), acked: 0, isResumed: false }));
  await once(client, 'message');
  client.terminate();
  await once(socket.deref(), 'close');
  expect(await isCollected(socket)).toBe(true);
});
