/**
 * For DUMP: reads a key of the store as `Content`, a value as Redis knows it, which payload.ts serialises.
 * content-import.ts converts in the other direction.
 *
 * Redis has bytes where the store has names and values: `redisName` and `redisValue` convert them. A function that
 * returns `Steps` pauses at each `yield`, so that other clients are served.
 */
import { LARGE_BYTES } from '../../../../base/encoded-items.js';
import { forEachInSteps, ITEMS_PER_STEP, listInSteps, mapInSteps, type Steps } from '../../../../base/steps.js';
import { decodeRegisters } from '../../../../crdt/unique.js';
import { bytesIn } from '../../../../store/export/json-value.js';
import type { PendingEntry, StreamGroup } from '../../../../store/handles/stream-group.js';
import type { Stream } from '../../../../store/handles/stream.js';
import type { Context } from '../execution/command.js';
import { contentOf } from '../keys/copy-key.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import { withShownScore } from '../containers/scores.js';
import { bytesOf, textInSteps } from '../strings/stored-text.js';
import { isString } from '../strings/strings.js';
import { textsOf } from '../streams/stream-entries.js';
import { stringOf } from './hyperloglog-string.js';
import type { Content } from './payload.js';
import type { GroupContent, StreamContent } from './stream-payload.js';

/** The value of a key; undefined if there is none. Errors: ERR for a type that Redis lacks. */
export function* readContent(context: Context, key: string): Steps<Content | undefined> {
  const { store, strings } = context;
  const type = store.type(key);
  if (type === undefined) return undefined;
  if (isString(type)) return { type: 'string', value: strings.bytes(key) };
  if (type === 'list') {
    const items: Buffer[] = [];
    for (const value of yield* listInSteps(store.list(key).valuesInSteps()))
      items.push(yield* redisValue(value, items.length));
    return { type: 'list', items };
  }
  if (type === 'set') {
    return { type: 'set', items: yield* mapInSteps(store.set(key).valuesInSteps(), redisName) };
  }
  if (type === 'map') {
    const fields: [Buffer, Buffer][] = [];
    for (const [name, value] of yield* listInSteps(store.map(key).entriesInSteps()))
      fields.push([redisName(name), yield* redisValue(value, fields.length)]);
    return { type: 'hash', fields };
  }
  if (type === 'stream') return yield* readStream(store.stream(key));
  // A HyperLogLog, which Redis stores as a string. Export the key, and re-encode the HyperLogLog's registers.
  if (type === 'unique') {
    const [exported] = yield* contentOf(context, key);
    return exported && { type: 'string', value: stringOf(decodeRegisters(bytesIn(exported.value))) };
  }
  if (type !== 'sorted') throw new RedisError(`ERR Redis has no form for a ${type}`);
  const sorted = store.sorted(key);
  const members = yield* mapInSteps(
    sorted.rangeInSteps(0, sorted.size()),
    // The store has no infinite scores, and uses its extreme scores instead. `withShownScore` converts them back.
    (scored) => [redisName(scored.member), withShownScore(scored).score] as const,
  );
  return { type: 'zset', members };
}

function* readStream(stream: Stream): Steps<StreamContent> {
  const entries: (readonly [string, readonly Buffer[]])[] = [];
  for (const { id, value } of yield* listInSteps(stream.rangeInSteps(0, stream.size()))) {
    entries.push([id, textsOf(value).map((text) => bytesOf(text ?? ''))]);
    yield;
  }
  const groups: GroupContent[] = [];
  for (const name of stream.groups()) {
    const group = stream.group(name);
    // Another client may have destroyed the group during a pause.
    if (group.exists()) groups.push(yield* readGroup(group));
  }
  return { type: 'stream', entries, ...stream.history(), groups };
}

/** Reads a consumer group. Groups the pending entries by consumer, as the format of Redis requires. */
function* readGroup(group: StreamGroup): Steps<GroupContent> {
  // Redis has a single position per group, but here entries can arrive late, and be delivered out of order. Use the ID
  // up to which all entries were delivered, so that the restored group skips none. Read it before the pending entries.
  // Otherwise an entry that is delivered during a pause could count as delivered without being pending.
  const after = yield* group.settledInSteps();
  const byName = new Map<string, { readonly seenAt: number; readonly pending: PendingEntry[] }>();
  const known = yield* listInSteps(group.consumersInSteps());
  yield* forEachInSteps(known, ({ name, seenAt }) => byName.set(name, { seenAt, pending: [] }));
  yield* forEachInSteps(yield* listInSteps(group.pendingInSteps()), (entry) => {
    // An entry can name a consumer that the group does not list.
    const consumer = byName.get(entry.consumer) ?? { seenAt: entry.deliveredAt, pending: [] };
    byName.set(entry.consumer, consumer);
    consumer.pending.push(entry);
  });
  const consumers = Array.from(byName, ([name, consumer]) => ({ name: redisName(name), ...consumer }));

  return { name: redisName(group.name), after, consumers };
}

function redisName(name: string): Buffer {
  return bytesOf(bytesOfName(name));
}

/**
 * Converts a stored value to the bytes that Redis clients see. Pauses after a long value, and at regular intervals.
 * @param position the index of the value in its list or hash
 */
function* redisValue(value: unknown, position: number): Steps<Buffer> {
  const bytes = bytesOf((yield* textInSteps(value)) ?? '');
  if (bytes.length > LARGE_BYTES || position % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
  return bytes;
}
