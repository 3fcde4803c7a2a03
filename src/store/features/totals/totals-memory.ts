/** The memory of all totals of a store. It may grow only while the node stays clear of refusing writes. */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';

/** Growth is checked in these steps, so small totals work on a full node too. */
const UNCHECKED_BYTES = 1 << 20;

export function noRoomFor(prefix: string): MerganserError {
  return new MerganserError(
    'OUT_OF_MEMORY',
    `the total of ${describeValue(prefix)} needs memory that this node keeps for writes; narrow it, read it without a subscription, or give the node more memory`,
  );
}

export class TotalsMemory {
  /** Set by the node, which can measure memory. */
  hasRoom: (bytes: number) => boolean = () => true;
  /** The number of stores in the process. */
  stores = 1;
  #usedBytes = 0;
  #checkedBytes = 0;

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get uncheckedBytes(): number {
    return UNCHECKED_BYTES / this.stores;
  }

  /** Counts the new size of one total. Returns false if that must be released. */
  resize(before: number, bytes: number): boolean {
    this.#usedBytes += bytes - before;
    this.#checkedBytes = Math.min(this.#checkedBytes, this.#usedBytes);
    if (bytes <= before || this.#usedBytes <= this.#checkedBytes + this.uncheckedBytes) return true;
    // Arrays and tables grow by copying.
    if (!this.hasRoom(UNCHECKED_BYTES + bytes / 2)) return false;
    this.#checkedBytes = this.#usedBytes;
    return true;
  }
}
