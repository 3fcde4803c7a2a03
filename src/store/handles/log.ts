/** Capped log: the N entries with the latest times, identical on every replica (crdt/log.ts). */
import type { ActorTable } from '../../base/actor.js';
import { checkAhead, checkWhole, describeValue } from '../../base/argument.js';
import { checkName } from '../../base/element.js';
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

/** The size of the entries in a page for a client, well below the limit of an answer. */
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
   * Whether the cap removed entries after the cursor before this call, also at another node before they could arrive
   * here. Cleared entries do not count.
   */
  readonly missed: boolean;
  /** The cursor for the next call, at this node or another one. */
  readonly cursor: string;
  /** Present if further entries did not fit into this page. In embedded code, a page has all of them. */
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
    const existing = type.capOf(slots, cells.head(cell));
    if (existing !== undefined && this.#cap !== undefined && existing !== this.#cap) {
      throw new MerganserError(
        'CONFIG_CONFLICT',
        `${describeValue(this.key)} keeps ${existing} entries, not ${this.#cap}`,
      );
    }
    const bytes = entryBytes(storable);
    const cap = existing ?? this.#cap ?? DEFAULT_LOG_CAP;
    if (type.wouldExceed(slots, cells.head(cell), bytes, cap, this.maxCellBytes))
      throw this.tooLarge('clear it, use several logs or a stream');
    const time = at ?? this.access.now();
    this.access.mutate(cell, (head, dot) => {
      // The lift is an offset that crdt/log.ts adds to the stored time; `toLogEntry` subtracts it again.
      // The hybrid clock follows other clocks up to MAX_LEAD_MS, so a later entry needs a lift. Lifting for a smaller
      // lead would disorder the entries that bring their own times.
      const maxAheadMs = at === undefined ? MAX_LEAD_MS : MAX_AHEAD_MS;
      const lift = isReservedName(this.key)
        ? type.liftAt(slots, head, time, 0)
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
   * The entries that were not yet visible at the node that returned the cursor, when it did so. A reader that passes
   * each cursor to the next call receives every entry once, however late it arrives, and learns if entries are missing.
   * Returns all entries without a cursor. After concurrent appends, they can be more than the cap.
   * Errors: BAD_CURSOR for a damaged cursor or one of another log.
   */
  since(cursor?: string, options?: NoOptions): LogPage<T> {
    refuseOptions(options);
    const page = finish(this.sinceInSteps(cursor, Infinity));
    return { ...page, entries: listAll(page.entries).map(decoded) };
  }

  /** @param maxBytes the page ends with the entry that reaches this size */
  *sinceInSteps(cursor?: string, maxBytes: number = PAGE_BYTES): Steps<PageInBatches<LogEntry<T>>> {
    if (cursor !== undefined) checkName('cursor', cursor);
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
 * A log of Merganser itself. Each append is placed after the entries that its node shows, whatever the clock says. So
 * the *position* of an entry, its time with the lift (crdt/log.ts), can only decrease after the log was cleared.
 */
export class ReservedLog<T = unknown> extends Log<T> {
  /** The position of the newest entry; 0 if there is none. */
  lastPosition(): number {
    return type.newest(this.access.replica.slots, this.head, 1)[0]?.[0]?.time ?? 0;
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

/** The entries of the log `key` that a cursor does not cover. */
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
  const parts = type.since(slots, head, received);
  const dropped = type.lastDropped(slots, head);
  const hasLoss = cursor !== undefined && cursor !== '' && type.hasMissedEntries(slots, head, received);
  // The next cursor covers what the reader had, and every write that this log has now.
  const covered = received.clone();
  joinDotsInto(slots, head, covered);
  const nextCursor = writeCursor({ covered, foreign }, key, actors);
  const entries: type.Entry[] = [];
  let bytes = 0;
  for (const part of parts) {
    for (const entry of part) {
      if (entry.n <= received.get(entry.actor)) continue;
      entries.push(entry);
      bytes += entry.bytes;
    }
    yield;
  }
  yield* sortInSteps(entries, (a, b) => a.arrival - b.arrival);
  const missed = hasLoss && knownLoss !== (yield* hashOfLoss(entries, received, dropped, actors));
  if (bytes <= maxBytes) return { entries: inBatches([entries], convert), missed, cursor: nextCursor };
  const end = yield* endOfPage(entries, covered, maxBytes);
  const page: type.Entry[] = [];
  yield* forEachInSteps(entries, (entry) => entry.n <= end.get(entry.actor) && page.push(entry));
  const lossAtEnd = yield* hashOfLoss(entries, end, dropped, actors);
  return {
    entries: inBatches([page], convert),
    missed,
    cursor: writeCursor({ covered: end, foreign, knownLoss: lossAtEnd }, key, actors),
    ...(page.length < entries.length && { more: true }),
  };
}

/**
 * Identifies the dropped entries beyond `covered`, equally at all nodes; undefined if there are none. The cap drops by
 * time, so a page can end before the dot of an entry that was dropped long ago. The log knows only the last such dot of
 * each actor. A further loss either raises it, or removes one of the unread entries before it.
 */
function* hashOfLoss(
  entries: readonly type.Entry[],
  covered: VersionVector,
  dropped: readonly number[],
  actors: ActorTable,
): Steps<number | undefined> {
  let hash: number | undefined;
  const add = (actor: number, n: number): void => {
    if (n > covered.get(actor)) hash = ((hash ?? 0) + mix(hashText(actors.get(actor).node) ^ mix(n))) >>> 0;
  };
  dropped.forEach((n, actor) => add(actor, n));
  if (hash !== undefined) yield* forEachInSteps(entries, ({ actor, n }) => n < (dropped[actor] ?? 0) && add(actor, n));
  return hash;
}

/**
 * The part of `covered` that one page delivers. A cursor has one dot for each actor, so a page must take the entries of
 * an actor in the order of their dots, even if they have arrived in another.
 */
function* endOfPage(entries: readonly type.Entry[], covered: VersionVector, maxBytes: number): Steps<VersionVector> {
  /** By actor: the entries that are not in the page, the next one last. */
  const rest: (type.Entry[] | undefined)[] = [];
  yield* forEachInSteps(entries, (entry) => (rest[entry.actor] ??= []).push(entry));
  for (const own of rest) if (own !== undefined) yield* sortInSteps(own.reverse(), (a, b) => b.n - a.n);
  let bytes = 0;
  yield* forEachInSteps(entries, ({ actor }) => {
    if (bytes < maxBytes) bytes += rest[actor]?.pop()?.bytes ?? 0;
  });
  const end = new VersionVector();
  covered.dots.forEach((dot, actor) => {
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

function toLogEntry<T>(entry: type.Entry): LogEntry<T> {
  const { value } = entry;
  return { at: entry.time - entry.lift, value: (EncodedValue.is(value) ? value : copyForCaller(value)) as T };
}

function decoded<T>(entry: LogEntry<T>): LogEntry<T> {
  return EncodedValue.is(entry.value) ? { at: entry.at, value: copyForCaller(entry.value) as T } : entry;
}
