/**
 * Passes the tables that one hash index (key-index.ts) has outgrown on to others. V8 would free them only in its next
 * full collection, and until then they take twice the memory of the tables in use.
 *
 * Cost: at most MAX_BYTES of unused tables.
 */

/** Sizes are rounded up to a multiple of this, so that tables fit more often. */
const SIZE_STEP = 64;
/** Larger tables belong to indexes that no longer split them, so their size is not needed again. */
const MAX_SIZE = 1024;
const MAX_BYTES = 2 << 20;

export class TablePool {
  /** The unused tables, by their size in steps. */
  readonly #unused: Int32Array[][] = Array.from({ length: MAX_SIZE / SIZE_STEP + 1 }, () => []);
  #bytes = 0;

  /** Returns an empty table with at least `size` entries. */
  take(size: number): Int32Array {
    const steps = Math.ceil(size / SIZE_STEP);
    const table = this.#unused[steps]?.pop() ?? this.#unused[steps + 1]?.pop();
    if (table === undefined) return new Int32Array(steps * SIZE_STEP);
    this.#bytes -= table.byteLength;
    return table.fill(0);
  }

  /** The caller must no longer use the table. */
  release(table: Int32Array): void {
    const unused = this.#unused[Math.floor(table.length / SIZE_STEP)];
    if (unused === undefined || this.#bytes + table.byteLength > MAX_BYTES) return;
    unused.push(table);
    this.#bytes += table.byteLength;
  }
}
