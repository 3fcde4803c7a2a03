/**
 * Notifies watchers of changed keys. Watching adds no cost to writes: `notify` reads the changes feed from its last
 * position and calls the watchers of each changed key once, however often the key changed. A watcher is not called for
 * changes before its start. The values of gauges and presences depend on which nodes are up, so their watchers are
 * also called when a node goes down or returns.
 *
 * Example: a counter changes ten times between two calls of `notify`. Each of its watchers is called once.
 *
 * The feed lists changed cells by ascending *position*. `changes.seal()` returns the current position, and ensures that
 * all later changes get a higher one. In this file, a `key` is the number of the key's cell.
 */
import { CONTESTED, INTERNAL, WATCHED } from '../cells/cells.js';
import type { Replica } from '../replica.js';
import { assert } from '../../../base/assert.js';

interface Watcher {
  readonly changed: () => void;
  /** The position of the changes feed when the watcher was added. Only later changes are reported to it. */
  readonly since: number;
  /** The value of `Watch.#round` when the watcher was added. */
  readonly round: number;
}

/** The elements, members or fields of one key that have changed. */
export interface ChangedElements {
  /** Their names since the last call; undefined if any may have changed. */
  take(): readonly string[] | undefined;
  end(): void;
}

/** Beyond this many changed elements, reading the whole key is as cheap. */
export const MAX_CHANGED_ELEMENTS = 2000;

interface ElementSet {
  names: Set<string> | undefined;
}

export class Watch {
  /** The number of watched keys that are not reserved. */
  userKeys = 0;
  #replica: Replica;
  /** By the watched cell. */
  #watchers = new Map<number, Set<Watcher>>();
  /** Counts the rounds in which watchers are called. A watcher that starts during a round is not called in it. */
  #round = 0;
  /** The position in the feed up to which watchers were called. */
  #deliveredUpTo = 0;
  /** `actors.visibilityVersion` at the last delivery. That number changes when a node goes down or returns. */
  #visibilityVersion = 0;

