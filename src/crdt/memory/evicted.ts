/**
 * When a replica evicts a value from a cache (store/replica/caches/caches.ts), it leaves a *mark* in the value's slot. The write
 * itself remains, with its dot and time, so eviction does not change which write wins a merge.
 *
 * A mark is the timestamp of the write, scaled to a fraction between 0 and 1/2. References to values are whole numbers,
 * so the two cannot be confused. A mark takes no memory besides the slot.
 */

/** Timestamps are below 2^53, so marks are below 1/2. A division by a power of two is exact. */
const SCALE = 2 ** 54;

/** The mark for an evicted value. @param time hybrid timestamp of the write */
export function evictedAt(time: number): number {
  return time / SCALE;
}

/** Whether the value of a slot is a mark. */
export function isEvicted(value: number): boolean {
  return value > 0 && value < 1;
}

/** The timestamp in a mark. */
export function timeOfEvicted(mark: number): number {
  return mark * SCALE;
}

/** Whether the number in a slot is a reference, which can be negative. False for 0 (a removal) and for a mark. */
export function hasStoredValue(value: number): boolean {
  return value >= 1 || value < 0;
}
