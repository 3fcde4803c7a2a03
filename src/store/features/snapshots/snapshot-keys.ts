/**
 * Lists the keys of a snapshot (snapshot-view.ts) without a copy of all names. They are the present keys that have not
 * changed since the snapshot was taken, plus the changed keys that existed then.
 *
 * Example: a snapshot is taken with the keys `a` and `b`. Then `b` is deleted, and `c` is created. Of the present keys
 * `a` and `c`, only `a` is unchanged. Of the changed keys `b` and `c`, only `b` existed. So the list is `a`, `b`.
 *
 * Before a cell first changes, the store saves its old state as an *image*. `noteChanges` follows these images: it
 * queues their cells in `#pendingCells`, and adds the key of each cell to `#changedKeyCells`. If the key existed in the
 * snapshot, its name also goes into `#changedThatExisted`. The cell of a deleted key can later be *dropped*: it is
 * freed, and its number is reused.
 *
 * Several listings of one snapshot can take turns, and a caller can abandon one at any pause. Invariant: at every
 * pause, each key in `#changedKeyCells` that existed in the snapshot is also in `#changedThatExisted`.
 *
 * Cost: a cell for each changed key that existed.
 */
import { fromUtf8, utf8 } from '../../../base/text.js';
import { compareBytes } from '../../../base/byte-array.js';
import { LATER, ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { SnapshotImages } from '../../replica/before-images/snapshot-images.js';
import { INTERNAL, NO_CELL } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';
import { SortedNames } from './sorted-names.js';

/** Keys that a listing reads at once. */
const PAGE_KEYS = 1000;
/** Approximate memory for noting that a key has changed. */
const CHANGED_KEY_BYTES = 40;

/** Keys in order. The listing continues after the name `next`, or is complete if `next` is undefined. */
interface Page {
  readonly keys: readonly string[];
  readonly next: string | undefined;
}

export class SnapshotKeys {
  /** The live replica, which continues to change. */
  readonly #present: Replica;
  readonly #images: SnapshotImages;
  readonly #existsInCopy: (key: string) => Steps<boolean>;
  /** The cells of the keys that have changed since the snapshot was taken. */
  readonly #changedKeyCells = new Set<number>();
  /** Changed cells, including elements and fields, that `noteChanges` has yet to map to their keys. */
  readonly #pendingCells: number[] = [];
  /** Backs the getter `#changedThatExisted`. */
  #lazyChangedThatExisted: SortedNames | undefined;

  /**
   * @param images the states from before the changes
   * @param existsInCopy whether a key exists in the snapshot; slow, because it copies the key
   */
  constructor(present: Replica, images: SnapshotImages, existsInCopy: (key: string) => Steps<boolean>) {
    this.#present = present;
    this.#images = images;
    this.#existsInCopy = existsInCopy;
    // Forget a dropped cell, because another key may reuse its number.
    images.onDrop = (cell) => this.#changedKeyCells.delete(cell);
    images.onClose = () => {
      this.#changedKeyCells.clear();
      this.#pendingCells.length = 0;
      this.#lazyChangedThatExisted = undefined;
    };
  }

  /** Up to `limit` keys with a prefix, in order, after the key `after`. Errors: SNAPSHOT_CLOSED. */
  *page(prefix: string, after: string, limit: number): Steps<string[]> {
    const keys: string[] = [];
    let next: string | undefined = after;
    while (next !== undefined && keys.length < limit) {
      const page: Page = yield* this.#mergedPage(prefix, next, Math.min(limit - keys.length, PAGE_KEYS));
      for (const key of page.keys) keys.push(key);
      next = page.next;
    }
    return keys;
  }

  /** Reads one page of present keys and one of changed keys, and merges them into a page of at most `size` keys. */
  *#mergedPage(prefix: string, after: string, size: number): Steps<Page> {
    this.#images.checkOpen();
    // Wait until large frames from peers are fully merged, because `keyOrder` lacks their keys until then.
    while (this.#present.overlay !== undefined) yield LATER;
    const { cells, keyOrder } = this.#present;
    const { lookupVersion } = cells;
    const present = yield* keyOrder.page(prefix, after, size);
    yield* this.noteChanges();
    // A key in `present` may have been created after the snapshot, and then deleted and dropped during the pauses
    // above. `hasChanged` is false for a dropped key, so it would be listed by mistake. Dropping cells changes
    // `lookupVersion`; in that case, verify that each key existed in the snapshot.
    const mayHaveDropped = cells.lookupVersion !== lookupVersion;
    const isInSnapshot = (name: string): boolean =>
      !mayHaveDropped || cells.cellsOfKey(name).some((c) => this.#wasLive(c));
    // Filter before the next pause, during which another listing could add to `#changedKeyCells`.
    const unchanged = present.filter((name) => !this.hasChanged(name) && isInSnapshot(name));
    const existed = yield* this.#changedThatExisted.page(prefix, after, size);
    return pageOf([...unchanged, ...existed], completeUpTo([present, existed], size), size);
  }

  /** The keys with a prefix that existed, and have changed since. */
  *changedKeys(prefix: string): Steps<string[]> {
    yield* this.noteChanges();
    return yield* this.#changedThatExisted.page(prefix, '', Number.POSITIVE_INFINITY);
  }

  /** Whether the key has changed, as far as `noteChanges` has found. Errors: SNAPSHOT_CLOSED. */
  hasChanged(key: string): boolean {
    this.#images.checkOpen();
    return this.#present.cells.cellsOfKey(key).some((cell) => this.#changedKeyCells.has(cell));
  }

  get changeCount(): number {
    return this.#changedKeyCells.size;
  }

  /** Finds the keys that have changed since the last call. Errors: SNAPSHOT_CLOSED. */
  *noteChanges(): Steps<void> {
    const { cells } = this.#present;
    for (const cell of this.#images.takeChanged()) this.#pendingCells.push(cell);
    for (let i = 1; this.#pendingCells.length > 0; i++) {
      // Peek instead of popping, because `#noteKey` can pause, and another listing must still find the cell meanwhile.
      // A later iteration pops the cell, once its key is noted.
      const cell = this.#pendingCells.at(-1) as number;
      cells.records.packIfDue();
      const keyCell = cells.exists(cell) ? this.#present.keyCellOf(cell) : NO_CELL;
      // Dropped cells and the store's internal keys are never listed, so they need no note.
      const isDone = keyCell === NO_CELL || this.#changedKeyCells.has(keyCell) || cells.hasFlag(keyCell, INTERNAL);
      if (isDone) this.#pendingCells.pop();
      else yield* this.#noteKey(keyCell);
      if (i % ITEMS_PER_STEP === 0) yield;
    }
    this.#images.checkOpen();
  }

  /** Records that a key has changed, and whether it existed in the snapshot. */
  *#noteKey(keyCell: number): Steps<void> {
    const { cells } = this.#present;
    const key = cells.name(keyCell);
    // A name can have several cells: one for each type that uses it, and one for its expiry.
    const cellsOfKey = cells.cellsOfKey(key);
    const needsCopy = cellsOfKey.some((cell) => this.#dependsOnTime(cell));
    const hasExisted = needsCopy ? yield* this.#existsInCopy(key) : cellsOfKey.some((cell) => this.#wasLive(cell));
    // Count the entry towards the snapshot's memory.
    this.#images.keptBytes += CHANGED_KEY_BYTES;
    if (hasExisted) this.#changedThatExisted.add(utf8(key));
    // Copying pauses, so the cell may have been dropped meanwhile, and its number reused for another key.
    const isStillCellOfKey = !needsCopy || (cells.exists(keyCell) && cells.name(keyCell) === key);
    if (isStillCellOfKey) this.#changedKeyCells.add(keyCell);
  }

  /** The names of the changed keys that existed in the snapshot. Created lazily: most snapshots are never listed. */
  get #changedThatExisted(): SortedNames {
    return (this.#lazyChangedThatExisted ??= new SortedNames());
  }

  /**
   * Whether the cell's visibility depends on the time (expiry) or on which nodes are up. If so, `#wasLive` cannot
   * decide whether the key existed, because it looks only at the state.
   */
  #dependsOnTime(cell: number): boolean {
    const { expiry, dependsOnLiveness } = this.#present.type(cell);
    return expiry !== undefined || dependsOnLiveness === true;
  }

  /** Whether the cell, or one of its descendants, had a value when the snapshot was taken. */
  #wasLive(cell: number): boolean {
    const replica = this.#present;
    replica.cells.records.packIfDue();
    if (this.#images.isInChildren(cell))
      return replica.containers.children(cell).some((child: number) => this.#wasLive(child));
    const { slots, head } = this.#images.stateOf(cell);
    return head !== NO_SLOT && replica.type(cell).isLive(slots, head);
  }
}

/**
 * The name up to which the union of these pages has no gaps: the earliest end of a full page, if there is one. Example
 * with size 2: [a, c] and [b, f] are complete up to c, because the first list may continue with d.
 */
function completeUpTo(pages: readonly (readonly string[])[], size: number): Uint8Array | undefined {
  const fullPages = pages.filter((names) => names.length >= size);
  return fullPages.map((names) => utf8(names.at(-1) as string)).sort(compareBytes)[0];
}

/** The first `size` names up to `end`. */
function pageOf(names: readonly string[], end: Uint8Array | undefined, size: number): Page {
  const sorted = sortedUpTo(names, end);
  const keys = sorted.slice(0, size);
  if (sorted.length > size) return { keys, next: keys.at(-1) };
  return { keys, next: end === undefined ? undefined : fromUtf8(end) };
}

/** Sorts names by their bytes, without duplicates and without those after `end`. */
function sortedUpTo(names: readonly string[], end: Uint8Array | undefined): string[] {
  return [...new Set(names)]
    .map((name) => ({ name, bytes: utf8(name) }))
    .filter(({ bytes }) => end === undefined || compareBytes(bytes, end) <= 0)
    .sort((a, b) => compareBytes(a.bytes, b.bytes))
    .map(({ name }) => name);
}
