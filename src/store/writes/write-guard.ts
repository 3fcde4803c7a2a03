/**
 * The checks and bookkeeping around each write of a store. The guard has three jobs:
 *
 * - Transactions and snapshots. `beforeChange` saves the old state of a cell, for a rollback and for open snapshots.
 * - Fences. While a fence is set, for example because the node is stopping, all writes throw. Reads can be refused too.
 * - Memory admission. `checkMemory` refuses writes while memory is full. It does not measure the memory for each write:
 *   one check grants an *allowance* of writes, and the next check runs when the allowance is used up.
 *
 * Cost: one comparison per write, unless a transaction or a snapshot is open.
 */
import { MerganserError } from '../../base/error.js';
import type { Replica } from '../replica/replica.js';
import type { SnapshotImages } from '../replica/before-images/snapshot-images.js';
import { UndoLog } from './undo-log.js';

export class WriteGuard {
  /** The keys that an import has begun to write, and has not finished. */
  readonly keysInImport: Set<string> = new Set();
  /** Whether `beforeChange` must be called: a transaction or a snapshot is open, or writes are refused. */
  isActive = false;
  readonly #replica: Replica;
  /** The saved states of the open transaction. */
  #undoLog: UndoLog | undefined;
  #maxChanges = Number.POSITIVE_INFINITY;
  /** The first error that a nested `atomically` threw after it had written. It forces the transaction to roll back. */
  #nestedFailure: { readonly error: unknown } | undefined;
  /** Whether the `last` step of the outermost transaction runs. */
  #isInLastStep = false;
  /** The *fence*: while this error is set, every write throws it. */
  #fence: MerganserError | undefined;
  #isFencePermanent = false;
  /** The error with which every read is refused. */
  #readFence: MerganserError | undefined;
  /** The memory check, set through `admitWrites`. Throws, or returns the new `#allowance`. */
  #memoryCheck = (): number => Number.POSITIVE_INFINITY;
  /** How many more writes `checkMemory` lets pass before it runs the memory check again. */
  #allowance = Number.POSITIVE_INFINITY;
  /** The number of open calls of `withReplicationMemoryLimit`. */
  #higherLimits = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  // Transactions and snapshots.

  get isInTransaction(): boolean {
    return this.#undoLog !== undefined;
  }

  /** Calls `undo` if the open transaction is rolled back. Has no effect outside a transaction. */
  onRollback(undo: () => void): void {
    if (this.isInTransaction) this.#replica.onRollback.push(undo);
  }

  /** Refuses the write with which the open transaction would change more than this many cells. */
  limitTransaction(cells: number): void {
    this.#maxChanges = cells;
  }

  /** @internal The cells that the open transaction has changed. */
  changedCells(): readonly number[] {
    return this.#undoLog?.cells() ?? [];
  }

  /** @internal This node's later dots belong to the open transaction. */
  get dotBeforeTransaction(): number {
    return this.#undoLog?.dotAtStart ?? Number.POSITIVE_INFINITY;
  }

