/** A key of each stored type, written through the SDK or a Redis client, with the values that it must have. */
import { expect } from 'vitest';
import * as Y from 'yjs';
import type { Database } from '../../src/client/index.js';
import { RawClient } from './frontends/redis/raw-client.js';

const LONG = 'grüße '.repeat(20_000);
/** More cells than one frame takes. */
const SEATS = Array.from({ length: 2500 }, (_, i) => `seat ${i}`).toSorted();
const EXPIRY = Date.UTC(2200, 0);

const REDIS = [
  ['SET token abc', 'GET token', 'abc'],
  [`PEXPIREAT token ${EXPIRY}`, 'PEXPIRETIME token', EXPIRY],
  ['INCRBY hits 7', 'GET hits', '7'],
  ['HSET user name Ann age 30', 'HMGET user age name', ['30', 'Ann']],
  ['RPUSH jobs a b', 'LRANGE jobs 0 -1', ['a', 'b']],
  ['ZADD due 2.5 a -inf b', 'ZRANGE due 0 -1 WITHSCORES', ['b', '-inf', 'a', '2.5']],
  ['XADD feed 5-1 f v', 'XRANGE feed - +', [['5-1', ['f', 'v']]]],
  ['XGROUP CREATE feed all 0', 'XLEN feed', 1],
  ['XREADGROUP GROUP all bob STREAMS feed >', 'XPENDING feed all', [1, '5-1', '5-1', [['bob', '1']]]],
] as const;

export async function writeSamples(db: Database, url: string): Promise<void> {
  const redis = await RawClient.open(url);
  for (const [write] of REDIS) await redis.call(...write.split(' '));
  const doc = new Y.Doc();
  doc.getText('text').insert(0, 'minutes');
  await Promise.all([
    db.counter('calls').increment(5),
    db.counter('price', { scale: 2 }).decrement(1.25),
    db.register('plan').set({ steps: [1.5, null, LONG] }),
    db.register('mistake').set(1),
    ...[...SEATS, 'taken'].map((seat) => db.set('seats').add(seat)),
    ...[1, 2, 3].map((n) => db.log('events', { cap: 2 }).append(n)),
    db.window('load').add(4, { at: 60_000 }),
    db.flag('open').enable(),
    db.list('queue').append('first'),
    db.map('agent').assign({ name: 'Eve' }),
    db.map('agent').add('skills', 'sales'),
    db.sorted('ranks').set('eve', 9),
    db.bounded('account', { min: 0 }).increment(100),
    db.doc('notes').apply(Y.encodeStateAsUpdate(doc)),
    db.unique('callers').add('ann'),
    db.quantiles('waits').add(8),
    db.top('reasons').add('bill', 3),
    db.peak('busiest').report(6),
    db.collection('tickets', { indexes: ['state'] }).set('t1', { state: 'new' }),
  ]);
  await Promise.all([db.delete('mistake'), db.set('seats').delete('taken')]);
}

export async function expectSamples(db: Database, url: string): Promise<void> {
  const redis = await RawClient.open(url);
  for (const [, read, reply] of REDIS) expect(await redis.call(...read.split(' '))).toEqual(reply);
  expect(await db.counter('calls').value()).toBe(5);
  expect(await db.counter('price', { scale: 2 }).value()).toBe(-1.25);
  expect(await db.register('plan').get()).toEqual({ steps: [1.5, null, LONG] });
  expect(await db.keys('mistake')).toEqual([]);
  expect((await db.set('seats').values()).toSorted()).toEqual(SEATS);
  expect(new Set((await db.log('events').last(5)).map(({ value }) => value))).toEqual(new Set([2, 3]));
  expect(await db.window('load').sum(0, 120_000)).toBe(4);
  expect(await db.flag('open').enabled()).toBe(true);
  expect(await db.list('queue').values()).toEqual(['first']);
  expect(await db.map('agent').value()).toEqual({ name: 'Eve', skills: ['sales'] });
  expect(await db.sorted('ranks').top(5)).toMatchObject([{ member: 'eve', score: 9 }]);
  expect(await db.doc('notes').json()).toEqual({ text: 'minutes' });
  // A different hash function would count the caller again.
  await db.unique('callers').add('ann');
  expect(await db.unique('callers').count()).toBe(1);
  expect(await db.quantiles('waits').summary()).toMatchObject({ count: 1, max: 8 });
  expect(await db.top('reasons').largest(5)).toMatchObject([{ item: 'bill', count: 3 }]);
  expect(await db.peak('busiest').value()).toBe(6);
  expect(await db.collection('tickets').find({ state: 'new' })).toMatchObject([{ id: 't1' }]);
}
