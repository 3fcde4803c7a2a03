/**
 * Commands for the consumer groups of streams. A group delivers each entry to one of its consumers. The entry is then
 * *pending* until the consumer acknowledges it. Another consumer can *claim* an entry that has been pending for too
 * long. stream-info.ts describes groups and their consumers.
 */
import { DEFAULT_MAX_SKEW_MS } from '../../../base/limits.js';
import { forEachInSteps, LATER, listInSteps, type Batches, type Steps } from '../../../base/steps.js';
import { type LazyValue, toStorable } from '../../../base/value.js';
import { entryBytes } from '../../../crdt/log-codec.js';
import { FIRST_ID } from '../../../crdt/stream-id.js';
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
import { ITEMS_AT_ONCE, replyInParts, writeInParts, writeItems } from '../long-replies.js';
import { bytesOfName, compareAsBytes } from '../names.js';
import { blockOnKeys } from '../pops.js';
import { checkArgumentCount } from '../long-requests.js';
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
  replyEntry,
  replyFound,
  replyIfFound,
  upperBound,
} from '../stream-arguments.js';
import { checkType } from '../types.js';

const GROUPS = 'all regions have the group; the one that was created last replaces the other';
const READS = 'both may receive the same entry, but no entry is lost, however late it arrives';
const CLAIMS = 'both may receive the same entry; the last one is its consumer';
const ACKNOWLEDGED = 'acknowledged everywhere; a delivery in another region at the same time stays pending';

const COUNT_RANGE = 'ERR COUNT must be > 0';
/** The most entries that XAUTOCLAIM claims at once. */
const MAX_CLAIMED = 1_000_000;
/** Pending entries that XAUTOCLAIM examines for each that it may claim. */
const EXAMINED_PER_CLAIM = 10;
/** The entries that XAUTOCLAIM claims without the option COUNT. */
const DEFAULT_CLAIMED = 100;
/** In XREADGROUP, this takes the place of an ID to ask for entries that no consumer has received. */
const UNDELIVERED = '>';

export const STREAM_GROUPS: Commands = {
  xgroup: withSubcommands(() => XGROUP, GROUPS),
  xreadgroup: {
    arity: atLeast(7),
    keys: keysAfterStreams(4),
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: READS,
    run: xreadgroup,
  },
  xack: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ACKNOWLEDGED,
    splitting: { firstItem: 3, combine: 'sum', check: (_, request, first) => idsIn(request, first) },
    run({ store, reply }, request) {
      const ids = idsIn(request, 3);
      const group = store.stream(request.key(1)).group(request.name(2));
      reply.integer(ids.filter((id) => group.acknowledge(id)).length);
    },
  },
  xpending: { arity: atLeast(3), keys: ONE_KEY, effects: ['read'], run: xpending },
  xclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: CLAIMS,
    run: xclaim,
  },
  xautoclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: CLAIMS,
    run: xautoclaim,
  },
};

/** The group that KEY GROUP names, in the arguments 1 and 2. Errors: NOGROUP. */
function groupIn(context: Context, request: Request): StreamGroup {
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
  create: ofStream(atLeast(5), (context, stream, request) => {
    const isFirst = request.word(5) === 'mkstream';
    const isLast = !isFirst && request.word(7) === 'mkstream' && request.count === 8;
    const createsStream = isFirst || isLast;
    const read = entriesRead(request, isFirst ? 6 : 5, isLast ? 7 : request.count);
    if (createsStream) checkType(stream);
    else checkExists(context, stream);
    const group = stream.group(request.name(3));
    if (group.exists()) throw new RedisError('BUSYGROUP Consumer Group name already exists');
    group.startAfter(startIn(stream, request.text(4), parseId), read);
    context.reply.ok();
  }),
  setid: ofStream(atLeast(5), (context, stream, request) => {
    const read = entriesRead(request, 5, request.count);
    groupOf(context, stream, request).startAfter(startIn(stream, request.text(4), parseIdOrEnd), read);
    context.reply.ok();
  }),
  destroy: ofStream(4, function* (context, stream, request): Steps<void> {
    checkExists(context, stream);
    const group = stream.group(request.name(3));
    const exists = group.exists();
    const { last, deleted } = stream.history();
    yield* group.clearInSteps();
    // An empty stream exists only through its groups or its history, but in Redis it outlasts its last group.
    if (context.store.type(request.key(2)) === undefined && exists) stream.setHistory(last, deleted, 0);
    context.reply.oneOrZero(exists);
  }),
  createconsumer: ofStream(5, (context, stream, request) => {
    const group = groupOf(context, stream, request);
    const name = request.name(4);
    const isNew = !group.hasConsumer(name);
    if (isNew) group.noteConsumer(name);
    context.reply.oneOrZero(isNew);
  }),
  delconsumer: ofStream(5, function* (context, stream, request) {
    const removal = groupOf(context, stream, request).deleteConsumerInSteps(request.name(4));
    // A full node must accept the removal, although it first lists all pending entries.
    context.reply.integer(yield* withoutRefusal(context, removal));
  }),
};

