/**
 * Passes the arrays that one changes feed (changes.ts) no longer needs on to others. They have usually reached V8's old
 * generation, so they would keep their memory until the next full collection.
 *
 * Cost: at most MAX_BYTES of unused arrays.
 */

const MAX_BYTES = 2 << 20;

export class EntryPool {
  /** The unused arrays by their length, for each length that `take` was asked for. */
  readonly #unused = new Map<number, Int32Array[]>();
  #bytes = 0;

  /** Returns an array with arbitrary content. */
  take(length: number): Int32Array {
    if (!this.#unused.has(length)) this.#unused.set(length, []);
    const entries = this.#unused.get(length)?.pop();
    if (entries === undefined) return new Int32Array(length);
    this.#bytes -= entries.byteLength;
    return entries;
  }

  /** The caller must no longer use the array. Only arrays that can hold every cell number are kept. */
  release(entries: Int32Array | Uint16Array): void {
    if (entries instanceof Uint16Array) return;
    const unused = this.#unused.get(entries.length);
    if (unused === undefined || this.#bytes + entries.byteLength > MAX_BYTES) return;
    unused.push(entries);
    this.#bytes += entries.byteLength;
  }
}
