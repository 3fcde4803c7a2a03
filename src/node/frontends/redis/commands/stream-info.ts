/**
 * XINFO: describes a stream, its consumer groups (stream-groups.ts) and their consumers.
 *
 * `reply.map(n)` announces n pairs of a name and a value, and the following calls must write exactly that many.
 */
import { FIRST_ID } from '../../../../crdt/containers/stream-id.js';
import type {
  Consumer,
  PendingEntry,
  Progress,
  Stream,
  StreamEntry,
  StreamGroup,
} from '../../../../store/api/handles.js';
import {
  atLeast,
  type Command,
  type Commands,
  type Context,
  KEY_OF_SUBCOMMAND,
  withSubcommands,
} from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { countUpTo } from '../streams/stream-arguments.js';
import { replyEntry, writeEntries } from '../streams/stream-entries.js';
import { checkType } from '../keys/types.js';
import { groupOf } from './stream-groups.js';

/** Redis keeps this many entries per node of a radix tree. There is no such tree here, so XINFO simulates its size. */
const ENTRIES_PER_NODE = 100;
/** The length of the lists in XINFO STREAM FULL without the option COUNT. */
const DEFAULT_FULL_COUNT = 10;

export const STREAM_INFO: Commands = {
  xinfo: withSubcommands(() => XINFO),
};

const XINFO: Commands = {
  stream: xinfoSubcommand(atLeast(3), (stream, request, context) => streamInfo(stream, request, context)),
  groups: xinfoSubcommand(3, (stream, _, { reply }) => {
    const groups = mapGroups(stream, summarizeGroup);
    reply.array(groups.length);
    for (const { name, last, read, lag, consumerCount, pendingCount } of groups) {
      reply.map(6);
      reply.bulk('name');
      reply.bulk(bytesOfName(name));
      reply.fields({ consumers: consumerCount, pending: pendingCount, 'last-delivered-id': last });
      replyProgress(reply, read, lag);
    }
  }),
  consumers: xinfoSubcommand(4, (stream, request, context) => {
    const { reply, store } = context;
    const group = groupOf(context, stream, request);
    const consumers = group.listConsumers().toArray();
    const counts = group.countPending();
    const now = store.commands.wallTime;
    reply.array(consumers.length);
    for (const { name, seenAt, activeAt } of consumers) {
      reply.map(4);
      reply.bulk('name');
      reply.bulk(bytesOfName(name));
      reply.fields({
        pending: counts.get(name) ?? 0,
        idle: Math.max(0, Math.round(now - seenAt)),
        inactive: activeAt === undefined ? -1 : Math.max(0, Math.round(now - activeAt)),
      });
    }
  }),
};

interface GroupSummary {
  readonly name: string;
  /** The largest ID that was delivered. */
  readonly last: string;
  /** Number of entries that were delivered, including removed ones; undefined if unknown. */
  readonly read: number | undefined;
  /** Number of entries that were not delivered. */
  readonly lag: number;
  readonly consumerCount: number;
  readonly pendingCount: number;
}

interface GroupDescription extends GroupSummary {
  readonly consumers: readonly Consumer[];
  readonly pending: readonly PendingEntry[];
  /** The same entries, by the name of their consumer. */
  readonly pendingOf: ReadonlyMap<string, readonly PendingEntry[]>;
}

function mapGroups<T>(stream: Stream, describe: (stream: Stream, group: StreamGroup) => T): T[] {
  return stream.groups().map((name) => describe(stream, stream.group(name)));
}

/** Describes a group for XINFO STREAM FULL. */
function describeGroup(stream: Stream, group: StreamGroup): GroupDescription {
  const summary = summarizeGroup(stream, group);
  const consumers = group.listConsumers().toArray();
  const pending = group.listPending().toArray();
  const pendingOf = new Map<string, PendingEntry[]>();
  for (const entry of pending) {
    const own = pendingOf.get(entry.consumer);
    if (own === undefined) pendingOf.set(entry.consumer, [entry]);
    else own.push(entry);
  }
  return { ...summary, consumers, pending, pendingOf };
}

/**
 * Summarizes a group for XINFO GROUPS. Monitoring tools poll that command, so consumers and pending entries are only
 * counted, not listed. The group must exist at the start.
 */
function summarizeGroup(stream: Stream, group: StreamGroup): GroupSummary {
  const late = group.late();
  const { start, last, read } = group.progress() as Progress;
  // The lag includes the entries after `last`, and undelivered earlier ones that arrived late from other regions.
  const lag = stream.size() - countUpTo(stream, last) + late.length;
  const entriesAdded = stream.size() + stream.history().removed;
  // `start` is the ID at which the group was created or last repositioned.
  const hasDelivered = last !== start;
  return {
    name: group.name,
    last,
    // The stored `read` is the initial value (ENTRIESREAD). Deliveries do not update it, so derive it from the lag.
    read: hasDelivered ? entriesAdded - lag : read,
    lag,
    consumerCount: group.countConsumers(),
    pendingCount: group.size(),
  };
}