type OfStream = (context: Context, stream: Stream, request: Request) => Steps<void> | void;

/** A subcommand of XGROUP, which changes the stream in argument 2. */
function ofStream(arity: number, run: OfStream): Command {
  return {
    arity,
    keys: KEY_OF_SUBCOMMAND,
    effects: ['write'],
    mergeNote: GROUPS,
    run: (context, request) => run(context, context.store.stream(request.key(2)), request),
  };
}

/** Errors: WRONGTYPE, ERR. */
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
function startIn(stream: Stream, text: string, parse: (text: string) => string): string {
  return text === '$' ? stream.history().last : parse(text);
}

/** Reads [ENTRIESREAD n] in [i, end). Undefined if the option is absent or -1, which means unknown. Errors: ERR. */
function entriesRead(request: Request, i: number, end: number): number | undefined {
  if (i === end) return undefined;
  if (request.word(i) !== 'entriesread' || end !== i + 2) throw syntaxError();
  const read = request.integer(i + 1);
  if (read < -1) throw new RedisError('ERR value for ENTRIESREAD must be positive or -1');
  return read === -1 ? undefined : read;
}

// XREADGROUP

/**
 * A read delivers no further entries after this many bytes. Delivered entries cannot be taken back, so their reply must
 * stay within its limit, even if JSON makes the values six times as long.
 */
const MAX_DELIVERED_BYTES = 8 << 20;

/** XREADGROUP GROUP group consumer [COUNT n] [BLOCK ms] [NOACK] STREAMS KEY … ID … */
function xreadgroup(context: Context, request: Request): Steps<void> | Blocked {
  if (request.word(1) !== 'group') throw syntaxError();
  const [group, consumer] = [request.name(2), request.name(3)];
  const options = readOptions(request, 4, UNDELIVERED);
  const { keys, timeoutMs } = options;
  if (options.ids.includes('$')) {
    const remedy =
      'you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages.';
    throw new RedisError(
      `ERR The $ ID is meaningless in the context of XREADGROUP: ${remedy} The $ ID would just return an empty result set.`,
    );
  }
  const ids = options.ids.map((id) => (id === UNDELIVERED ? id : parseId(id)));
  const read = (): Steps<Found[]> => readGroups(context, group, consumer, { ...options, ids });
  for (const each of keys.map((key) => groupForRead(context, key, group))) each.noteConsumer(consumer);
  // A request for pending entries has a reply at once, even an empty one.
  const canBlock = timeoutMs !== undefined && ids.every((id) => id === UNDELIVERED);
  if (!canBlock) return replyFound(context, read());
  // Replaces the usual attempt, which skips deleted keys. A client whose group is gone must receive an error instead.
  const attempt = (): boolean | Steps<void> => replyIfFound(context, read());
  const wait = { type: 'stream', keys, endsWithKey: true } as const;
  return { ...blockOnKeys(context, 'stream', keys, timeoutMs, attempt), attempt, wait };
}

/** Errors: NOGROUP, WRONGTYPE. */
function groupForRead(context: Context, key: string, name: string): StreamGroup {
  const group = existingGroup(context, key, name);
  if (group !== undefined) return group;
  const which = `'${String(bytesOfName(key))}' or consumer group '${String(bytesOfName(name))}'`;
  throw new RedisError(`NOGROUP No such key ${which} in XREADGROUP with GROUP option`);
}

/** Reads each stream for a consumer: new entries for `UNDELIVERED`, and its own pending entries for an ID. */
function* readGroups(context: Context, name: string, consumer: string, options: ReadOptions): Steps<Found[]> {
  const found: Found[] = [];
  let room = MAX_DELIVERED_BYTES;
  const reserve = (value: LazyValue): boolean => {
    if (room <= 0) return false;
    room -= entryBytes(toStorable(value));
    return true;
  };
  for (const [i, key] of options.keys.entries()) {
    const group = groupForRead(context, key, name);
    const id = options.ids[i] as string;
    if (id === UNDELIVERED) {
      const entries = yield* group.readInSteps(consumer, options.limit, !options.needsNoAcknowledgement, reserve);
      if (entries.length > 0) found.push({ key, entries });
    } else {
      const entries = yield* historyOf(context.store.stream(key), group, consumer, id, options.limit);
      found.push({ key, entries, noteDelivery: () => deliverAgain(group, consumer, entries) });
    }
  }
  return found;
}

