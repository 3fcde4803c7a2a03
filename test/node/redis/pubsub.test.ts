import { once } from 'node:events';
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { finish } from '../../../src/base/steps.js';
import type { TurnQueue } from '../../../src/node/clients/turn-queue.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { Channels } from '../../../src/node/redis/channels.js';
import { realTimers } from '../../../src/node/timers.js';
import { type Engine, engineOf } from '../../../src/store/engine.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

function redisAt(node: MerganserNode): Redis {
  const redis = new Redis({ port: Number(new URL(urlOf(node)).port) });
  atTheEnd(() => redis.disconnect());
  return redis;
}

it('subscribers of channels and patterns receive messages', async () => {
  const node = await aNode();
  const [subscriber, publisher] = [redisAt(node), redisAt(node)];
  await subscriber.subscribe('news', 'sport');
  await subscriber.psubscribe('n*');
  const received = Promise.all([once(subscriber, 'message'), once(subscriber, 'pmessage')]);
  expect(await publisher.publish('news', 'hello')).toBe(2);
  expect(await received).toEqual([
    ['news', 'hello'],
    ['n*', 'news', 'hello'],
  ]);
  expect(await publisher.pubsub('NUMSUB', 'news', 'none')).toEqual(['news', 1, 'none', 0]);
  await subscriber.unsubscribe('news', 'sport');
  expect(await publisher.publish('sport', 'x')).toBe(0);
});

it('subscribers in another region receive each message once', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const [subscriber, publisher] = [redisAt(eu), redisAt(us)];
  await subscriber.subscribe('news');
  await us.waitFor(eu.store.token());
  const received: string[] = [];
  const isLast = new Promise<void>((resolve) => {
    subscriber.on('message', (_, message: string) => {
      received.push(message);
      if (message === 'last') resolve();
    });
  });
  for (const message of ['first', 'second', 'last']) expect(await publisher.publish('news', message)).toBe(0);
  await isLast;
  expect(received).toEqual(['first', 'second', 'last']);
});

it('a client with subscriptions can do little else, until it has ended them', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  expect(await client.call('SUBSCRIBE', 'a')).toEqual(['subscribe', 'a', 1]);
  expect(await client.call('GET', 'k')).toMatchObject({ message: expect.stringMatching(/^ERR Can't execute 'get'/) });
  expect(await client.call('PING')).toEqual(['pong', '']);
  expect(await client.call('UNSUBSCRIBE')).toEqual(['unsubscribe', 'a', 0]);
  expect(await client.call('GET', 'k')).toBeNull();
});

it('channels need the permissions of keys with their names', async () => {
  const node = await aClosedNode();
  const client = await RawClient.open(urlOf(node));
  await client.call('AUTH', await aToken(node, 'reader', ['read:news/*']));
  const refused = { message: expect.stringMatching(/^NOPERM/) as string };
  expect(await client.call('PUBLISH', 'news/today', 'x')).toMatchObject(refused);
  expect(await client.call('SUBSCRIBE', 'news/today', 'secret')).toMatchObject(refused);
  expect(await client.call('PSUBSCRIBE', '*')).toMatchObject(refused);
  expect(await client.call('PSUBSCRIBE', 'news/*')).toEqual(['psubscribe', 'news/*', 1]);
});

it('a client that has turned off replies still learns that it has subscribed', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  client.send(requestOf(['CLIENT', 'REPLY', 'SKIP']));
  expect(await client.call('SUBSCRIBE', 'news')).toEqual(['subscribe', 'news', 1]);
  await client.call('UNSUBSCRIBE');
  client.send(requestOf(['CLIENT', 'REPLY', 'OFF']));
  expect(await client.call('SUBSCRIBE', 'news')).toEqual(['subscribe', 'news', 1]);
});

it('a client receives the reply to its command before the messages that the command causes', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await client.call('HELLO', '3');
  await client.call('SUBSCRIBE', 'news');
  expect([await client.call('PUBLISH', 'news', 'first'), await client.reply()]).toEqual([
    1,
    ['message', 'news', 'first'],
  ]);
  await client.call('MULTI');
  await client.call('PUBLISH', 'news', 'second');
  await client.call('PING');
  expect([await client.call('EXEC'), await client.reply()]).toEqual([
    [1, 'PONG'],
    ['message', 'news', 'second'],
  ]);
});

