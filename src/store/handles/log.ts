/**
 * Capped log: the N entries with the latest times, identical on every replica (crdt/log.ts).
 *
 * Readers follow a log with a *cursor*. Each entry has a dot: its writer `actor` and a sequence number `n`. A cursor is
 * an encoded version vector that covers the dots of the entries that the reader has received.
 *
 * Example: a reader's cursor is { us: 5 }, and the log has the entries us:5, us:9 and eu:2. `since` returns us:9 and
 * eu:2, with the cursor { us: 9, eu: 2 }. If the cap had dropped an entry us:7, the page would also report `missed`.
 *
 * Methods that end in `InSteps` can pause, so that a long read for a client does not block the node.
 */
import type { ActorTable } from '../../base/actor.js';
import { checkAhead, checkWhole, describeValue } from '../../base/argument.js';
import { checkWellFormed } from '../../base/element.js';
import { MerganserError } from '../../base/error.js';
import { hashText, mix } from '../../base/hash.js';
import { MAX_LEAD_MS } from '../../base/hlc.js';
import { checkKnown, NO_OPTIONS, type NoOptions, refuseOptions } from '../../base/known-options.js';
import { DEFAULT_LOG_CAP, MAX_AHEAD_MS } from '../../base/limits.js';
import {
  finish,
  forEachInSteps,
  listAll,
  type Batches,
  sortInSteps,
  ITEMS_PER_STEP,
  type Steps,
} from '../../base/steps.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { copyForCaller, toLazyValue, toStorable } from '../../base/value.js';
import { joinDotsInto } from '../../crdt/chain.js';
import * as type from '../../crdt/log.js';
import { entryBytes } from '../../crdt/log-codec.js';
import { checkRanges } from '../../crdt/settings.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Access } from '../access.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import { isReservedName, NO_CELL } from '../cells.js';
import { readCursor, writeCursor } from '../tokens/log-cursor.js';
import { Handle } from './handle.js';

/** The maximum total size of the entries in one page for a client. Well below the size limit of a response. */
const PAGE_BYTES = 16 << 20;

export interface LogOptions {
  /**
   * Number of entries to keep, 1 to 1,000,000; must be the same in every region. By default the existing setting, or
   * 100.
   */
  readonly cap?: number;
}

export interface AppendOptions extends ExpiryOptions {
  /** Time of the entry in milliseconds since 1970, at most five minutes ahead; the current time by default. */
  readonly at?: number | undefined;
}

export interface LogEntry<T> {
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly value: T;
}

export interface LogPage<T> {
  /** Entries in the order in which they became visible in this replica. */
  readonly entries: LogEntry<T>[];
  /**
   * Whether the reader has missed entries because the cap dropped them, either here or at another node before they were
   * replicated. Entries removed by `clear` do not count.
   */
  readonly missed: boolean;
  /** The cursor for the next call, at this node or another one. */
  readonly cursor: string;
  /** Present if further entries did not fit into this page. Only pages for remote clients are limited. */
  readonly more?: true;
}

export class Log<T = unknown> extends Handle {
  readonly #cap: number | undefined;

  constructor(access: Access, key: string, options: LogOptions) {
    super(access, key, type.log.tag);
    this.#cap = checkRanges('log', options).cap;
  }

  /**
   * Appends an entry. Errors: BAD_VALUE, VALUE_TOO_LARGE, BAD_ARGUMENT, CONFIG_CONFLICT for another cap, TYPE_CONFLICT;
   * then nothing has changed.
   */
  append(value: T, options: AppendOptions = NO_OPTIONS): void {
    const { at, ttl, expireAt } = checkKnown(options, { at: true, ttl: true, expireAt: true });
    if (ttl !== undefined || expireAt !== undefined)
      return this.expiring({ ttl, expireAt }, () => this.append(value, { at }));
    const { wall } = this.access.replica.clock;
    if (at !== undefined) checkAhead(at, wall);
    const storable = toStorable(value);
    const copy = toLazyValue(storable);
    const cell = this.writableCell();
    const { slots, self, cells } = this.access.replica;
    const storedCap = type.capOf(slots, cells.head(cell));
    if (storedCap !== undefined && this.#cap !== undefined && storedCap !== this.#cap) {
      throw new MerganserError(
        'CONFIG_CONFLICT',
        `${describeValue(this.key)} keeps ${storedCap} entries, not ${this.#cap}`,
      );
    }
    const bytes = entryBytes(storable);
    const cap = storedCap ?? this.#cap ?? DEFAULT_LOG_CAP;
    if (type.wouldExceed(slots, cells.head(cell), bytes, cap, this.maxCellBytes))
      throw this.tooLarge('clear it, use several logs or a stream');
    const time = at ?? this.access.now();
    this.access.mutate(cell, (head, dot) => {
      // An entry from a clock that was far ahead would remain the newest for years. So if the log's latest time is more
      // than `maxAheadMs` ahead, new entries are stored with an offset, the *lift*, that places them after it.
      // `toLogEntry` subtracts the lift again. The tolerated lead depends on the source of the time:
      // - the hybrid clock catches up with a lead of up to MAX_LEAD_MS by itself;
      // - an explicit `at` may be up to MAX_AHEAD_MS ahead, and lifting within that range would reorder entries;
      // - a `ReservedLog` tolerates no lead, because each append must become its newest entry.
      const maxAheadMs = at === undefined ? MAX_LEAD_MS : MAX_AHEAD_MS;
      const lift = isReservedName(this.key)
        ? type.liftAt(slots, head, time, /* maxAheadMs */ 0)
        : type.liftAt(slots, head, wall, maxAheadMs);
      return type.append(slots, head, self, dot, { time, lift, value: copy, bytes, cap });
    });
  }

