/**
 * Counts the memory that reads and writes of objects hold, besides the slices that the node keeps in memory anyway.
 * Each request holds some megabytes for as long as its client likes, so the node limits this memory with a budget.
 *
 * All work for a request has the same signal, which therefore identifies the request.
 */

/** By request: the functions that return the bytes which the parts of its work hold at the moment. */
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

/** The number of readers that hold the same bytes. */
const readerCounts = new WeakMap<Buffer, number>();

/** The readers of a node, as far as they hold slices. */
export class SliceReaders {
  /** Whether the node keeps these very bytes in memory, also without a reader. */
  readonly isInMemory: (name: string, bytes: Buffer) => boolean;
  /** By the name of a slice. */
  readonly #counts = new Map<string, number>();

  constructor(isInMemory: (name: string, bytes: Buffer) => boolean) {
    this.isInMemory = isInMemory;
  }

  /** Whether a reader sends this slice now, or will send it next. */
  hold(name: string): boolean {
    return this.#counts.has(name);
  }

  count(name: string, change: 1 | -1): void {
    const count = (this.#counts.get(name) ?? 0) + change;
    if (count === 0) this.#counts.delete(name);
    else this.#counts.set(name, count);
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
      if (!this.#readers.isInMemory(name, bytes)) sum += Math.ceil(bytes.length / (readerCounts.get(bytes) as number));
    return sum;
  }

  add(name: string, bytes: Buffer): void {
    if (this.#isClosed || this.#slices.has(name)) return;
    this.#slices.set(name, bytes);
    this.#readers.count(name, 1);
    readerCounts.set(bytes, (readerCounts.get(bytes) ?? 0) + 1);
  }

  remove(name: string): void {
    const bytes = this.#slices.get(name);
    if (bytes === undefined) return;
    readerCounts.set(bytes, (readerCounts.get(bytes) as number) - 1);
    this.#readers.count(name, -1);
    this.#slices.delete(name);
  }

  /** Removes all slices, and ignores those that arrive later. */
  close(): void {
    this.#isClosed = true;
    for (const name of this.#slices.keys()) this.remove(name);
  }
}
