/** A node that is slow, but up, causes neither errors nor stale answers. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { expect, test, vi } from 'vitest';
import { Forwarder } from '../../../src/node/partitions/http/forwarder.js';
import { NodeUnreachable } from '../../../src/node/partitions/node-requests.js';
import { atTheEnd, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, aRegion, partitionsOf } from './region.js';

test('a request waits for a late greeting, but only while its node is up', async () => {
  const a = await aHolder('a');
  const { host, requests } = partitionsOf(a);
  const port = Number(new URL(urlOf(a)).port);
  const proxy = createServer().listen(0, '127.0.0.1');
  atTheEnd(() => void proxy.close());
  await once(proxy, 'listening');
  vi.spyOn(host.endpoints, 'url', 'get').mockReturnValue(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  const greet = async () => {
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const outcome = requests.send('a', { path: '/status' }).then(json, (error: unknown) => error);
    const [expire] = timers.mock.calls[0]!;
    clearTimeout(timers.mock.results[0]!.value as NodeJS.Timeout);
    timers.mockRestore();
    const [socket] = (await once(proxy, 'connection')) as [Socket];
    atTheEnd(() => void socket.destroy());
    await once(socket, 'readable');
    expire();
    return { socket, outcome };
  };
  const frozen = await greet();
  requests.keepOnly(() => false);
  expect(await frozen.outcome).toMatchObject({ wasSent: false });
  const { socket, outcome } = await greet();
  const toNode = connect(port, '127.0.0.1');
  atTheEnd(() => void toNode.destroy());
  socket.pipe(toNode).pipe(socket);
  expect(await outcome).toMatchObject({ node: 'a' });
});

test('a request gets another attempt, however long the first one has taken', async () => {
  const partitions = partitionsOf(await aHolder('a'));
  vi.spyOn(partitions.requests, 'send').mockRejectedValueOnce(new NodeUnreachable('a', 'no answer', false));
  const clock = vi.spyOn(performance, 'now').mockReturnValueOnce(-60_000);
  const answer = new Forwarder(partitions).send(0, { method: 'GET', path: '/v1/keys' });
  clock.mockRestore();
  expect(await json(await answer)).toEqual([]);
});

test('a client reads its own write at a copy that receives it late', async () => {
  withoutFailureDetection();
  const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
  const partitions = partitionsOf(a);
  const [forwarder, partition] = [new Forwarder(partitions), partitions.of('k')];
  const release = holdMessages(partitions.local(partition)!.parts.driver);
  b.storeOf('k').counter('k').increment();
  forwarder.noteUse(partition, 'b');
  const send = vi.spyOn(partitions.requests, 'send');
  const answer = forwarder.send(partition, { method: 'GET', path: '/v1/counters/k' });
  await vi.waitUntil(() => send.mock.calls.length > 1);
  release();
  expect(send.mock.calls[1]?.[1].headers).toEqual({ 'cache-control': 'no-cache', 'merganser-sources': 'b' });
  expect(await json(await answer)).toBe(1);
});
