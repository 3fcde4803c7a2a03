/**
 * Records whether a key has been written since a moment, here or by a merge, for WATCH of Redis clients. Unlike a
 * version (key-version.ts), a watch also notices writes that cancel each other out, and works for keys of any size.
 *
 * Example: a key is absent when its watch begins. A client sets the key and deletes it again. The key looks as before,
 * but `hasChanged` is true.
 *
 * The changes feed (changes.ts) reports only the first change of each cell after a call of `seal`. So this class seals
 * the feed whenever it must learn of the next change, for example when a watch begins.
 *
 * A *large frame* is a batch of a peer's changes that counts as applied at once, but is merged lazily, cell by cell.
 * The feed reports its cells only when they are merged.
 *
 * Cost: nothing without watches; otherwise the hash of a key's name for each cell that the feed reports.
 */
import type { Access } from '../writes/access.js';
import { EXPIRED } from '../replica/cells/cells.js';

/** Truncates a hash to 30 bits, which V8 stores as a small integer, without an allocation. */
const SMALL_INTEGER_MASK = 2 ** 30 - 1;

export interface KeyWatch {
  /**
   * Whether the key was written, has expired or was evicted. The caller must first wait until large frames are merged.
   */
  hasChanged(): boolean;
  end(): void;
}

interface Watcher {
  readonly key: string;
  /**
   * Whether the key had expired, but was not yet removed, when the watch began. Readers cannot notice its removal, so
   * only a new creation of the key counts as a change.
   */
  readonly wasExpired: boolean;
  /** Whether the key was written. A rollback of the write resets this flag. */
  isWritten: boolean;
  /**
   * Whether a large frame has changed the key. Separate from `isWritten`, because such a frame can be merged lazily
   * during a transaction, and a rollback does not undo the merge.
   */
  isMerged: boolean;
}

export class KeyWatches {
  readonly #access: Access;
  /**
   * The watchers by the hash of their key. A write to an unwatched key can thus be skipped without decoding its name.
   */
  readonly #watchers = new Map<number, Set<Watcher>>();
  /** The service calls it after a client has replaced a document as a whole. */
  onReplacement: ((key: string) => void) | undefined;
  #onCreation: ((cell: number) => void) | undefined;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Begins a watch. Wait until large frames are merged first, or their earlier writes will count as changes. */
  add(key: string): KeyWatch {
    const access = this.#access;
    const { cells, changes } = access.replica;
    const existed = access.typeOf(key) !== undefined;
    const wasExpired = !existed && cells.cellsOfKey(key).some((cell) => cells.hasFlag(cell, EXPIRED));
    const watcher = { key, wasExpired, isWritten: false, isMerged: false };
    const hash = cells.hashOfKey(key) & SMALL_INTEGER_MASK;
    const watchers = this.#watchers.get(hash) ?? new Set();
    this.#watchers.set(hash, watchers.add(watcher));
    this.#updateListeners();
    changes.seal();
    return {
      hasChanged: () => watcher.isWritten || watcher.isMerged || existed !== (access.typeOf(key) !== undefined),
      end: () => {
        if (watchers.delete(watcher) && watchers.size === 0) this.#watchers.delete(hash);
        this.#updateListeners();
      },
    };
  }

  /** Sets the listener for all keys that become visible. It runs within the change, and must not use the store. */
  watchCreations(listener: ((cell: number) => void) | undefined): void {
    this.#onCreation = listener;
    this.#updateListeners();
  }

  /** Number of writes that changed nothing for readers, and so cause no key events. */
  get ignoredWrites(): number {
    return this.#access.repetitions;
  }

  /** Installs the callbacks only while there are watchers, so that writes cost nothing extra otherwise. */
  #updateListeners(): void {
    const { replica } = this.#access;
    const isWatching = this.#watchers.size > 0;
    replica.changes.onChange = isWatching ? this.#noteChange : undefined;
    replica.onKeyCreated = isWatching ? this.#noteCreation : this.#onCreation;
  }

  readonly #noteChange = (cell: number): void => this.#markWatchers(this.#access.replica.keyCellOf(cell), 'change');
  readonly #noteCreation = (cell: number): void => {
    this.#onCreation?.(cell);
    this.#markWatchers(cell, 'creation');
  };

  /** Marks the watchers of a key as changed. @param keyCell the top-level cell of the key */
  #markWatchers(keyCell: number, event: 'change' | 'creation'): void {
    const { cells, changes, beforeImages } = this.#access.replica;
    const watchers = this.#watchers.get(cells.hashOf(keyCell) & SMALL_INTEGER_MASK);
    if (watchers === undefined) return;
    // Skip an ignored write, but seal the feed, which would otherwise not report the next change of this cell.
    if (this.#access.isRepeating) return void changes.seal();
    const key = cells.name(keyCell);
    for (const watcher of watchers) {
      const isRelevant = watcher.key === key && (event === 'creation' || !watcher.wasExpired);
      if (!isRelevant) continue;
      const isFromLargeFrame = beforeImages.mergedOverlay !== undefined;
      if (isFromLargeFrame) watcher.isMerged = true;
      else if (!watcher.isWritten) this.#markWritten(watcher);
    }
  }

  /** Sets `isWritten`, and arranges for a rollback of the current transaction to reset it. */
  #markWritten(watcher: Watcher): void {
    const { guard, replica } = this.#access;
    watcher.isWritten = true;
    if (!guard.isInTransaction) return;
    replica.onRollback.push(() => {
      watcher.isWritten = false;
      // The feed has already reported this cell. Seal it, so that the next write is reported too.
      replica.changes.seal();
    });
  }
}
