/**
 * For DUMP: reads a key of the store as `Content`, a value as Redis knows it, which payload.ts serialises.
 * content-import.ts converts in the other direction.
 *
 * Redis has bytes where the store has names and values: `redisName` and `redisValue` convert them.
 */
import type { PendingEntry, Stream, StreamGroup } from '../../../../store/api/handles.js';
import type { Context } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import { bytesOf, textOf } from '../strings/stored-text.js';
import { isString } from '../strings/strings.js';
import { textsOf } from '../streams/stream-entries.js';
import { type HashField, hashField } from './expiring-fields.js';
import { stringOf } from './hyperloglog-string.js';
import type { Content } from './payload.js';
import type { GroupContent, StreamContent } from './stream-payload.js';

/** The value of a key; undefined if there is none. Errors: ERR for a type that Redis lacks. */
export function readContent(context: Context, key: string): Content | undefined {
  const { store, strings } = context;
  const type = store.type(key);
  if (type === undefined) return undefined;
  if (isString(type)) return { type: 'string', value: strings.bytes(key) };
  if (type === 'list') {
    const items: Buffer[] = [];
    for (const value of store.list(key).listValues().toArray()) items.push(redisValue(value));
    return { type: 'list', items };
  }
  if (type === 'set') {
    return { type: 'set', items: store.set(key).listValues().toArray().map(redisName) };
  }
  if (type === 'map') {
    const map = store.map(key);
    const fields: HashField[] = [];
    for (const [name, value] of map.listEntries().toArray())
      fields.push(hashField(redisName(name), redisValue(value), map.expiryTime(name) ?? 0));
    return { type: 'hash', fields };
  }
  if (type === 'stream') return readStream(store.stream(key));
  // Redis stores a HyperLogLog as a string.
  if (type === 'unique') return { type: 'string', value: stringOf(store.registersOf(key)) };
  if (type !== 'sorted') throw new RedisError(`ERR Redis has no form for a ${type}`);
  const sorted = store.sorted(key);
  const members = sorted
    .listRange(0, sorted.size())
    .toArray()
    .map((scored) => [redisName(scored.member), sorted.redisScore(scored.member, scored.score)] as const);
  return { type: 'zset', members };
}

function readStream(stream: Stream): StreamContent {
  const entries: (readonly [string, readonly Buffer[]])[] = [];
  for (const { id, value } of stream.listRange(0, stream.size()).toArray()) {
    entries.push([id, textsOf(value).map((text) => bytesOf(text ?? ''))]);
  }
  const groups: GroupContent[] = [];
  for (const name of stream.groups()) {
    const group = stream.group(name);
    if (group.exists()) groups.push(readGroup(group));
  }
  return { type: 'stream', entries, ...stream.history(), groups };
}

/** Reads a consumer group. Groups the pending entries by consumer, as the format of Redis requires. */
function readGroup(group: StreamGroup): GroupContent {
  // Redis has a single position per group, but here entries can arrive late, and be delivered out of order. Use the ID
  // up to which all entries were delivered, so that the restored group skips none.
  const after = group.settled();
  const byName = new Map<string, { readonly seenAt: number; readonly pending: PendingEntry[] }>();
  const known = group.listConsumers().toArray();
  for (const { name, seenAt } of known) byName.set(name, { seenAt, pending: [] });
  for (const entry of group.listPending().toArray()) {
    // An entry can name a consumer that the group does not list.
    const consumer = byName.get(entry.consumer) ?? { seenAt: entry.deliveredAt, pending: [] };
    byName.set(entry.consumer, consumer);
    consumer.pending.push(entry);
  }
  const consumers = Array.from(byName, ([name, consumer]) => ({ name: redisName(name), ...consumer }));

  return { name: redisName(group.name), after, consumers };
}

function redisName(name: string): Buffer {
  return bytesOf(bytesOfName(name));
}

/** The bytes that Redis clients see. */
function redisValue(value: unknown): Buffer {
  return bytesOf(textOf(value) ?? '');
}