it('subscribers receive messages although a restored backup has malformed ones', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const [subscriber, publisher] = [redisAt(eu), redisAt(us)];
  await subscriber.subscribe('news');
  await us.waitFor(eu.store.token());
  const received = once(subscriber, 'message');
  const log = engineOf(us.store).reservedLog('redis/messages', 1000);
  for (const value of [null, 1, ['us-1'], ['us-2', 'channel', 'news', null]]) log.append(value);
  await publisher.publish('news', 'hello');
  expect(await received).toEqual(['news', 'hello']);
});

/** A subscriber of `news` in one region, and a client in the other. */
async function acrossRegions(prepare?: (ofSubscriber: Engine) => void) {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const [subscriber, publisher] = [await RawClient.open(urlOf(eu)), await RawClient.open(urlOf(us))];
  prepare?.(engineOf(eu.store));
  expect(await subscriber.call('SUBSCRIBE', 'news')).toEqual(['subscribe', 'news', 1]);
  await us.waitFor(eu.store.token());
  return { us, subscriber, publisher };
}

function refuse(): never {
  throw new MerganserError('OUT_OF_MEMORY', 'memory is full');
}

it('a client that subscribes while memory is full receives the messages of other regions', async () => {
  const { subscriber, publisher } = await acrossRegions((engine) => (engine.admitWrites = refuse));
  await publisher.call('PUBLISH', 'news', 'hello');
  expect(await subscriber.reply()).toEqual(['message', 'news', 'hello']);
});

it('messages reach other regions after their log has reached the size limit of a key', async () => {
  const { us, subscriber, publisher } = await acrossRegions();
  engineOf(us.store).replica.maxCellBytes = 2500;
  for (const letter of 'abcde') {
    expect(await publisher.call('PUBLISH', 'news', letter.repeat(1000))).toBe(0);
    expect(await subscriber.reply()).toEqual(['message', 'news', letter.repeat(1000)]);
  }
});

it('a pop succeeds and notifies its own node although the notification cannot reach other regions', async () => {
  const { us, publisher } = await acrossRegions();
  const key = 'k'.repeat(1020);
  const local = await RawClient.open(urlOf(us));
  await publisher.call('RPUSH', key, 'job');
  await publisher.call('PUBLISH', 'news', 'creates the log');
  await publisher.call('CONFIG', 'SET', 'notify-keyspace-events', 'Kl');
  await local.call('PSUBSCRIBE', '__key*');
  engineOf(us.store).replica.maxCellBytes = 1;
  engineOf(us.store).admitWrites = refuse;
  expect(await publisher.call('LPOP', key)).toBe('job');
  expect(await local.reply()).toEqual(['pmessage', '__key*', `__keyspace@0__:${key}`, 'lpop']);
});

it('an idle publisher clears the log only when the messages of other nodes are old as well', async () => {
  const engine = engineOf((await aNode()).store);
  const checks: (() => void)[] = [];
  const timers = { ...realTimers, after: (_: number, check: () => void) => (checks.push(check), () => undefined) };
  const log = engine.reservedLog('redis/messages', 1000);
  engine.reservedPresence('redis/subscribers').join('other');
  finish(new Channels(engine, timers, {} as TurnQueue).publish('channel', 'news', Buffer.from('old')));
  log.append(['other', 'channel', 'news', 'fresh'], { at: Date.now() + 59_000 });
  const sizeAfter = (ms: number): number => {
    const clocks = [Date, performance].map((clock) => {
      const later = clock.now() + ms;
      return vi.spyOn(clock, 'now').mockReturnValue(later);
    });
    checks.shift()?.();
    for (const clock of clocks) clock.mockRestore();
    return log.size();
  };
  expect([sizeAfter(61_000), sizeAfter(121_000)]).toEqual([2, 0]);
});
