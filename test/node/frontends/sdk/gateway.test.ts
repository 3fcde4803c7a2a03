import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { MerganserError } from '../../../../src/base/error.js';
import { Gateway } from '../../../../src/node/frontends/sdk/gateway.js';
import { Outlet } from '../../../../src/node/frontends/sdk/outlet.js';
import { ReadPace } from '../../../../src/node/memory/read-pace.js';
import { type NodeMessageHandler, readNodeMessage } from '../../../../src/protocol/answer.js';
import { Op } from '../../../../src/protocol/methods.js';
import type { Link } from '../../../../src/sync/link.js';
import { Members } from '../../../../src/sync/membership/members.js';
import { Rejection } from '../../../../src/sync/membership/rejection.js';
import { Wire } from '../../../client/wire.js';
import { ManualTimers } from '../../manual-timers.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { operation, RawClient } from '../../raw-client.js';
import { aService } from '../../a-service.js';

const SWEEP_MS = 15_000;

async function aGateway(): Promise<{ gateway: Gateway; timers: ManualTimers; url: string }> {
  const timers = new ManualTimers();
  const gateway = new Gateway(aService(timers), () => false);
  gateway.service.frontends.add(gateway);
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  atTheEnd(() => server.close());
  await once(server, 'listening');
  server.on('connection', (socket) => gateway.accept(socket));
  return { gateway, timers, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

it('serves clients again after a time in which it was suspended and the store refused writes', async () => {
  const { gateway, timers, url } = await aGateway();
  const client = await RawClient.to(url);
  client.send(1, (batch) => {
    batch.define(0, 'counter', 'calls', {});
    batch.write(operation(Op.counter.increment, 0, { n: 1 }));
  });
  await client.hears('writesDone');
  gateway.service.store.fence(new MerganserError('STALE_INCARNATION', 'all other nodes refuse this process'), {
    isTemporary: true,
  });
  gateway.service.refuseClients();
  await (await RawClient.returns(url)).hears('closingError');
  await expect.poll(() => gateway.clients).toBe(0);
  for (let hour = 0; hour < 3; hour++) timers.pass(3_600_000);
  gateway.service.store.removeTemporaryFence();
  gateway.service.resume();
  expect((await RawClient.to(url)).welcome.done).toBe(1);
});

it('a node disconnects its clients while all peers refuse it, and serves them again afterwards', async () => {
  const us = await aNode({ region: 'us' });
  const ticks = vi.spyOn(Rejection.prototype, 'tick');
  atTheEnd(() => ticks.mockRestore());
  await vi.waitFor(() => expect(ticks).toHaveBeenCalled());
  await (await aNode({ region: 'eu', join: [urlOf(us)] })).ready();
  const db = await aClient(urlOf(us));
  const disconnected = new Promise((resolve) => void db.on('disconnected', resolve));
  const links = vi.spyOn(Members.prototype, 'isAnyLinked', 'get').mockReturnValue(false);
  atTheEnd(() => links.mockRestore());
  const longAgo = Number.NEGATIVE_INFINITY;
  const goodbye = { code: 'STALE_INCARNATION', message: 'a later one is known', newestIncarnation: 0 } as const;
  (ticks.mock.contexts[0] as Rejection).noteRefusal({ dialled: true } as Link, goodbye.code, goodbye, longAgo);
  await disconnected;
  links.mockRestore();
  await db.counter('calls').increment();
  expect(us.store.counter('calls').value()).toBe(1);
});

it('confirms no write when it closes a connection and drops the message with the error of that write', () => {
  const sent: Uint8Array[] = [];
  const ignore = (): void => undefined;
  const send = (message: Uint8Array): void => void sent.push(message);
  const fullSocket = {
    readyState: 1,
    OPEN: 1,
    bufferedAmount: 1 << 30,
    send,
    pause: ignore,
    resume: ignore,
    close: ignore,
    ping: ignore,
  };
  const outlet = new Outlet(fullSocket as never, { add: ignore }, new ReadPace(() => Number.POSITIVE_INFINITY), {
    progressed: ignore,
    ready: ignore,
    finishing: ignore,
  });
  outlet.answers.writeFailed(1, 'VERSION_CHANGED', '');
  outlet.answers.readDone(1, 'x'.repeat(500_000));
  outlet.send();
  outlet.answers.writesDone(1, 1);
  outlet.fail(new MerganserError('SHUTTING_DOWN', 'the node is stopping'));
  const received: unknown[] = [];
  const handler = new Proxy({} as NodeMessageHandler, { get: (_, kind) => () => received.push(kind) });
  const parts: Uint8Array[] = [];
  for (const message of sent) readNodeMessage(message, handler, parts);
  expect(received).toEqual(['closingError']);
});

it('stops reading from a client that leaves some thousand answers unread, however short they are', () => {
  const callbacks: (() => void)[] = [];
  const ignore = (): void => undefined;
  const send = (_bytes: unknown, _options: unknown, onSent: () => void): number => callbacks.push(onSent);
  const socket = { readyState: 1, OPEN: 1, bufferedAmount: 0, send, ping: ignore, pause: ignore, resume: ignore };
  const pace = new ReadPace(() => Number.POSITIVE_INFINITY);
  const outlet = new Outlet(socket as never, { add: ignore }, pace, {
    progressed: ignore,
    ready: ignore,
    finishing: ignore,
  });
  for (let i = 0; i < 5000; i++) {
    outlet.answers.pong();
    outlet.send();
  }
  expect([outlet.isBusy, outlet.usedBytes > 1e6]).toEqual([true, true]);
  for (const onSent of callbacks) onSent();
  expect([outlet.isBusy, outlet.usedBytes]).toEqual([false, 0]);
});

it('disconnects a client that answers pings but never introduces itself', async () => {
  const { timers, url } = await aGateway();
  const client = await RawClient.to(url);
  const stranger = new WebSocket(url);
  await once(stranger, 'message');
  const pinged = [client.socket, stranger].map((socket) => once(socket, 'ping'));
  timers.pass(SWEEP_MS);
  await Promise.all(pinged);
  // The gateway has the pongs before these answers arrive.
  const answered = [client.socket, stranger].map((socket) => once(socket, 'pong'));
  for (const socket of [client.socket, stranger]) socket.ping();
  await Promise.all(answered);
  const closed = once(stranger, 'close');
  timers.pass(SWEEP_MS);
  await closed;
  expect(client.socket.readyState).toBe(WebSocket.OPEN);
});

it('pauses within a long answer that the client reads at once, and executes no request before its end', () => {
  const ignore = (): void => undefined;
  const turns: (() => void)[] = [];
  const sentInTurn = [0];
  const send = ({ length }: Uint8Array): number => sentInTurn.push((sentInTurn.pop() as number) + length);
  const socket = { readyState: 1, OPEN: 1, bufferedAmount: 0, send, ping: ignore, pause: ignore, resume: ignore };
  const readyInTurn: number[] = [];
  const outlet = new Outlet(socket as never, { add: (work) => turns.push(work) }, new ReadPace(() => Infinity), {
    progressed: ignore,
    ready: () => readyInTurn.push(sentInTurn.length),
    finishing: ignore,
  });
  for (let id = 0; id < 7; id++) outlet.answers.readDone(id, 'x'.repeat(1e6));
  outlet.send();
  for (const turn of turns) {
    sentInTurn.push(0);
    turn();
  }
  expect(sentInTurn.map((bytes) => Math.round(bytes / 1e6))).toEqual([2, 2, 2, 1]);
  expect([readyInTurn, outlet.isBusy]).toEqual([[4], false]);
});

it('restores the shares of a client that has returned to a full node, once there is room', async () => {
  const { gateway, timers, url } = await aGateway();
  const { store } = gateway.service;
  const wire = await Wire.to(url);
  const db = await aClient(wire.url);
  await Promise.all([db.gauge('calls').set(3), db.presence('agents').join('ann')]);
  const shown = (): number[] => [store.gauge('calls').value(), store.presence('agents').members().length];
  wire.refusing = true;
  wire.cut();
  await vi.waitFor(() => {
    timers.pass(10);
    expect(shown()).toEqual([0, 0]);
  });
  const refuse = (): never => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  store.admitWrites = refuse;
  wire.refusing = false;
  expect(await db.gauge('calls').value()).toBe(0);
  timers.pass(1000);
  store.admitWrites = () => 0;
  timers.pass(1000);
  expect(await db.gauge('calls').value()).toBe(3);
  expect(shown()).toEqual([3, 1]);
});

it('counts the waits of a client towards the memory for connections', async () => {
  const [node, unlinked] = [await aNode(), await aNode()];
  unlinked.store.increment('calls');
  const db = await aClient(urlOf(node));
  const ended = new AbortController();
  atTheEnd(() => ended.abort());
  for (let i = 0; i < 100; i++) db.waitFor(unlinked.store.token(), { signal: ended.signal }).catch(() => undefined);
  await vi.waitFor(() => expect(node.status().memory.connections.heldBytes).toBeGreaterThan(600_000));
});
