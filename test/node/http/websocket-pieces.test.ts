import { once } from 'node:events';
import { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { LongMessagePace } from '../../../src/node/runtime/private-apis/ws.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { itAtSize } from '../../at-size.js';
import { nextTurn } from '../../next-turn.js';
import { aNode, urlOf } from '../nodes.js';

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

it.each([
  ['only the pace', false, false],
  ['its owner', true, false],
  ['the library', false, true],
])('a socket that %s has paused continues only if nothing else holds it', async (_, isPaused, writableNeedDrain) => {
  const tcp = new Socket();
  const receiver = { _messageLength: 1e6, _bufferedBytes: 0, writableNeedDrain };
  new LongMessagePace().add({ isPaused, _receiver: receiver } as never, tcp);
  tcp.emit('data', Buffer.alloc(1e6));
  await nextTurn();
  expect(tcp.isPaused()).toBe(isPaused || writableNeedDrain);
});

/** Connects an editor. Returns its WebSocket, and the WebSocket and TCP connection of the node. */
async function bothEnds(): Promise<{ editor: WebSocket; socket: WebSocket; tcp: Socket }> {
  const counted = vi.spyOn(ConnectionMemory.prototype, 'countSocket');
  onTestFinished(() => counted.mockRestore());
  const editor = new WebSocket(`${urlOf(await aNode())}/doc/notes`).on('error', () => undefined);
  onTestFinished(() => editor.terminate());
  await once(editor, 'open');
  const [, , socket, tcp] = counted.mock.calls[0]!;
  return { editor, socket, tcp };
}

function heldPieces({
  _receiver: receiver,
}: WebSocket & { _receiver?: Record<'_fragments' | '_buffers', Buffer[]> }): number {
  return receiver!._fragments.length + receiver!._buffers.length;
}

it('a broken connection keeps nothing of its unfinished message', async () => {
  const { editor, socket } = await bothEnds();
  editor.send(Buffer.alloc(100_000), { fin: false });
  await vi.waitUntil(() => heldPieces(socket) > 0);
  editor.terminate();
  await once(socket, 'close');
  expect(heldPieces(socket)).toBe(0);
});

it('a message beyond the budget is freed as it arrives, before the next check', async () => {
  const { editor, socket, tcp } = await bothEnds();
  const memory = new ConnectionMemory(() => 100_000, silentLog);
  memory.check(0);
  memory.countSocket('documents', 'editor', socket, tcp);
  const pieces = new Promise((resolve) =>
    tcp.on('data', () => {
      if (memory.status.released > 0 || tcp.bytesRead > 300_000) resolve(heldPieces(socket));
    }),
  );
  editor.send(Buffer.alloc(400_000), { fin: false });
  expect(await pieces).toBe(0);
  await once(socket, 'close');
});
