/**
 * Follows keys by prefix. A reader first lists the present keys, and then reads the prefix's journal (key-journal.ts)
 * from the position at which its listing began. Each page has the newest states, so a key may come twice, but no change
 * is skipped. The reader's whole position is in its cursor (feed-cursor.ts), which other nodes can continue
 * (feed-position.ts).
 *
 * Cost: while any prefix is followed, the name of each changed key is decoded once per step.
 */
import { MerganserError } from '../../../base/error.js';
import { hashText } from '../../../base/hash.js';
import { FEED_RETENTION_MS, MAX_FEEDS } from '../../../base/limits.js';
import { LATER, type Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { EXPIRED, INTERNAL } from '../../replica/cells/cells.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { checkPage } from '../snapshots/snapshot.js';
import { writeToken } from '../../replica/tokens/session-token.js';
import { type FeedCursor, readCursor, withPosition, writeCursor } from './feed-cursor.js';
import { livenessOf, positionOf } from './feed-position.js';
import { KeyJournal } from './key-journal.js';
import { type KeyChange, stateOf } from './key-state.js';

export interface ChangePage<T = unknown> {
  readonly changes: KeyChange<T>[];
  /** Continues after this page. */
  readonly cursor: string;
  /** Whether all keys are listed from this page on. The reader must discard the keys that it has. */
  readonly reset: boolean;
  /** False once the pages so far show the present state. */
  readonly more: boolean;
}

/** A page ends after this many keys, or after the key with which its values reach about this size. */
const PAGE_KEYS = 500;
const PAGE_BYTES = 256 << 10;
/** A larger value is left out, because its page could not be sent. */
const MAX_VALUE_BYTES = 16 << 20;
const MAX_PREFIX_LENGTH = 1024;
/** Approximate memory of a feed without changes. */
const FEED_BYTES = 1200;
/** So many feeds without a listener stay even if memory is short. */
const KEPT_IDLE_FEEDS = 1000;
/** How much later than this node another one may notice an expiry, by its own clock. */
const EXPIRY_MARGIN_MS = 5000;
const SWEEP_MS = 10_000;

interface Feed {
  readonly prefix: string;
  readonly journal: KeyJournal;
  readonly listeners: Set<() => void>;
  /** The gauges and presences that were read. They also change when a node goes down or returns. */
  readonly volatileKeys: Set<string>;
  /** Whether a reader has gauges or presences, possibly from another node. */
  hasVolatileReader: boolean;
  /** When `closeUnused` first found it without a reader. */
  idleSince: number | undefined;
}

/** A page, with the reader's place after it. */
interface Progress extends Pick<FeedCursor, 'lastListed'> {
  readonly changes: KeyChange[];
  readonly position: number;
}

export class KeyFeeds {
  readonly #access: Access;
  readonly #feeds = new Map<string, Feed>();
  /** The feeds without a listener, the least recently used first. */
  readonly #idle = new Set<Feed>();
  /** The feeds whose listeners the next `notify` calls. */
  #changed = new Set<Feed>();
  /** The feeds with changes since their last checkpoint. */
  readonly #unsealed = new Set<Feed>();
  /** The number of followed prefixes by their length. */
  readonly #prefixLengths = new Map<number, number>();
  #journalBytes = 0;
  #journals = 0;
  #visibilityVersion = 0;
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
  }

  get isInUse(): boolean {
    return this.#feeds.size > 0;
  }

  /** The memory that `release` can free. */
  get usedBytes(): number {
    return this.#journalBytes + Math.max(0, this.#idle.size - KEPT_IDLE_FEEDS) * FEED_BYTES;
  }

  /** Forgets the older half of the changes, or of the idle feeds if those take more. */
  release(): void {
    if (this.usedBytes > 2 * this.#journalBytes) {
      for (const feed of [...this.#idle].slice(0, (this.#idle.size - KEPT_IDLE_FEEDS + 1) >>> 1)) this.#close(feed);
      return;
    }
    this.#journalBytes = 0;
    for (const { journal } of this.#feeds.values()) {
      journal.release();
      this.#journalBytes += journal.usedBytes;
    }
  }

  /** Calls `changed` after each step in which the next page may have changed. Errors: as `page`. */
  watch(prefix: string, changed: () => void): () => void {
    const feed = this.#open(prefix);
    feed.listeners.add(changed);
    this.#idle.delete(feed);
    return () => {
      if (feed.listeners.delete(changed) && feed.listeners.size === 0) this.#idle.add(feed);
    };
  }

  /** The page after a cursor, or the first one. Errors: BAD_ARGUMENT, BAD_CURSOR, TOO_MANY_SUBSCRIPTIONS. */
  *page(prefix: string, text = ''): Steps<ChangePage> {
    const { replica, guard } = this.#access;
    const given = readCursor(prefix, text);
    // The index of keys lacks those of a large frame until it is merged.
    while (replica.overlay !== undefined) yield LATER;
    guard.checkReadable();
    const feed = this.#open(prefix);
    const { journal } = feed;
    this.#scan();
    const from = given === undefined ? 'reset' : positionOf(replica, journal, given);
    if (from === 'lagging') {
      // The missing writes may concern other keys, so the next step wakes the reader in any case.
      this.#changed.add(feed);
      return { changes: [], cursor: text, reset: false, more: true };
    }
    const reset = from === 'reset';
    const complete = writeToken(replica.vv, replica.actors, replica.past);
    const [present, { end }] = [{ complete, time: this.#now() }, journal];
    const cursor = reset ? { ...present, seen: complete, positions: new Map(), lastListed: '', liveness: 0 } : given!;
    const start = reset ? end : from;
    const { changes, position, lastListed } =
      cursor.lastListed === undefined
        ? this.#readJournal(feed, start)
        : yield* this.#list(feed, start, cursor.lastListed);
    const more = lastListed !== undefined || position < journal.end;
    const seen = cursor.lastListed === undefined ? complete : writeToken(replica.vv, replica.actors, replica.past);
    const next: FeedCursor = {
      ...(position >= end ? present : cursor),
      seen,
      lastListed,
      positions: withPosition(cursor, journal.id, position, more),
      liveness: this.#livenessAfter(feed, cursor, seen, position >= end),
    };
    feed.hasVolatileReader ||= next.liveness !== 0;
    return { changes, cursor: writeCursor(prefix, next), reset, more };
  }

  /** Within a backlog, the reader may still lack the values since a node went down or returned. */
  #livenessAfter({ volatileKeys }: Feed, cursor: FeedCursor, seen: string, isAtEnd: boolean): number {
    const { replica } = this.#access;
    if (cursor.liveness === 0) return volatileKeys.size === 0 ? 0 : livenessOf(replica, seen);
    return isAtEnd || cursor.liveness === livenessOf(replica, cursor.seen)
      ? livenessOf(replica, seen)
      : cursor.liveness;
  }

  #now(): number {
    return Math.max(0, Math.floor(this.#access.replica.clock.wall));
  }

  *#list(feed: Feed, position: number, after: string): Steps<Progress> {
    const { prefix } = feed;
    const keys = yield* this.#access.replica.keyOrder.page(prefix, checkPage(prefix, { after }).after, PAGE_KEYS);
    const changes = this.#statesOf(feed, keys);
    const isListed = changes.length === keys.length && keys.length < PAGE_KEYS;
    return { changes, position, lastListed: isListed ? undefined : changes.at(-1)?.key };
  }

  #readJournal(feed: Feed, from: number): Progress {
    const entries: (readonly [string, number])[] = [];
    for (const entry of feed.journal.after(from)) if (entries.push(entry) === PAGE_KEYS) break;
    const changes = this.#statesOf(
      feed,
      entries.map(([key]) => key),
    );
    return { changes, position: entries[changes.length - 1]?.[1] ?? from, lastListed: undefined };
  }

  /** The states of the first keys, as far as they fit into a page. */
  #statesOf({ volatileKeys }: Feed, keys: readonly string[]): KeyChange[] {
    const states: KeyChange[] = [];
    let bytes = 0;
    for (const key of keys) {
      const state = this.#access.replica.moment.run(() => stateOf(this.#access, key));
      const size = sizeOf(state);
      if (state.type !== undefined && dataTypeOf(state.type).crdt.dependsOnLiveness === true) volatileKeys.add(key);
      else volatileKeys.delete(key);
      states.push(size > MAX_VALUE_BYTES ? { key, type: state.type as string } : state);
      if ((bytes += size) >= PAGE_BYTES) break;
    }
    return states;
  }

  #open(prefix: string): Feed {
    if (prefix.length > MAX_PREFIX_LENGTH)
      throw new MerganserError(
        'BAD_ARGUMENT',
        `a followed prefix has at most ${MAX_PREFIX_LENGTH} characters; use a shorter one`,
      );
    checkPage(prefix, {});
    const feed = this.#feeds.get(prefix) ?? this.#create(prefix);
    feed.idleSince = undefined;
    this.#idle.delete(feed);
    if (feed.listeners.size === 0) this.#idle.add(feed);
    return feed;
  }

  #create(prefix: string): Feed {
    if (this.#feeds.size >= MAX_FEEDS) {
      const [unused] = this.#idle;
      if (unused === undefined)
        throw new MerganserError(
          'TOO_MANY_SUBSCRIPTIONS',
          `this node already follows ${MAX_FEEDS} prefixes; use shorter ones`,
        );
      this.#close(unused);
    }
    this.#scan();
    const { node, incarnation, vv } = this.#access.replica;
    const id = [hashText(node) >>> 0, incarnation, this.#journals++].map((n) => n.toString(36)).join('_');
    const feed: Feed = {
      prefix,
      // A cursor of the same millisecond may be older than the journal.
      journal: new KeyJournal(id, vv.clone(), this.#now() + 1),
      listeners: new Set(),
      volatileKeys: new Set(),
      hasVolatileReader: false,
      idleSince: undefined,
    };
    this.#feeds.set(prefix, feed);
    this.#countPrefix(prefix, 1);
    return feed;
  }

  #close(feed: Feed): void {
    this.#feeds.delete(feed.prefix);
    for (const feeds of [this.#idle, this.#unsealed]) feeds.delete(feed);
    this.#journalBytes -= feed.journal.usedBytes;
    this.#countPrefix(feed.prefix, -1);
  }

  #countPrefix({ length }: string, change: number): void {
    const count = (this.#prefixLengths.get(length) ?? 0) + change;
    if (count === 0) this.#prefixLengths.delete(length);
    else this.#prefixLengths.set(length, count);
    const { changedKeys } = this.#access.replica;
    if (!this.isInUse) changedKeys.remove(this.#note);
    else if (change > 0) changedKeys.add(this.#note);
  }

  /** @param now milliseconds of a monotonic clock */
  closeUnused(now: number): void {
    if (now - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = now;
    for (const feed of this.#idle) if (now - (feed.idleSince ??= now) >= FEED_RETENTION_MS) this.#close(feed);
  }

  /** Must be called before tombstones are dropped. */
  notify(): void {
    this.#scan();
    const changed = this.#changed;
    if (changed.size === 0) return;
    this.#changed = new Set();
    for (const { listeners } of changed) for (const listener of listeners) listener();
  }

  #scan(): void {
    const { replica } = this.#access;
    if (!this.isInUse) return;
    replica.changedKeys.catchUp();
    if (this.#visibilityVersion !== replica.actors.visibilityVersion) this.#noteVisibility();
    if (this.#unsealed.size === 0) return;
    const vv = replica.vv.clone();
    for (const { journal } of this.#unsealed) {
      this.#journalBytes -= journal.usedBytes;
      journal.checkpoint(vv);
      this.#journalBytes += journal.usedBytes;
    }
    this.#unsealed.clear();
  }

  #noteVisibility(): void {
    this.#visibilityVersion = this.#access.replica.actors.visibilityVersion;
    for (const feed of this.#feeds.values()) {
      if (feed.hasVolatileReader) this.#changed.add(feed);
      for (const key of feed.volatileKeys) this.#noteKey(feed, key, true);
    }
  }

  readonly #note = (cell: number): void => {
    const { cells } = this.#access.replica;
    if (cells.hasFlag(cell, INTERNAL)) return;
    const key = cells.name(cell);
    for (const length of this.#prefixLengths.keys()) {
      const feed = length <= key.length ? this.#feeds.get(key.slice(0, length)) : undefined;
      if (feed !== undefined) this.#noteKey(feed, key, cells.hasFlag(cell, EXPIRED));
    }
  };

  /** @param isExpiry whether time, and not a write, may have caused the change */
  #noteKey(feed: Feed, key: string, isExpiry: boolean): void {
    const { journal } = feed;
    this.#journalBytes -= journal.usedBytes;
    journal.note(key);
    this.#journalBytes += journal.usedBytes;
    if (isExpiry) journal.noteExpiry(this.#now() + EXPIRY_MARGIN_MS);
    this.#changed.add(feed);
    this.#unsealed.add(feed);
  }
}

/** About the encoded size. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 2;
  if (typeof value !== 'object' || value === null) return 8;
  let bytes = 2;
  if (Array.isArray(value)) for (const item of value) bytes += sizeOf(item);
  else for (const [name, field] of Object.entries(value)) bytes += name.length + sizeOf(field);
  return bytes;
}
