/**
 * A mark-and-sweep garbage collector for the blobs (the bytes of objects) on this node. A blob is garbage if no record
 * (the replicated metadata of an object) refers to it. Garbage is deleted after an hour, so that reads that began
 * earlier can finish.
 *
 * Before that, garbage is *released*: its slices (pieces of 4 MB) may be evicted when room is short. The timeline,
 * counted from the first *search* (scan of all records) that finds no record of a blob:
 *
 *   at once      released if this process has seen a record of the blob earlier (`hadRecord`)
 *   10 minutes   released in any case. The delay protects a new object, because its bytes arrive before its record
 *   1 hour       deleted
 *
 * After a restart, `releaseInherited` skips the ten minutes. A blob that a client is still sending is never released.
 *
 * Cost: each search takes some 60 bytes per blob and a microsecond per slice. To keep serving clients, the loops yield
 * every few milliseconds (`Turn`), and the maps are sharded against long rehashing (`SplitMap`).
 */
import { type Blob, blobIdOf, sliceNamesOf } from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';
import { SplitMap } from '../slices/split-map.js';
import { Turn } from '../../system/turn.js';

const RELEASE_AFTER_MS = 600_000;
const DELETE_AFTER_MS = 3_600_000;

/** Reads all records, and calls `note` for each blob to which one refers. */
type Search = (note: (blob: Blob) => void) => Promise<void>;

export class Garbage {
  readonly #slices: Slices;
  /** The ids of the blobs that clients are sending to this node now. The maps below also have blob ids as keys. */
  readonly #arriving = new Set<string>();
  /** Blobs for which the present search has found no record yet. */
  readonly #unreferenced = new SplitMap<true>();
  /** Blobs without a record, with the time of the first search that found none. */
  readonly #unreferencedSince = new SplitMap<number>();
  /** Blobs that were on the disk at startup, and for which no record or further slice has been seen since. */
  readonly #inherited = new SplitMap<true>();
  /** The blobs for which `deleteAbandoned` has found no record yet. */
  readonly #abandoned = new SplitMap<true>();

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
   * Marks a blob as in use. Call it when the blob gets a record, because a running search may have passed that record's
   * name already. Also call it when another node sends a slice, because the record follows only after the last slice.
   */
  noteUse(id: string): void {
    this.#unreferenced.delete(id);
    this.#abandoned.delete(id);
    this.#unreferencedSince.delete(id);
    this.#inherited.delete(id);
  }

  /** Releases the `#inherited` blobs that have no record. Call it only once the node has all records of the cluster. */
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

  /**
   * Deletes the blobs that had a record, and have none now. Returns the number of other slices without a record, which
   * may yet get one. Calls must not overlap.
   */
  async deleteAbandoned(search: Search): Promise<number> {
    const turn = new Turn();
    for (const name of this.#slices.names()) {
      this.#abandoned.set(blobIdOf(name), true);
      if (turn.isOver) await turn.next();
    }
    if (this.#abandoned.isEmpty) return 0;
    let left = 0;
    try {
      await search(({ id }) => this.noteUse(id));
      for (const name of this.#slices.names()) {
        if (turn.isOver) await turn.next();
        if (!this.#abandoned.has(blobIdOf(name)) || this.#arriving.has(blobIdOf(name))) continue;
        if (this.#slices.hadRecord(name)) await this.#slices.delete(name);
        else left++;
      }
    } finally {
      this.#abandoned.clear();
    }
    return left;
  }

  /** Deletes blobs at once. */
  async delete(blobs: readonly Blob[]): Promise<void> {
    for (const name of blobs.flatMap(sliceNamesOf)) await this.#slices.delete(name);
  }

  /**
   * Runs one mark-and-sweep pass. `Objects.maintain` calls it every minute.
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
    // Forget the times of blobs that were deleted or evicted since the last pass.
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
      else if (now - since >= RELEASE_AFTER_MS || this.#slices.hadRecord(name)) this.#slices.release(name);
    }
  }
}
