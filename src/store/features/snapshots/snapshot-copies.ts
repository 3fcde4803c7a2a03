/**
 * Counts and limits the memory of snapshot copies. To read a key, a snapshot first copies the key as it was at the time
 * of the snapshot (snapshot-view.ts). This file tracks all copies of a node; snapshot-copy.ts has a single one.
 *
 * Copies only borrow free memory: a node does not count them when it decides whether to refuse writes. When copies and
 * data together no longer fit, copies are released, in this order:
 *
 *   1. idle ones, in which no read is running. Their snapshots copy a key again when they need it
 *   2. the one that is growing, unless it is small
 *   3. the largest others
 *
 * If the copy of a running read is released, the read fails with OUT_OF_MEMORY. Example: 150 MB are free, and two
 * clients export a set of 100 MB, one after the other. The second export fails when its copy has 50 MB, unless the
 * first has ended by then.
 */

/** The free memory is checked after copies have grown by so many bytes. */
const BYTES_PER_CHECK = 1 << 20;
/** The order of release, as in the file header. */
const RANK = { idle: 1, growing: 2, other: 3 } as const;

export class SnapshotCopies {
  /** The memory of all copies. */
  bytes = 0;
  /**
   * While all copies together are within this size, none is released for lack of memory, so small reads always succeed.
   * The node sets this field and the three callbacks below; by default there is no limit.
   */
  guaranteedBytes: number = Number.POSITIVE_INFINITY;
  /** The shortfall if the node must hold `bytes` in addition to its data; 0 if they fit. May collect garbage. */
  missingBytes: (bytes: number) => number = () => 0;
  /** A cheap upper bound of `missingBytes`: it runs no garbage collection, and counts garbage as used memory. */
  missingBytesWithGarbage: (bytes: number) => number = (bytes) => this.missingBytes(bytes);
  /** Called with the size of a copy that is released although a read is using it. */
  onFailedRead: (bytes: number) => void = () => undefined;
  /** The copies, with their sizes. */
  readonly #sizes = new Map<Releasable, number>();
  #grownSinceCheck = 0;

  /**
   * Releases copies, in the order given in the file header, until the remaining copies fit.
   * @param neededBytes additional memory that must be free
   * @param growing the copy that has just grown, if that is the reason for the call
   */
  makeRoom(neededBytes = 0, growing?: Releasable): void {
    if (this.bytes <= this.guaranteedBytes) return;
    const missingWithGarbage = this.missingBytesWithGarbage(this.bytes + neededBytes);
    if (missingWithGarbage === 0) return;
    // Release idle copies based on the cheap estimate. A garbage collection might save them, but it would have to be
    // repeated whenever new garbage accumulates.
    const idle = this.#largestFirst().filter(({ isInUse }) => !isInUse);
    this.#releaseUntilFreed(idle, missingWithGarbage);
    if (this.bytes <= this.guaranteedBytes) return;
    // Running reads may have to fail now, so use the exact shortfall. The sort is stable: largest first within a rank.
    const all = this.#largestFirst().sort((a, b) => this.#rankOf(a, growing) - this.#rankOf(b, growing));
    this.#releaseUntilFreed(all, this.missingBytes(this.bytes + neededBytes));
  }

  /**
   * Releases the copies of closed snapshots at once, and copies that share values with the replica once they are idle.
   * Must be called while the node refuses writes for lack of memory. A shared value stays in memory even after the
   * replica has deleted it or moved it to disk, and `bytes` does not include it.
   */
  shrink(): void {
    for (const copy of this.#sizes.keys()) {
      if (copy.owner.isClosed) copy.release();
      else if (copy.sharesValues) copy.retire();
    }
  }

  /** Releases the copies of the snapshots that `isEnded` selects, because their store is closed. */
  releaseOf(isEnded: (owner: Owner) => boolean): void {
    for (const copy of this.#sizes.keys()) if (isEnded(copy.owner)) copy.release();
  }

  /** Records the size of a copy. May release it, or others. */
  updateSizeAndMakeRoom(copy: Releasable, bytes: number): void {
    const growth = bytes - this.#sizeOf(copy);
    this.#sizes.set(copy, bytes);
    this.bytes += growth;
    this.#grownSinceCheck += growth;
    if (this.#grownSinceCheck < BYTES_PER_CHECK) return;
    this.#grownSinceCheck = 0;
    this.makeRoom(0, copy);
  }

  /** Whether a copy takes over half of the guaranteed memory. Its snapshot then puts further keys into a new copy. */
  isLarge(copy: Releasable): boolean {
    return this.#sizeOf(copy) > this.guaranteedBytes / 2;
  }

  /** Stops counting a copy. Called by the copy when it is released. */
  remove(copy: Releasable): void {
    this.bytes -= this.#sizeOf(copy);
    this.#sizes.delete(copy);
  }

  /** Releases `copies` in order, until `bytes` are freed or the total is within `guaranteedBytes`. */
  #releaseUntilFreed(copies: readonly Releasable[], bytes: number): void {
    const allowedBytes = Math.max(this.bytes - bytes, this.guaranteedBytes);
    for (const copy of copies) {
      if (this.bytes <= allowedBytes) return;
      if (copy.isInUse) this.onFailedRead(this.#sizeOf(copy));
      copy.release();
    }
  }

  #rankOf(copy: Releasable, growing: Releasable | undefined): number {
    if (!copy.isInUse) return RANK.idle;
    const isLargeAndGrowing = copy === growing && this.#sizeOf(copy) > this.guaranteedBytes;
    return isLargeAndGrowing ? RANK.growing : RANK.other;
  }

  #largestFirst(): Releasable[] {
    return [...this.#sizes.keys()].sort((a, b) => this.#sizeOf(b) - this.#sizeOf(a));
  }

  #sizeOf(copy: Releasable): number {
    return this.#sizes.get(copy) ?? 0;
  }
}

/** The snapshot to which a copy belongs. */
export interface Owner {
  readonly isClosed: boolean;
}

/** What the memory limit needs of a `SnapshotCopy`. */
export interface Releasable {
  readonly owner: Owner;
  readonly sharesValues: boolean;
  readonly isInUse: boolean;
  release(): void;
  /** Releases the copy as soon as no read is using it. */
  retire(): void;
}
