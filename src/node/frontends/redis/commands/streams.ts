/**
 * Commands for the entries of streams. Consumer groups are in stream-groups.ts. The ID of an entry is a time in
 * milliseconds and a sequence number, such as `1700000000000-3`.
 *
 * `stream.history()` returns metadata that outlives the entries: the largest ID so far (`last`), the largest deleted ID
 * (`deleted`), and the number of removed entries (`removed`).
 *
 * Each command in the table below is described by:
 *
 *   arity       the number of arguments, including the command name, which is argument 0
 *   keys        which arguments are keys
 *   effects     the permissions that the client needs for these keys
 *   mergeNote   text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
import { FIRST_ID, isAfter, isNumber, nextId } from '../../../../crdt/containers/stream-id.js';
import type { ElementCursor } from '../../../../store/api/element-cursor.js';
import type { Stream, StreamEntry } from '../../../../store/api/handles.js';
import {
  atLeast,
  type Blocked,
  type Command,
  type Commands,
  type Context,
  keysAfterStreams,
  ONE_KEY,
} from '../execution/command.js';
import { blockOnKeys } from '../containers/pops.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { countUpTo, idsIn, lowerBound, parseId, upperBound } from '../streams/stream-arguments.js';
import { fieldsIn, replyCurrentEntry, replyCurrentId } from '../streams/stream-entries.js';
import { type Found, readOptions, replyFound, replyIfFound } from '../streams/xread.js';
import { excessOf, parseTrimming, type Trimming } from '../streams/stream-trimming.js';
import { checkType } from '../keys/types.js';
import { stream as streamType } from '../../../../crdt/containers/stream.js';

const REMOVAL_NOTE = 'removes the entries that have arrived in this region; concurrent ones survive';
const NO_LARGER_ID = 'ERR The stream has exhausted the last possible ID, unable to add more items';

export const STREAMS: Commands = {
  xadd: {
    isQuick: true,
    wakesClients: true,
    arity: atLeast(5),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote:
      'both entries are in the stream, in the same order everywhere; if both give the same ID, the last one wins',
    run: xadd,
  },
  xdel: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: REMOVAL_NOTE,
    run({ store, reply }, request) {
      const stream = store.stream(request.key(1));
      const ids = idsIn(request, 2);
      const before = stream.size();
      for (const id of ids) stream.delete(id);
      reply.integer(before - stream.size());
    },
  },
  xtrim: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: REMOVAL_NOTE,
    run({ store, reply }, request) {
      const { end, trimming } = parseWriteOptions(request);
      if (trimming === undefined || end !== request.count) throw syntaxError();
      const stream = store.elements(streamType.tag, request.keySpan(1));
      const count = excessOf(stream, trimming);
      stream.removeOldest(count);
      reply.integer(count);
    },
  },
  xsetid: { arity: atLeast(3), keys: ONE_KEY, effects: ['write'], mergeNote: 'the largest ID wins', run: xsetid },
  xlen: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => reply.integer(store.elements(streamType.tag, request.keySpan(1)).entryCount),
  },
  xrange: range({ isReversed: false }),
  xrevrange: range({ isReversed: true }),
  xread: { arity: atLeast(4), keys: keysAfterStreams(1), effects: ['read'], run: xread },
};

/** The options of XADD and XTRIM. */
interface WriteOptions {
  /** The position of the first argument after the options. In XADD, that argument is the ID. */
  readonly end: number;
  /** The option NOMKSTREAM. */
  readonly mustExist: boolean;
  readonly trimming: Trimming | undefined;
}

/** Reads [NOMKSTREAM] [MAXLEN|MINID …] after the key. Errors: ERR. */
function parseWriteOptions(request: Request): WriteOptions {
  let trimming: Trimming | undefined;
  let mustExist = false;
  let end = 2;
  for (;;) {
    if (request.is(end, 'nomkstream') && request.is(0, 'xadd')) {
      mustExist = true;
      end++;
    } else if (request.is(end, 'maxlen') || request.is(end, 'minid')) ({ trimming, end } = parseTrimming(request, end));
    else return { end, mustExist, trimming };
  }
}

/** XADD KEY [NOMKSTREAM] [MAXLEN|MINID …] ID FIELD VALUE … */
function xadd({ store, reply }: Context, request: Request): void {
  const { end, mustExist, trimming } = parseWriteOptions(request);
  // The ID is at `end`, and pairs of a field and a value follow.
  const pairs = (request.count - end - 1) / 2;
  if (pairs < 1 || !Number.isInteger(pairs)) throw new RedisError("ERR wrong number of arguments for 'xadd' command");
  const stream = store.elements(streamType.tag, request.keySpan(1));
  const id = request.is(end, '*') ? undefined : parseExplicitId(stream, request.text(end));
  if (mustExist && !stream.exists) return reply.null();
  if (!stream.addEntry(fieldsIn(request, end + 1), id)) throw new RedisError(NO_LARGER_ID);
  replyCurrentId(reply, stream);
  if (trimming !== undefined) stream.removeOldest(excessOf(stream, trimming));
}

/** The ID that a client has given for a new entry. `5-*` stands for the next free ID with the time 5. Errors: ERR. */
function parseExplicitId(stream: ElementCursor, text: string): string {
  const last = stream.largestId;
  const [ms = '', sequence] = text.split('-');
  const id = sequence === '*' && isNumber(ms) ? nextIdAt(ms, last) : parseId(text);
  if (id === FIRST_ID) throw new RedisError('ERR The ID specified in XADD must be greater than 0-0');
  if (id === undefined || !isAfter(id, last))
    throw new RedisError('ERR The ID specified in XADD is equal or smaller than the target stream top item');
  return id;
}

