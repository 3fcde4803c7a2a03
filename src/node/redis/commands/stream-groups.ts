/**
 * Commands for the consumer groups of streams. A group delivers each entry to one of its consumers. The entry is then
 * *pending* until the consumer acknowledges it. stream-claims.ts lets another consumer take it over, and
 * stream-info.ts describes groups and their consumers.
 *
 * Each command in the table below is described by:
 *
 *   arity       the number of arguments, including the command name, which is argument 0
 *   keys        which arguments are keys
 *   effects     the permissions that the client needs for these keys
 *   mergeNote   text for docs/redis.md: the outcome if two regions run the command concurrently
 *   splitting   how a very long request is validated and split into short ones, and how their replies are combined
 *   run         writes the reply. It may return a generator (`Steps`); other clients can be served at each `yield`
 */
import { DEFAULT_MAX_SKEW_MS } from '../../../base/limits.js';
import { forEachInSteps, LATER, sortInSteps, type Batches, type Steps } from '../../../base/steps.js';
import { type LazyValue, toStorable } from '../../../base/value.js';
import { entryBytes } from '../../../crdt/log-codec.js';
import type { StreamEntry } from '../../../store/handles/stream-cells.js';
import type { PendingEntry, StreamGroup } from '../../../store/handles/stream-group.js';
import type { Stream } from '../../../store/handles/stream.js';
import {
  atLeast,
  type Blocked,
  type Command,
  type Commands,
  type Context,
  KEY_OF_SUBCOMMAND,
  keysAfterStreams,
  ONE_KEY,
  withSubcommands,
} from '../command.js';
import { withoutRefusal } from '../large-reads.js';
import { replyInParts, ReplyParts, writeInParts } from '../long-replies.js';
import { bytesOfName, compareAsBytes } from '../names.js';
import { untilRefused } from '../partial-changes.js';
import { blockOnKeys } from '../pops.js';
import { RedisError, syntaxError } from '../redis-error.js';
import type { ReplyWriter } from '../reply-writer.js';
import type { Request } from '../request.js';
import {
  type Found,
  idsIn,
  lowerBound,
  parseId,
  parseIdOrEnd,
  type ReadOptions,
  readOptions,
  replyIfFound,
  upperBound,
  writeFound,
} from '../stream-arguments.js';
import { checkType } from '../types.js';

const GROUP_NOTE = 'all regions have the group; the one that was created last replaces the other';
const READ_NOTE = 'both may receive the same entry, but no entry is lost, however late it arrives';
const ACK_NOTE = 'acknowledged everywhere; a delivery in another region at the same time stays pending';

/** In XREADGROUP, this takes the place of an ID to ask for entries that no consumer has received. */
const UNDELIVERED = '>';

export const STREAM_GROUPS: Commands = {
  xgroup: withSubcommands(() => XGROUP, GROUP_NOTE),
  xreadgroup: {
    arity: atLeast(7),
    keys: keysAfterStreams(4),
    effects: ['read', 'write'],
    // Marks a write whose reply hands stored data to the client, like LPOP.
    handsOutData: true,
    mergeNote: READ_NOTE,
    run: xreadgroup,
  },
  xack: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ACK_NOTE,
    splitting: { firstItem: 3, combine: 'sum', check: (_, request, first) => idsIn(request, first) },
    run({ store, reply }, request) {
      const ids = idsIn(request, 3);
      const group = store.stream(request.key(1)).group(request.name(2));
      reply.integer(ids.filter((id) => group.acknowledge(id)).length);
    },
  },
  xpending: { arity: atLeast(3), keys: ONE_KEY, effects: ['read'], run: xpending },
};

/** The group that KEY GROUP names, in the arguments 1 and 2. Errors: NOGROUP. */
export function groupOfCommand(context: Context, request: Request): StreamGroup {
  const group = existingGroup(context, request.key(1), request.name(2));
  if (group !== undefined) return group;
  throw new RedisError(`NOGROUP No such key '${request.text(1)}' or consumer group '${request.text(2)}'`);
}

