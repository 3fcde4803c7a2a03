/**
 * XREADGROUP: delivers new entries of streams to a consumer of a group, or repeats its *pending* entries, which it has
 * received but not acknowledged.
 */
import { type LazyValue, toStorable } from '../../../../base/value.js';
import { entryBytes } from '../../../../crdt/log/log-entry.js';
import type { PendingEntry, Stream, StreamEntry, StreamGroup } from '../../../../store/api/handles.js';
import type { Blocked, Context } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { blockOnKeys } from '../containers/pops.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { parseId } from './stream-arguments.js';
import { type Found, readOptions, type ReadOptions, replyFound, replyIfFound } from './xread.js';

/** In XREADGROUP, this takes the place of an ID to ask for entries that no consumer has received. */
const UNDELIVERED = '>';

/**
 * XREADGROUP and XAUTOCLAIM stop delivering entries after this many bytes. A delivery cannot be undone, so the reply of
 * XREADGROUP must not fail afterwards. It is therefore exempt from the usual size limit, and bounded by this one.
 */
export const MAX_DELIVERED_BYTES: number = 8 << 20;

/** A request of XREADGROUP. */
interface GroupRead extends ReadOptions {
  readonly group: string;
  readonly consumer: string;
}

/** XREADGROUP GROUP group consumer [COUNT n] [BLOCK ms] [NOACK] STREAMS KEY … ID … */
export function xreadgroup(context: Context, request: Request): void | Blocked {
  if (request.word(1) !== 'group') throw syntaxError();
  const [group, consumer] = [request.name(2), request.name(3)];
  const firstOption = 4;
  const options = readOptions(request, firstOption, UNDELIVERED);
  const { keys, limit, timeoutMs, needsNoAcknowledgement } = options;
  if (options.ids.includes('$')) {
    const remedy =
      'you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages.';
    throw new RedisError(
      `ERR The $ ID is meaningless in the context of XREADGROUP: ${remedy} The $ ID would just return an empty result set.`,
    );
  }
  const ids = options.ids.map((id) => (id === UNDELIVERED ? id : parseId(id)));
  const read: GroupRead = { keys, limit, timeoutMs, needsNoAcknowledgement, ids, group, consumer };
  // A missing group must fail before the first delivery.
  const openGroups = (): StreamGroup[] => keys.map((key) => groupForRead(context, key, group));
  const groups = openGroups();
  // Fail before delivering anything if earlier replies of a transaction have already used up the size limit.
  context.reply.checkRoom(0);
  // Only a read of new entries can block. A read of pending entries replies at once, even if there are none.
  const canBlock = timeoutMs !== undefined && ids.every((id) => id === UNDELIVERED);
  if (!canBlock) return readWithoutBlocking(context, read, groups);
  for (const each of groups) each.noteConsumer(consumer);
  // `blockOnKeys` ignores deleted keys, but a client must receive NOGROUP if its stream is deleted while it waits. So
  // override two fields of its result: `attempt` reads all keys, and `endsWithKey` wakes the client on a deletion.
  const attempt = (): boolean => replyIfFound(context, deliverNew(context, read, openGroups()));
  const wait = { type: 'stream', keys, endsWithKey: true } as const;
  return { ...blockOnKeys(context, 'stream', keys, timeoutMs, attempt), attempt, wait };
}

/** Looks up a group for XREADGROUP, which has its own error text in Redis. Errors: NOGROUP, WRONGTYPE. */
function groupForRead(context: Context, key: string, name: string): StreamGroup {
  const group = existingGroup(context, key, name);
  if (group !== undefined) return group;
  const which = `'${String(bytesOfName(key))}' or consumer group '${String(bytesOfName(name))}'`;
  throw new RedisError(`NOGROUP No such key ${which} in XREADGROUP with GROUP option`);
}

/**
 * Reads each stream of the request. The ID `>` delivers new entries; any other ID repeats the consumer's pending
 * entries after that ID. All checks come before the first delivery, because a delivery cannot be undone.
 */