  /** The newest `n` entries by time, the newest last. */
  last(n = 10, options?: NoOptions): LogEntry<T>[] {
    refuseOptions(options);
    return listAll(this.lastInSteps(n)).map(decoded);
  }

  lastInSteps(n: number): Batches<LogEntry<T>> {
    checkWhole('n', n, 0);
    return inBatches(type.newest(this.access.replica.slots, this.head, n), toLogEntry<T>);
  }

  /**
   * Returns the entries that are new since `cursor` was issued, or all entries without a cursor. A reader that passes
   * each cursor to the next call receives every entry once, however late it arrives, and learns if entries are missing.
   * After concurrent appends, the result can have more entries than the cap.
   * Errors: BAD_CURSOR if the cursor is damaged or belongs to another log.
   */
  since(cursor?: string, options?: NoOptions): LogPage<T> {
    refuseOptions(options);
    const page = finish(this.sinceInSteps(cursor, Infinity));
    return { ...page, entries: listAll(page.entries).map(decoded) };
  }

  /** @param maxBytes the page ends with the entry that reaches this size */
  *sinceInSteps(cursor?: string, maxBytes: number = PAGE_BYTES): Steps<PageInBatches<LogEntry<T>>> {
    if (cursor !== undefined) checkWellFormed('cursor', cursor);
    return yield* pageSince(this.access, this.key, this.head, cursor, toLogEntry<T>, maxBytes);
  }

  size(options?: NoOptions): number {
    refuseOptions(options);
    return type.size(this.access.replica.slots, this.head);
  }

  /** Removes all entries that this replica has, also those beyond the cap. Concurrent entries stay. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.readableCell();
    if (cell === NO_CELL || this.size() === 0) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(cell, (head, dot) => type.clear(slots, head, self, dot));
  }
}

/**
 * A log for Merganser's own data. Each append is placed after all entries that are visible at its node, regardless of
 * the clock. The *position* of an entry is its stored time, including the lift (see `Log.append`). The positions of
 * successive appends never decrease, unless the log is cleared in between.
 */
export class ReservedLog<T = unknown> extends Log<T> {
  /** The position of the newest entry; 0 if there is none. */
  lastPosition(): number {
    const chunks = type.newest(this.access.replica.slots, this.head, 1);
    const newest = chunks[0]?.[0];
    return newest?.time ?? 0;
  }

  /** Like `since`, with the position of each entry. */
  *positionedSinceInSteps(cursor?: string): Steps<PageInBatches<LogEntry<T> & { readonly position: number }>> {
    return yield* pageSince(this.access, this.key, this.head, cursor, (entry) => {
      const { at, value } = toLogEntry<T>(entry);
      return { at, value, position: entry.time };
    });
  }

