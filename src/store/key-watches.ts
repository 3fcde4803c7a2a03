/**
 * Records whether a key has been written since a moment, here or by a merge, for WATCH of Redis clients. Unlike a
 * version (key-version.ts), a watch also notices writes that cancel each other out, and works for keys of any size.
 *
 * Example: a key is absent when its watch begins. A client sets the key and deletes it again. The key looks as before,
 * but `hasChanged` is true.
 *
 * The changes feed reports the first change of each cell after a `seal`, so each new watch seals the feed.
 *
 * Cost: nothing without watches; otherwise the hash of a key's name for each cell that the feed reports.
 */
import type { Access } from './access.js';
import { EXPIRED } from './cells.js';

/** V8 stores integers with this many bits without an allocation. */
const SMALL_INTEGER_BITS = 2 ** 30 - 1;

export interface KeyWatch {
  /** Whether the key was written, has expired or was evicted. Large frames must be merged before. */
  hasChanged(): boolean;
  end(): void;
}

interface Watcher {
  readonly key: string;
  /** Whether the key had expired, but was not removed yet. Its removal is no change, so only a creation counts. */
  readonly wasExpired: boolean;
  isWritten: boolean;
  /** Whether a large frame has changed the key. That can happen within a transaction, whose rollback keeps it. */
  isMerged: boolean;
}

export class KeyWatches {
  /** Counts the operations within `ignore`. */
  ignoredWrites = 0;
  readonly #access: Access;
  /** By the hash of the key, so that a write of another key creates no string. */
  readonly #watchers = new Map<number, Set<Watcher>>();
  #isIgnoring = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Begins a watch. Large frames must be merged before, or their writes count as later ones. */
  add(key: string): KeyWatch {
    const access = this.#access;
    const { cells, changes } = access.replica;
    const existed = access.typeOf(key) !== undefined;
    const wasExpired = !existed && cells.cellsOfKey(key).some((cell) => cells.hasFlag(cell, EXPIRED));
    const watcher = { key, wasExpired, isWritten: false, isMerged: false };
    const hash = cells.hashOfKey(key) & SMALL_INTEGER_BITS;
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

  /** Runs a write that changes nothing for readers, and hides it from the watches. */
  ignore(write: () => void): void {
    const { vv, self } = this.#access.replica;
    const before = vv.get(self);
    this.#isIgnoring = true;
    try {
      write();
    } finally {
      this.#isIgnoring = false;
      this.ignoredWrites += vv.get(self) - before;
    }
  }

  #updateListeners(): void {
    const { replica } = this.#access;
    const isWatching = this.#watchers.size > 0;
    replica.changes.onChange = isWatching ? this.#noteChange : undefined;
    replica.onKeyCreated = isWatching ? this.#noteCreation : undefined;
  }

  readonly #noteChange = (cell: number): void => this.#note(this.#access.replica.keyOf(cell), 'change');
  readonly #noteCreation = (cell: number): void => this.#note(cell, 'creation');

  #note(keyCell: number, event: 'change' | 'creation'): void {
    const { cells, changes, beforeImages } = this.#access.replica;
    const watchers = this.#watchers.get(cells.hashOf(keyCell) & SMALL_INTEGER_BITS);
    if (watchers === undefined) return;
    // The feed must report the next change of the cell as well.
    if (this.#isIgnoring) return void changes.seal();
    const key = cells.name(keyCell);
    for (const watcher of watchers) {
      const counts = watcher.key === key && (event === 'creation' || !watcher.wasExpired);
      if (counts && beforeImages.mergedOverlay !== undefined) watcher.isMerged = true;
      else if (counts && !watcher.isWritten) this.#markWritten(watcher);
    }
  }

  #markWritten(watcher: Watcher): void {
    const { guard, replica } = this.#access;
    watcher.isWritten = true;
    if (!guard.isInTransaction) return;
    replica.onRollback.push(() => {
      watcher.isWritten = false;
      replica.changes.seal();
    });
  }
}