function replyProgress(reply: ReplyWriter, read: number | undefined, lag: number): void {
  reply.bulk('entries-read');
  if (read === undefined) reply.null();
  else reply.integer(read);
  reply.fields({ lag });
}

/** A subcommand that describes the stream in argument 2. Errors: WRONGTYPE, ERR if the key does not exist. */
function xinfoSubcommand(arity: number, show: (stream: Stream, request: Request, context: Context) => void): Command {
  return {
    arity,
    keys: KEY_OF_SUBCOMMAND,
    effects: ['read'],
    run(context, request) {
      const stream = context.store.stream(request.key(2));
      checkType(stream);
      if (context.store.type(stream.key) === undefined) throw new RedisError('ERR no such key');
      return show(stream, request, context);
    },
  };
}

/** XINFO STREAM KEY [FULL [COUNT n]] */
function streamInfo(stream: Stream, request: Request, { reply }: Context): void {
  if (request.count === 3) writeSummary(reply, stream);
  else writeFull(reply, stream, parseFullLimit(request));
}

/** Reads FULL [COUNT n], and returns the longest length of each list. Errors: ERR. */
function parseFullLimit(request: Request): number {
  if (request.word(3) !== 'full') throw syntaxError();
  if (request.count === 4) return DEFAULT_FULL_COUNT;
  if (request.word(4) !== 'count' || request.count !== 6) throw syntaxError();
  const count = request.clamped(5);
  if (count === 0) return Number.MAX_SAFE_INTEGER;
  return count < 0 ? DEFAULT_FULL_COUNT : count;
}

function writeSummary(reply: ReplyWriter, stream: Stream): void {
  const firstEntry = beginStreamInfo(reply, stream, /* furtherPairs */ 3);
  reply.fields({ groups: stream.groups().length });
  const [lastEntry] = stream.last(1);
  writeNamedEntry(reply, 'first-entry', firstEntry);
  writeNamedEntry(reply, 'last-entry', lastEntry);
}

function writeFull(reply: ReplyWriter, stream: Stream, limit: number): void {
  const entries = stream.listRange(0, limit).toArray();
  const groups = mapGroups(stream, describeGroup);
  beginStreamInfo(reply, stream, /* furtherPairs */ 2);
  reply.bulk('entries');
  writeEntries(reply, entries);
  reply.bulk('groups');
  reply.array(groups.length);
  for (const group of groups) writeGroup(reply, group, limit);
}

/** Writes the pairs with which both forms of XINFO STREAM begin. Returns the first entry of the stream. */
function beginStreamInfo(reply: ReplyWriter, stream: Stream, furtherPairs: number): StreamEntry | undefined {
  const { last, deleted, removed } = stream.history();
  const size = stream.size();
  const [first] = stream.listRange(0, 1).toArray();
  const nodes = Math.ceil(size / ENTRIES_PER_NODE);
  reply.map(7 + furtherPairs);
  reply.fields({
    length: size,
    'radix-tree-keys': nodes,
    'radix-tree-nodes': nodes + 1,
    'last-generated-id': last,
    'max-deleted-entry-id': deleted,
    'entries-added': size + removed,
    'recorded-first-entry-id': first?.id ?? FIRST_ID,
  });
  return first;
}

function writeNamedEntry(reply: ReplyWriter, name: string, entry: StreamEntry | undefined): void {
  reply.bulk(name);
  if (entry === undefined) return reply.null();
  replyEntry(reply, entry.id, entry.value);
}

/**
 * Writes a group for XINFO STREAM FULL. "PEL" is Redis' word for the list of pending entries.
 * @param limit the most pending entries in each list
 */
function writeGroup(reply: ReplyWriter, group: GroupDescription, limit: number): void {
  const { name, last, read, lag, consumers, pending, pendingOf } = group;
  reply.map(7);
  reply.bulk('name');
  reply.bulk(bytesOfName(name));
  reply.fields({ 'last-delivered-id': last });
  replyProgress(reply, read, lag);
  reply.fields({ 'pel-count': pending.length });
  writePending(reply, pending.slice(0, limit), { hasConsumer: true });
  reply.bulk('consumers');
  reply.array(consumers.length);
  for (const { name: consumer, seenAt, activeAt } of consumers) {
    const own = pendingOf.get(consumer) ?? [];
    reply.map(5);
    reply.bulk('name');
    reply.bulk(bytesOfName(consumer));
    reply.fields({
      'seen-time': Math.round(seenAt),
      'active-time': Math.round(activeAt ?? -1),
      'pel-count': own.length,
    });
    writePending(reply, own.slice(0, limit), { hasConsumer: false });
  }
}

function writePending(
  reply: ReplyWriter,
  pending: readonly PendingEntry[],
  { hasConsumer }: { readonly hasConsumer: boolean },
): void {
  reply.bulk('pending');
  reply.array(pending.length);
  for (const { id, consumer, deliveredAt, deliveries } of pending) {
    reply.array(hasConsumer ? 4 : 3);
    reply.bulk(id);
    if (hasConsumer) reply.bulk(bytesOfName(consumer));
    reply.integer(Math.round(deliveredAt));
    reply.integer(deliveries);
  }
}