function existingGroup({ store }: Context, key: string, name: string): StreamGroup | undefined {
  const group = store.stream(key).group(name);
  return group.exists() ? group : undefined;
}

// XGROUP

const XGROUP: Commands = {
  // XGROUP CREATE KEY GROUP ID [MKSTREAM] [ENTRIESREAD n]
  create: xgroupSubcommand(atLeast(5), (context, stream, request) => {
    // The options begin at argument 5. MKSTREAM can come before ENTRIESREAD n, or after it as argument 7.
    const isMkstreamFirst = request.word(5) === 'mkstream';
    const isMkstreamLast = !isMkstreamFirst && request.word(7) === 'mkstream' && request.count === 8;
    const createsStream = isMkstreamFirst || isMkstreamLast;
    const entriesReadAt = isMkstreamFirst ? 6 : 5;
    const entriesReadEnd = isMkstreamLast ? 7 : request.count;
    const entriesRead = parseEntriesRead(request, entriesReadAt, entriesReadEnd);
    if (createsStream) checkType(stream);
    else checkExists(context, stream);
    const group = stream.group(request.name(3));
    if (group.exists()) throw new RedisError('BUSYGROUP Consumer Group name already exists');
    group.startAfter(parseStartId(stream, request.text(4), parseId), entriesRead);
    context.reply.ok();
  }),
  // XGROUP SETID KEY GROUP ID [ENTRIESREAD n]
  setid: xgroupSubcommand(atLeast(5), (context, stream, request) => {
    const entriesRead = parseEntriesRead(request, 5, request.count);
    groupOf(context, stream, request).startAfter(parseStartId(stream, request.text(4), parseIdOrEnd), entriesRead);
    context.reply.ok();
  }),
  destroy: xgroupSubcommand(4, function* (context, stream, request): Steps<void> {
    checkExists(context, stream);
    const group = stream.group(request.name(3));
    const exists = group.exists();
    const { last, deleted } = stream.history();
    yield* group.clearInSteps();
    // In Redis, an empty stream outlives its last group. Here the key can vanish with the group, so write the stream's
    // metadata (`history`) to keep the key in existence.
    const removedEntries = 0;
    if (context.store.type(request.key(2)) === undefined && exists) stream.setHistory(last, deleted, removedEntries);
    context.reply.oneOrZero(exists);
  }),
  createconsumer: xgroupSubcommand(5, (context, stream, request) => {
    const group = groupOf(context, stream, request);
    const name = request.name(4);
    const isNew = !group.hasConsumer(name);
    if (isNew) group.noteConsumer(name);
    context.reply.oneOrZero(isNew);
  }),
  delconsumer: xgroupSubcommand(5, function* (context, stream, request) {
    const removal = groupOf(context, stream, request).deleteConsumerInSteps(request.name(4));
    // The removal needs memory to list the pending entries. Skip the memory check, so that it works on a full node.
    context.reply.integer(yield* withoutRefusal(context, removal));
  }),
};

type RunOnStream = (context: Context, stream: Stream, request: Request) => Steps<void> | void;

/** A subcommand of XGROUP, which changes the stream in argument 2. */
function xgroupSubcommand(arity: number, run: RunOnStream): Command {
  return {
    arity,
    keys: KEY_OF_SUBCOMMAND,
    effects: ['write'],
    mergeNote: GROUP_NOTE,
    run: (context, request) => run(context, context.store.stream(request.key(2)), request),
  };
}

/** Throws WRONGTYPE if the key is not a stream, and ERR if it does not exist. */
function checkExists({ store }: Context, stream: Stream): void {
  checkType(stream);
  if (store.type(stream.key) !== undefined) return;
  const remedy =
    'Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.';
  throw new RedisError(`ERR The XGROUP subcommand requires the key to exist. ${remedy}`);
}