/** The first ID with the time `ms`, or the one after `last` if that has this time; undefined if none is left. */
function nextIdAt(ms: string, last: string): string | undefined {
  if (!last.startsWith(`${ms}-`)) return `${ms}-0`;
  const next = nextId(last);
  return next !== undefined && next.startsWith(`${ms}-`) ? next : undefined;
}

/** XSETID KEY ID [ENTRIESADDED n] [MAXDELETEDID ID] */
function xsetid({ store, reply }: Context, request: Request): void {
  const key = request.key(1);
  const last = parseId(request.text(2));
  let added: number | undefined;
  let deleted: string | undefined;
  for (let i = 3; i < request.count; i += 2) {
    const word = request.word(i);
    if (i + 1 === request.count) throw syntaxError();
    if (word === 'entriesadded') added = request.integer(i + 1);
    else if (word === 'maxdeletedid') deleted = parseId(request.text(i + 1));
    else throw syntaxError();
  }
  if (added !== undefined && added < 0) throw new RedisError('ERR entries_added must be positive');
  if (deleted !== undefined && isAfter(deleted, last))
    throw new RedisError('ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id');
  if (store.type(key) === undefined) throw new RedisError('ERR no such key');
  const stream = store.stream(key);
  const size = stream.size();
  const history = stream.history();
  if (isAfter(history.deleted, last))
    throw new RedisError('ERR The ID specified in XSETID is smaller than current max_deleted_entry_id');
  if (size > 0 && countUpTo(stream, last) < size)
    throw new RedisError('ERR The ID specified in XSETID is smaller than the target stream top item');
  if (added !== undefined && added < size)
    throw new RedisError('ERR The entries_added specified in XSETID is smaller than the target stream length');
  const removed = added === undefined ? history.removed : added - size;
  stream.setHistory(last, deleted ?? history.deleted, removed);
  reply.ok();
}

/** XRANGE KEY START END [COUNT n]; XREVRANGE has the end first. */
function range({ isReversed }: { readonly isReversed: boolean }): Command {
  return {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request): void {
      const [lowerAt, upperAt] = isReversed ? [3, 2] : [2, 3];
      const [lower, upper] = [lowerBound(request.text(lowerAt)), upperBound(request.text(upperAt))];
      const hasCount = request.count === 6 && request.word(4) === 'count';
      if (!hasCount && request.count !== 4) throw syntaxError();
      const limit = hasCount ? Math.max(0, request.clamped(5)) : Infinity;
      const stream = store.elements(streamType.tag, request.keySpan(1));
      const from = stream.rankOfId(lower.id, lower.isExcluded);
      const to = stream.rankOfId(upper.id, !upper.isExcluded);
      const count = Math.min(limit, stream.selectRange(from, to, isReversed));
      reply.array(count);
      for (let i = 0; i < count; i++) replyCurrentEntry(reply, stream.next());
    },
  };
}

/** XREAD [COUNT n] [BLOCK ms] STREAMS KEY … ID … */
function xread(context: Context, request: Request): void | Blocked {
  const { store } = context;
  const firstOption = 1;
  const newEntriesSign = '$';
  const { keys, ids, limit, timeoutMs } = readOptions(request, firstOption, newEntriesSign);
  const starts = ids.map((id, i) => startOf(store.stream(keys[i] as string), id));
  const read = (): Found[] => readStreams(context, keys, starts, limit);
  if (timeoutMs === undefined) return replyFound(context, read());
  // With BLOCK, the read is retried when one of the keys changes, until it finds entries or times out.
  const repeatAs = (): Buffer[] => [...request.all().slice(0, -ids.length), ...starts.map((id) => Buffer.from(id))];
  return { ...blockOnKeys(context, 'stream', keys, timeoutMs, () => replyIfFound(context, read())), repeatAs };
}

/**
 * The ID after which XREAD begins. `$` selects only future entries, and `+` also the newest existing entry. Errors:
 * ERR, WRONGTYPE.
 */
function startOf(stream: Stream, id: string): string {
  if (id === '>')
    throw new RedisError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  checkType(stream);
  if (id !== '$' && id !== '+') return parseId(id);
  const { last } = stream.history();
  if (id === '$') return last;
  const lastTwo = stream.last(2);
  if (lastTwo.length === 0) return last;
  // Begin after the entry before the newest.
  return lastTwo.length === 1 ? FIRST_ID : (lastTwo[0] as StreamEntry).id;
}

/**
 * Reads the entries after `starts[i]` from each stream. Skips a key that is not a stream, because it may become one
 * while the client waits.
 *
 * An entry from another region can arrive late, with an ID that the client has already passed. To return such entries
 * too, `streamReaders` remembers between calls which entries this client has received. `noteSent` updates that state,
 * and is called once the reply is complete.
 */
function readStreams(
  { store, client: { streamReaders } }: Context,
  keys: readonly string[],
  starts: readonly string[],
  limit: number,
): Found[] {
  const found: Found[] = [];
  for (const [i, key] of keys.entries()) {
    if (store.type(key) !== 'stream') continue;
    const start = starts[i] as string;
    const reader = streamReaders.open(store.stream(key), start);
    const entries = reader.read(limit, /* staysEncoded */ true);
    const noteSent = (): void => streamReaders.noteSent(reader, entries.at(-1)?.id ?? start);
    if (entries.length > 0) found.push({ key, entries, noteSent });
    else noteSent();
  }
  return found;
}
