import { once } from 'node:events';
import type { RequestListener, ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { NewConnections } from '../../../src/node/http/new-connections.js';
import { inOrder } from '../../../src/node/http/request-order.js';
import { createHttpServer } from '../../../src/node/http/server.js';
import { sendWhole } from '../../../src/node/http/whole-answer.js';
import { nextTurn } from '../../next-turn.js';
import { atTheEnd } from '../nodes.js';
import { TimedLoop } from '../timed-loop.js';

const GET = 'GET / HTTP/1.1\r\n\r\n';

function answer(response: ServerResponse): void {
  sendWhole(response, 200, ['content-length', '2'], 'ok');
}

function ignore(): void {}

/** Starts a server. Returns a function that sends text to it over a new connection. */
async function serve(execute: RequestListener): Promise<(request: string) => Socket> {
  const server = createHttpServer(undefined, new NewConnections(), { refused: ignore, redis: ignore });
  await once(server.on('request', inOrder(execute, ignore)).listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => {
    server.closeAllConnections();
    server.close();
  });
  return (request) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    socket.on('error', ignore).write(request);
    return socket;
  };
}

/** The responses to as many requests, each of which has a connection of its own. */
async function unanswered(count: number, request = GET): Promise<ServerResponse[]> {
  const responses: ServerResponse[] = [];
  const send = await serve((_, response) => responses.push(response));
  for (let i = 0; i < count; i++) send(request);
  await vi.waitFor(() => expect(responses).toHaveLength(count));
  return responses;
}

/** Answers a request in a round of the event loop that continues for `ms`. Returns whether the answer was held. */
async function isHeldInRound(loop: TimedLoop, ms: number, request = GET): Promise<boolean> {
  const [response] = (await unanswered(1, request)) as [ServerResponse];
  answer(response);
  const isHeld = !response.writableEnded;
  loop.now += ms;
  await nextTurn();
  return isHeld;
}

/** Stops the clock, and ends the effect of long rounds in earlier tests. */
async function aFastLoop(): Promise<TimedLoop> {
  const loop = new TimedLoop();
  await isHeldInRound(loop, 0);
  return loop;
}

it('sends the answers to reads in groups of 16, and the rest at the end of the round', async () => {
  await aFastLoop();
  const responses = await unanswered(20);
  const sent = (): number => responses.filter(({ writableEnded }) => writableEnded).length;
  for (const response of responses) answer(response);
  expect(sent()).toBe(16);
  await nextTurn();
  expect(sent()).toBe(20);
});

it('does not hold the answer to a write', async () => {
  expect(await isHeldInRound(await aFastLoop(), 0, 'DELETE / HTTP/1.1\r\n\r\n')).toBe(false);
});

it('holds no answer while other work makes the rounds long', async () => {
  const loop = await aFastLoop();
  const wasHeld: boolean[] = [];
  for (const ms of [20, 20, 0, 0]) wasHeld.push(await isHeldInRound(loop, ms));
  expect(wasHeld).toEqual([true, false, false, true]);
});

it('sends the held answers when long work has run between two answers of a round', async () => {
  const loop = await aFastLoop();
  const responses = await unanswered(4);
  const heldCounts = responses.map((response, i) => {
    loop.now += 20;
    answer(response);
    return responses.slice(0, i + 1).filter(({ writableEnded }) => !writableEnded).length;
  });
  expect(heldCounts).toEqual([1, 0, 0, 0]);
});

it('answers pipelined reads in one round', async () => {
  const loop = await aFastLoop();
  const rounds: number[] = [];
  const send = await serve((_, response) => {
    rounds.push(loop.turn);
    answer(response);
  });
  send(GET.repeat(10));
  await vi.waitFor(() => expect(rounds).toHaveLength(10));
  expect(new Set(rounds).size).toBe(1);
});

it('sends a held answer before the refusal of the bytes that follow its request', async () => {
  await aFastLoop();
  const send = await serve((_, response) => answer(response));
  expect(await text(send(`${GET}\u0001`))).toMatch(/^HTTP\/1\.1 200 .*\r\n\r\nokHTTP\/1\.1 400 /s);
});
