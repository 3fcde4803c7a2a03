/**
 * Stores long byte strings, each in a buffer of its own. The *arena* (byte-arena.ts) packs encoded values into small
 * blocks of shared buffers, and uses this class for the values that are too long for a block.
 *
 * A reference is the negated index of the buffer, so that it differs from the positive references to blocks. An index
 * is used again after its string was released.
 * Cost: an object, and an entry in two arrays, besides the buffer.
 */
import { LongString } from './long-string.js';
import { NO_OWNER, type Relocate } from './relocation.js';

/** The end of the list of free indices. No string has this index. */
const NONE = 0;
const FIRST_INDEX = 1;

export class LongStrings {
  /** By index. Released entries form a list: each holds the index of the next. */
  #buffers: (LongString | number)[] = [NONE];
  /** By index: the cell that refers to the string. NO_OWNER if there is none, as for a value in a decoded frame. */
  #owners: number[] = [NO_OWNER];
  /** Head of the free list in `#buffers`. */
  #free = NONE;
  #bytes = 0;
  /** The next index that `moveNext` examines. */
  #cursor = FIRST_INDEX;

  /** Memory in use. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Stores the bytes without copying them, so the caller must leave them alone. Returns their reference. */
  add(bytes: LongString | Uint8Array, owner: number): number {
    const string = bytes instanceof LongString ? bytes : LongString.of(bytes);
    string.hold();
    const index = this.#free === NONE ? this.#buffers.length : this.#free;
    if (this.#free !== NONE) this.#free = this.#buffers[index] as number;
    this.#buffers[index] = string;
    this.#owners[index] = owner;
    this.#bytes += string.size;
    return -index;
  }

  get(reference: number): LongString {
    return this.#buffers[-reference] as LongString;
  }

  owner(reference: number): number {
    return this.#owners[-reference] as number;
  }

  release(reference: number): void {
    const string = this.get(reference);
    string.release();
    this.#bytes -= string.size;
    this.#buffers[-reference] = this.#free;
    this.#free = -reference;
  }

  /**
   * Moves one string to disk, and releases it here. The arena calls this when memory is short. Successive calls visit
   * the strings round-robin. Returns false if no string could be moved.
   * @param relocate finds the reference in the owner cell, and replaces it with the result of `move`. Returns false,
   *   and moves nothing, if the cell no longer has the reference
   * @param move copies a string to disk, and returns its new reference
   */
  moveNext(relocate: Relocate, move: (reference: number) => number): boolean {
    for (let left = this.#buffers.length - 1; left > 0; left--) {
      const index = this.#cursor;
      this.#cursor = index + 1 < this.#buffers.length ? index + 1 : FIRST_INDEX;
      const isReleased = typeof this.#buffers[index] === 'number';
      const owner = this.#owners[index] as number;
      if (isReleased || owner === NO_OWNER) continue;
      const hasMoved = relocate(owner, -index, move);
      if (!hasMoved) continue;
      this.release(-index);
      return true;
    }
    return false;
  }

  clear(): void {
    if (this.#buffers.length === 1) return;
    for (const string of this.#buffers) if (typeof string !== 'number') string.release();
    this.#buffers = [NONE];
    this.#owners = [NO_OWNER];
    this.#free = NONE;
    this.#bytes = 0;
    this.#cursor = FIRST_INDEX;
  }
}
