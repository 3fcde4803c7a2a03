/**
 * JavaScript objects to which slots refer by index (slots.ts).
 *
 * The objects are stored in segments, so growth copies nothing. The entries of dropped objects form a free list: each
 * holds the index of the next free entry in place of an object.
 *
 * Invariant: no object has the index 0.
 */
const SEGMENT_BITS = 13;
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1;

export class ObjectPool {
  #segments: unknown[][] = [[undefined]];
  /** The first index that was never used. */
  #end = 1;
  /** Head of the free list; 0 if the list is empty. */
  #free = 0;

  /** Stores an object. Returns its index. */
  add(object: unknown): number {
    let index = this.#free;
    if (index === 0) {
      index = this.#end++;
      if (index >>> SEGMENT_BITS === this.#segments.length) this.#segments.push([]);
    } else this.#free = this.get(index) as number;
    this.#set(index, object);
    return index;
  }

  get(index: number): unknown {
    return (this.#segments[index >>> SEGMENT_BITS] as unknown[])[index & SEGMENT_MASK];
  }

  drop(index: number): void {
    if (index === 0) return;
    this.#set(index, this.#free);
    this.#free = index;
  }

  /** Drops all objects. */
  clear(): void {
    this.#segments.length = 1;
    (this.#segments[0] as unknown[]).length = 1;
    this.#end = 1;
    this.#free = 0;
  }

  #set(index: number, object: unknown): void {
    (this.#segments[index >>> SEGMENT_BITS] as unknown[])[index & SEGMENT_MASK] = object;
  }
}
