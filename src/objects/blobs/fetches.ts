/**
 * Reads blobs (the bytes of objects) from a backing store such as S3, in slices of 4 MB. Concurrent readers of a blob
 * share one request to the store, and receive bytes while the slice still arrives. Complete slices stay on this node
 * until they are evicted.
 *
 * A request pauses after each slice until a reader wants the next one. So a slow reader does not make the node fill its
 * memory, and nothing is read that no reader wants. The pause lasts as long as a reader is busy with one of the last
 * slices: a thousand readers can need many seconds for each. A paused request checks every IDLE_MS, and ends if no
 * reader is busy with these slices, or if the pause has reached MAX_PAUSE_MS.
 *
 * An interrupted request is retried from the byte at which it ended.
 *
 * Example: a reader wants slice 0 of a long blob, which begins a request. A second reader wants slice 2, and joins: the
 * request now runs up to slice 2, and pauses there. A third reader wants slice 50, which is too far ahead, and so
 * begins another request.
 */
import { onAbort } from '../../base/abort.js';
import { MerganserError } from '../../base/error.js';
import { toBackingError, StoreRefusal } from '../backing/failure.js';
import type { SliceReaders } from './held-memory.js';
import { ArrivingSlice } from '../slices/arriving-slice.js';
import { type Blob, sliceCount, sliceLength, sliceName, SLICE_BYTES } from '../slices/slice.js';

/** How long a paused request waits for a new reader, for example for the next range request of the same client. */
const IDLE_MS = 5_000;
/** The longest pause for a slow reader. A connection to S3 fails after 30 s of silence anyway. */
const MAX_PAUSE_MS = 25_000;
/** A reader joins a running request if it wants a slice at most this far ahead. Otherwise it begins another request. */
const MAX_SLICES_AHEAD = 4;
/** A request waits for readers that are at most this far behind. So a reader that stalls keeps few requests open. */
const MAX_SLICES_BEHIND = 4;
/** A fetch fails after this many failed attempts in a row. An attempt that received bytes restarts the count. */
const MAX_ATTEMPTS = 3;

/** Opens a blob's bytes from `start` on. Errors: OBJECT_UNAVAILABLE if the object has changed; those of the store. */
export type BlobSource = (start: number, signal: AbortSignal, end?: number) => Promise<AsyncIterable<Uint8Array>>;

export type SliceReceiver = (name: string, bytes: Buffer) => Promise<void>;

export class Fetches {
  readonly #storeSlice: SliceReceiver;
  readonly #readers: SliceReaders;
  /** By the id of the blob. A blob has several fetches if its readers are far apart. */
  readonly #running = new Map<string, Fetch[]>();

  /**
   * @param storeSlice stores each complete slice on this node, before readers receive its last bytes
   * @param readers tells which slices are still being sent to clients
   */
  constructor(storeSlice: SliceReceiver, readers: SliceReaders) {
    this.#storeSlice = storeSlice;
    this.#readers = readers;
  }

