/** The encoded names of cells (cells.ts) that are too long for a block of the arena. Each has a buffer of its own. */
import type { NameBuffer } from './name-buffer.js';

/** Names are long from this length on. Their records state this length instead of the real one. */
export const LONG_NAME: number = 8192;

interface LongName {
  readonly words: Int32Array;
  /** In bytes. */
  readonly length: number;
  readonly hash: number;
}

export class LongNames {
  bytes = 0;
  readonly #byCell = new Map<number, LongName>();

  add(cell: number, { words, longLength: length, hash }: NameBuffer): void {
    this.#byCell.set(cell, { words: words.slice(0, Math.ceil(length / 4)), length, hash });
    this.bytes += length;
  }

  get(cell: number): LongName {
    return this.#byCell.get(cell) as LongName;
  }

  matches(cell: number, name: NameBuffer): boolean {
    const { words, length, hash } = this.get(cell);
    if (length !== name.longLength || hash !== name.hash) return false;
    for (let i = 0; i < words.length; i++) if (words[i] !== name.words[i]) return false;
    return true;
  }

  delete(cell: number): void {
    this.bytes -= this.get(cell).length;
    this.#byCell.delete(cell);
  }
}
