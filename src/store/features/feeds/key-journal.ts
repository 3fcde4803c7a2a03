/**
 * The changed keys with one prefix, each once, in the order of their last change. The changes feed alone cannot serve a
 * reader that pauses: it forgets deleted keys with their tombstones, and its merged segments repeat old changes.
 */
import { MAX_FEED_KEYS } from '../../../base/limits.js';
import { indexToThin } from '../../../base/thinning.js';
import type { VersionVector } from '../../../crdt/version-vector.js';

/** Approximate memory of an entry, besides its key. */
const ENTRY_BYTES = 100;
const MAX_CHECKPOINTS = 16;
const CHECKPOINT_BYTES = 200;

/** A reader that has the writes of `vv` and the expiries up to `time` needs only the changes after `position`. */
interface Checkpoint {
  readonly position: number;
  readonly vv: VersionVector;
  readonly time: number;
}

export class KeyJournal {
  /** Differs between journals, also of different nodes. */
  readonly id: string;
  /** The position of the last change. A reader before `floor` may have missed changes. */
  end = 0;
  floor = 0;
  usedBytes = 0;
  readonly #latest = new Map<string, number>();
  /** Parallel arrays, by rising position. An entry is obsolete if its key has changed again. */
  #keys: string[] = [];
  #positions: number[] = [];
  /** Oldest first. */
  readonly #checkpoints: Checkpoint[];
  /** The `time` of the next checkpoint. */
  #time: number;

  constructor(id: string, vv: VersionVector, time: number) {
    this.id = id;
    this.#time = time;
    this.#checkpoints = [{ position: 0, vv, time }];
  }

  /** An expiry has no dot. @param time from when on every node has noticed it */
  noteExpiry(time: number): void {
    this.#time = Math.max(this.#time, time);
  }

  /** Records that `vv` covers all writes so far. */
  checkpoint(vv: VersionVector): void {
    const checkpoints = this.#checkpoints;
    if (checkpoints.at(-1)?.position === this.end) return;
    if (checkpoints.push({ position: this.end, vv, time: this.#time }) <= MAX_CHECKPOINTS) {
      this.usedBytes += CHECKPOINT_BYTES;
      return;
    }
    const positions = checkpoints.map(({ position }) => position);
    checkpoints.splice(indexToThin(positions, this.end), 1);
  }

  /** Where a reader from another node continues; -1 if this journal began after the reader's state. */
  positionFor(vv: VersionVector, time: number): number {
    return this.#checkpoints.findLast((one) => one.time <= time && vv.covers(one.vv))?.position ?? -1;
  }

  note(key: string): void {
    if (!this.#latest.has(key)) this.usedBytes += ENTRY_BYTES + key.length;
    this.#latest.set(key, ++this.end);
    this.#keys.push(key);
    this.#positions.push(this.end);
    if (this.#latest.size > 1.25 * MAX_FEED_KEYS) this.keepNewest(MAX_FEED_KEYS);
    else if (this.#keys.length > 2 * this.#latest.size + 16) this.keepNewest(this.#latest.size);
  }

  get size(): number {
    return this.#latest.size;
  }

  /** The keys that have changed after a position, with their positions. Nothing may be noted meanwhile. */
  *after(position: number): Generator<readonly [key: string, position: number], void> {
    const positions = this.#positions;
    let [low, high] = [0, positions.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((positions[middle] as number) <= position) low = middle + 1;
      else high = middle;
    }
    for (let i = low; i < positions.length; i++) {
      const key = this.#keys[i] as string;
      if (this.#latest.get(key) === positions[i]) yield [key, positions[i] as number];
    }
  }

  /** Forgets the older half of the changes, and of the checkpoints. */
  release(): void {
    this.keepNewest(this.size >>> 1);
    this.usedBytes -= CHECKPOINT_BYTES * this.#checkpoints.splice(0, this.#checkpoints.length >>> 1).length;
  }

  keepNewest(count: number): void {
    const [keys, positions]: [string[], number[]] = [[], []];
    for (const [key, position] of this.after(0)) {
      if (this.#latest.size <= count) {
        keys.push(key);
        positions.push(position);
        continue;
      }
      this.#latest.delete(key);
      this.usedBytes -= ENTRY_BYTES + key.length;
      this.floor = position;
    }
    [this.#keys, this.#positions] = [keys, positions];
  }
}