/** The pending entries of a consumer after an ID. */
function* historyOf(
  stream: Stream,
  group: StreamGroup,
  consumer: string,
  after: string,
  limit: number,
): Steps<StreamEntry[]> {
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
function deliverAgain(group: StreamGroup, consumer: string, entries: readonly StreamEntry[]): Steps<void> {
  return forEachInSteps(entries, ({ id, value }) => {
    const entry = value === undefined ? undefined : group.pendingEntry(id);
    if (entry?.consumer === consumer) group.assign(id, consumer, undefined, oneMoreDelivery(entry));
  });
}

/** A client can set the number of deliveries to the largest one. */
function oneMoreDelivery({ deliveries }: PendingEntry): number {
  return Math.min(deliveries + 1, Number.MAX_SAFE_INTEGER);
}

/** The first `limit` of these pending entries for which `isWanted` is true. */
function* firstPending(
  all: Batches<PendingEntry>,
  isWanted: (entry: PendingEntry) => boolean,
  limit: number,
): Steps<PendingEntry[]> {
  const found: PendingEntry[] = [];
  for (const part of all) {
    if (part !== LATER) found.push(...(part ?? []).filter(isWanted));
    if (found.length >= limit) break;
    yield part === LATER ? LATER : undefined;
  }
  return found.slice(0, limit);
}

// Pending entries

/** XPENDING KEY GROUP [[IDLE ms] START END COUNT [CONSUMER]] */
function* xpending(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  const isSummary = request.count === 3;
  if (isSummary) return yield* summarize(groupIn(context, request), reply);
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
  const pending = groupIn(context, request).pendingInSteps(from.id, to.id);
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
  const pending = yield* listInSteps(group.pendingInSteps());
  const counts = new Map<string, number>();
  for (const { consumer } of pending) counts.set(consumer, (counts.get(consumer) ?? 0) + 1);
  reply.array(4);
  reply.integer(pending.length);
  reply.bulk(pending[0]?.id);
  reply.bulk(pending.at(-1)?.id);
  if (pending.length === 0) return reply.nullArray();
  const byName = [...counts].sort(([a], [b]) => compareAsBytes(a, b));
  reply.array(byName.length);
  for (const [name, count] of byName) reply.bulks([bytesOfName(name), `${count}`]);
  return undefined;
}

/** Which pending entries XCLAIM or XAUTOCLAIM takes, and what it records for them. */
interface Claim {
  readonly consumer: string;
  /** Only entries whose last delivery was at least so long ago, in milliseconds. */
  readonly minIdle: number;
  readonly deliveredAt: number;
  /** The number of deliveries to record; if undefined, one more than before. */
  readonly deliveries?: number | undefined;
  /** The option JUSTID: the reply has only the IDs, and the claim does not count as a delivery. */
  readonly isJustId: boolean;
}

/**
 * Milliseconds since the last delivery. A delivery further in the future than the clocks of two nodes can differ comes
 * from a wrong clock. It counts as long ago; otherwise no other consumer could claim the entry until that time.
 */
function idleTime({ deliveredAt }: PendingEntry, now: number): number {
  return deliveredAt > now + 2 * DEFAULT_MAX_SKEW_MS ? Number.POSITIVE_INFINITY : Math.max(0, now - deliveredAt);
}

/**
 * Gives a pending entry to another consumer, if it has been idle long enough. Returns whether the entry was claimed.
 */
function claim(group: StreamGroup, entry: PendingEntry, now: number, { consumer, minIdle, ...terms }: Claim): boolean {
  if (idleTime(entry, now) < minIdle) return false;
  const deliveries = terms.deliveries ?? (terms.isJustId ? entry.deliveries : oneMoreDelivery(entry));
  group.assign(entry.id, consumer, terms.deliveredAt, deliveries);
  return true;
}

/** Reads the options of XCLAIM from argument `from` on. Errors: ERR. */
function claimOptions(
  request: Request,
  from: number,
  now: number,
): Pick<Claim, 'deliveredAt' | 'deliveries' | 'isJustId'> & { readonly isForced: boolean } {
  let [deliveredAt, isJustId, isForced] = [now, false, false];
  let deliveries: number | undefined;
  for (let i = from; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'justid') isJustId = true;
    else if (word === 'force') isForced = true;
    else if (i + 1 === request.count) throw new RedisError(`ERR Unrecognized XCLAIM option '${request.text(i)}'`);
    else if (word === 'idle') deliveredAt = now - request.integer(++i, 'ERR Invalid IDLE option argument for XCLAIM');
    else if (word === 'time') deliveredAt = request.integer(++i, 'ERR Invalid TIME option argument for XCLAIM');
    else if (word === 'retrycount')
      deliveries = request.integer(++i, 'ERR Invalid RETRYCOUNT option argument for XCLAIM');
    // LASTID is checked, but has no effect.
    else if (word === 'lastid') parseId(request.text(++i));
    else throw new RedisError(`ERR Unrecognized XCLAIM option '${request.text(i)}'`);
  }
  return { deliveredAt: Math.min(now, Math.max(0, deliveredAt)), deliveries, isJustId, isForced };
}

