/**
 * A set of cell numbers, with one bit per cell. A sender uses it to remember which keys of cells a peer has received,
 * so that later frames contain only the numbers of these cells (cell-encoder.ts).
 *
 * Example: cell 70 is bit 6 (`70 & 31`) of word 2 (`70 >>> 5`).
 */

export class CellBitSet {
  #bits = new Uint32Array(16);
  readonly #linkSet: CellBitSet | undefined;

  /**
   * @param linkSet the set of the link, if this is the separate set of a bulk transfer. `delete` removes a cell from
   * both sets, because the link's set is used again after the transfer and must not contain dropped cells
   */
  constructor(linkSet?: CellBitSet) {
    this.#linkSet = linkSet;
  }

  has(cell: number): boolean {
    const word = cell >>> 5;
    return word < this.#bits.length && (((this.#bits[word] as number) >>> (cell & 31)) & 1) === 1;
  }

  add(cell: number): void {
    const word = cell >>> 5;
    if (word >= this.#bits.length) this.#widen(Math.max(word + 1, this.#bits.length * 2));
    this.#bits[word] = (this.#bits[word] as number) | (1 << (cell & 31));
  }

  delete(cell: number): void {
    const word = cell >>> 5;
    if (word < this.#bits.length) this.#bits[word] = (this.#bits[word] as number) & ~(1 << (cell & 31));
    this.#linkSet?.delete(cell);
  }

  clear(): void {
    this.#bits.fill(0);
  }

  /** Adds all cells of another set. Used to keep the definitions of a completed bulk transfer. */
  join(transfer: CellBitSet): void {
    const other = transfer.#bits;
    if (other.length > this.#bits.length) this.#widen(other.length);
    for (let word = 0; word < other.length; word++)
      this.#bits[word] = (this.#bits[word] as number) | (other[word] as number);
  }

  #widen(words: number): void {
    const wider = new Uint32Array(words);
    wider.set(this.#bits);
    this.#bits = wider;
  }
}
