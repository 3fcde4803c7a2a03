/**
 * A queue of the blobs (bytes of objects) that this node must fetch from other nodes, for example after it has joined.
 * Many small blobs are copied concurrently, to hide the round trips. Few large ones are, because each copy holds a
 * slice of up to 4 MB in memory.
 *
 * Cost: some 150 bytes for each waiting blob.
 */
import { type Blob, SLICE_BYTES } from '../slices/slice.js';
import { SplitMap } from '../slices/split-map.js';

const MAX_RUNNING = 32;
/** A further copy begins only while the running ones hold fewer bytes. */
const MAX_RUNNING_BYTES = SLICE_BYTES;

export class CopyQueue {
  readonly #copy: (blob: Blob) => Promise<void>;
  /**
   * The ids of all waiting and running blobs, so that `add` can ignore duplicates. A `SplitMap` is a sharded map, which
   * avoids long pauses for rehashing.
   */
  readonly #ids = new SplitMap<true>();
  /**
   * The waiting blobs: a FIFO queue made of two stacks. Blobs are pushed onto `#added` and popped from `#next`. When
   * `#next` is empty, the reversed `#added` takes its place.
   */
  #next: Blob[] = [];
  #added: Blob[] = [];
  readonly #running = new Set<Promise<void>>();
  #runningBytes = 0;
  /**
   * The error of the last failed copy. objects.ts clears it after a pass over all blobs in which no copy has failed.
   */
  failure: { readonly message: string } | undefined;

  /** @param copy fetches the missing slices of a blob. The queue does not retry: add a failed blob again */
  constructor(copy: (blob: Blob) => Promise<void>) {
    this.#copy = copy;
  }

  add(blob: Blob): void {
    if (this.#ids.has(blob.id)) return;
    this.#ids.set(blob.id, true);
    this.#added.push(blob);
    this.#startCopies();
  }

  /** Resolves once the copy of every blob added so far has succeeded or failed. */
  async attempted(): Promise<void> {
    // Copies start in FIFO order, so it is enough to await the oldest running copy once for each pending blob.
    const pending = this.#next.length + this.#added.length + this.#running.size;
    for (let i = 0; i < pending && this.#running.size > 0; i++) {
      const oldest = this.#running.values().next().value;
      await oldest;
    }
  }

  /** Drops the waiting blobs. */
  clear(): void {
    [this.#next, this.#added] = [[], []];
    this.#ids.clear();
  }

  /** Starts waiting copies until a limit is reached. Called whenever a blob is added or a copy ends. */
  #startCopies(): void {
    while (this.#running.size < MAX_RUNNING && this.#runningBytes < MAX_RUNNING_BYTES) {
      if (this.#next.length === 0) [this.#next, this.#added] = [this.#added.reverse(), this.#next];
      const blob = this.#next.pop();
      if (blob === undefined) return;
      const bytes = Math.min(blob.size, SLICE_BYTES);
      this.#runningBytes += bytes;
      const end = (): void => {
        this.#runningBytes -= bytes;
        this.#running.delete(copied);
        this.#ids.delete(blob.id);
        this.#startCopies();
      };
      const copied = this.#copy(blob).then(end, (error: unknown) => {
        this.failure = { message: (error as Error).message };
        end();
      });
      this.#running.add(copied);
    }
  }
}
