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
 *   mergeNote   text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
import { DEFAULT_MAX_SKEW_MS } from '../../../../base/limits.js';
import type { PendingEntry, Stream, StreamGroup } from '../../../../store/api/handles.js';
import {
  atLeast,
  type Command,
  type Commands,
  type Context,
  KEY_OF_SUBCOMMAND,
  keysAfterStreams,
  ONE_KEY,
  withSubcommands,
} from '../execution/command.js';
import { bytesOfName, compareAsBytes } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { idsIn, lowerBound, parseId, parseIdOrEnd, upperBound } from '../streams/stream-arguments.js';
import { checkType } from '../keys/types.js';
import { existingGroup, xreadgroup } from '../streams/xreadgroup.js';

const GROUP_NOTE = 'all regions have the group; the one that was created last replaces the other';
const READ_NOTE = 'both may receive the same entry, but no entry is lost, however late it arrives';
const ACK_NOTE = 'acknowledged everywhere; a delivery in another region at the same time stays pending';

export const STREAM_GROUPS: Commands = {
  xgroup: withSubcommands(() => XGROUP, GROUP_NOTE),
  xreadgroup: {
    arity: atLeast(7),
    keys: keysAfterStreams(4),
    effects: ['read', 'write'],
    mergeNote: READ_NOTE,
    run: xreadgroup,
  },
  xack: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ACK_NOTE,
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
  destroy: xgroupSubcommand(4, (context, stream, request): void => {
    checkExists(context, stream);
    const group = stream.group(request.name(3));
    const exists = group.exists();
    const { last, deleted } = stream.history();
    group.clear();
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
  delconsumer: xgroupSubcommand(5, (context, stream, request) => {
    const group = groupOf(context, stream, request);
    // The removal needs memory to list the pending entries. Skip the memory check, so that it works on a full node.
    context.store.commands.moment.neverRefuse();
    context.reply.integer(group.deleteConsumer(request.name(4)));
  }),
};

type RunOnStream = (context: Context, stream: Stream, request: Request) => void;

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

// Pending entries

/** XPENDING KEY GROUP [[IDLE ms] START END COUNT [CONSUMER]] */
function xpending(context: Context, request: Request): void {
  const { store, reply } = context;
  const isSummary = request.count === 3;
  if (isSummary) return summarize(groupOfCommand(context, request), reply);
  const hasIdle = request.word(3) === 'idle';
  const start = hasIdle ? 5 : 3;
  const hasConsumer = request.count === start + 4;
  if (!hasConsumer && request.count !== start + 3) throw syntaxError();
  const minIdle = hasIdle ? request.clamped(4) : 0;
  const [from, to] = [lowerBound(request.text(start)), upperBound(request.text(start + 1))];
  const limit = Math.max(0, request.clamped(start + 2));
  const consumer = hasConsumer ? request.name(start + 3) : undefined;
  const now = store.commands.wallTime;
  const isWanted = (entry: PendingEntry): boolean =>
    idleTime(entry, now) >= minIdle &&
    !(from.isExcluded && entry.id === from.id) &&
    !(to.isExcluded && entry.id === to.id);
  const found = groupOfCommand(context, request).listFirstPending(limit, {
    from: from.id,
    to: to.id,
    consumer,
    isWanted,
  });
  reply.array(found.length);
  for (const entry of found) {
    reply.array(4);
    reply.bulk(entry.id);
    reply.bulk(bytesOfName(entry.consumer));
    reply.integer(Math.max(0, Math.round(now - entry.deliveredAt)));
    reply.integer(entry.deliveries);
  }
}

/** Replies with the number of pending entries, their first and last ID, and the number that each consumer has. */
function summarize(group: StreamGroup, reply: ReplyWriter): void {
  const bounds = group.pendingBounds();
  const counts = group.countPending();
  let total = 0;
  const byName: [name: string, count: number][] = [];
  for (const entry of counts) {
    total += entry[1];
    byName.push(entry);
  }
  byName.sort(([a], [b]) => compareAsBytes(a, b));
  reply.array(4);
  reply.integer(total);
  for (const id of total === 0 ? [undefined, undefined] : (bounds ?? [])) reply.bulk(id);
  if (total === 0) reply.nullArray();
  else reply.array(byName.length);
  for (const [name, count] of byName) reply.bulks([bytesOfName(name), `${count}`]);
}

/**
 * Milliseconds since the last delivery. A delivery time further in the future than the skew of two clocks can explain
 * came from a wrong clock. It counts as infinitely idle, so that the entry can still be claimed.
 */
export function idleTime({ deliveredAt }: PendingEntry, now: number): number {
  return deliveredAt > now + 2 * DEFAULT_MAX_SKEW_MS ? Number.POSITIVE_INFINITY : Math.max(0, now - deliveredAt);
}
