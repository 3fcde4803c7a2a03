/** Clients that misuse the frames of partitions, and relays whose connection falls silent. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { MerganserNode } from '../../../src/node/index.js';
import {
  CLIENT_HELLO,
  DATA,
  encodeOpening,
  FRAMES,
  FrameWriter,
  OPEN,
} from '../../../src/protocol/partitions/frames.js';
import { BatchWriter, CLIENT_PROTOCOL, encodeBye, encodeHello } from '../../../src/protocol/request.js';
import { itAtSize } from '../../at-size.js';
import { aToken, SECRET } from '../access/credentials.js';
import { aClient, atTheEnd, urlOf } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf } from './region.js';

type Frame = [kind: number, channel: number, bytes: Uint8Array];

function helloWith(token?: string): Uint8Array {
  return encodeHello({ version: CLIENT_PROTOCOL, session: 's'.repeat(16), acked: 0, isResumed: false, token });
}

function opening(channel: number, token?: string): Frame {
  return [OPEN, channel, encodeOpening({ count: PARTITIONS, lastNode: '', attempt: 0, hello: helloWith(token) })];
}

function messageOf(...frames: Frame[]): Promise<Uint8Array> {
  return new Promise((resolve) => {
    const writer = new FrameWriter(resolve, queueMicrotask);
    for (const frame of frames) writer.add(...frame);
  });
}

async function aSocket(node: MerganserNode, token?: string): Promise<WebSocket> {
  const socket = new WebSocket(`${urlOf(node)}/client`);
  atTheEnd(() => socket.terminate());
  await once(socket, 'message');
  socket.send(Uint8Array.of(CLIENT_HELLO, ...helloWith(token)));
  return socket;
}

function countOf(node: MerganserNode, what: 'sessions' | 'connections'): number {
  return partitionsOf(node)
    .copies()
    .reduce((sum, { parts }) => sum + parts.endpoints.clients![what], 0);
}

it('ends a connection with forbidden frames, and keeps none of its channels', async () => {
  const a = await aHolder('a', undefined, { secret: SECRET });
  const token = await aToken(a, 'reader', ['read:*']);
  const reasonFor = async (given: string | undefined, message: Uint8Array): Promise<string> => {
    const socket = await aSocket(a, given);
    socket.send(message);
    return String((await once(socket, 'close'))[1]);
  };
  expect(await reasonFor(undefined, await messageOf(opening(0)))).toBe('NOT_AUTHENTICATED');
  for (const message of [
    new BatchWriter(1, 0, 0).finish(),
    Uint8Array.of(FRAMES, DATA, 0, 100),
    await messageOf(opening(0, 'a guess')),
    await messageOf(opening(0, token), opening(PARTITIONS, token)),
    await messageOf(opening(0, token), [DATA, 0, helloWith('a guess')]),
  ])
    expect(await reasonFor(token, message)).toBe('MALFORMED_MESSAGE');
  await expect.poll(() => countOf(a, 'connections')).toBe(0);
});

it('gives a client one short message in a full turn, not one for each channel, and counts their memory', async () => {
  const [a] = await aRegion(['a']);
  const gateway = partitionsOf(a).host.endpoints.gateway!;
  const accept = vi.spyOn(gateway, 'accept');
  await once(await aSocket(a), 'message');
  const connection = accept.mock.results[0]?.value as ReturnType<typeof gateway.accept>;
  const message = await messageOf(opening(0), opening(1), opening(2));
  partitionsOf(a).local(0)?.service.turns.countTime(100);
  connection.receive(message, true);
  expect(countOf(a, 'sessions')).toBe(1);
  await expect.poll(() => countOf(a, 'sessions')).toBe(3);
  expect(connection.usedBytes()).toBeGreaterThan(10_000);

  const goodbyes = await messageOf(...[0, 1, 2].map((channel): Frame => [DATA, channel, encodeBye()]));
  partitionsOf(a).local(0)?.service.turns.countTime(100);
  connection.receive(goodbyes, true);
  expect(countOf(a, 'sessions')).toBe(0);
});

itAtSize('stops executing the requests of a channel whose short answers pile up, until they have left', async () => {
  const [a] = await aRegion(['a']);
  const gateway = partitionsOf(a).host.endpoints.gateway!;
  const accept = vi.spyOn(gateway, 'accept');
  // A heartbeat would abandon the corked connection on a busy machine.
  const register = (await aClient(urlOf(a), { heartbeat: Number.POSITIVE_INFINITY })).register('note');
  const text = 'x'.repeat(900);
  await register.set(text);
  const [socket] = accept.mock.lastCall!;
  const tcp = (socket as unknown as { _socket: Socket })._socket;
  tcp.cork();
  const reads: Promise<unknown>[] = [];
  for (let i = 0; i < 3000; i++) {
    reads.push(register.get());
    await once(socket, 'message');
  }
  const unsent = tcp.writableLength;
  tcp.uncork();
  expect(new Set(await Promise.all(reads))).toEqual(new Set([text]));
  expect(unsent).toBeLessThan(1_500_000);
});

it('replaces a silent relay to a node that is up, and repeats no write', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const db = await aClient(urlOf(a));
  const counter = db.counter(aKeyAt(b));
  const dial = vi.spyOn(partitionsOf(a).requests, 'dial');
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  await counter.increment();
  const relay = dial.mock.settledResults[dial.mock.calls.findIndex(([, path]) => path === '/client')]!;
  const tcp = (relay.value as { options: { createConnection(): Socket } }).options.createConnection();
  tcp.cork();
  const written = counter.increment();
  await expect.poll(() => tcp.writableLength).toBeGreaterThan(0);
  vi.advanceTimersByTime(30_000);
  vi.useRealTimers();
  expect(tcp.destroyed).toBe(true);
  await written;
  expect(await counter.value()).toBe(2);
});