  /** @internal Counts fields without cells towards that limit. */
  countChanges(fields: number): void {
    if (this.#undoLog !== undefined) this.#undoLog.foldedFields += fields;
  }

  /**
   * Runs `work` as a transaction: if it throws, all its writes are undone. A nested call joins the open transaction. If
   * the nested `work` throws after it has written, the whole transaction fails, even if the error is caught.
   * @param last runs within the transaction, after `work` has succeeded; see `beforeLastChange`
   */
  atomically<T>(work: () => T, last?: () => void): T {
    if (this.#undoLog !== undefined) return this.#runNested(work, last);
    const undoLog = new UndoLog(this.#replica);
    this.#undoLog = undoLog;
    this.#replica.moment.stopClock();
    this.#updateIsActive();
    try {
      const result = work();
      if (this.#nestedFailure !== undefined) throw this.#nestedFailure.error;
      this.#isInLastStep = true;
      last?.();
      undoLog.commit();
      return result;
    } catch (error) {
      undoLog.rollback();
      throw error;
    } finally {
      this.#replica.moment.resumeClock();
      this.#undoLog = undefined;
      this.#maxChanges = Number.POSITIVE_INFINITY;
      this.#nestedFailure = undefined;
      this.#isInLastStep = false;
      this.#updateIsActive();
    }
  }

  /**
   * Call it before the change with which a `last` step ends. Nothing can fail after that change, so its cell is not
   * copied for a rollback, unless an outer transaction goes on.
   */
  beforeLastChange(): void {
    if (this.#isInLastStep) this.#undoLog = undefined;
  }

  /** Runs a nested `atomically`. It gets no undo log of its own, which would copy large states once per nested call. */
  #runNested<T>(work: () => T, last: (() => void) | undefined): T {
    const { vv, self } = this.#replica;
    // Each local write raises this node's entry in the version vector.
    const dotBefore = vv.get(self);
    try {
      const result = work();
      last?.();
      return result;
    } catch (error) {
      const hasWritten = vv.get(self) !== dotBefore;
      if (hasWritten) this.#nestedFailure ??= { error };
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

  /** Refuses every write with this error; undefined accepts writes again. A permanent fence cannot be changed. */
  setFence(error: MerganserError | undefined, isPermanent: boolean): void {
    if (this.#isFencePermanent) return;
    this.#isFencePermanent = isPermanent;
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
    // Invalidate the cells that handles have cached. Their next read then needs a look-up, which calls `checkReadable`.
    this.#replica.cells.lookupVersion++;
  }

  /** Throws the error of `refuseReads`, if one is set. */
  checkReadable(): void {
    if (this.#readFence !== undefined) throw this.#readFence.withNewStack();
  }

  /** Throws the error of `setFence`, if one is set. */
  checkWritable(): void {
    if (this.#fence !== undefined) throw this.#fence.withNewStack();
  }

  /**
   * Sets the function that admits writes which need memory (node/memory/memory-limit.ts). The function returns how
   * many such writes may follow before it is called again, or throws the error with which they are refused.
   */
  set admitWrites(admit: () => number) {
    this.#memoryCheck = admit;
    this.#allowance = 0;
  }

  /** Whether `checkMemory` may refuse the next write. */
  get mayLackMemory(): boolean {
    return this.#allowance <= 0;
  }

  /**
   * Must be called before each write that needs memory. Only two kinds of writes need none: removals, and increments of
   * a counter that this node has incremented before. Errors: OUT_OF_MEMORY.
   */
  checkMemory(): void {
    if (--this.#allowance >= 0) return;
    try {
      this.#allowance = this.#memoryCheck();
    } catch (refusal) {
      if (this.#higherLimits === 0) throw refusal;
      try {
        this.#replica.host.transfers.checkMemoryForFrame();
      } catch {
        // Throw the first error, which tells the client the memory in use and the remedy. The second is about frames.
        throw refusal;
      }
      // Admit only this write, so that the next one is checked again.
      this.#allowance = 0;
    }
  }

  /**
   * Runs writes under a higher memory limit: if the usual check refuses them, they are still accepted as long as
   * `Replica.checkMemoryForFrame` would accept the frames of other nodes.
   */
  withReplicationMemoryLimit<T>(work: () => T): T {
    this.#higherLimits++;
    try {
      return work();
    } finally {
      this.#higherLimits--;
    }
  }

  /** For fast paths: whether this many writes can skip `beforeChange`, and are certain to pass `checkMemory`. */
  admitsAtOnce(writes: number): boolean {
    return !this.isActive && this.#allowance >= writes;
  }

  /**
   * Runs `work` without memory checks, so that it cannot be refused halfway. The caller checks the memory beforehand.
   */
  withoutMemoryCheck<T>(work: () => T): T {
    const allowance = this.#allowance;
    this.#allowance = Number.POSITIVE_INFINITY;
    try {
      return work();
    } finally {
      this.#allowance = allowance;
    }
  }

  /**
   * Checks the memory once, and so admits all writes of `work` or none. They count as a single write, so together they
   * should take at most a few megabytes. Errors: OUT_OF_MEMORY.
   */
  withCheckedMemory<T>(work: () => T): T {
    this.checkMemory();
    return this.withoutMemoryCheck(work);
  }

  // Changes of cells.

  /** Saves the state of a cell that is about to change, for rollback and snapshots. Throws if the store is fenced. */
  beforeChange(cell: number, sparesTail = false): void {
    this.checkWritable();
    this.#undoLog?.save(cell, sparesTail);
    if (this.#undoLog !== undefined && this.#undoLog.size > this.#maxChanges) {
      const limit = `a transaction can change ${this.#maxChanges} keys, elements and fields`;
      throw new MerganserError('BAD_ARGUMENT', `${limit}; divide it, or delete large keys by themselves`);
    }
    this.#replica.beforeImages.save(cell);
  }

  /**
   * `beforeChange` for the fast path of increments: saves the cell's state for open snapshots. Returns false, and does
   * nothing, during a transaction or a fence; the caller must then take the general path.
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
