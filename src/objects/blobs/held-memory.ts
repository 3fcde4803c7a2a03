/**
 * Counts the memory that reads and writes of objects hold. Objects are transferred in *slices* of up to 4 MB. Slices
 * in the node's cache are not counted, because they would be in memory anyway.
 *
 * Each request holds some megabytes for as long as its client likes, so the node limits this memory with a budget.
 *
 * All work for a request has the same `AbortSignal`, which therefore identifies the request.
 */

/** By request: one callback for each of its running tasks, which returns the bytes that the task holds now. */
const holders = new WeakMap<AbortSignal, Set<() => number>>();

/** Adds `usedBytes()` to the memory of a request, until the returned function is called. */
export function countMemory(signal: AbortSignal, usedBytes: () => number): () => void {
  const all = holders.get(signal) ?? new Set();
  holders.set(signal, all.add(usedBytes));
  return () => void all.delete(usedBytes);
}

/** The memory that a request holds, in bytes. */
export function heldBytes(signal: AbortSignal | undefined): number {
  let bytes = 0;
  for (const usedBytes of (signal && holders.get(signal)) ?? []) bytes += usedBytes();
  return bytes;
}

/**
 * The number of readers that share each buffer, among which `HeldSlices` divides its size. This differs from the count
 * by name in `SliceReaders`, because a slice that was loaded twice has two buffers.
 */
const readersPerBuffer = new WeakMap<Buffer, number>();

/**
 * Counts the readers of each slice, by its name, across the node. fetches.ts uses the counts to keep a
 * request to the backing store open for slow readers.
 */
export class SliceReaders {
  /** Whether this very buffer is in the node's slice cache. If so, its readers are not charged for it. */
  readonly isInMemory: (name: string, bytes: Buffer) => boolean;
  /** The number of readers, by slice name. */
  readonly #readersPerName = new Map<string, number>();

  constructor(isInMemory: (name: string, bytes: Buffer) => boolean) {
    this.isInMemory = isInMemory;
  }

  /** Whether any reader holds the slice, to send it to its client now or next. Changes nothing. */
  isHeld(name: string): boolean {
    return this.#readersPerName.has(name);
  }

  /** Called by `HeldSlices` when a reader acquires (1) or drops (-1) a slice. */
  adjustCount(name: string, change: 1 | -1): void {
    const count = (this.#readersPerName.get(name) ?? 0) + change;
    if (count === 0) this.#readersPerName.delete(name);
    else this.#readersPerName.set(name, count);
  }
}

/** The slices that one reader holds. If four readers hold the same buffer of 4 MB, each is charged 1 MB. */
export class HeldSlices {
  readonly #readers: SliceReaders;
  readonly #slices = new Map<string, Buffer>();
  #isClosed = false;

  constructor(readers: SliceReaders) {
    this.#readers = readers;
  }

  get usedBytes(): number {
    let sum = 0;
    for (const [name, bytes] of this.#slices)
      if (!this.#readers.isInMemory(name, bytes))
        sum += Math.ceil(bytes.length / (readersPerBuffer.get(bytes) as number));
    return sum;
  }

  add(name: string, bytes: Buffer): void {
    if (this.#isClosed || this.#slices.has(name)) return;
    this.#slices.set(name, bytes);
    this.#readers.adjustCount(name, 1);
    readersPerBuffer.set(bytes, (readersPerBuffer.get(bytes) ?? 0) + 1);
  }

  remove(name: string): void {
    const bytes = this.#slices.get(name);
    if (bytes === undefined) return;
    readersPerBuffer.set(bytes, (readersPerBuffer.get(bytes) as number) - 1);
    this.#readers.adjustCount(name, -1);
    this.#slices.delete(name);
  }

  /** Removes all slices, and ignores those that arrive later. */
  close(): void {
    this.#isClosed = true;
    for (const name of this.#slices.keys()) this.remove(name);
  }
}
