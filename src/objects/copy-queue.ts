/**
 * The blobs that this node must keep and lacks, for example because it is new. It copies many small blobs at the same
 * time, because each takes a round trip to another node, but few large ones, because each holds a slice in memory.
 *
 * Cost: some 150 bytes for each waiting blob.
 */
import { type Blob, SLICE_BYTES } from './slices/slice.js';
import { SplitMap } from './slices/split-map.js';

const MAX_RUNNING = 32;
/** A further copy begins only while the running ones hold fewer bytes. */
const MAX_RUNNING_BYTES = SLICE_BYTES;

export class CopyQueue {
  readonly #copy: (blob: Blob) => Promise<void>;
  /** The ids of the waiting and the running blobs. */
  readonly #ids = new SplitMap<true>();
  /** The waiting blobs, in two stacks: `#next` has the oldest on top, and is refilled from `#added`. */
  #next: Blob[] = [];
  #added: Blob[] = [];
  readonly #running = new Set<Promise<void>>();
  #runningBytes = 0;
  /** The last failed copy. The caller clears it once all blobs have had an attempt without one. */
  failure: { readonly message: string } | undefined;

  /** @param copy fetches the missing slices of a blob. After an error, the blob must be added again */
  constructor(copy: (blob: Blob) => Promise<void>) {
    this.#copy = copy;
  }

  add(blob: Blob): void {
    if (this.#ids.has(blob.id)) return;
    this.#ids.set(blob.id, true);
    this.#added.push(blob);
    this.#startCopies();
  }

  /** Resolves once the blobs that were added so far have had their attempt. */
  async attempted(): Promise<void> {
    for (
      let left = this.#next.length + this.#added.length + this.#running.size;
      left > 0 && this.#running.size > 0;
      left--
    )
      await this.#running.values().next().value;
  }

  /** Drops the waiting blobs. */
  clear(): void {
    [this.#next, this.#added] = [[], []];
    this.#ids.clear();
  }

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
