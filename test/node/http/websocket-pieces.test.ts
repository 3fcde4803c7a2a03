import { once } from 'node:events';
import { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { nextTurn } from '../../next-turn.js';
import { aNode, urlOf } from '../nodes.js';

it.each(['/doc/notes', '/client'])('long messages to %s arrive in small portions per turn', async (path) => {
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