/** The group that a subcommand names in argument 3, after the key. Errors: ERR, NOGROUP. */
export function groupOf(context: Context, stream: Stream, request: Request): StreamGroup {
  checkExists(context, stream);
  const group = stream.group(request.name(3));
  if (group.exists()) return group;
  throw new RedisError(`NOGROUP No such consumer group '${request.text(3)}' for key name '${request.text(2)}'`);
}

/** The ID after which a group begins to deliver. `$` stands for the end of the stream. */
function parseStartId(stream: Stream, text: string, parse: (text: string) => string): string {
  return text === '$' ? stream.history().last : parse(text);
}

/** Reads [ENTRIESREAD n] in [i, end). Undefined if the option is absent or -1, which means unknown. Errors: ERR. */
function parseEntriesRead(request: Request, i: number, end: number): number | undefined {
  if (i === end) return undefined;
  if (request.word(i) !== 'entriesread' || end !== i + 2) throw syntaxError();
  const read = request.integer(i + 1);
  if (read < -1) throw new RedisError('ERR value for ENTRIESREAD must be positive or -1');
  return read === -1 ? undefined : read;
}

// XREADGROUP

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
function xreadgroup(context: Context, request: Request): Steps<void> | Blocked {
  if (request.word(1) !== 'group') throw syntaxError();
  const [group, consumer] = [request.name(2), request.name(3)];
  const firstOption = 4;
  const options = readOptions(request, firstOption, UNDELIVERED);
  const { keys, timeoutMs } = options;
  if (options.ids.includes('$')) {
    const remedy =
      'you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages.';
    throw new RedisError(
      `ERR The $ ID is meaningless in the context of XREADGROUP: ${remedy} The $ ID would just return an empty result set.`,
    );
  }
  const ids = options.ids.map((id) => (id === UNDELIVERED ? id : parseId(id)));
  const read: GroupRead = { ...options, ids, group, consumer };
  const groups = keys.map((key) => groupForRead(context, key, group));
  // Fail before delivering anything if earlier replies of a transaction have already used up the size limit.
  context.reply.checkRoom(0);
  // Only a read of new entries can block. A read of pending entries replies at once, even if there are none.
  const canBlock = timeoutMs !== undefined && ids.every((id) => id === UNDELIVERED);
  if (!canBlock) return writeInParts(context.reply, readWithoutBlocking(context, read));
  for (const each of groups) each.noteConsumer(consumer);
  // `blockOnKeys` ignores deleted keys, but a client must receive NOGROUP if its stream is deleted while it waits. So
  // override two fields of its result: `attempt` reads all keys, and `endsWithKey` wakes the client on a deletion.
  const attempt = (): boolean | Steps<void> => replyIfFound(context, deliverNew(context, read));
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
 * entries after that ID. All checks come before the first delivery, because a delivery cannot be undone. Must run
 * within `writeInParts`, which buffers the reply across pauses.
 */
function* readWithoutBlocking(context: Context, read: GroupRead): Steps<void> {
  const { store, reply } = context;
  const { keys, ids, consumer } = read;
  const repeated: Found[] = [];
  for (const [i, key] of keys.entries()) {
    if (ids[i] === UNDELIVERED) continue;
    const group = groupForRead(context, key, read.group);
    repeated.push({
      key,
      entries: yield* ownPendingEntries(store.stream(key), group, consumer, ids[i] as string, read.limit),
    });
  }
  // A reply with new entries is exempt from the size limit, but its repeated entries must still respect the limit. So
  // encode them into a throwaway buffer first, which throws if they are too large.
  const isMixed = repeated.length > 0 && repeated.length < keys.length;
  if (isMixed) yield* new ReplyParts(reply).addInSteps(writeFound(context, repeated));
  const delivered = yield* deliverNew(context, read);
  // The reply has the order of the request, which may name a stream twice.
  const found: Found[] = [];
  // `repeated` has an item for each explicit ID, whereas `delivered` omits the streams without new entries.
  let [nextRepeated, nextDelivered] = [0, 0];
  for (const [i, key] of keys.entries()) {
    if (ids[i] !== UNDELIVERED) found.push(repeated[nextRepeated++] as Found);
    else if (delivered[nextDelivered]?.key === key) found.push(delivered[nextDelivered++] as Found);
  }
  yield* writeFound(context, found);
  // Once entries have been delivered, the client must get the reply. `untilRefused` therefore swallows errors such as
  // OUT_OF_MEMORY in this bookkeeping if the command has written.
  const hasWritten = delivered.length > 0;
  yield* untilRefused(store, noteRead(context, read, repeated, delivered), hasWritten);
}

/** Delivers the new entries of the streams for which the request has `UNDELIVERED`. */
function* deliverNew(context: Context, read: GroupRead): Steps<Found[]> {
  const found: Found[] = [];
  let room = MAX_DELIVERED_BYTES;
  // Called before each entry is delivered. Returning false stops the delivery.
  const reserve = (value: LazyValue): boolean => {
    if (room <= 0) return false;
    room -= entryBytes(toStorable(value));
    return true;
  };
  function* deliver(): Steps<void> {
    for (const [i, key] of read.keys.entries()) {
      if (read.ids[i] !== UNDELIVERED) continue;
      const group = groupForRead(context, key, read.group);
      const needsAck = !read.needsNoAcknowledgement;
      const entries = yield* group.readInSteps(read.consumer, read.limit, needsAck, reserve);
      if (entries.length > 0) found.push({ key, entries, isDelivered: true });
    }
  }
  // If a write is refused after some deliveries, return the entries so far instead of an error.
  yield* untilRefused(context.store, deliver());
  return found;
}

/** Marks the consumer as seen in each group, and counts another delivery for each repeated entry. */
function* noteRead(
  context: Context,
  { keys, group, consumer }: GroupRead,
  repeated: readonly Found[],
  delivered: readonly Found[],
): Steps<void> {
  // A delivery has recorded the consumer already.
  const noted = new Set(delivered.map(({ key }) => key));
  for (const key of keys) if (!noted.has(key)) groupForRead(context, key, group).noteConsumer(consumer);
  for (const { key, entries } of repeated)
    yield* countRedeliveries(context.store.stream(key).group(group), consumer, entries);
}

/** The pending entries of a consumer after an ID. */
function* ownPendingEntries(
  stream: Stream,
  group: StreamGroup,
  consumer: string,
  after: string,
  limit: number,
): Steps<StreamEntry[]> {
  // `pendingInSteps` includes the entry `after` itself, so filter it out.
  const isWanted = ({ id, consumer: owner }: PendingEntry): boolean => owner === consumer && id !== after;
  const pending = yield* firstPending(group.pendingInSteps(after), isWanted, limit);
  const entries: StreamEntry[] = [];
  yield* forEachInSteps(pending, ({ id }) => {
    // Read again, because another client may have acknowledged or claimed the entry during a pause.
    if (group.pendingEntry(id)?.consumer === consumer) entries.push({ id, value: stream.getInSteps(id) });
  });
  return entries;
}

/**
 * Counts a repeated read of pending entries as a delivery, so that programs can find an entry that crashes its consumer
 * each time, and so that others do not claim the entries as idle.
 */
function countRedeliveries(group: StreamGroup, consumer: string, entries: readonly StreamEntry[]): Steps<void> {
  return forEachInSteps(entries, ({ id, value }) => {
    // An entry without a value was removed from the stream, and does not count as delivered.
    const entry = value === undefined ? undefined : group.pendingEntry(id);
    // The undefined delivery time means now.
    if (entry?.consumer === consumer) group.assign(id, consumer, undefined, oneMoreDelivery(entry));
  });
}

/** The delivery count plus one. It saturates, because XCLAIM RETRYCOUNT can set it to the largest safe integer. */
export function oneMoreDelivery({ deliveries }: PendingEntry): number {
  return Math.min(deliveries + 1, Number.MAX_SAFE_INTEGER);
}

/** The first `limit` of these pending entries for which `isWanted` is true. */
export function* firstPending(
  all: Batches<PendingEntry>,
  isWanted: (entry: PendingEntry) => boolean,
  limit: number,
): Steps<PendingEntry[]> {
  const found: PendingEntry[] = [];
  // Besides batches, `all` yields pauses: undefined, or LATER if it waits for other work. Pass these on.
  for (const batch of all) {
    if (batch !== LATER) found.push(...(batch ?? []).filter(isWanted));
    if (found.length >= limit) break;
    yield batch === LATER ? LATER : undefined;
  }
  return found.slice(0, limit);
}

// Pending entries

/** XPENDING KEY GROUP [[IDLE ms] START END COUNT [CONSUMER]] */
function* xpending(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  const isSummary = request.count === 3;
  if (isSummary) return yield* summarize(groupOfCommand(context, request), reply);
  const hasIdle = request.word(3) === 'idle';
  const start = hasIdle ? 5 : 3;
  const hasConsumer = request.count === start + 4;
  if (!hasConsumer && request.count !== start + 3) throw syntaxError();
  const minIdle = hasIdle ? request.clamped(4) : 0;
  const [from, to] = [lowerBound(request.text(start)), upperBound(request.text(start + 1))];
  const limit = Math.max(0, request.clamped(start + 2));
  const consumer = hasConsumer ? request.name(start + 3) : undefined;
  const now = store.replica.clock.wall;
  const isWanted = (entry: PendingEntry): boolean =>
    (consumer === undefined || entry.consumer === consumer) &&
    idleTime(entry, now) >= minIdle &&
    !(from.isExcluded && entry.id === from.id) &&
    !(to.isExcluded && entry.id === to.id);
  const pending = groupOfCommand(context, request).pendingInSteps(from.id, to.id);
  const found = yield* firstPending(pending, isWanted, limit);
  const begin = (): void => reply.array(found.length);
  return yield* replyInParts(reply, found, begin, (entry) => {
    reply.array(4);
    reply.bulk(entry.id);
    reply.bulk(bytesOfName(entry.consumer));
    reply.integer(Math.max(0, Math.round(now - entry.deliveredAt)));
    reply.integer(entry.deliveries);
  });
}

/** Replies with the number of pending entries, their first and last ID, and the number that each consumer has. */
function* summarize(group: StreamGroup, reply: ReplyWriter): Steps<void> {
  // Read the first and last ID now, because other clients can change them while the count pauses.
  const bounds = group.pendingBounds();
  const counts = yield* group.countPendingInSteps();
  let total = 0;
  const byName: [name: string, count: number][] = [];
  yield* forEachInSteps(counts, (entry) => {
    total += entry[1];
    byName.push(entry);
  });
  yield* sortInSteps(byName, ([a], [b]) => compareAsBytes(a, b));
  const begin = (): void => {
    reply.array(4);
    reply.integer(total);
    for (const id of total === 0 ? [undefined, undefined] : (bounds ?? [])) reply.bulk(id);
    if (total === 0) reply.nullArray();
    else reply.array(byName.length);
  };
  yield* replyInParts(reply, byName, begin, ([name, count]) => reply.bulks([bytesOfName(name), `${count}`]));
}

/**
 * Milliseconds since the last delivery. A delivery time further in the future than the skew of two clocks can explain
 * came from a wrong clock. It counts as infinitely idle, so that the entry can still be claimed.
 */
export function idleTime({ deliveredAt }: PendingEntry, now: number): number {
  return deliveredAt > now + 2 * DEFAULT_MAX_SKEW_MS ? Number.POSITIVE_INFINITY : Math.max(0, now - deliveredAt);
}