/** XCLAIM KEY GROUP CONSUMER MIN-IDLE ID … [IDLE ms] [TIME ms] [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID ID] */
function* xclaim(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  checkArgumentCount(request);
  // The IDs end at the first argument that does not begin with a digit.
  const firstId = 5;
  let end = firstId;
  while (end < request.count && /^\d/.test(request.text(end))) end++;
  const ids: string[] = [];
  for (let i = firstId; i < end; i++) {
    ids.push(parseId(request.text(i)));
    if (ids.length % ITEMS_AT_ONCE === 0) yield;
  }
  const group = groupIn(context, request);
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XCLAIM'));
  // Without any ID, the next argument is reported as an invalid one.
  if (ids.length === 0) parseId(request.text(end));
  const now = store.replica.clock.wall;
  const { isForced, ...options } = claimOptions(request, end, now);
  const terms: Claim = { consumer: request.name(3), minIdle, ...options };
  const stream = store.stream(request.key(1));
  group.noteConsumer(terms.consumer);
  const claimed: string[] = [];
  for (const id of ids) {
    const isRemoved = stream.getInSteps(id) === undefined;
    // A removed entry cannot be claimed, and stops being pending.
    if (isRemoved) group.acknowledge(id);
    else {
      // FORCE also claims an entry that is not pending, as if it had been idle since 1970.
      const forced = isForced ? { id, consumer: '', deliveredAt: 0, deliveries: 0 } : undefined;
      const entry = group.pendingEntry(id) ?? forced;
      if (entry !== undefined && claim(group, entry, now, terms)) claimed.push(id);
    }
    yield;
  }
  yield* writeInParts(reply, terms.isJustId ? writeIds(reply, claimed) : writeClaimed(reply, claimed, stream));
}

/** XAUTOCLAIM KEY GROUP CONSUMER MIN-IDLE START [COUNT n] [JUSTID] */
function* xautoclaim(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XAUTOCLAIM'));
  const start = lowerBound(request.text(5));
  let [limit, isJustId] = [DEFAULT_CLAIMED, false];
  for (let i = 6; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'justid') isJustId = true;
    else if (word === 'count' && i + 1 < request.count) limit = request.integer(++i, COUNT_RANGE);
    else throw syntaxError();
    if (limit < 1 || limit > MAX_CLAIMED) throw new RedisError(COUNT_RANGE);
  }
  const group = groupIn(context, request);
  const now = store.replica.clock.wall;
  const terms: Claim = { consumer: request.name(3), minIdle, deliveredAt: now, isJustId };
  const stream = store.stream(request.key(1));
  group.noteConsumer(terms.consumer);
  const claimed: string[] = [];
  const removed: string[] = [];
  const isWanted = ({ id }: PendingEntry): boolean => !(start.isExcluded && id === start.id);
  const maxExamined = limit * EXAMINED_PER_CLAIM;
  // One more than is examined: the next call continues with it.
  const candidates = yield* firstPending(group.pendingInSteps(start.id), isWanted, maxExamined + 1);
  let examined = 0;
  for (const { id } of candidates) {
    if (examined === maxExamined || claimed.length + removed.length === limit) break;
    examined++;
    // Read again, because another client may have acknowledged or claimed the entry during a pause.
    const entry = group.pendingEntry(id);
    const isRemoved = stream.getInSteps(id) === undefined;
    if (isRemoved && group.acknowledge(id)) removed.push(id);
    else if (entry !== undefined && claim(group, entry, now, terms)) claimed.push(id);
    yield;
  }
  const nextStart = candidates[examined]?.id ?? FIRST_ID;
  function* write(): Steps<void> {
    reply.array(3);
    reply.bulk(nextStart);
    yield* isJustId ? writeIds(reply, claimed) : writeClaimed(reply, claimed, stream);
    yield* writeIds(reply, removed);
  }
  yield* writeInParts(reply, write());
}

function writeIds(reply: ReplyWriter, ids: readonly string[]): Steps<void> {
  const begin = (): void => reply.array(ids.length);
  return writeItems(reply, ids, begin, (id) => reply.bulk(id));
}

/** Writes the entries with these IDs. Reads each value only now, because a request can name a large one many times. */
function writeClaimed(reply: ReplyWriter, ids: readonly string[], stream: Stream): Steps<void> {
  const begin = (): void => reply.array(ids.length);
  return writeItems(reply, ids, begin, (id) => replyEntry(reply, id, stream.getInSteps(id)));
}
