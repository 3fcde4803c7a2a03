/**
 * Finds the blobs (the bytes of objects) on this node to which no record refers, and deletes them after an hour. Until
 * then, requests that began earlier can still read them.
 *
 * When room is short, such a blob may be evicted sooner. If this process has seen its record, that may happen as soon
 * as the record has gone. Otherwise only after ten minutes, because the bytes of an object arrive before its record;
 * `releaseInherited` shortens this after a restart. A blob that a client is still sending here is never evicted.
 *
 * Cost: for each search some 60 bytes for each blob of this node, and a microsecond for each slice, while others are
 * served.
 */
import { type Blob, blobIdOf, sliceNamesOf } from './slices/slice.js';
import type { Slices } from './slices/slices.js';
import { SplitMap } from './slices/split-map.js';
import { Turn } from './turn.js';

const EVICT_AFTER_MS = 600_000;
const DELETE_AFTER_MS = 3_600_000;

/** Reads all records, and calls `note` for each blob to which one refers. */
type Search = (note: (blob: Blob) => void) => Promise<void>;

export class Garbage {
  readonly #slices: Slices;
  /** Blobs that this node receives from clients. */
  readonly #arriving = new Set<string>();
  /** Blobs for which the present search has found no record yet. */
  readonly #unreferenced = new SplitMap<true>();
  /** Blobs without a record, with the time when a search first found that. */
  readonly #unreferencedSince = new SplitMap<number>();
  /** Blobs that an earlier process has left on the disk, and of which this one has seen no record or further slice. */
  readonly #inherited = new SplitMap<true>();

  constructor(slices: Slices) {
    this.#slices = slices;
    for (const name of slices.names()) this.#inherited.set(blobIdOf(name), true);
  }

  /** Protects a new blob until the returned function is called. The blob must have its record by then. */
  beginWrite(id: string): () => void {
    this.#arriving.add(id);
    return () => {
      this.#arriving.delete(id);
      this.noteUse(id);
    };
  }

  /**
   * Must be called when a blob gets a record, whose place a running search may have passed. Also when another node has
   * sent a slice, because the record follows after the last one.
   */
  noteUse(id: string): void {
    this.#unreferenced.delete(id);
    this.#unreferencedSince.delete(id);
    this.#inherited.delete(id);
  }

  /** Allows the eviction of the blobs from before the start that have no record. The node must have all records. */
  async releaseInherited(search: Search): Promise<void> {
    if (this.#inherited.isEmpty) return;
    await search(({ id }) => this.#inherited.delete(id));
    const turn = new Turn();
    for (const name of this.#slices.names()) {
      if (this.#inherited.has(blobIdOf(name))) this.#slices.release(name);
      if (turn.isOver) await turn.next();
    }
    this.#inherited.clear();
  }

  /** Deletes blobs at once. */
  async delete(blobs: readonly Blob[]): Promise<void> {
    for (const name of blobs.flatMap(sliceNamesOf)) await this.#slices.delete(name);
  }

  /**
   * Must be called regularly.
   * @param now milliseconds of a monotonic clock
   */
  async collect(search: Search, now: number): Promise<void> {
    const turn = new Turn();
    // Mark: begins with all blobs of this node, and removes those that have a record.
    this.#unreferenced.clear();
    for (const name of this.#slices.names()) {
      this.#unreferenced.set(blobIdOf(name), true);
      if (turn.isOver) await turn.next();
    }
    await search(({ id }) => this.noteUse(id));
    for (const id of this.#unreferencedSince.names()) {
      if (!this.#unreferenced.has(id)) this.#unreferencedSince.delete(id);
      if (turn.isOver) await turn.next();
    }
    // Sweep: deletes the slices of the remaining blobs, or allows their eviction.
    for (const name of this.#slices.names()) {
      if (turn.isOver) await turn.next();
      const id = blobIdOf(name);
      if (!this.#unreferenced.has(id) || this.#arriving.has(id)) continue;
      const since = this.#unreferencedSince.get(id) ?? now;
      this.#unreferencedSince.set(id, since);
      if (now - since >= DELETE_AFTER_MS) await this.#slices.delete(name);
      else if (now - since >= EVICT_AFTER_MS || this.#slices.hadRecord(name)) this.#slices.release(name);
    }
  }
}