  /** Removes all entries except the newest `n`. */
  keepNewest(n: number): void {
    if (n === 0) return this.clear();
    if (this.size() <= n) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(this.readableCell(), (head, dot) => type.keepNewest(slots, head, self, dot, n));
  }
}

type PageInBatches<E> = Omit<LogPage<unknown>, 'entries'> & { readonly entries: Batches<E> };

/** Returns one page of the entries that `cursor` does not cover, in order of arrival, and the next cursor. */
function* pageSince<E>(
  access: Access,
  key: string,
  head: number,
  cursor: string | undefined,
  convert: (entry: type.Entry) => E,
  maxBytes = Infinity,
): Steps<PageInBatches<E>> {
  const { slots, actors } = access.replica;
  // `foreign` is the part of the cursor about writers that this node does not know. It is passed on unchanged.
  const { covered: received, foreign, knownLoss } = readCursor(cursor, key, actors);
  // `since` returns whole chunks of the log, which can include received entries. The loop below filters these out.
  const chunks = type.since(slots, head, received);
  const dropped = type.lastDropped(slots, head);
  const hasLoss = cursor !== undefined && cursor !== '' && type.hasMissedEntries(slots, head, received);
  // If everything fits into one page, the next cursor covers the old cursor and every write that the log has now.
  const endOfLog = received.clone();
  joinDotsInto(slots, head, endOfLog);
  const nextCursor = writeCursor({ covered: endOfLog, foreign }, key, actors);
  const entries: type.Entry[] = [];
  let bytes = 0;
  for (const chunk of chunks) {
    for (const entry of chunk) {
      if (entry.n <= received.get(entry.actor)) continue;
      entries.push(entry);
      bytes += entry.bytes;
    }
    yield;
  }
  yield* sortInSteps(entries, (a, b) => a.arrival - b.arrival);
  // Report a loss only once: `knownLoss` is the previous page's `hashOfLoss`, so an equal hash means no new loss.
  const missed = hasLoss && knownLoss !== (yield* hashOfLoss(entries, received, dropped, actors));
  if (bytes <= maxBytes) return { entries: inBatches([entries], convert), missed, cursor: nextCursor };
  // The entries exceed one page. Return the first ones, with a cursor that covers only these.
  const end = yield* endOfPage(entries, endOfLog, maxBytes);
  const page: type.Entry[] = [];
  yield* forEachInSteps(entries, (entry) => {
    if (entry.n <= end.get(entry.actor)) page.push(entry);
  });
  const lossAtEnd = yield* hashOfLoss(entries, end, dropped, actors);
  return {
    entries: inBatches([page], convert),
    missed,
    cursor: writeCursor({ covered: end, foreign, knownLoss: lossAtEnd }, key, actors),
    ...(page.length < entries.length && { more: true }),
  };
}

/**
 * A fingerprint of the *loss*: the entries beyond `covered` that the cap has dropped. Undefined if there are none. It
 * hashes node names instead of local actor numbers, so it is the same at all nodes.
 *
 * The fingerprint keeps successive pages from reporting the same loss. Example: the cap drops entries by time, not by
 * dot, so it can drop us:9 while us:1 to us:8 remain. The first page reports the loss and ends at us:4. That cursor
 * still lies before us:9, so the second page detects the loss again, but finds the fingerprint unchanged.
 *
 * The log knows only the highest dropped dot of each actor, so dropping us:6 as well would go unnoticed. The hash
 * therefore includes that dot (us:9) and also the unread entries below it (us:5 to us:8).
 * @param dropped by actor, the highest dot that the cap has dropped
 */
function* hashOfLoss(
  entries: readonly type.Entry[],
  covered: VersionVector,
  dropped: readonly number[],
  actors: ActorTable,
): Steps<number | undefined> {
  let hash: number | undefined;
  // Sum the hashes of the dots, so that their order does not matter.
  const add = (actor: number, n: number): void => {
    if (n > covered.get(actor)) hash = ((hash ?? 0) + mix(hashText(actors.get(actor).node) ^ mix(n))) >>> 0;
  };
  dropped.forEach((n, actor) => add(actor, n));
  if (hash === undefined) return undefined;
  yield* forEachInSteps(entries, ({ actor, n }) => {
    if (n < (dropped[actor] ?? 0)) add(actor, n);
  });
  return hash;
}

/**
 * Chooses about `maxBytes` of entries for a page, and returns the version vector at which the page ends. A cursor has
 * only one dot per actor, so the page must take each actor's entries in dot order, even if they arrived out of order.
 * @param entries the unread entries, in order of arrival
 * @param endOfLog a vector that covers all of `entries`
 */
function* endOfPage(entries: readonly type.Entry[], endOfLog: VersionVector, maxBytes: number): Steps<VersionVector> {
  /** By actor: a stack of the entries that are not in the page yet, with the lowest dot on top. */
  const rest: (type.Entry[] | undefined)[] = [];
  yield* forEachInSteps(entries, (entry) => (rest[entry.actor] ??= []).push(entry));
  for (const own of rest) if (own !== undefined) yield* sortInSteps(own.reverse(), (a, b) => b.n - a.n);
  // The order of arrival decides which actor is next, and that actor contributes its lowest remaining dot.
  let bytes = 0;
  yield* forEachInSteps(entries, ({ actor }) => {
    if (bytes < maxBytes) bytes += rest[actor]?.pop()?.bytes ?? 0;
  });
  const end = new VersionVector();
  // For each actor, the page ends just before the first entry that did not fit.
  endOfLog.dots.forEach((dot, actor) => {
    const next = rest[actor]?.at(-1);
    end.raise(actor, next === undefined ? dot : next.n - 1);
  });
  return end;
}

function* inBatches<E>(parts: readonly (readonly type.Entry[])[], convert: (entry: type.Entry) => E): Batches<E> {
  // `Batches` yields at least one array, also for an empty log.
  yield [];
  for (const part of parts)
    for (let i = 0; i < part.length; i += ITEMS_PER_STEP) yield part.slice(i, i + ITEMS_PER_STEP).map(convert);
}

/** Converts a stored entry for a reader. A large value stays encoded; `decoded` decodes it for embedded callers. */
function toLogEntry<T>(entry: type.Entry): LogEntry<T> {
  const { value } = entry;
  return { at: entry.time - entry.lift, value: (EncodedValue.is(value) ? value : copyForCaller(value)) as T };
}

function decoded<T>(entry: LogEntry<T>): LogEntry<T> {
  return EncodedValue.is(entry.value) ? { at: entry.at, value: copyForCaller(entry.value) as T } : entry;
}