  /** Returns a slice as a buffer that can be read while it fills. Joins a running request, or begins one up to `end`. */
  slice(blob: Blob, index: number, source: BlobSource, end?: number): ArrivingSlice {
    const arriving = this.join(blob, index);
    if (arriving !== undefined) return arriving;
    const size = Math.min(blob.size, Math.ceil((end ?? blob.size) / SLICE_BYTES) * SLICE_BYTES);
    const bounded: BlobSource = (start, signal) => source(start, signal, end && size);
    const fetch = new Fetch({ ...blob, size }, index, bounded, this.#storeSlice, this.#readers);
    this.#running.set(blob.id, [...(this.#running.get(blob.id) ?? []), fetch]);
    const slice = fetch.want(index);
    void this.#runAndRemove(blob, fetch);
    return slice;
  }

  /** Prefetches the first slice of a blob. Returns false if a request for that slice is in flight already. */
  begin(blob: Blob, source: BlobSource): boolean {
    const isNew = this.join(blob, 0) === undefined;
    if (isNew) this.slice(blob, 0, source);
    return isNew;
  }

  /** Joins a request that receives the slice now or will do so soon. Returns undefined if there is no such request. */
  join(blob: Blob, index: number): ArrivingSlice | undefined {
    return this.#running
      .get(blob.id)
      ?.find((fetch) => fetch.willReach(index))
      ?.want(index);
  }

  /** Runs a fetch to its end, and then removes it from `#running`. */
  async #runAndRemove(blob: Blob, fetch: Fetch): Promise<void> {
    await fetch.run();
    const others = (this.#running.get(blob.id) ?? []).filter((other) => other !== fetch);
    if (others.length === 0) this.#running.delete(blob.id);
    else this.#running.set(blob.id, others);
  }

  /** Ends all requests. */
  close(): void {
    for (const fetch of [...this.#running.values()].flat())
      fetch.fail(new MerganserError('SHUTTING_DOWN', 'the node is stopping'));
  }
}

/** One request to the store, and its retries. */
class Fetch {
  readonly #blob: Blob;
  readonly #source: BlobSource;
  readonly #storeSlice: SliceReceiver;
  readonly #readers: SliceReaders;
  /** Aborted after a final error, or at shutdown. */
  readonly #failure = new AbortController();
  /** The slices that readers want or that have begun to arrive, by index. */
  readonly #slices = new Map<number, ArrivingSlice>();
  /** The slice that arrives now, or is next. */
  #arrivingIndex: number;
  #lastWantedIndex: number;
  /** The offset in the blob of the next byte that arrives. */
  #position: number;
  /** Ends the pause of a request that waits for a reader. */
  #resume: () => void = () => undefined;
  /** Whether the blob is complete, or no reader has wanted the next slice in time. */
  #hasFinished = false;

  constructor(blob: Blob, index: number, source: BlobSource, storeSlice: SliceReceiver, readers: SliceReaders) {
    this.#blob = blob;
    this.#source = source;
    this.#storeSlice = storeSlice;
    this.#readers = readers;
    this.#arrivingIndex = index;
    this.#lastWantedIndex = index;
    this.#position = index * SLICE_BYTES;
  }

  /** Whether the slice arrives now, or soon. */
  willReach(index: number): boolean {
    return (
      !this.#hasFinished &&
      !this.#failure.signal.aborted &&
      index >= this.#arrivingIndex &&
      index < sliceCount(this.#blob) &&
      index - this.#arrivingIndex <= MAX_SLICES_AHEAD
    );
  }

  /** Makes the request continue up to this slice, and returns the slice. */
  want(index: number): ArrivingSlice {
    this.#lastWantedIndex = Math.max(this.#lastWantedIndex, index);
    this.#resume();
    return this.#sliceAt(index);
  }

  #sliceAt(index: number): ArrivingSlice {
    let slice = this.#slices.get(index);
    if (slice === undefined) {
      slice = new ArrivingSlice(sliceLength(this.#blob, index));
      this.#slices.set(index, slice);
    }
    return slice;
  }

  /** Aborts the request, and fails the readers of all unfinished slices. */
  fail(reason: MerganserError): void {
    for (const slice of this.#slices.values()) slice.fail(reason);
    this.#failure.abort(reason);
    this.#resume();
  }

  /** Runs until the blob is complete or no reader wants more. Never rejects: errors go to the readers of the slices. */
  async run(): Promise<void> {
    for (let failures = 0; this.#arrivingIndex < sliceCount(this.#blob);) {
      const positionBefore = this.#position;
      try {
        const hasAllWanted = await this.#receive();
        if (hasAllWanted) break;
        throw new MerganserError(
          'BACKING_STORE_FAILED',
          `the answer ended after ${this.#position} of ${this.#blob.size} bytes`,
        );
      } catch (error) {
        failures = this.#position > positionBefore ? 1 : failures + 1;
        const mayRetry = failures < MAX_ATTEMPTS && !this.#failure.signal.aborted && !isPermanent(error);
        if (!mayRetry) return this.fail(toBackingError(error));
      }
    }
    this.#hasFinished = true;
  }

  /** Makes one attempt, starting at `#position`. Returns false if the answer ended before all wanted bytes arrived. */
  async #receive(): Promise<boolean> {
    const attempt = new AbortController();
    const { signal } = this.#failure;
    // Forward the abort by hand, so that the listener ends with the attempt.
    const removeAbortListener = onAbort(signal, () => attempt.abort());
    try {
      const body = await this.#source(this.#position, attempt.signal);
      for await (const chunk of body) {
        signal.throwIfAborted();
        if ((await this.#appendChunk(chunk)) === 'abort') {
          attempt.abort();
          return true;
        }
      }
      // The answer was read to its end without an abort, so its connection can be used again.
      return this.#position === this.#blob.size;
    } catch (error) {
      attempt.abort();
      throw error;
    } finally {
      removeAbortListener();
    }
  }

  /**
   * Distributes a chunk to the slices. The request must be aborted if no reader wants the next slice, or
   * the answer continues beyond the blob. An answer that ends exactly with the blob is not aborted.
   */
  async #appendChunk(chunk: Uint8Array): Promise<'continue' | 'abort'> {
    if (this.#position === this.#blob.size) return 'abort';
    for (let at = 0; at < chunk.length;) {
      if (this.#position === this.#blob.size) return 'abort';
      const slice = this.#sliceAt(this.#arrivingIndex);
      const taken = slice.append(chunk.subarray(at));
      at += taken;
      this.#position += taken;
      const isLast = this.#position === this.#blob.size;
      // The chunk is used up. Readers see appended bytes only after `show`.
      if (!slice.isFull) {
        slice.show();
        break;
      }
      // Store the slice before showing its end, so that a reader that requests it again finds it on this node. If
      // storing fails, the present readers still receive the bytes.
      await this.#storeSlice(sliceName(this.#blob.id, this.#arrivingIndex), slice.bytes).catch(() => undefined);
      slice.show();
      this.#slices.delete(this.#arrivingIndex);
      this.#arrivingIndex++;
      if (!isLast && !(await this.#waitUntilWanted())) return 'abort';
    }
    return 'continue';
  }

  /** Waits until a reader wants the next slice. Returns false if none does. */
  async #waitUntilWanted(): Promise<boolean> {
    if (this.#failure.signal.aborted) return false;
    if (this.#lastWantedIndex >= this.#arrivingIndex) return true;
    await new Promise<void>((resolve) => {
      // The pause ends when `want` or `fail` calls `#resume`, or when the timer gives up.
      let pausedMs = 0;
      const timer = setTimeout(() => {
        pausedMs += IDLE_MS;
        const keepsWaiting = pausedMs < MAX_PAUSE_MS && this.#hasReaderBehind();
        if (keepsWaiting) {
          timer.refresh();
          return;
        }
        this.#hasFinished = true;
        resolve();
      }, IDLE_MS);
      timer.unref();
      this.#resume = () => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#resume = () => undefined;
    return !this.#hasFinished && !this.#failure.signal.aborted;
  }

  /** Whether a reader is still busy with one of the preceding slices, and so may want the next slice later. */
  #hasReaderBehind(): boolean {
    for (let index = Math.max(0, this.#arrivingIndex - MAX_SLICES_BEHIND); index < this.#arrivingIndex; index++)
      if (this.#readers.isHeld(sliceName(this.#blob.id, index))) return true;
    return false;
  }
}

/** Whether another attempt would fail as well. */
function isPermanent(error: unknown): boolean {
  const failure = toBackingError(error);
  return failure instanceof StoreRefusal || failure.code === 'OBJECT_UNAVAILABLE';
}
