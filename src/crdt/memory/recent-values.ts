/**
 * A cache of the register values that were written or read last, as JavaScript values. All other values are kept only
 * as bytes (byte-arena.ts), which take less memory but must be decoded for each reader.
 *
 * A register stores each write in a *slot*, which has room for one number. That number is usually a reference to the
 * value's bytes. For a cached value, it is instead a *place*: a position in this cache's ring buffer. When the places
 * or the memory are used up, the oldest value is evicted: it is encoded, and its slot gets the reference to the bytes.
 *
 * Invariant: exactly one slot refers to each place in use, and that slot belongs to the current state of the value's
 * `owner` cell.
 * Cost: at most 2,048 values with 4 MiB in total.
 */
import type { Writer } from '../../base/bytes.js';

const PLACES = 1 << 11;
const MAX_BYTES = 4 << 20;

export interface Recent {
  /** The cell to whose state the value belongs. */
  readonly owner: number;
  /** Approximate memory in bytes. */
  readonly size: number;
  /** The reference to the value's bytes in the arena; 0 until `Slots.reference` first encodes the value. */
  reference: number;
  encode(w: Writer): void;
}

export class RecentValues {
  /** By place. Place 0 is unused, because a slot with the number 0 has no value. */
  readonly #values: (Recent | undefined)[] = [undefined];
  /** The place that was filled last. The oldest values follow it in the ring. */
  #newest = 0;
  /** The total `size` of all cached values. */
  #size = 0;
  #maxBytes = MAX_BYTES;
  #places = PLACES;

  /**
   * Divides the memory and the places among this many caches, such as those of a node's partitions. With more places,
   * values would live long enough to become garbage in V8's old generation.
   */
  shareAmong(caches: number): void {
    this.#maxBytes = Math.floor(MAX_BYTES / caches);
    this.#places = Math.ceil(PLACES / caches);
  }

  /** Looks up the number in a slot. Returns undefined if the number is not a place, such as a reference to bytes. */
  get(slotValue: number): Recent | undefined {
    return slotValue > 0 && slotValue <= PLACES ? this.#values[slotValue] : undefined;
  }

  /**
   * Advances in the ring, evicting the oldest values until the new one fits. Stores it, and returns its place.
   * @param recent if it exceeds the limit by itself, it becomes the only value
   * @param evict must make the slot of the value at this place refer to bytes, and call `remove`
   */
  add(recent: Recent, evict: (place: number) => void): number {
    // `shareAmong` may have shortened the ring.
    for (let last = this.#values.length - 1; last > this.#places; last--) {
      if (this.#values[last] !== undefined) evict(last);
      this.#values.length = last;
    }
    do {
      this.#newest = this.#newest < this.#places ? this.#newest + 1 : 1;
      if (this.#values[this.#newest] !== undefined) evict(this.#newest);
    } while (this.#size + recent.size > this.#maxBytes && this.#size > 0);
    this.#values[this.#newest] = recent;
    this.#size += recent.size;
    return this.#newest;
  }

  remove(place: number): void {
    this.#size -= (this.#values[place] as Recent).size;
    this.#values[place] = undefined;
  }
}
