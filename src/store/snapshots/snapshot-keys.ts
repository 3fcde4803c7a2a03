/**
 * Lists the keys of a snapshot (snapshot-view.ts) without a copy of all names. They are the present keys that have not
 * changed since the snapshot was taken, plus the changed keys that existed then.
 *
 * Example: a snapshot is taken with the keys `a` and `b`. Then `b` is deleted, and `c` is created. Of the present keys
 * `a` and `c`, only `a` is unchanged. Of the changed keys `b` and `c`, only `b` existed. So the list is `a`, `b`.
 *
 * Several listings of one snapshot can take turns, and a caller can abandon one at any pause. Invariant: at every
 * pause, each key in `#changed` that existed in the snapshot is also in `#changedThatExisted`.
 *
 * Cost: a cell for each changed key that existed.
 */
import { fromUtf8, utf8 } from '../../base/text.js';
import { compareBytes } from '../../base/byte-array.js';
import { MAX_CELLS } from '../../base/limits.js';
import { LATER, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { NO_SLOT } from '../../crdt/slots.js';
import type { SnapshotImages } from './snapshot-images.js';
import { Cells, INTERNAL, LIVE, NO_CELL, NO_PARENT } from '../cells.js';
import { KeyOrder } from '../indexes/key-order.js';
import { OrderTrees } from '../indexes/order-tree.js';
import type { Replica } from '../replica.js';

/** Keys that a listing reads at once. */
const PAGE_KEYS = 1000;
/** Approximate memory for noting that a key has changed. */
const CHANGED_KEY_BYTES = 40;

/** Some keys in order, and where the listing continues: after the name `next`, or nowhere. */
interface Page {
  readonly keys: readonly string[];
  readonly next: string | undefined;
}

export class SnapshotKeys {
  readonly #present: Replica;
  readonly #images: SnapshotImages;
  readonly #existsInCopy: (key: string) => Steps<boolean>;
  /** The cells of the keys that have changed since the snapshot was taken. */
  readonly #changed = new Set<number>();
  /** Changed cells whose keys may not be in `#changed` yet. */
  readonly #pending: number[] = [];
  #changedNames: SortedNames | undefined;

  /**
   * @param images the states from before the changes
   * @param existsInCopy whether a key exists in the snapshot; slow, because it copies the key
   */
  constructor(present: Replica, images: SnapshotImages, existsInCopy: (key: string) => Steps<boolean>) {
    this.#present = present;
    this.#images = images;
    this.#existsInCopy = existsInCopy;
    // Another key may reuse the number of the cell.
    images.onDrop = (cell) => this.#changed.delete(cell);
    images.onClose = () => {
      this.#changed.clear();
      this.#pending.length = 0;
      this.#changedNames = undefined;
    };
  }

  /** Up to `limit` keys with a prefix, in order, after the key `after`. Errors: SNAPSHOT_CLOSED. */
  *page(prefix: string, after: string, limit: number): Steps<string[]> {
    const keys: string[] = [];
    let next: string | undefined = after;
    while (next !== undefined && keys.length < limit) {
      const page: Page = yield* this.#shortPage(prefix, next, Math.min(limit - keys.length, PAGE_KEYS));
      for (const key of page.keys) keys.push(key);
      next = page.next;
    }
    return keys;
  }

  /** Merges up to `size` of the present keys with as many of the changed ones. */
  *#shortPage(prefix: string, after: string, size: number): Steps<Page> {
    this.#images.checkOpen();
    // Frames that have arrived must be merged first.
    while (this.#present.overlay !== undefined) yield LATER;
    const { cells, keyOrder } = this.#present;
    const { lookupVersion } = cells;
    const present = yield* keyOrder.page(prefix, after, size);
    yield* this.noteChanges();
    // A key that was created after the snapshot leaves no trace of a change if its cell was dropped during the pauses.
    const mayHaveDropped = cells.lookupVersion !== lookupVersion;
    const isOld = (name: string): boolean => !mayHaveDropped || cells.cellsOfKey(name).some((c) => this.#wasLive(c));
    // Before the next pause, in which another listing can find further changes.
    const unchanged = present.filter((name) => !this.hasChanged(name) && isOld(name));
    const existed = yield* this.#changedThatExisted.page(prefix, after, size);
    // A list whose page is full may have more names. So the result is complete only up to `end`, the earliest name at
    // which a full page ends.
    const fullPages = [present, existed].filter((names) => names.length >= size);
    const [end] = fullPages.map((names) => utf8(names.at(-1) as string)).sort(compareBytes);
    const merged = sortedUpTo([...unchanged, ...existed], end);
    const keys = merged.slice(0, size);
    // Together, two lists can exceed the size although neither page is full.
    if (merged.length > size) return { keys, next: keys.at(-1) };
    return { keys, next: end === undefined ? undefined : fromUtf8(end) };
  }

  /** The keys with a prefix that existed, and have changed since. */
  *changedKeys(prefix: string): Steps<string[]> {
    yield* this.noteChanges();
    return yield* this.#changedThatExisted.page(prefix, '', Number.POSITIVE_INFINITY);
  }

  /** Whether the key has changed, as far as `noteChanges` has found. Errors: SNAPSHOT_CLOSED. */
  hasChanged(key: string): boolean {
    this.#images.checkOpen();
    return this.#present.cells.cellsOfKey(key).some((cell) => this.#changed.has(cell));
  }

  get changeCount(): number {
    return this.#changed.size;
  }

  /** Finds the keys that have changed since the last call. Errors: SNAPSHOT_CLOSED. */
  *noteChanges(): Steps<void> {
    const { cells } = this.#present;
    for (const cell of this.#images.takeChanged()) this.#pending.push(cell);
    for (let i = 1; this.#pending.length > 0; i++) {
      // A cell stays pending until its key is noted, so that another listing finds it during a pause.
      const cell = this.#pending.at(-1) as number;
      const keyCell = cells.exists(cell) ? this.#present.keyOf(cell) : NO_CELL;
      if (keyCell === NO_CELL || this.#changed.has(keyCell) || cells.hasFlag(keyCell, INTERNAL)) this.#pending.pop();
      else yield* this.#noteKey(keyCell);
      if (i % ITEMS_PER_STEP === 0) yield;
    }
    this.#images.checkOpen();
  }

  /** Records that a key has changed, and whether it existed in the snapshot. */
  *#noteKey(keyCell: number): Steps<void> {
    const { cells } = this.#present;
    const key = cells.name(keyCell);
    // The name can belong to other types as well.
    const cellsOfKey = cells.cellsOfKey(key);
    const needsCopy = cellsOfKey.some((cell) => this.#dependsOnTime(cell));
    const hasExisted = needsCopy ? yield* this.#existsInCopy(key) : cellsOfKey.some((cell) => this.#wasLive(cell));
    this.#images.keptBytes += CHANGED_KEY_BYTES;
    if (hasExisted) this.#changedThatExisted.add(utf8(key));
    // The cell may have been dropped while the key was copied.
    if (!needsCopy || (cells.exists(keyCell) && cells.name(keyCell) === key)) this.#changed.add(keyCell);
  }

  /** Created at its first use, because most snapshots are never listed. */
  get #changedThatExisted(): SortedNames {
    return (this.#changedNames ??= new SortedNames());
  }

  /** Whether the key can expire, or depends on the nodes that were up, so that its state alone does not tell. */
  #dependsOnTime(cell: number): boolean {
    const { expiry, dependsOnLiveness } = this.#present.type(cell);
    return expiry !== undefined || dependsOnLiveness === true;
  }

  /** Whether the cell, or one below it, had a value. */
  #wasLive(cell: number): boolean {
    const replica = this.#present;
    if (replica.isContainer(cell))
      return replica.containers.children(cell).some((child: number) => this.#wasLive(child));
    const { slots, head } = this.#images.stateOf(cell);
    return head !== NO_SLOT && replica.type(cell).isLive(slots, head);
  }
}

/** All cells of `SortedNames` have the same type. */
const ANY_TAG = 1;

/** A set of names in the order of their bytes. It uses a cell table of its own, to reuse the index of keys. */
class SortedNames {
  /** In ordinary memory, which V8 counts, so that the memory limit sees it. */
  readonly #cells = new Cells(MAX_CELLS, ArrayBuffer);
  readonly #order = new KeyOrder(this.#cells, new OrderTrees(this.#cells));

  add(name: Uint8Array): void {
    const length = this.#cells.encodeBytes(name, NO_PARENT);
    if (this.#cells.find(ANY_TAG, length, NO_PARENT) !== NO_CELL) return;
    this.#order.noteChange(this.#cells.create(ANY_TAG, length, NO_PARENT, LIVE));
  }

  page(prefix: string, after: string, limit: number): Steps<string[]> {
    return this.#order.page(prefix, after, limit);
  }
}

/** Sorts names by their bytes, without duplicates and without those after `end`. */
function sortedUpTo(names: readonly string[], end: Uint8Array | undefined): string[] {
  return [...new Set(names)]
    .map((name) => ({ name, bytes: utf8(name) }))
    .filter(({ bytes }) => end === undefined || compareBytes(bytes, end) <= 0)
    .sort((a, b) => compareBytes(a.bytes, b.bytes))
    .map(({ name }) => name);
}