  /** The position up to which the feed was scanned, and the changed keys whose watchers were not called yet. */
  #scannedUpTo = 0;
  #changedKeys = new Map<number, number>();
  /** By the watched cell. */
  readonly #elementSets = new Map<number, Set<ElementSet>>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  get isEmpty(): boolean {
    return this.#watchers.size === 0;
  }

  /** Watches a cell, which stays allocated until the returned function is called. */
  add(cell: number, changed: () => void): () => void {
    const { cells } = this.#replica;
    let watchers = this.#watchers.get(cell);
    if (watchers === undefined) {
      watchers = new Set();
      this.#watchers.set(cell, watchers);
      cells.setFlag(cell, WATCHED, true);
      if (!cells.hasFlag(cell, INTERNAL)) this.userKeys++;
    }
    const watcher = { changed, since: this.#replica.changes.seal(), round: this.#round };
    watchers.add(watcher);
    return () => {
      watchers.delete(watcher);
      // The second test is for a repeated call of this function, when the cell may have a new set of watchers.
      if (watchers.size > 0 || this.#watchers.get(cell) !== watchers) return;
      this.#watchers.delete(cell);
      cells.setFlag(cell, WATCHED, false);
      if (!cells.hasFlag(cell, INTERNAL)) this.userKeys--;
      // A watched cell is never dropped. If this one is empty, `reindex` now queues it for dropping.
      this.#replica.reindex(cell);
    };
  }

  /** Whether nothing was written since the last call of `notify`. */
  get isUpToDate(): boolean {
    return this.#replica.changes.seal() === this.#deliveredUpTo;
  }

  /** Collects the changed elements of a cell. The cell must have a watcher until `end` is called. */
  trackElements(cell: number): ChangedElements {
    assert(this.#watchers.has(cell), 'only a watched cell keeps its number');
    const set: ElementSet = { names: undefined };
    const sets = this.#elementSets.get(cell) ?? new Set();
    this.#elementSets.set(cell, sets.add(set));
    return {
      take: () => {
        this.#scan();
        const { names } = set;
        // The feed lacks the unmerged cells of a large frame, which readers already see.
        const isComplete = this.#replica.overlay === undefined;
        set.names = isComplete ? new Set() : undefined;
        return isComplete && names !== undefined ? [...names] : undefined;
      },
      end: () => {
        if (sets.delete(set) && sets.size === 0) this.#elementSets.delete(cell);
      },
    };
  }

  /** Has the watchers of a key called, because a read of it has changed without a write. */
  report(key: number): void {
    if (this.#watchers.has(key)) this.#note(key, key, Number.POSITIVE_INFINITY);
  }

  /** Calls the watchers of all keys that changed since the last call. Errors: the first error of a watcher. */
  notify(): void {
    this.#scan();
    this.#deliveredUpTo = this.#scannedUpTo;
    if (this.#changedKeys.size === 0) return;
    const changedKeys = this.#changedKeys;
    this.#changedKeys = new Map();
    this.#callWatchers(changedKeys);
  }

  /** Adds the watched keys that have changed to `#changedKeys`, oldest first, with the position of the last change. */
  #scan(): void {
    const replica = this.#replica;
    const { actors, cells, changes } = replica;
    const from = this.#scannedUpTo;
    this.#scannedUpTo = changes.seal();
    if (this.#watchers.size === 0) return;
    // If there are fewer watched keys than changes, testing each watched key is cheaper, and may save the scan.
    if (this.#watchers.size >= changes.countAfter(from) || this.#mayHaveChanged(from))
      changes.scan(from, (cell, position) => {
        cells.records.packIfDue();
        // A change of an element or field counts as a change of its key.
        const key = replica.keyCellOf(cell);
        if (cells.hasFlag(key, WATCHED)) this.#note(key, cell, position);
        // A key of another type with the same name decides whether a read succeeds, or is the number that it returns.
        if (cells.hasFlag(key, CONTESTED))
          for (const rival of cells.cellsWithNameOf(key))
            if (rival !== key && cells.hasFlag(rival, WATCHED)) this.#note(rival, rival, position);
      });
    if (actors.visibilityVersion === this.#visibilityVersion) return;
    // A node went down or returned. That has no position in the feed, so use Infinity, which reaches every watcher.
    this.#visibilityVersion = actors.visibilityVersion;
    for (const key of this.#watchers.keys())
      if (replica.type(key).dependsOnLiveness === true) this.#note(key, key, Number.POSITIVE_INFINITY);
  }

  #note(key: number, cell: number, position: number): void {
    const { cells } = this.#replica;
    this.#changedKeys.set(key, position);
    const sets = this.#elementSets.get(key);
    if (sets === undefined) return;
    let element = cell;
    while (element !== key && cells.parent(element) !== key) element = cells.parent(element);
    for (const set of sets)
      if (element === key || set.names?.size === MAX_CHANGED_ELEMENTS) set.names = undefined;
      else set.names?.add(cells.name(element));
  }

  /**
   * A quick test without a scan: false if no watched key has changed. It matters because every node watches a few of
   * its own settings. A key with child cells, even removed ones, always counts as changed: the feed lists the changed
   * child and not the key, so only a scan can tell.
   */
  #mayHaveChanged(from: number): boolean {
    const replica = this.#replica;
    for (const key of this.#watchers.keys())
      if (
        replica.containers.size(key) > 0 ||
        replica.cells.hasFlag(key, CONTESTED) ||
        replica.changes.positionOf(key) > from
      )
        return true;
    return false;
  }

  /** Calls the watchers. Errors: the first error of a watcher, thrown after all of them were called. */
  #callWatchers(changedKeys: ReadonlyMap<number, number>): void {
    const errors: unknown[] = [];
    this.#round++;
    for (const [key, position] of changedKeys) {
      for (const { changed, since, round } of this.#watchers.get(key) ?? []) {
        const startedAfterChange = position <= since || round === this.#round;
        if (startedAfterChange) continue;
        try {
          changed();
        } catch (error) {
          errors.push(error);
        }
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}
