/** Reads a key in pages with ordinary commands, if its server refuses DUMP or uses an unknown encoding. */
import type { Redis } from 'ioredis';
import { FIRST_ID } from '../../crdt/containers/stream-id.js';
import { type HashField, hashField } from '../../node/frontends/redis/dump/expiring-fields.js';
import { scoreOf } from '../../node/frontends/redis/dump/payload-reader.js';
import { type Content, pairsIn } from '../../node/frontends/redis/dump/payload.js';
import {
  type GroupContent,
  MAX_DELIVERIES,
  type StreamContent,
} from '../../node/frontends/redis/dump/stream-payload.js';
import { RedisError } from '../../node/frontends/redis/resp/redis-error.js';

export const BATCH_SIZE = 100;
const PAGE_SIZE = 1000;
/** The reply of HPEXPIRETIME for a field that is gone. */
const NO_FIELD = -2;

/** Whether a server has answered with an error, or a value cannot be decoded. */
export function isRefusal(error: unknown): error is Error {
  return error instanceof RedisError || (error instanceof Error && error.name === 'ReplyError');
}

export function* batchesOf<T>(items: Iterable<T>): Generator<T[]> {
  let batch: T[] = [];
  for (const item of items) {
    if (batch.push(item) < BATCH_SIZE) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

/** Undefined if the key does not exist. @param dumpError is reported for a type without such commands */
export async function readByCommands(server: Redis, key: Buffer, dumpError: Error): Promise<Content | undefined> {
  const type = await server.type(key);
  if (type === 'none') return undefined;
  if (type === 'stream') return readStream(server, key);
  if (type === 'string') {
    const value = await server.getBuffer(key);
    return value === null ? undefined : { type, value };
  }
  if (type === 'list') {
    const page = ({ length }: readonly Buffer[]): Promise<Buffer[]> =>
      server.lrangeBuffer(key, length, length + PAGE_SIZE - 1);
    return { type, items: await allPages(page) };
  }
  if (type === 'set') return { type, items: (await scanned(server, 'SSCAN', key)).map(([name]) => name) };
  if (type === 'hash') return withFieldExpiries(server, key, await scanned(server, 'HSCAN', key));
  if (type !== 'zset') throw new RedisError(`${dumpError.message} (TYPE is ${type})`);
  const members = await scanned(server, 'ZSCAN', key);
  return { type, members: members.map(([name, score]) => [name, scoreOf(score.toString())]) };
}

async function withFieldExpiries(server: Redis, key: Buffer, all: readonly HashField[]): Promise<Content> {
  const fields: HashField[] = [];
  try {
    for (const batch of batchesOf(all)) {
      const names = batch.map(([name]) => name);
      const times = (await server.call('HPEXPIRETIME', key, 'FIELDS', names.length, ...names)) as number[];
      for (const [i, [name, value]] of batch.entries())
        if (times[i] !== NO_FIELD) fields.push(hashField(name, value, Number(times[i])));
    }
  } catch (error) {
    if (isRefusal(error) && /unknown command/i.test(error.message)) return { type: 'hash', fields: all };
    throw error;
  }
  return { type: 'hash', fields };
}

/** Names and values, without the repetitions that a scan can have. */
async function scanned(server: Redis, command: string, key: Buffer): Promise<(readonly [Buffer, Buffer])[]> {
  const found = new Map<string, readonly [Buffer, Buffer]>();
  let cursor = '0';
  do {
    const [next, items] = (await server.callBuffer(command, key, cursor, 'COUNT', PAGE_SIZE)) as [Buffer, Buffer[]];
    const pairs = command === 'SSCAN' ? items.map((item) => [item, item] as const) : pairsIn(items);
    for (const pair of pairs) found.set(pair[0].toString('latin1'), pair);
    cursor = next.toString();
  } while (cursor !== '0');
  return [...found.values()];
}

async function allPages<T>(pageAfter: (before: readonly T[]) => Promise<unknown>): Promise<T[]> {
  const all: T[] = [];
  for (;;) {
    const page = (await pageAfter(all)) as T[];
    all.push(...page);
    if (page.length < PAGE_SIZE) return all;
  }
}

/** The ID after the last of these entries. Redis 6.0 has no exclusive ranges. */
function nextId(entries: readonly (readonly [id: Buffer, ...unknown[]])[]): string {
  return (
    entries
      .at(-1)?.[0]
      .toString()
      .replace(/\d+$/, (sequence) => `${BigInt(sequence) + 1n}`) ?? '-'
  );
}

/** A property in a reply of XINFO. */
function propertyOf(reply: unknown, wanted: string): Buffer {
  return [...pairsIn(reply as Buffer[])].find(([name]) => name.toString() === wanted)?.[1] as Buffer;
}

async function readStream(server: Redis, key: Buffer): Promise<StreamContent> {
  const entries = await allPages<[Buffer, Buffer[]]>((before) =>
    server.xrangeBuffer(key, nextId(before), '+', 'COUNT', PAGE_SIZE),
  );
  const last = propertyOf(await server.callBuffer('XINFO', 'STREAM', key), 'last-generated-id').toString();
  const infos = (await server.callBuffer('XINFO', 'GROUPS', key)) as unknown[];
  const groups = await Promise.all(infos.map((info) => readGroup(server, key, info)));
  return {
    type: 'stream',
    entries: entries.map(([id, fields]) => [id.toString(), fields]),
    last,
    deleted: FIRST_ID,
    removed: 0,
    groups,
  };
}

async function readGroup(server: Redis, key: Buffer, info: unknown): Promise<GroupContent> {
  const group = propertyOf(info, 'name');
  const all = await allPages<[id: Buffer, owner: Buffer, idleMs: number, deliveries: number]>((before) =>
    server.callBuffer('XPENDING', key, group, nextId(before), '+', PAGE_SIZE),
  );
  const infos = (await server.callBuffer('XINFO', 'CONSUMERS', key, group)) as unknown[];
  const now = Date.now();
  const known = infos.map((one) => ({ name: propertyOf(one, 'name'), seenAt: now - Number(propertyOf(one, 'idle')) }));
  // Entries that XNACK has released have an owner without a name.
  const ownerless = all.find(([, owner]) => owner.length === 0);
  if (ownerless && known.every(({ name }) => name.length > 0)) known.push({ name: ownerless[1], seenAt: 0 });
  const consumers = known.map((consumer) => ({
    ...consumer,
    pending: all
      .filter(([, owner]) => owner.equals(consumer.name))
      .map(([id, , idleMs, deliveries]) => ({
        id: id.toString(),
        deliveredAt: idleMs < 0 ? 0 : now - idleMs,
        deliveries: Math.min(deliveries, MAX_DELIVERIES),
      })),
  }));
  return { name: group, after: propertyOf(info, 'last-delivered-id').toString(), consumers };
}
