/**
 * Consumer group of a stream: its consumers share the entries. An entry that was delivered to one of them is *pending*
 * until it is acknowledged. If its consumer fails, another one can take it over.
 *
 * The state of a group is stored in cells of the stream, so every region knows it. Their names follow. N is the length
 * of GROUP, and SORT-KEY the sortable form of an entry's identifier (crdt/containers/stream-id.ts):
 *
 *   ~g GROUP                which entries were delivered
 *   ~p N : GROUP SORT-KEY   a pending entry: its consumer, the time of its last delivery, and the number of deliveries
 *   ~c N : GROUP NAME       a consumer: when it last asked for entries, and when it last received some
 *
 * The cells of a stream are sorted by name, and a cell's *rank* is its position in that order. The base class provides
 * `countBefore` (the rank of a name), `rangeOf` (the ranks of all names with a prefix), and `cellsIn` and `nameAt`
 * (lookups by rank). Each cell holds a register, and `valuesOf` returns all of its concurrent values.
 *
 * No entry is lost, because a group remembers the last delivered entry of each writing node, not only the largest
 * identifier. Example: the group has delivered 20-0 from `us`, and then 15-0 arrives from `eu`. The group's position
 * for `eu` does not cover this *late* entry, so it is still delivered.
 *
 * If two regions read at the same time, both may deliver the same entry, and each writes a progress record. `progress`
 * merges these concurrent records.
 *
 * Cost: a read looks at the entries since the last read, and not at older ones: a bookmark (indexes/order-tree.ts)
 * remembers where they begin.
 */
import { checkFinite, checkWhole, describeValue } from '../../../base/argument.js';
import { checkElement } from '../../../base/element.js';
import { MerganserError } from '../../../base/error.js';
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { copyForCaller, type LazyValue, toStorable, type Value } from '../../../base/value.js';
import * as registers from '../../../crdt/register/register.js';
import { FIRST_ID, idOfSortKey, LAST_ID, sortKeyOf, laterOf } from '../../../crdt/containers/stream-id.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import type { Bookmark } from '../../replica/indexes/order-tree.js';
import { writeCursor } from '../../replica/tokens/log-cursor.js';
import { type Progress, progressOf, type StoredProgress, toRecord } from './group-progress.js';
import { checkId, isNewEntry, type ReserveRoom, StreamCells, type StreamEntry } from './stream-cells.js';
import { putItem } from '../../writes/elements/element-writes.js';
import { SMALL_ELEMENT_BYTES } from '../../../base/limits.js';
import { temporaryUtf8 } from '../../../base/temporary-utf8.js';
import { PendingIndex, type PendingSource } from './pending-index.js';
import type { Listing } from './listing.js';

/** An entry that was delivered and not acknowledged. */
export interface PendingEntry {
  readonly id: string;
  readonly consumer: string;
  /** Milliseconds since 1970. */
  readonly deliveredAt: number;
  readonly deliveries: number;
}

/** Selects pending entries. `from` and `to` are identifiers, and are included. */
interface PendingConditions {
  readonly from?: string;
  readonly to?: string;
  readonly consumer?: string | undefined;
  readonly isWanted?: (entry: PendingEntry) => boolean;
}

export interface Consumer {
  readonly name: string;
  /** When the consumer last tried to read, in milliseconds since 1970. */
  readonly seenAt: number;
  /** When the consumer last received entries; undefined if it never has. */
  readonly activeAt: number | undefined;
}

/** The form in which a `Consumer` is stored. */
type StoredConsumer = readonly [seenAt: number, activeAt: number | null];

/** The form in which a `PendingEntry` is stored. Its identifier is part of the name of its cell. */
type StoredPending = readonly [consumer: string, deliveredAt: number, deliveries: number];

/** The subject of error messages about the name of a consumer. */
const CONSUMER_LABEL = 'the name of a consumer';

/** The prefix of the names of the cells with the progress of groups. */
export const GROUPS = '~g';
/** The prefix of the names of the cells with the consumers of all groups. */
export const CONSUMERS = '~c';

