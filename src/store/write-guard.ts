/**
 * Accepts or refuses the reads and writes of a store. Before an accepted write changes a cell, the guard saves the
 * cell's state for the rollback of the open transaction and for open snapshots.
 *
 * Cost: one comparison per write, unless a transaction or a snapshot is open.
 */
import type { MerganserError } from '../base/error.js';
import type { Replica } from './replica.js';
import type { SnapshotImages } from './snapshots/snapshot-images.js';
import { UndoLog } from './undo-log.js';

export class WriteGuard {
  /** Whether `beforeChange` must be called: a transaction or a snapshot is open, or writes are refused. */
  isActive = false;
  readonly #replica: Replica;
  /** The saved states of the open transaction. */
  #undoLog: UndoLog | undefined;
  /** The first error of a part of the open transaction that had already written. */
  #failedPart: { readonly error: unknown } | undefined;
  /** The error with which every write is refused, for good or for a while. */
  #fence: MerganserError | undefined;
  #isFencedForGood = false;
  /** The error with which every read is refused. */
  #readFence: MerganserError | undefined;
  /** Returns how many writes are admitted; set by `admitWrites`. */
  #admitWrites = (): number => Number.POSITIVE_INFINITY;
  /** Number of writes that may still need memory before `#admitWrites` must be called again. */
  #admittedWrites = Number.POSITIVE_INFINITY;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  // Transactions and snapshots.

  get isInTransaction(): boolean {
    return this.#undoLog !== undefined;
  }

  /** Number of cells that the open transaction has changed. */
  get uncommittedChanges(): number {
    return this.#undoLog?.size ?? 0;
  }

  /**
   * Undoes all writes of `work` if it throws. Within an open transaction, that transaction undoes them: it fails with the
   * same error, even if it has caught it.
   */
  atomically<T>(work: () => T): T {
    if (this.#undoLog !== undefined) return this.#runAsPart(work);
    const undoLog = new UndoLog(this.#replica);
    this.#undoLog = undoLog;
    this.#updateIsActive();
    try {
      const result = work();
      if (this.#failedPart !== undefined) throw this.#failedPart.error;
      undoLog.commit();
      return result;
    } catch (error) {
      undoLog.rollback();
      throw error;
    } finally {
      this.#undoLog = undefined;
      this.#failedPart = undefined;
      this.#updateIsActive();
    }
  }

  /** A part has no undo log of its own, because each part would then copy large states again. */
  #runAsPart<T>(work: () => T): T {
    const { vv, self } = this.#replica;
    const dot = vv.get(self);
    try {
      return work();
    } catch (error) {
      if (vv.get(self) !== dot) this.#failedPart ??= { error };
      throw error;
    }
  }

  /** Keeps the present states of all cells until the snapshot is closed. */
  openSnapshot(): SnapshotImages {
    const images = this.#replica.beforeImages.openSnapshot(this.#replica.expiryIndex.clock.now());
    this.#updateIsActive();
    return images;
  }

  /** Releases the states that were kept for a snapshot. */
  closeSnapshot(images: SnapshotImages): void {
    this.#replica.beforeImages.closeSnapshot(images);
    this.#updateIsActive();
  }

  // Refusing reads and writes.

  /** Refuses every write with this error; undefined accepts writes again. Does nothing after a fence for good. */
  setFence(error: MerganserError | undefined, isForGood: boolean): void {
    if (this.#isFencedForGood) return;
    this.#isFencedForGood = isForGood;
    this.#fence = error;
    this.#updateIsActive();
  }

  /** Whether writes are refused. */
  get isFenced(): boolean {
    return this.#fence !== undefined;
  }

  /** Refuses every read with this error, because the replica no longer receives changes. */
  refuseReads(error: MerganserError): void {
    this.#readFence = error;
    // Handles that remember their cells must look them up again, and so reach `checkReadable`.
    this.#replica.cells.lookupVersion++;
  }

  /** Errors: the one with which reads are refused. */
  checkReadable(): void {
    if (this.#readFence !== undefined) throw this.#readFence.withNewStack();
  }

  /** Errors: the one with which writes are refused. */
  checkWritable(): void {
    if (this.#fence !== undefined) throw this.#fence.withNewStack();
  }

  /**
   * Sets the function that admits writes which need memory (node/memory/memory-limit.ts). The function returns how
   * many such writes may follow before it is called again, or throws the error with which they are refused.
   */
  set admitWrites(admit: () => number) {
    this.#admitWrites = admit;
    this.#admittedWrites = 0;
  }

  /** Whether `checkMemory` may refuse the next write. */
  get mayLackMemory(): boolean {
    return this.#admittedWrites <= 0;
  }

  /**
   * Must be called before a write that needs memory: any except removals and increments of counters that this node has
   * incremented before. Errors: OUT_OF_MEMORY.
   */
  checkMemory(): void {
    if (--this.#admittedWrites < 0) this.#admittedWrites = this.#admitWrites();
  }

  /** Runs writes that are refused only if there is no room even for the writes of other nodes. */
  withLastMemory<T>(work: () => T): T {
    const admit = this.#admitWrites;
    const admitAnyway = (): number => {
      try {
        return admit();
      } catch (refusal) {
        try {
          this.#replica.checkMemory();
        } catch {
          // The error of the replica is about frames. This one tells a client the memory in use, and the remedy.
          throw refusal;
        }
        return 0;
      }
    };
    this.#admitWrites = admitAnyway;
    try {
      return work();
    } finally {
      if (this.#admitWrites === admitAnyway) this.#admitWrites = admit;
    }
  }

  /** Whether so many writes need no `beforeChange`, and `checkMemory` does nothing for them but count them. */
  admitsAtOnce(writes: number): boolean {
    return !this.isActive && this.#admittedWrites >= writes;
  }

  /** Runs writes whose memory was checked before, so that they cannot fail halfway. */
  withReservedMemory<T>(work: () => T): T {
    const admitted = this.#admittedWrites;
    this.#admittedWrites = Number.POSITIVE_INFINITY;
    try {
      return work();
    } finally {
      this.#admittedWrites = admitted;
    }
  }

  /** Admits all writes of `work` or none. They count as one, so they may take a few megabytes. Errors: OUT_OF_MEMORY. */
  withCheckedMemory<T>(work: () => T): T {
    this.checkMemory();
    return this.withReservedMemory(work);
  }

  // Changes of cells.

  /** Saves the state of a cell that is about to change. Errors: the one with which writes are refused. */
  beforeChange(cell: number): void {
    this.checkWritable();
    this.#undoLog?.save(cell);
    this.#replica.beforeImages.save(cell);
  }

  /**
   * Prepares a change for which only snapshots need the old state. Returns false if `beforeChange` must be called
   * instead.
   */
  saveForSnapshots(cell: number): boolean {
    if (this.#fence !== undefined || this.#undoLog !== undefined) return false;
    this.#replica.beforeImages.save(cell);
    return true;
  }

  #updateIsActive(): void {
    const hasSnapshots = this.#replica.beforeImages.open.length > 0;
    this.isActive = this.#undoLog !== undefined || this.#fence !== undefined || hasSnapshots;
  }
}
