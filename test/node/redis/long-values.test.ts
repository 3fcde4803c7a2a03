/** Commands on keys with a few long values. These tests count the bytes that a step copies. */
import { Redis } from 'ioredis';
import { afterEach, expect, it, vi } from 'vitest';
import { TurnShare } from '../../../src/node/runtime/turn-share.js';
import { ReplyWriter } from '../../../src/node/frontends/redis/resp/reply-writer.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

const COUNT = 12;
const VALUE = 'x'.repeat(1e6);

afterEach(() => void vi.restoreAllMocks());

async function aClientWithLongValues(): Promise<Redis> {
  const redis = new Redis(Number(new URL(urlOf(await aNode())).port), '127.0.0.1');
  atTheEnd(() => redis.disconnect());
  for (let i = 0; i < COUNT; i++)
    await Promise.all([
      redis.hset('hash', i, VALUE),
      redis.rpush('list', VALUE),
      redis.xadd('stream', '*', 'f', VALUE),
    ]);
  return redis;
}

/** Pauses after each step. Returns the most bytes that one has copied into replies and buffers. */
async function mostCopied(work: () => Promise<unknown>): Promise<number> {
  const written = [vi.spyOn(ReplyWriter.prototype, 'append'), vi.spyOn(ReplyWriter.prototype, 'bulk')];
  const made = [vi.spyOn(Buffer, 'concat'), vi.spyOn(Buffer, 'from')];
  let most = 0;
  const endStep = (): boolean => {
    const texts = [...written, made[1]].flatMap((spy) => spy?.mock.calls.map(([text]) => text));
    const copies = [...texts, ...(made[0]?.mock.results.map(({ value }) => value as unknown) ?? [])];
    const bytes = copies.reduce((sum: number, copy) => sum + ((copy as Buffer | undefined)?.length ?? 0), 0);
    most = Math.max(most, bytes);
    for (const spy of [...written, ...made]) spy.mockClear();
    return true;
  };
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(endStep);
  const ended = vi.spyOn(TurnShare.prototype, 'endCommand').mockImplementation(() => void endStep());
  await work();
  expect(ended).toHaveBeenCalled();
  vi.restoreAllMocks();
  return most;
}

it.each(['DUMP hash', 'DUMP list', 'DUMP stream', 'MEMORY USAGE hash SAMPLES 0'])(
  '%s copies only a few long values in each step',
  async (line) => {
    const redis = await aClientWithLongValues();
    const [command = '', ...rest] = line.split(' ');
    expect(await mostCopied(() => redis.callBuffer(command, ...rest))).toBeLessThan(5 * VALUE.length);
  },
);

it('EXEC joins long replies in steps', async () => {
  const redis = await aClientWithLongValues();
  const joins = vi.spyOn(ReplyWriter.prototype, 'appendAll');
  const replies = await redis.multi().lindex('list', 0).lrange('list', 0, 3).llen('list').exec();
  expect(replies?.map(([, reply]) => reply)).toEqual([VALUE, [VALUE, VALUE, VALUE, VALUE], COUNT]);
  expect(joins.mock.calls.length).toBe(0);
});

it('RESTORE returns the entries of a stream whose nodes end at long values', async () => {
  const redis = await aClientWithLongValues();
  for (let i = 0; i < 150; i++) await redis.xadd('mixed', '*', 'f', 'x'.repeat(i % 140 === 3 ? 20_000 : 1));
  await redis.restore('copy', 0, await redis.dumpBuffer('mixed'));
  expect(await redis.xrange('copy', '-', '+')).toEqual(await redis.xrange('mixed', '-', '+'));
});

it('HMGET joins the replies to the parts of a long request in steps', async () => {
  const redis = await aClientWithLongValues();
  const fields = Array.from({ length: 5000 }, (_, i) => `${i / 500}`);
  const reply = async (): Promise<void> => {
    const values = await redis.hmgetBuffer('hash', ...fields);
    expect(values.map((value) => value?.length)).toEqual(
      fields.map((_, i) => (i % 500 === 0 ? VALUE.length : undefined)),
    );
  };
  expect(await mostCopied(reply)).toBeLessThan(5 * VALUE.length);
});

/** A node whose list `list` has so many long values. `mostChanged` is the most elements that a step adds or removes. */
async function aLongList(length: number): Promise<{ redis: Redis; mostChanged: () => number }> {
  const node = await aNode();
  const redis = new Redis(Number(new URL(urlOf(node)).port), '127.0.0.1');
  atTheEnd(() => redis.disconnect());
  for (let i = 0; i < length; i++) node.store.list('list').append(VALUE);
  let [before, most] = [length, 0];
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    const size = node.store.list('list').size() + node.store.list('copy').size();
    [before, most] = [size, Math.max(most, Math.abs(size - before))];
    return false;
  });
  return { redis, mostChanged: () => most };
}

it('RESTORE writes one long value in each step', async () => {
  const { redis, mostChanged } = await aLongList(5);
  await redis.restore('copy', 0, await redis.dumpBuffer('list'));
  expect([await redis.llen('copy'), mostChanged()]).toEqual([5, 1]);
});
