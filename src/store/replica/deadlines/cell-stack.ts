/**
 * A stack of cell numbers that grows without being copied.
 */

/** A `CellStack` grows in chunks, each twice as long as the one before, within these limits. */
const FIRST_CHUNK_LENGTH = 8;
const MAX_CHUNK_LENGTH = 1024;

export class CellStack {
  length = 0;
  readonly #chunks: Int32Array[] = [];
  /** Number of cells in the last chunk. */
  #used = 0;

  push(cell: number): void {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || this.#used === chunk.length) {
      const length = chunk === undefined ? FIRST_CHUNK_LENGTH : Math.min(MAX_CHUNK_LENGTH, chunk.length * 2);
      chunk = new Int32Array(length);
      this.#chunks.push(chunk);
      this.#used = 0;
    }
    chunk[this.#used++] = cell;
    this.length++;
  }

  pop(): number | undefined {
    const chunk = this.#chunks.at(-1);
    if (chunk === undefined) return undefined;
    const cell = chunk[--this.#used];
    this.length--;
    if (this.#used === 0) {
      this.#chunks.pop();
      this.#used = this.#chunks.at(-1)?.length ?? 0;
    }
    return cell;
  }

  forEach(visit: (cell: number) => void): void {
    let left = this.length;
    for (const chunk of this.#chunks)
      for (let i = 0; i < chunk.length && left > 0; i++, left--) visit(chunk[i] as number);
  }

  get bytes(): number {
    return this.#chunks.reduce((sum, { byteLength }) => sum + byteLength, 0);
  }
}
