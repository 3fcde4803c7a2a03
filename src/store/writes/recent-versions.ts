/**
 * Remembers versions (key-version.ts) for entity tags. Every read over HTTP has one, and would otherwise hash a whole
 * key in order to return one element, or a 304. Conditions always compute their versions.
 *
 * Writes need not know this cache. An entry is valid while the *stamp* of its key stays the same: the number of live
 * elements, and the latest position in the changes feed. A write raises the position, and a removal lowers the number.
 *
 * Cost: about 20 ns per element of a key that has a version.
 */
import { assert } from '../../base/assert.js';
import { MAX_VERSIONED_ELEMENTS } from '../../base/limits.js';
import { register } from '../../crdt/register/register.js';
import { LIVE } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import { versionedCells, versionOf } from './key-version.js';

const MAX_ENTRIES = 1000;

interface Entry {
  elements: number;
  /** Infinite if a cell is in the open segment of the feed, where a further change would not move it. */
  position: number;
  version: string | undefined;
}

export class RecentVersions {
  readonly #replica: Replica;
  /** By the cell of the key. */
  readonly #entries = new Map<number, Entry>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** The version of a valid key; undefined if it has none, as when it is too large. */
  of(key: string): string | undefined {
    const cells = versionedCells(this.#replica, key);
    const [cell] = cells;
    if (cell === undefined || cells.length > 1 || !this.#hasStamp(cell)) return this.#compute(key);
    const entry: Entry = { elements: 0, position: 0, version: undefined };
    this.#stamp(entry, cell);
    if (entry.elements > MAX_VERSIONED_ELEMENTS) return undefined;
    const known = this.#entries.get(cell);
    if (known?.elements === entry.elements && known.position === entry.position) {
      assert(!this.#replica.verifies || known.version === this.#compute(key), 'a stamp changes with the version');
      return known.version;
    }
    entry.version = this.#compute(key);
    if (this.#entries.size === MAX_ENTRIES) this.#entries.clear();
    if (entry.position !== Number.POSITIVE_INFINITY) this.#entries.set(cell, entry);
    return entry.version;
  }

  /** The version of any other type is cheap. The eviction of a cached register leaves no trace in the feed. */
  #hasStamp(cell: number): boolean {
    const replica = this.#replica;
    return replica.cells.tag(cell) === register.tag ? replica.caches === undefined : replica.isContainer(cell);
  }

  /** Adds a cell and its elements to the stamp, unless they are too many for a version. */
  #stamp(entry: Entry, cell: number): void {
    const { cells, changes, containers, rows } = this.#replica;
    cells.records.packIfDue();
    const position = changes.hasJustChanged(cell) ? Number.POSITIVE_INFINITY : changes.positionOf(cell);
    entry.position = Math.max(entry.position, position);
    const elements = containers.live(cell);
    entry.elements += elements;
    if (elements === 0 || entry.elements > MAX_VERSIONED_ELEMENTS || rows.isFolded(cell)) return;
    for (const element of containers.candidates(cell)) if (cells.hasFlag(element, LIVE)) this.#stamp(entry, element);
  }

  #compute(key: string): string | undefined {
    try {
      return versionOf(this.#replica, key);
    } catch {
      return undefined;
    }
  }
}
