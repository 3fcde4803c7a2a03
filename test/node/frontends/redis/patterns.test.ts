import { expect, it, vi } from 'vitest';
import { TURN_MS, type TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../../src/node/runtime/turn-share.js';
import { InternalErrors } from '../../../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import { Channels } from '../../../../src/node/frontends/redis/pubsub/channels.js';
import type { Client } from '../../../../src/node/frontends/redis/connections/client.js';
import { Glob } from '../../../../src/node/frontends/redis/keys/glob.js';
import { realTimers } from '../../../../src/node/runtime/timers.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

it.each([
  ['KEYS'],
  ['SCAN', '0', 'MATCH'],
  ['SSCAN', 'set', '0', 'MATCH'],
  ['PSUBSCRIBE'],
  ['PUBSUB', 'CHANNELS'],
  ['CONFIG', 'GET'],
])('%s refuses a pattern that is longer than a key', async (...command) => {
  const client = await RawClient.open(urlOf(await aNode()));
  const refused = new Error('ERR a pattern can have at most 1024 characters');
  expect(await client.call(...command, '*'.repeat(1025))).toEqual(refused);
});

it('PUBLISH refuses a channel whose name is longer than a key', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const refused = new Error('ERR the name of a channel can have at most 1024 characters');
  expect(await client.call('PUBLISH', 'x'.repeat(1025), 'message')).toEqual(refused);
});

it('others are served while a message of another region is compared with many slow patterns', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const subscriber = await RawClient.open(urlOf(eu!));
  const patterns = Array.from({ length: 60 }, (_, i) => `*${'a'.repeat(500)}${i}`);
  await subscriber.call('PSUBSCRIBE', 'a*', ...patterns);
  for (const _ of patterns) await subscriber.reply();
  const channel = 'a'.repeat(1000);
  for (const node of [eu!, us!]) {
    const [publisher, other] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(eu!))];
    for (const text of ['first', 'second']) void publisher.call('PUBLISH', channel, text);
    const received = subscriber.reply();
    let served = 0;
    while ((await Promise.race([received, other.call('PING')])) === 'PONG') served++;
    // A local PUBLISH is atomic, so only a message from another node leaves time for others.
    expect(node === eu || served > 5).toBe(true);
    expect([await received, await subscriber.reply()]).toEqual(
      ['first', 'second'].map((text) => ['pmessage', 'a*', channel, text]),
    );
  }
});

it('a write does not wait until its notification is compared with many slow patterns', async () => {
  const url = urlOf(await aNode());
  const [subscriber, writer] = [await RawClient.open(url), await RawClient.open(url)];
  const patterns = Array.from({ length: 60 }, (_, i) => `*${'a'.repeat(500)}${i}`);
  await subscriber.call('PSUBSCRIBE', '*', ...patterns);
  for (const _ of patterns) await subscriber.reply();
  await writer.call('CONFIG', 'SET', 'notify-keyspace-events', 'KA');
  await writer.call('SET', 'a'.repeat(1000), 'v');
  expect(await subscriber.call('PING')).toEqual(['pong', '']);
  // A later message does not overtake the notification.
  await writer.call('PUBLISH', 'news', 'later');
  expect([await subscriber.reply(), await subscriber.reply()]).toMatchObject([{ 3: 'set' }, { 3: 'later' }]);
});

it('the patterns of a client have a limited length together', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const patterns = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(1000, 'a'));
  client.send(requestOf(['PSUBSCRIBE', ...patterns]));
  for (const _ of patterns) await client.reply();
  expect(await client.call('PSUBSCRIBE', patterns[0]!)).toEqual(['psubscribe', patterns[0], 100]);
  const refused = new Error('ERR the patterns of a client can have at most 100000 characters together');
  expect(await client.call('PSUBSCRIBE', 'b')).toEqual(refused);
});

it('the notifications of one command share their time for comparisons', async () => {
  let now = 0;
  const clock = vi.spyOn(performance, 'now');
  const later: (() => void)[] = [];
  const turns = { add: (work: () => void) => void later.push(work) } as unknown as TurnQueue;
  const channels = new Channels(
    engineOf((await aNode()).store),
    realTimers,
    turns,
    new InternalErrors(silentLog),
    Infinity,
  );
  let received = 0;
  const client = { subscriptions: { pattern: new Set() }, connection: { push: () => received++ } };
  channels.subscribe(client as unknown as Client, 'pattern', '*');
  // Each comparison seems to take a millisecond.
  const matches = vi.spyOn(Glob.prototype, 'matches').mockImplementation(() => ++now > 0);
  clock.mockImplementation(() => now);
  for (let i = 0; i < 100; i++) channels.notify('news', Buffer.from('set'), 'this node');
  const atOnce = received;
  later.shift()?.();
  const inNextTurn = received - atOnce;
  while (later.length > 0) later.shift()?.();
  for (const spy of [clock, matches]) spy.mockRestore();
  expect([atOnce <= TURN_MS, inNextTurn > TURN_MS, received]).toEqual([true, true, 100]);
});

it('the memory budget is checked while one message is pushed for many patterns', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await client.call('HELLO', '3');
  const patterns = Array.from({ length: 20 }, (_, i) => '*'.repeat(i + 1));
  client.send(requestOf(['PSUBSCRIBE', ...patterns]));
  for (const _ of patterns) await client.reply();
  // As in a script, the command does not pause. In a pause, the connection would send the messages so far.
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(false);
  const sizes: number[] = [];
  const noteGrowth = vi.spyOn(ConnectionMemory.prototype, 'noteGrowth');
  noteGrowth.mockImplementation((consumer) => void sizes.push(consumer.usedBytes()));
  await client.call('PUBLISH', 'news', 'x'.repeat(60_000));
  for (const spy of [checks, noteGrowth]) spy.mockRestore();
  expect(Math.max(...sizes)).toBeGreaterThan(1 << 20);
});