function readWithoutBlocking(context: Context, read: GroupRead, groups: readonly StreamGroup[]): void {
  const { store, reply } = context;
  const { keys, ids, consumer } = read;
  const repeated: Found[] = [];
  for (const [i, key] of keys.entries()) {
    if (ids[i] === UNDELIVERED) continue;
    const group = groups[i] as StreamGroup;
    repeated.push({
      key,
      entries: ownPendingEntries(store.stream(key), group, consumer, ids[i] as string, read.limit),
    });
  }
  // A reply with new entries is exempt from the size limit, but its repeated entries must still respect the limit. So
  // encode them into a throwaway buffer first, which throws if they are too large.
  const isMixed = repeated.length > 0 && repeated.length < keys.length;
  if (isMixed) {
    const replyStart = reply.size;
    replyFound(context, repeated);
    reply.truncate(replyStart);
  }
  store.withCheckedMemory(() => {
    const delivered = deliverNew(context, read, groups);
    replyFound(context, inRequestOrder(read, repeated, delivered));
    if (delivered.length < keys.length) noteRead(context, read, repeated, delivered);
  });
}

/** Merges both results in the order of the request, which may name a stream twice. */
function inRequestOrder({ keys, ids }: GroupRead, repeated: readonly Found[], delivered: readonly Found[]): Found[] {
  const found: Found[] = [];
  // `repeated` has an item for each explicit ID, whereas `delivered` omits the streams without new entries.
  let [nextRepeated, nextDelivered] = [0, 0];
  for (const [i, key] of keys.entries()) {
    if (ids[i] !== UNDELIVERED) found.push(repeated[nextRepeated++] as Found);
    else if (delivered[nextDelivered]?.key === key) found.push(delivered[nextDelivered++] as Found);
  }
  return found;
}

/** Delivers the new entries of the streams for which the request has `UNDELIVERED`. */
function deliverNew(context: Context, read: GroupRead, groups: readonly StreamGroup[]): Found[] {
  const found: Found[] = [];
  let room = MAX_DELIVERED_BYTES;
  // Called before each entry is delivered. Returning false stops the delivery.
  const reserve = (value: LazyValue): boolean => {
    if (room <= 0) return false;
    room -= entryBytes(toStorable(value));
    return true;
  };
  context.store.withCheckedMemory(() => {
    for (const [i, key] of read.keys.entries()) {
      if (read.ids[i] !== UNDELIVERED) continue;
      const group = groups[i] as StreamGroup;
      const needsAck = !read.needsNoAcknowledgement;
      const entries = group.deliver(read.consumer, read.limit, needsAck, reserve, /* staysEncoded */ true);
      if (entries.length > 0) found.push({ key, entries, isDelivered: true });
    }
  });
  return found;
}

/** Marks the consumer as seen in each group, and counts another delivery for each repeated entry. */
function noteRead(
  context: Context,
  { keys, group, consumer }: GroupRead,
  repeated: readonly Found[],
  delivered: readonly Found[],
): void {
  // A delivery has recorded the consumer already.
  const noted = new Set(delivered.map(({ key }) => key));
  for (const key of keys) if (!noted.has(key)) groupForRead(context, key, group).noteConsumer(consumer);
  for (const { key, entries } of repeated) countRedeliveries(context.store.stream(key).group(group), consumer, entries);
}

/** The pending entries of a consumer after an ID. */
function ownPendingEntries(
  stream: Stream,
  group: StreamGroup,
  consumer: string,
  after: string,
  limit: number,
): StreamEntry[] {
  const pending = group.listFirstPending(limit, { from: after, consumer, isWanted: ({ id }) => id !== after });
  return pending.map(({ id }) => ({ id, value: stream.lazyGet(id) }));
}

/**
 * Counts a repeated read of pending entries as a delivery, so that programs can find an entry that crashes its consumer
 * each time, and so that others do not claim the entries as idle.
 */
function countRedeliveries(group: StreamGroup, consumer: string, entries: readonly StreamEntry[]): void {
  for (const { id, value } of entries) {
    // An entry without a value was removed from the stream, and does not count as delivered.
    const entry = value === undefined ? undefined : group.pendingEntry(id);
    // The undefined delivery time means now.
    if (entry?.consumer === consumer) group.assign(id, consumer, undefined, oneMoreDelivery(entry));
  }
}

/** The delivery count plus one. It saturates, because XCLAIM RETRYCOUNT can set it to the largest safe integer. */
export function oneMoreDelivery({ deliveries }: PendingEntry): number {
  return Math.min(deliveries + 1, Number.MAX_SAFE_INTEGER);
}

export function existingGroup({ store }: Context, key: string, name: string): StreamGroup | undefined {
  const group = store.stream(key).group(name);
  return group.exists() ? group : undefined;
}
