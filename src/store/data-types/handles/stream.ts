/**
 * Stream: entries in the order of their identifiers, which the stream generates (crdt/containers/stream.ts). Readers follow
 * a cursor (stream-pages.ts), or share the entries as a group (stream-group.ts).
 *
 * An identifier is a time and a sequence number, such as `1700000000000-5`. Each entry is a cell, named by the *sort
 * key* of its identifier: a spelling that sorts correctly as text. The cells of groups and consumers sort after all
 * entries. The base class provides:
 *
 *   `cellsIn(from, to)`   the cells at these positions of the sort order
 *   `rangeOf(prefix)`     the positions of the cells whose names have this prefix
 *   `trace`               a stored summary of the removed entries, which prevents the reuse of their identifiers
 *   `largestId`           the largest identifier so far, even if its entry was removed
 */
import { checkBoolean, checkWhole, describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { checkKnown, NO_OPTIONS, type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { copyForCaller, type LazyValue, toStorable } from '../../../base/value.js';
import { idOfSortKey, sortKeyOf, laterOf } from '../../../crdt/containers/stream-id.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { CONSUMERS, GROUPS, StreamGroup } from './stream-group.js';
import { type StreamPage, StreamPages } from './stream-pages.js';
import { StreamReader } from './stream-reader.js';
import { checkId, StreamCells, type StreamEntry } from './stream-cells.js';
import { addEntry, removeOldest, type Trace } from '../../writes/elements/stream-entries.js';
import type { Listing } from './listing.js';
import { PAGE_BYTES } from './log.js';

export interface AddOptions {
  /** The identifier of the entry, larger than all before; by default a new one that no other region chooses. */
  readonly id?: string | undefined;
}

export class Stream<T = unknown> extends StreamCells {
  /** Adds an entry. Errors: BAD_VALUE, VALUE_TOO_LARGE, TYPE_CONFLICT, KEY_IN_IMPORT; then nothing has changed. */
  append(value: T, options?: ExpiryOptions): void {
    if (options === undefined) this.add(value);
    else this.expiring(options, () => this.add(value));
  }

  /**
   * Adds an entry, and returns its identifier. Errors: as `append`, BAD_ARGUMENT for an identifier that is not larger
   * than all before.
   */
  add(value: T, options: AddOptions = NO_OPTIONS): string {
    const { id } = checkKnown(options, { id: true });
    const storable = toStorable(value);
    const { elements } = this;
    if (!addEntry(elements, storable, id === undefined ? id : checkId(id)))
      throw new MerganserError(
        'BAD_ARGUMENT',
        `${describeValue(this.key)} already has the identifier ${this.largestId}`,
      );
    return idOfSortKey(this.access.replica.cells.name(elements.cell));
  }

  /** The value of an entry, deeply frozen; undefined if it does not exist. */
  get(id: string, options?: NoOptions): T | undefined {
    refuseOptions(options);
    return copyForCaller(this.lazyGet(id)) as T | undefined;
  }

  /** @internal */
  lazyGet(id: string): LazyValue | undefined {
    return this.valueIn(this.elementCell(sortKeyOf(checkId(id))));
  }

  /** The newest `n` entries, the newest last. */
  last(n = 10, options?: NoOptions): StreamEntry<T>[] {
    refuseOptions(options);
    return this.listLast(n)
      .toArray()
      .map(decoded<T>);
  }

  /** @internal */
  listLast(n: number): Listing<StreamEntry<LazyValue>> {
    const size = this.entryCount;
    return this.listRange(Math.max(0, size - checkWhole('n', n, 0)), size);
  }

  /**
   * The entries that a reader has not received, however late they have arrived. Pass the cursor of each result to the next
   * call. The first call takes none, or the identifier after which to begin. Errors: BAD_CURSOR.
   */
  since(cursor?: string, options?: NoOptions): StreamPage<T> {
    refuseOptions(options);
    const page = this.lazySince(cursor, Number.POSITIVE_INFINITY);
    return { ...page, entries: page.entries.map(decoded<T>) };
  }

  /** @internal */
  lazySince(cursor?: string, maxBytes: number = PAGE_BYTES): StreamPage<LazyValue> {
    return new StreamPages(this.access, this.key).page(cursor, maxBytes);
  }

  /** Number of entries. */
  override size(options?: NoOptions): number {
    refuseOptions(options);
    return this.entryCount;
  }

  /** Removes an entry, if it exists. */
  delete(id: string, options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.elementCell(sortKeyOf(checkId(id)));
    if (cell === NO_CELL || !this.isLive(cell)) return;
    // Update the trace (the summary of removed entries) first, while `largestId` still includes this entry.
    const { deleted, removed } = this.trace;
    this.writeTrace({ last: this.largestId, deleted: laterOf(id, deleted), removed: removed + 1 });
    this.removeElement(cell);
  }

  /** Removes the oldest entries until `n` are left. */
  trim(n: number, options?: NoOptions): void {
    refuseOptions(options);
    removeOldest(this.elements, this.entryCount - checkWhole('n', n, 0));
  }

  /** Consumers that share the entries: each entry is delivered to one of them. */
  group(name: string, options?: NoOptions): StreamGroup<T> {
    refuseOptions(options);
    return new StreamGroup<T>(this.access, this.key, name);
  }

  // For Redis clients, and for exports.

  /** A reader that receives every entry after an identifier. */
  readAfter(id: string): StreamReader {
    return new StreamReader(this.access, this.key, checkId(id));
  }

  /** The largest identifier so far, the largest deleted one, and the number of removed entries. */
  history(): Trace {
    return { ...this.trace, last: this.largestId };
  }

  /** Replaces the three values that `history` returns. */
  setHistory(last: string, deleted: string, removed: number): void {
    this.writeTrace({ last: checkId(last), deleted: checkId(deleted), removed: checkWhole('removed', removed, 0) });
  }

  /** The names of the consumer groups, in order. */
  groups(options?: NoOptions): string[] {
    refuseOptions(options);
    const { cells } = this.access.replica;
    return Array.from(this.cellsIn(...this.rangeOf(GROUPS)), (cell) => cells.name(cell).slice(GROUPS.length));
  }

  /** Number of consumers in all groups. */
  countConsumers(): number {
    const [from, to] = this.rangeOf(CONSUMERS);
    return to - from;
  }

  /** Number of entries before `id`. With `orEqual`, the entry `id` counts too. */
  rankOf(id: string, orEqual: boolean): number {
    return this.countBefore(sortKeyOf(checkId(id)), checkBoolean('orEqual', orEqual));
  }

  /** @internal The entries with indexes in [from, to). */
  listRange(from: number, to: number): Listing<StreamEntry<LazyValue>> {
    const { cells } = this.access.replica;
    return this.listCells(this.cellsIn(from, Math.min(to, this.entryCount)), (cell) => {
      const value = this.valueIn(cell);
      return value === undefined ? undefined : { id: idOfSortKey(cells.name(cell)), value };
    });
  }
}

function decoded<T>({ id, value }: StreamEntry<LazyValue>): StreamEntry<T> {
  return { id, value: copyForCaller(value) as T };
}
