import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { MessagePace } from '../../../../src/node/runtime/websocket/message-pace.js';
import { PacedSocket } from '../../../../src/node/runtime/websocket/paced-socket.js';
import { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { TimedLoop } from '../../timed-loop.js';
import { anEditor, textOf, until } from '../../frontends/yjs/editors.js';

const MESSAGES = 200;

/** Lets everything that `send` writes arrive in one read. */
function sendAtOnce(socket: unknown, send: () => void): void {
  const { _socket: tcp } = socket as { readonly _socket: Socket };
  tcp.cork();
  send();
  tcp.uncork();
}

function sendMessages(sender: WebSocket): void {
  for (let i = 0; i < MESSAGES; i++) sender.send(Uint8Array.of(i));
}

/**
 * Sends messages to each of several sockets at once. Returns for each socket how many it has processed in each turn.
 * @param receive is called with each message, and returns its time in milliseconds
 */
async function countsPerTurn(
  sockets: number,
  otherWorkMs: number,
  receive: (socket: WebSocket) => number,
  send = sendMessages,
  pace = new MessagePace(),
): Promise<number[][]> {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1', WebSocket: PacedSocket });
  atTheEnd(() => server.close());
  await once(server, 'listening');
  const loop = new TimedLoop(otherWorkMs);
  const results: Promise<number[]>[] = [];
  server.on('connection', (socket) => {
    const counts = new Map<number, number>();
    pace.listen(socket, () => {
      counts.set(loop.turn, (counts.get(loop.turn) ?? 0) + 1);
      loop.now += receive(socket);
    });
    results.push(once(socket, 'close').then(() => [...counts.values()]));
  });
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const senders = Array.from({ length: sockets }, () => new WebSocket(url));
  await Promise.all(senders.map((sender) => once(sender, 'open')));
  for (const sender of senders)
    sendAtOnce(sender, () => {
      send(sender);
      sender.close();
    });
  return Promise.all(results);
}

describe('a backlog of messages', () => {
  it('takes 2 ms of each turn while the node has no other work', async () => {
    expect(await countsPerTurn(1, 0, () => 0.5)).toEqual([Array.from({ length: MESSAGES / 4 }, () => 4)]);
  });

  it('takes as long as the other work from the second turn on', async () => {
    expect(await countsPerTurn(1, 20, () => 0.5)).toEqual([[4, 40, 40, 40, 40, 36]]);
  });

  it('takes at most 25 ms, however long the other work takes', async () => {
    expect(await countsPerTurn(1, 1000, () => 0.5)).toEqual([[4, 50, 50, 50, 46]]);
  });

  it('takes longer if its node allows that', async () => {
    expect(await countsPerTurn(1, 1000, () => 0.5, sendMessages, new MessagePace(60))).toEqual([[4, 120, 76]]);
  });

  it('shares that time equally with the backlogs of other sockets', async () => {
    const all = await countsPerTurn(2, 20, () => 0.5);
    expect(all.map((counts) => counts.slice(3, 7))).toEqual([0, 1].map(() => [20, 20, 20, 20]));
  });

  it('counts each message as 0.01 ms or more', async () => {
    const [counts] = await countsPerTurn(
      1,
      0,
      () => 0,
      (sender) => {
        for (let i = 0; i < 1000; i++) sender.send('');
      },
    );
    expect(Math.max(...(counts as number[]))).toBeLessThanOrEqual(201);
  });

  it.each(['ping', 'pong'] as const)('waits for the next turn after a %s', async (control) => {
    const [counts] = await countsPerTurn(
      1,
      0,
      () => 0,
      (sender) => {
        for (let i = 0; i < 10; i++) {
          sender.send('');
          sender[control]();
        }
      },
    );
    expect(counts).toHaveLength(10);
  });

  it('waits for the next turn after a message that has paused the socket', async () => {
    const [counts] = await countsPerTurn(1, 0, (socket) => {
      socket.pause();
      setImmediate(() => socket.resume());
      return 0;
    });
    expect(counts).toHaveLength(MESSAGES);
  });
});

it('a node applies many short updates of an editor in few turns', async () => {
  const node = await aNode();
  const [writer, reader] = [anEditor(urlOf(node), 'notes'), anEditor(urlOf(node), 'notes')];
  await vi.waitFor(() => expect([writer.provider.synced, reader.provider.synced]).toEqual([true, true]));
  const loop = new TimedLoop();
  const applied = vi.spyOn(Doc.prototype, 'applyInSteps');
  atTheEnd(() => applied.mockRestore());
  // The number of applied updates after each turn.
  const counts = new Set<number>();
  loop.afterTurn = () => counts.add(applied.mock.calls.length);
  sendAtOnce(writer.provider.ws, () => {
    for (let i = 0; i < MESSAGES; i++) writer.doc.getText('body').insert(i, 'x');
  });
  await until(reader.doc, () => textOf(reader).length === MESSAGES);
  // The end of the editors' handshakes can take turns of its own.
  expect(applied.mock.calls.length).toBeGreaterThanOrEqual(MESSAGES);
  expect(counts.size).toBeLessThan(MESSAGES / 10);
});