/** The encoded cursor of a group that has delivered nothing. */
const EMPTY_CURSOR = '';
/** Makes `countBefore` also count the cell with exactly the given name. */
const INCLUSIVE = true;
/** A group with more pending entries gets an index of them by consumer. */
const FEW_PENDING = 32;

export class StreamGroup<T = unknown> extends StreamCells {
  readonly name: string;

  /** Errors: BAD_ARGUMENT, KEY_TOO_LONG. */
  constructor(access: Access, key: string, name: string) {
    super(access, key);
    this.name = checkElement(name, 'the name of a group');
  }

  /**
   * Creates the group, or moves it: the next entries to deliver are those after this identifier, by default all.
   * Pending entries stay pending.
   * @param read for Redis clients: the number of entries that count as read
   */
  startAfter(id: string = FIRST_ID, read?: number): void {
    const time = this.access.replica.clock.next();
    const start = checkId(id);
    if (read !== undefined) checkWhole('read', read, 0);
    const since = Math.max(time, ...this.#records().map(([previousSince]) => previousSince + 1));
    const record = toRecord({ since, movedAt: time, start, read }, start, EMPTY_CURSOR);
    putItem(this.elements, this.#groupCellName(), record, time);
  }

  /** Whether the group exists. */
  exists(options?: NoOptions): boolean {
    refuseOptions(options);
    return this.isLive(this.elementCell(this.#groupCellName()));
  }

  /** Number of pending entries. */
  override size(options?: NoOptions): number {
    refuseOptions(options);
    const [from, to] = this.rangeOf(this.#pendingPrefix());
    return to - from;
  }

  /** Removes the group, its consumers and pending entries. The entries of the stream stay. */
  override clear(options?: NoOptions): void {
    refuseOptions(options);
    this.removeRange(this.rangeOf(this.#pendingPrefix()));
    this.removeRange(this.rangeOf(this.#consumerPrefix()));
    this.removeCell(this.#groupCellName());
  }

  /**
   * Delivers up to `limit` entries, the oldest first, that no consumer of the group has received. They are pending
   * until `acknowledge`. Errors: BAD_ARGUMENT if the group does not exist.
   */
  read(consumer: string, limit = 1, options?: NoOptions): StreamEntry<T>[] {
    refuseOptions(options);
    checkWhole('limit', limit, 0);
    this.noteConsumer(consumer);
    return this.deliver(consumer, limit).map(({ id, value }) => ({ id, value: copyForCaller(value) as T }));
  }

  /**
   * Like `read`. If memory runs out after some entries were marked as delivered, returns these instead of the error.
   * @param needsAck whether the entries become pending until they are acknowledged
   * @param reserve called before each entry is delivered; returns false to end the read
   * @internal
   */
  deliver(
    consumer: string,
    limit: number,
    needsAck = true,
    reserve?: ReserveRoom,
    staysEncoded = false,
  ): StreamEntry<LazyValue>[] {
    const entries: StreamEntry<LazyValue>[] = [];
    checkWhole('limit', limit, 0);
    try {
      while (entries.length < limit) {
        const { batch, isAtEnd } = this.#deliverBatch(
          consumer,
          limit - entries.length,
          needsAck,
          reserve,
          staysEncoded,
        );
        entries.push(...batch);
        if (isAtEnd) break;
      }
    } catch (error) {
      if (entries.length === 0 || !(error instanceof MerganserError)) throw error;
    }
    return entries;
  }

  /** Confirms that an entry was processed. Returns false if it was not pending. */
  acknowledge(id: string, options?: NoOptions): boolean {
    refuseOptions(options);
    const cell = this.elementCell(this.#pendingCellName(id));
    if (cell === NO_CELL || !this.isLive(cell)) return false;
    this.removeElement(cell);
    return true;
  }

  /** The entries that were delivered and not acknowledged, in the order of their identifiers. */
  pending(options?: NoOptions): PendingEntry[] {
    refuseOptions(options);
    return this.listPending().toArray();
  }

  /** @internal */
  listPending(): Listing<PendingEntry> {
    return this.listCells(this.#pendingCells(), (cell) => this.#pendingIn(cell));
  }

  /** @internal The first `limit` pending entries that fulfil all conditions. Cost: reads none after the last of them. */
  listFirstPending(limit: number, conditions: PendingConditions): PendingEntry[] {
    const { from = FIRST_ID, to = LAST_ID, consumer, isWanted } = conditions;
    const [firstName, lastName] = [this.#pendingCellName(from), this.#pendingCellName(to)];
    const usesIndex = consumer !== undefined && this.size() > FEW_PENDING;
    const tree = usesIndex ? this.#pendingIndex.entriesOf(this.#pendingSource, consumer) : this.sortedIndex();
    const found: PendingEntry[] = [];
    if (tree === undefined || limit === 0) return found;
    const first = tree.countNamesBefore(temporaryUtf8(firstName), /* orEqual */ false);
    tree.range(first, tree.countNamesBefore(temporaryUtf8(lastName), INCLUSIVE), (cell) => {
      const entry = this.#pendingIn(cell);
      if (entry !== undefined && entry.consumer === (consumer ?? entry.consumer) && isWanted?.(entry) !== false)
        found.push(entry);
      return found.length < limit;
    });
    return found;
  }

  /** @internal The number of pending entries of each consumer that has some. */
  countPending(): Map<string, number> {
    if (this.size() > FEW_PENDING) return this.#pendingIndex.counts(this.#pendingSource);
    const counts = new Map<string, number>();
    for (const { consumer } of this.listPending()) counts.set(consumer, (counts.get(consumer) ?? 0) + 1);
    return counts;
  }

  /** The smallest and the largest identifier of the pending entries; undefined if there are none. */
  pendingBounds(): readonly [first: string, last: string] | undefined {
    const [from, to] = this.rangeOf(this.#pendingPrefix());
    const idAt = (rank: number): string =>
      idOfSortKey((this.nameAt(rank) as string).slice(this.#pendingPrefix().length));
    return from === to ? undefined : [idAt(from), idAt(to - 1)];
  }

  /** The delivery state of the entry `id`; undefined if the entry is not pending. */
  pendingEntry(id: string, options?: NoOptions): PendingEntry | undefined {
    refuseOptions(options);
    const value = this.valueIn(this.elementCell(this.#pendingCellName(id)));
    return this.#decodePending(sortKeyOf(id), copyForCaller(value));
  }

  /**
   * Makes an entry pending for a consumer, even if it was pending for another consumer.
   * @param deliveredAt milliseconds since 1970; now by default
   * @param deliveries how often the entry was delivered
   */
  assign(id: string, consumer: string, deliveredAt: number = this.access.replica.clock.wall, deliveries = 1): void {
    const name = this.#pendingCellName(id);
    checkElement(consumer, CONSUMER_LABEL);
    checkFinite('deliveredAt', deliveredAt);
    const record = [consumer, deliveredAt, checkWhole('deliveries', deliveries, 0)];
    putItem(this.elements, name, consumer.length > SMALL_ELEMENT_BYTES ? toStorable(record) : record);
  }

  /** The consumers, by name. */
  consumers(options?: NoOptions): Consumer[] {
    refuseOptions(options);
    return this.listConsumers().toArray();
  }

  /** @internal */
  listConsumers(): Listing<Consumer> {
    const { cells } = this.access.replica;
    return this.listCells(this.cellsIn(...this.rangeOf(this.#consumerPrefix())), (cell) => {
      const [seenAt, activeAt] = copyForCaller(this.valueIn(cell)) as StoredConsumer;
      return { name: cells.name(cell).slice(this.#consumerPrefix().length), seenAt, activeAt: activeAt ?? undefined };
    });
  }

  countConsumers(): number {
    const [from, to] = this.rangeOf(this.#consumerPrefix());
    return to - from;
  }

  hasConsumer(name: string): boolean {
    return this.valuesOf(this.#consumerCellName(name)).length > 0;
  }

  /** Sets the `seenAt` of a consumer to now, and creates the consumer if necessary. Returns whether it is new. */
  noteConsumer(name: string, options?: NoOptions): boolean {
    refuseOptions(options);
    this.#requireProgress();
    const [known] = this.valuesOf(this.#consumerCellName(name)) as unknown as readonly StoredConsumer[];
    const activeAt = known?.[1] ?? undefined;
    this.setConsumer(name, this.access.replica.clock.wall, activeAt);
    return known === undefined;
  }

  /** Adds a consumer with the times that `consumers` returns, or changes them. Errors: BAD_ARGUMENT. */
  setConsumer(name: string, seenAt: number, activeAt?: number): void {
    const cellName = this.#consumerCellName(name);
    checkFinite('seenAt', seenAt);
    if (activeAt !== undefined) checkFinite('activeAt', activeAt);
    putItem(this.elements, cellName, [seenAt, activeAt ?? null]);
  }

  /** @internal Removes a consumer and its pending entries. Returns the number of these entries. */
  deleteConsumer(name: string): number {
    const pending = this.listFirstPending(Number.POSITIVE_INFINITY, { consumer: name });
    this.removeCell(this.#consumerCellName(name));
    for (const { id } of pending) this.acknowledge(id);
    return pending.length;
  }

  /** Which entries were delivered; undefined if the group does not exist. */
  progress(options?: NoOptions): Progress | undefined {
    refuseOptions(options);
    return progressOf(this.#records(), this.key, this.access.replica.actors);
  }

  /**
   * The identifiers of the *late* entries: undelivered entries that sort at or before the largest delivered identifier,
   * because they arrived from another region after the group had read past them.
   * @internal
   */
  late(): string[] {
    const { movedAt, start, last, delivered } = this.#requireProgress();
    const { cells, slots } = this.access.replica;
    const end = this.countBefore(sortKeyOf(last), INCLUSIVE);
    const examined = this.#bookmark(movedAt)?.rank ?? 0;
    const from = Math.max(examined, this.countBefore(sortKeyOf(start), INCLUSIVE));
    if (from >= end) return [];
    const idIfLate = (cell: number): string | undefined =>
      this.isLive(cell) && isNewEntry(slots, cells.head(cell), delivered.covered)
        ? idOfSortKey(cells.name(cell))
        : undefined;
    return this.listCells(this.cellsIn(from, end), idIfLate).toArray();
  }

  /** @internal The largest identifier up to which all entries were delivered. */
  settled(): string {
    const { start, last } = this.#requireProgress();
    const [late] = this.late();
    if (late === undefined) return last;
    // Delivery is complete up to the entry before the first late one.
    const before = this.nameAt(this.countBefore(sortKeyOf(late)) - 1);
    return before === undefined ? start : laterOf(start, idOfSortKey(before));
  }

  /**
   * The stored progress of the group: one record, or several after concurrent writes, or none if the group is absent.
   */
  #records(): readonly StoredProgress[] {
    return this.valuesOf(this.#groupCellName()) as unknown as readonly StoredProgress[];
  }

  #groupCellName(): string {
    return `${GROUPS}${this.name}`;
  }

  #pendingPrefix(): string {
    return `~p${this.name.length}:${this.name}`;
  }

  #consumerPrefix(): string {
    return `${CONSUMERS}${this.name.length}:${this.name}`;
  }

  #pendingCellName(id: string): string {
    return `${this.#pendingPrefix()}${sortKeyOf(checkId(id))}`;
  }

  #consumerCellName(name: string): string {
    return `${this.#consumerPrefix()}${checkElement(name, CONSUMER_LABEL)}`;
  }

  #pendingCells(): ArrayLike<number> {
    return this.cellsIn(...this.rangeOf(this.#pendingPrefix()));
  }

  get #pendingIndex(): PendingIndex {
    return this.access.replica.parts.of(PendingIndex);
  }

  get #pendingSource(): PendingSource {
    const { cells, slots } = this.access.replica;
    return {
      stream: this.mergedContainer(),
      name: this.name,
      prefix: this.#pendingPrefix(),
      cells: () => this.#pendingCells(),
      // Unlike `valueIn`, `valueOnce` does not displace the cache of recently used values.
      consumerOf: (cell) =>
        (copyForCaller(registers.valueOnce(slots, cells.head(cell))) as unknown as StoredPending)[0],
    };
  }

  #pendingIn(cell: number): PendingEntry | undefined {
    const sortKey = this.access.replica.cells.name(cell).slice(this.#pendingPrefix().length);
    return this.#decodePending(sortKey, copyForCaller(this.valueIn(cell)));
  }

  #decodePending(sortKey: string, value: Value | undefined): PendingEntry | undefined {
    if (value === undefined) return undefined;
    const [consumer, deliveredAt, deliveries] = value as unknown as StoredPending;
    return { id: idOfSortKey(sortKey), consumer, deliveredAt, deliveries };
  }

  /**
   * Holds the rank at which this node's next read begins; undefined if the stream is empty. The index moves the
   * bookmark back when a late entry is inserted before it, and resets it to 0 when `movedAt` changes. The bookmark is
   * removed with the cell of the group.
   */
  #bookmark(movedAt: number): Bookmark | undefined {
    return this.sortedIndex()?.bookmark(this.elementCell(this.#groupCellName()), movedAt);
  }

  /** Errors: BAD_ARGUMENT if the group does not exist. */
  #requireProgress(): Progress {
    const progress = this.progress();
    if (progress !== undefined) return progress;
    const remedy = 'create it with startAfter()';
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${describeValue(this.key)} has no group ${describeValue(this.name)}; ${remedy}`,
    );
  }

  /**
   * A portion of a read: examines a limited number of entries after the bookmark, and delivers up to `limit` new ones.
   * `isAtEnd` is true if no entry is left, or if `reserve` has refused the next entry.
   */
  #deliverBatch(
    consumer: string,
    limit: number,
    needsAck: boolean,
    reserve: ReserveRoom | undefined,
    staysEncoded: boolean,
  ): { readonly batch: readonly StreamEntry<LazyValue>[]; readonly isAtEnd: boolean } {
    const progress = this.#requireProgress();
    const { movedAt, start, delivered } = progress;
    const { actors, clock } = this.access.replica;
    const bookmark = this.#bookmark(movedAt);
    if (bookmark === undefined) return { batch: [], isAtEnd: true };
    // `nextEntries` raises `delivered.covered` in place, so the cursor that is written below includes the new entries.
    const received = { start, covered: delivered.covered };
    const { entries: batch, rank, isAtEnd } = this.nextEntries(bookmark, received, limit, reserve, staysEncoded);
    const newest = batch.at(-1);
    if (newest !== undefined) {
      const deliveredAt = clock.wall;
      const last = laterOf(newest.id, progress.last);
      const cursor = writeCursor(delivered, this.key, actors);
      // Check the memory once for all these writes, so that a full node refuses either all of them or none.
      this.access.guard.withCheckedMemory(() => {
        // The progress is written last. If an earlier write fails, the entries are delivered again.
        if (needsAck) for (const { id } of batch) this.assign(id, consumer, deliveredAt);
        this.setConsumer(consumer, deliveredAt, deliveredAt);
        putItem(this.elements, this.#groupCellName(), toRecord(progress, last, cursor));
      });
    }
    // A rollback restores the progress, but not the bookmark, which is not in a cell. So rewind the bookmark
    // explicitly.
    if (this.access.guard.isInTransaction) this.access.replica.onRollback.push(() => (bookmark.rank = 0));
    bookmark.rank = rank;
    return { batch, isAtEnd };
  }
}
