import { once } from 'node:events';
import { connect } from 'node:net';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { EncodedFrame, replicate } from '../../../../property-tests/store/exchange.js';
import { MerganserError } from '../../../../src/base/error.js';
import { finish, type Steps } from '../../../../src/base/steps.js';
import { VersionVector } from '../../../../src/crdt/version-vector.js';
import { TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../../src/node/runtime/turn-share.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { InternalErrors } from '../../../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { notificationBudget } from '../../../../src/node/memory/budgets.js';
import { Channels } from '../../../../src/node/frontends/redis/pubsub/channels.js';
import { Client, type ClientConnection } from '../../../../src/node/frontends/redis/connections/client.js';
import { MessageInbox } from '../../../../src/node/frontends/redis/pubsub/message-inbox.js';
import { MessageLogs } from '../../../../src/node/frontends/redis/pubsub/message-logs.js';
import { MessageOutbox } from '../../../../src/node/frontends/redis/pubsub/message-outbox.js';
import { ReplyWriter } from '../../../../src/node/frontends/redis/resp/reply-writer.js';
import { realTimers } from '../../../../src/node/runtime/timers.js';
import { Engine, engineOf } from '../../../../src/store/engine.js';
import type { Log } from '../../../../src/store/data-types/handles/log.js';
import { Random } from '../../../../src/testing/random.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../../store/a-store.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

function redisAt(node: MerganserNode): Redis {
  const redis = new Redis({ port: Number(new URL(urlOf(node)).port) });
  atTheEnd(() => redis.disconnect());
  return redis;
}

/** The log with the messages of a publisher, at its own node or another one. */
function logAt(node: MerganserNode, publisher = node): Log {
  return new MessageLogs(engineOf(node.store), realTimers).logOf(engineOf(publisher.store).replica.node);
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

describe('a message for many subscribers', () => {
  const COUNT = 200;

  /** Subscribes clients to a pattern, and publishes until the first of them have the message. */
  function begun(message = 'first'): {
    channels: Channels;
    clients: Client[];
    received: string[][];
    steps: Steps<number>;
  } {
    const channels = someChannels();
    const received = Array.from({ length: COUNT }, (): string[] => []);
    const reply = new ReplyWriter();
    const clients = received.map((messages, id) => {
      const push: ClientConnection['push'] = (write) => {
        write(reply);
        messages.push(reply.take().toString().split('\r\n').at(-2) as string);
      };
      return new Client(id, { push } as ClientConnection);
    });
    for (const client of clients) channels.subscribe(client, 'pattern', '*');
    const steps = channels.publish('channel', 'news', Buffer.from(message));
    while (received[0]?.length === 0) steps.next();
    return { channels, clients, received, steps };
  }

  it.each([
    { length: 5, perStep: 64 },
    { length: 65_000, perStep: 5 },
  ])('is sent in steps, which are shorter for long messages ($length bytes)', ({ length, perStep }) => {
    const { received, steps } = begun('x'.repeat(length));
    expect(received.flat().length).toBe(perStep);
    expect([finish(steps), received.flat().length]).toEqual([COUNT, COUNT]);
  });

  it('reaches all of them before the next message', () => {
    const { channels, received, steps } = begun();
    expect([finish(channels.publish('channel', 'news', Buffer.from('second'))), finish(steps)]).toEqual([COUNT, COUNT]);
    expect(received).toEqual(received.map(() => ['first', 'second']));
  });

  it('is still sent in steps when another message follows', () => {
    const { channels, received } = begun();
    const second = channels.publish('channel', 'news', Buffer.from('second'));
    for (let isDone = false; !isDone;) {
      const before = received.flat().length;
      isDone = second.next().done === true;
      expect(received.flat().length - before).toBeLessThanOrEqual(64);
    }
    expect(received).toEqual(received.map(() => ['first', 'second']));
  });

  it('lets no message wait for a later one, so a busy publisher cannot starve another one', () => {
    const { channels, received } = begun();
    const other = channels.publish('shard', 'other', Buffer.from('second'));
    while (other.next().done !== true) publishAndLeave(channels);
    expect(received).toEqual(received.map(() => ['first']));
  });

  function publishAndLeave(channels: Channels): void {
    const steps = channels.publish('channel', 'news', Buffer.from('later'));
    for (let i = 0; i < 2; i++) steps.next();
    steps.return(0);
  }

  it('keeps few messages of publishers that have left, and delivers them', async () => {
    const { channels, received } = begun();
    for (let i = 0; i < 39; i++) publishAndLeave(channels);
    expect(received.at(-1)?.length).toBeGreaterThanOrEqual(40 - 16);
    await vi.waitFor(() => expect(received.flat().length).toBe(40 * COUNT));
  });

  it.each([1, 2, 3])('reaches this node if it reaches others, when its publisher leaves after step %d', (count) => {
    const { channels, received, steps } = begun();
    const sendToOthers = vi.spyOn(channels.outbox, 'send');
    const second = channels.publish('channel', 'news', Buffer.from('second'));
    for (let i = 0; i < count; i++) second.next();
    second.return(0);
    finish(steps);
    finish(channels.publish('channel', 'news', Buffer.from('third')));
    const atOthers = ['first', ...sendToOthers.mock.calls.map(([message]) => message[2])];
    expect(received).toEqual(received.map(() => atOthers));
  });

  it('reaches all of them although its publisher leaves', async () => {
    const { received, steps } = begun();
    steps.return(0);
    await vi.waitFor(() => expect(received.flat().length).toBe(COUNT));
  });

  it('reaches no client twice, and none whose subscription has ended meanwhile', () => {
    const { channels, clients, received, steps } = begun();
    const [first, last] = [clients[0] as Client, clients.at(-1) as Client];
    for (const client of [first, last]) channels.remove(client);
    channels.subscribe(first, 'pattern', '*');
    expect([finish(steps), received[0], received.at(-1)]).toEqual([COUNT - 1, ['first'], []]);
  });
});

it('subscribers receive messages although a restored backup has malformed ones', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const [subscriber, publisher] = [redisAt(eu), redisAt(us)];
  await subscriber.subscribe('news');
  await us.waitFor(eu.store.token());
  const received = once(subscriber, 'message');
  const log = logAt(us);
  for (const value of [null, 1, ['channel'], ['other', 'news', 'text'], ['channel', 'news', null]]) log.append(value);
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
  return { us, eu, subscriber, publisher };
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
  engineOf(us.store).host.maxCellBytes = 2500;
  for (const letter of 'abcde') {
    expect(await publisher.call('PUBLISH', 'news', letter.repeat(1000))).toBe(0);
    expect(await subscriber.reply()).toEqual(['message', 'news', letter.repeat(1000)]);
  }
});

it('a subscriber is disconnected if messages were dropped from a log before its node read them', async () => {
  const { us, subscriber, publisher } = await acrossRegions();
  engineOf(us.store).host.maxCellBytes = 2500;
  await publisher.call('EVAL', "for i = 1, 5 do redis.call('PUBLISH', 'news', string.rep('x', 1000)) end", '0');
  await expect.poll(() => subscriber.socket.readableEnded).toBe(true);
});

it('a pop succeeds and notifies its own node although the notification cannot reach other regions', async () => {
  const { us, publisher } = await acrossRegions();
  const key = 'k'.repeat(1020);
  const local = await RawClient.open(urlOf(us));
  await publisher.call('RPUSH', key, 'job');
  await publisher.call('PUBLISH', 'news', 'creates the log');
  await publisher.call('CONFIG', 'SET', 'notify-keyspace-events', 'Kl');
  await local.call('PSUBSCRIBE', '__key*');
  engineOf(us.store).host.maxCellBytes = 1;
  engineOf(us.store).admitWrites = refuse;
  expect(await publisher.call('LPOP', key)).toBe('job');
  expect(await local.reply()).toEqual(['pmessage', '__key*', `__keyspace@0__:${key}`, 'lpop']);
});

itAtSize('a burst of one script reaches other regions completely, although they publish as well', async () => {
  const { us, eu, subscriber, publisher } = await acrossRegions();
  const [remote, remotePublisher] = [await RawClient.open(urlOf(us)), await RawClient.open(urlOf(eu))];
  await remote.call('SUBSCRIBE', 'sport');
  await eu.waitFor(us.store.token());
  // The scripts never use up their time.
  const clock = vi.spyOn(process, 'cpuUsage').mockReturnValue({ user: 0, system: 0 });
  onTestFinished(() => clock.mockRestore());
  const burst = "for i = 1, 1500 do redis.call('PUBLISH', ARGV[1], i) end";
  await Promise.all([publisher.call('EVAL', burst, '0', 'news'), remotePublisher.call('EVAL', burst, '0', 'sport')]);
  for (let i = 1; i <= 1500; i++) {
    expect(await subscriber.reply()).toEqual(['message', 'news', `${i}`]);
    expect(await remote.reply()).toEqual(['message', 'sport', `${i}`]);
  }
});

it.each(['delivers again', 'has no subscribers'])('a publisher waits until a slow node %s', async (end) => {
  const { us, eu, subscriber, publisher } = await acrossRegions();
  const count = 120;
  const textOf = (i: number): string => `${i}`.padEnd(60_000);
  // The first work that waits for a turn after this message is its delivery.
  const held = new Promise<() => void>((resolve) => {
    vi.spyOn(TurnQueue.prototype, 'add').mockImplementationOnce(resolve);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(false);
  await publisher.call('PUBLISH', 'news', textOf(0));
  const deliver = await held;
  const isFull = vi.spyOn(MessageOutbox.prototype, 'isFull');
  for (let i = 1; i < count; i++) publisher.send(requestOf(['PUBLISH', 'news', textOf(i)]));
  await vi.waitFor(() => expect(isFull.mock.results.filter(({ value }) => value === true).length).toBeGreaterThan(3));
  expect(logAt(us).size()).toBe(70);
  const isDelivering = end === 'delivers again';
  if (isDelivering) deliver();
  else await subscriber.call('UNSUBSCRIBE');
  for (let i = 0; i < (isDelivering ? count : 0); i++)
    expect(await subscriber.reply()).toEqual(['message', 'news', textOf(i)]);
  for (let i = 1; i < count; i++) expect(await publisher.reply()).toBe(0);
  await eu.waitFor(us.store.token());
  expect(logAt(eu, us).size()).toBeLessThanOrEqual(70);
  expect(logAt(eu, us).last(count)).toEqual(logAt(us).last(count));
});

/** An outbox that a node without receipts has kept full for a minute. `send` returns whether it is full afterwards. */
async function aStalledOutbox(): Promise<{ logs: MessageLogs; send: (count: number) => boolean }> {
  const logs = new MessageLogs(engineOf((await aNode()).store), realTimers);
  const outbox = new MessageOutbox(logs);
  const send = (count: number): boolean => {
    for (let i = 0; i < count; i++) outbox.send(['channel', 'news', ''.padEnd(60_000)]);
    return outbox.isFull();
  };
  logs.subscribers.join('silent');
  expect(send(80)).toBe(true);
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 61_000);
  onTestFinished(() => clock.mockRestore());
  return { logs, send };
}

it('a log that stays in use drops a message after two checks, unless a node is cut off or lags', async () => {
  const checks: (() => void)[] = [];
  const timers = { ...realTimers, after: (_: number, check: () => void) => (checks.push(check), () => undefined) };
  let now = Date.now();
  const logs = new MessageLogs(new Engine({ node: 'us', incarnation: 1, clock: () => now }), timers);
  const outbox = new MessageOutbox(logs);
  logs.subscribers.join('eu');
  const sizeAfterMinute = (): number => {
    outbox.send(['channel', 'news', 'text']);
    now += 60_000;
    checks.shift()?.();
    return logs.logOf('us').size();
  };
  expect([1, 2, 3].map(sizeAfterMinute)).toEqual([1, 1, 1]);
  const cutOff = vi.spyOn(logs, 'cutOff').mockReturnValue([{ node: 'eu', incarnation: 1 }]);
  expect([1, 2].map(sizeAfterMinute)).toEqual([2, 3]);
  cutOff.mockRestore();
  expect([1, 2].map(sizeAfterMinute)).toEqual([4, 1]);
  const lagging = vi.spyOn(logs.store.replica.cluster, 'acknowledged').mockReturnValue(new VersionVector());
  expect([1, 2].map(sizeAfterMinute)).toEqual([2, 3]);
  lagging.mockRestore();
  expect(sizeAfterMinute()).toBe(1);
});

it('publishers wait for a stalled node again after the log was cleared', async () => {
  const { logs, send } = await aStalledOutbox();
  logs.logOf(logs.store.replica.node).clear();
  expect(send(80)).toBe(true);
});

it('publishers wait for a node whose receipt is from before a clear, and beyond the end of the log', async () => {
  const { logs, send } = await aStalledOutbox();
  const { node } = logs.store.replica;
  logs.receiptsOf(node).join('silent', Date.now() + 3_600_000);
  logs.logOf(node).clear();
  expect(send(80)).toBe(true);
});

it.each([0, 10])('a receipt from before a clear does not count, if it arrives after %i new messages', (before) => {
  let now = Date.now();
  const engine = new Engine({ node: 'us', incarnation: 1, clock: () => now });
  const logs = new MessageLogs(engine, { ...realTimers, after: () => () => undefined });
  const outbox = new MessageOutbox(logs);
  const send = (count: number): void => {
    for (let i = 0; i < count; i++) outbox.send(['channel', 'news', ''.padEnd(60_000)]);
  };
  logs.subscribers.join('silent');
  send(before);
  logs.receiptsOf('us').join('silent', now + 1000);
  send(10);
  // The positions pass the receipt.
  now += 2000;
  send(60);
  expect(logs.logOf('us').size()).toBe(before + 70);
});

it('publishers ignore a node that sends no receipt for a minute, until it sends one', async () => {
  const { logs, send } = await aStalledOutbox();
  expect([send(1), send(80)]).toEqual([false, false]);
  logs.receiptsOf(logs.store.replica.node).join('silent', 1);
  expect(send(80)).toBe(true);
});

it.each([2, 60])(
  'publishers wait for exactly the undelivered messages after a clock goes back %i minutes',
  (minutes) => {
    let now = Date.now() + minutes * 60_000;
    const engines = ['us', 'eu'].map((node) => new Engine({ node, incarnation: 1, clock: () => now }));
    const [us, eu] = engines as [Engine, Engine];
    const timers = { ...realTimers, after: () => () => undefined };
    const turns: (() => void)[] = [];
    const queue = { add: (turn: () => void) => void turns.push(turn) } as TurnQueue;
    const received: number[] = [];
    const outbox = new MessageOutbox(new MessageLogs(us, timers));
    new MessageInbox(new MessageLogs(eu, timers), queue, function* ([, channel]) {
      yield void received.push(Number(channel));
    }).open();
    replicate(eu, us);
    let sent = 0;
    const send = (count: number): boolean => {
      for (let i = 0; i < count; i++) outbox.send(['channel', `${sent++}`, ''.padEnd(60_000)]);
      return outbox.isFull();
    };
    const deliver = (): boolean => {
      replicate(us, eu);
      while (turns.length > 0) turns.shift()?.();
      replicate(eu, us);
      return outbox.isFull();
    };
    expect([send(10), deliver()]).toEqual([false, false]);
    now -= minutes * 60_000;
    expect([send(80), deliver()]).toEqual([true, false]);
    expect(received).toEqual(Array.from({ length: sent }, (_, i) => i));
  },
);

it('a node whose last subscriber has left during a temporary fence is no receiver afterwards', async () => {
  const { us, eu, subscriber, publisher } = await acrossRegions();
  const engine = engineOf(eu.store);
  engine.fence(new MerganserError('READ_ONLY', 'refused by peers'), { isTemporary: true });
  await subscriber.call('UNSUBSCRIBE');
  engine.removeTemporaryFence();
  await publisher.call('PUBLISH', 'news', 'hello');
  const { subscribers } = new MessageLogs(engineOf(us.store), realTimers);
  await vi.waitFor(() => expect(subscribers.members()).toEqual([]));
});

it('SUBSCRIBE omits the old messages in a large frame that is not merged yet', async () => {
  const node = await aNode();
  const [engine, other] = [engineOf(node.store), store('other')];
  const subscriber = await RawClient.open(urlOf(node));
  const log = new MessageLogs(other, realTimers).logOf('other');
  log.append(['channel', 'news', 'old']);
  const frame = finish(new EncodedFrame(other, undefined, false).decodeInSteps(engine, Random.seeded(1)));
  const merging = vi.spyOn(engine.replica, 'runDeferredWork').mockReturnValue(false);
  onTestFinished(() => merging.mockRestore());
  engine.replica.apply([frame]);
  subscriber.send(Buffer.concat([requestOf(['PING']), requestOf(['SUBSCRIBE', 'news'])]));
  await subscriber.reply();
  engine.replica.finishMerging();
  await subscriber.reply();
  log.append(['channel', 'news', 'new']);
  replicate(other, engine);
  expect(await subscriber.reply()).toEqual(['message', 'news', 'new']);
});

it('the first SUBSCRIBE indexes the reserved keys in steps', async () => {
  const node = await aNode();
  const engine = engineOf(node.store);
  for (let n = 0; n < 100; n++) engine.reservedRegister(`columns/${n}`).set(n);
  const indexed = vi.spyOn(engine.replica.orderTrees, 'update');
  const names = engine.reservedNames.bind(engine);
  let indexedAtOnce: number | undefined;
  vi.spyOn(engine, 'reservedNames').mockImplementation((prefix) => {
    indexed.mockClear();
    const found = names(prefix);
    indexedAtOnce = indexed.mock.calls.length;
    return found;
  });
  await redisAt(node).subscribe('news');
  // The list of the subscribers is new.
  expect(indexedAtOnce).toBe(1);
});

it('a log is cleared only when its newest message is old', async () => {
  const checks: (() => void)[] = [];
  const timers = { ...realTimers, after: (_: number, check: () => void) => (checks.push(check), () => undefined) };
  const logs = new MessageLogs(engineOf((await aNode()).store), timers);
  const log = logs.logOf('other');
  log.append(['channel', 'news', 'old']);
  logs.clearWhenIdle('other');
  log.append(['channel', 'news', 'fresh'], { at: Date.now() + 59_000 });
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

function someChannels(maxQueuedBytes = Infinity): Channels {
  const timers = { after: () => () => undefined };
  return new Channels(store(), timers, new TurnQueue(), new InternalErrors(silentLog), maxQueuedBytes);
}

function aSubscriber(push: () => void = () => undefined): Client {
  return new Client(1, { end: vi.fn(), push } as unknown as ClientConnection);
}

it('many subscriptions end at once, and are freed later, except those that were made again', () => {
  const [channels, client] = [someChannels(), aSubscriber()];
  const names = finish(channels.subscribersByName('channel'));
  for (const prefix of 'abc') {
    for (let i = 0; i < 100; i++) channels.subscribe(client, 'channel', prefix + i);
    expect([names.size, client.usedBytes() > 30_000]).toEqual([100, true]);
    channels.remove(client);
  }
  expect([names.size > 0, client.isSubscribed, client.usedBytes()]).toEqual([true, false, 0]);
  expect(finish(channels.publish('channel', 'c0', Buffer.from('x')))).toBe(0);
  channels.subscribe(client, 'channel', 'c0');
  expect([...finish(channels.subscribersByName('channel')).keys()]).toEqual(['c0']);
  channels.unsubscribe(client, 'channel', 'c0');
  expect(client.usedBytes()).toBe(0);
});

it('a closed subscriber keeps no requests while its subscriptions are freed', async () => {
  const node = await aNode();
  const subscribe = vi.spyOn(Channels.prototype, 'subscribe');
  onTestFinished(() => subscribe.mockRestore());
  const socket = connect(Number(new URL(urlOf(node)).port), '127.0.0.1').resume();
  socket.end('*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\nSUBSCRIBE news\r\nMULTI\r\nSET a b\r\nSET unfinished');
  await once(socket, 'close');
  const [client] = subscribe.mock.calls[0]!;
  await vi.waitFor(() => expect(client.isSubscribed).toBe(false));
  expect([client.connection.state.inputBytes, client.usedBytes()]).toEqual([0, 0]);
});

it('a node with little memory keeps fewer notifications that it cannot deliver yet', async () => {
  const channels = someChannels(notificationBudget(1 << 20));
  const push = vi.fn();
  const subscriber = aSubscriber(push);
  const end = vi.spyOn(subscriber.connection, 'end');
  channels.subscribe(subscriber, 'pattern', 'news*');
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += 100));
  for (let i = 0; i < 100; i++) channels.notify('news', Buffer.alloc(10_000, 'x'), 'this node');
  clock.mockRestore();
  // A message completes the notifications before it.
  finish(channels.publish('channel', 'other', Buffer.from('x')));
  expect(push).toHaveBeenCalledTimes(8);
  await vi.waitFor(() => expect(end).toHaveBeenCalled());
});
