import { afterEach, describe, expect, it, vi } from 'vitest';
import { TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { DirectSocket } from '../../../../src/node/runtime/private-apis/node/direct-socket.js';
import { BATCH_BYTES, Output, Outputs } from '../../../../src/node/frontends/redis/connections/output.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const NUMBERS = Array.from({ length: 20 }, (_, i) => `${i}`);

afterEach(() => void vi.restoreAllMocks());

/** Stops the clock first, so that no client uses up its time slice. */
async function clientsOf(node: MerganserNode): Promise<[RawClient, RawClient]> {
  vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  const clients: [RawClient, RawClient] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(node))];
  for (const client of clients) await client.call('HELLO', '3');
  return clients;
}

/** Returns a function that counts the writes to Redis clients from now on. */
function countWrites(): () => number {
  const { mock } = vi.spyOn(DirectSocket.prototype, 'write');
  return () => mock.calls.length;
}

async function repliesOf(client: RawClient, count: number): Promise<Reply[]> {
  const replies: Reply[] = [];
  while (replies.length < count) replies.push(await client.reply());
  return replies;
}

function pipelineOf(command: string): string {
  return NUMBERS.map((n) => `${command} ${n}\r\n`).join('');
}

describe('a client receives in one write', () => {
  it.each([
    ['messages', 'SUBSCRIBE news', 'PUBLISH news'],
    ['keyspace notifications', 'SUBSCRIBE __keyevent@0__:incrby', 'INCR'],
    ['lines of MONITOR', 'MONITOR', 'GET'],
  ])('the %s of a pipeline', async (_, subscription, command) => {
    const [subscriber, publisher] = await clientsOf(await aNode());
    await publisher.call('CONFIG', 'SET', 'notify-keyspace-events', 'E$');
    await subscriber.call(...subscription.split(' '));
    const writes = countWrites();
    publisher.send(pipelineOf(command));
    const received = await repliesOf(subscriber, NUMBERS.length);
    expect(received.map((message) => /(\d+)"?$/.exec(String(message))?.[1])).toEqual(NUMBERS);
    // The other write has the replies to the publisher.
    expect(writes()).toBe(2);
  });

  it('the messages in a frame of another region', async () => {
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    const [[publisher], [subscriber]] = [await clientsOf(us), await clientsOf(eu)];
    await subscriber.call('SUBSCRIBE', 'news');
    await us.waitFor(eu.store.token());
    const writes = countWrites();
    publisher.send(pipelineOf('PUBLISH news'));
    expect(await repliesOf(subscriber, NUMBERS.length)).toEqual(NUMBERS.map((n) => ['message', 'news', n]));
    expect(writes()).toBe(2);
  });

  it('its own messages, each after the reply to its command', async () => {
    const [client] = await clientsOf(await aNode());
    await client.call('SUBSCRIBE', 'news');
    const writes = countWrites();
    client.send(pipelineOf('PUBLISH news'));
    expect(await repliesOf(client, 2 * NUMBERS.length)).toEqual(NUMBERS.flatMap((n) => [1, ['message', 'news', n]]));
    expect(writes()).toBe(1);
  });

  it('the replies to a pipeline that serves a waiting client', async () => {
    const [consumer, producer] = await clientsOf(await aNode());
    consumer.send('PING\r\nBLPOP jobs 0\r\n');
    await consumer.reply();
    const writes = countWrites();
    producer.send(pipelineOf('RPUSH jobs'));
    expect(await repliesOf(producer, NUMBERS.length)).toEqual(NUMBERS.map((_, i) => Math.max(1, i)));
    expect([await consumer.reply(), writes()]).toEqual([['jobs', '0'], 2]);
  });
});

describe('a message that waits for the end of the turn', () => {
  async function withWaitingMessage(): Promise<[RawClient, RawClient]> {
    const [subscriber, publisher] = await clientsOf(await aNode());
    await subscriber.call('SUBSCRIBE', 'news');
    countWrites();
    vi.spyOn(TurnQueue.prototype, 'add').mockReturnValueOnce();
    await publisher.call('PUBLISH', 'news', 'last');
    return [subscriber, publisher];
  }

  it('precedes the confirmation of UNSUBSCRIBE, after which a client would take it for a reply', async () => {
    const [subscriber] = await withWaitingMessage();
    expect([await subscriber.call('UNSUBSCRIBE'), await subscriber.reply()]).toEqual([
      ['message', 'news', 'last'],
      ['unsubscribe', 'news', 0],
    ]);
  });

  it('precedes the end of the connection', async () => {
    const [subscriber, publisher] = await withWaitingMessage();
    await publisher.call('CLIENT', 'KILL', 'TYPE', 'pubsub');
    expect(await subscriber.reply()).toEqual(['message', 'news', 'last']);
    await expect(subscriber.reply()).rejects.toThrow('closed the connection');
  });
});

describe('an output', () => {
  function anOutput(all: Outputs): { output: Output; written: Buffer[] } {
    const written: Buffer[] = [];
    return { output: new Output(all, (bytes) => written.push(bytes) > 0), written };
  }

  it('sends a full batch at once, and copies no long reply', () => {
    const { output, written } = anOutput(new Outputs());
    const [half, long] = [Buffer.alloc(BATCH_BYTES / 2), Buffer.alloc(BATCH_BYTES)];
    for (const bytes of [half, half, half, long]) output.sendSoon(bytes);
    expect(written.map(({ length }) => length / BATCH_BYTES)).toEqual([1, 0.5, 1]);
    expect(written[2]).toBe(long);
  });

  it('collects nothing while the outputs together hold a mebibyte', async () => {
    const all = new Outputs();
    const outputs = Array.from({ length: 100 }, () => anOutput(all));
    for (const { output } of outputs) output.sendSoon(Buffer.alloc(50_000));
    expect(all.collectedBytes).toBe(1_000_000);
    await vi.waitFor(() => expect(all.collectedBytes).toBe(0));
    expect(outputs.map(({ written }) => written.length)).toEqual(outputs.map(() => 1));
  });
});
