/**
 * Aborts a running command, such as the read of a huge set, before it exhausts the heap or the process. The command
 * calls `checkRoom` repeatedly while it grows.
 *
 * Before a refusal, the node collects garbage to verify that memory is really short. A client that retries the refused
 * command could thus keep the node collecting. So a refusal starts a cooldown, in which commands that reach the
 * threshold `collectAt` are refused without a collection.
 *
 * Some commands may use the "last room": the memory above the usual ceiling, up to the limit of the process. An example
 * is a command in a transaction that writes, where a refusal would leave the work half done.
 */
import { MerganserError } from '../../base/error.js';
import { COMMAND_CEILING, HARMLESS_SHARE, HEAP_CEILING, LAST_ROOM_CEILING } from './memory-ceilings.js';
import { type MemoryGauge, shareOf } from './memory-gauge.js';
import { describeUse, REMEDIES } from './memory-messages.js';
import type { MemorySource, MemoryUse } from './process-memory.js';

/** After a passed check, further checks are skipped until the memory in use has changed by this many bytes. */
const RECHECK_BYTES = 1 << 20;
/** The length of a cooldown, as a multiple of the duration of the last garbage collection. */
const COOLDOWN_FACTOR = 10;

export class CommandMemory {
  readonly #source: MemorySource;
  readonly #gauge: MemoryGauge;
  readonly #now: () => number;
  /** A command that holds fewer bytes passes without a measurement. */
  readonly #harmlessBytes: number;
  /** The value of `MemorySource.inUse` at the last passed check. */
  #inUseAtLastPass = 0;
  /** When the cooldown for ordinary commands ends. */
  #cooldownEnd = Number.NEGATIVE_INFINITY;
  /** When the cooldown for last-room commands ends. The refusal of an ordinary command does not start this cooldown. */
  #lastRoomCooldownEnd = Number.NEGATIVE_INFINITY;
  /** When `cleanUpIfDue` collects the garbage of refused commands; infinity if no cleanup is pending. */
  #cleanupAt = Number.POSITIVE_INFINITY;

  /** @param now milliseconds of a monotonic clock */
  constructor(source: MemorySource, gauge: MemoryGauge, now: () => number) {
    this.#source = source;
    this.#gauge = gauge;
    this.#now = now;
    const lowerLimitBytes = Math.min(source.measureHeap().limitBytes, source.measureProcess().limitBytes);
    this.#harmlessBytes = HARMLESS_SHARE * lowerLimitBytes;
  }

  /**
   * Throws OUT_OF_MEMORY if the command must end.
   * @param heldBytes a low estimate of the memory that the command holds now
   * @param neededBytes memory outside the heap that the command will take later, when it can no longer be refused
   * @param isLastRoom whether the command may use the last room
   */
  checkRoom(heldBytes: number, neededBytes: number, isLastRoom: boolean): void {
    if (heldBytes < this.#harmlessBytes) return;
    if (Math.abs(this.#source.inUse() - this.#inUseAtLastPass) + neededBytes < RECHECK_BYTES) return;

    // A ceiling has two thresholds, both fractions of the limit. Reaching `collectAt` triggers a garbage collection.
    // The command is refused if the use is then still at the slightly lower `refuseAt`.
    const processCeiling = isLastRoom ? LAST_ROOM_CEILING : COMMAND_CEILING;
    let overuse = this.#findOveruse(heldBytes, neededBytes, HEAP_CEILING.collectAt, processCeiling.collectAt);
    const isInCooldown = this.#now() < (isLastRoom ? this.#lastRoomCooldownEnd : this.#cooldownEnd);
    if (overuse !== undefined && !isInCooldown) {
      // Do not use `collectAndUpdate`: it could mark the node as full, and so refuse writes, because of memory that
      // this command holds only temporarily.
      this.#gauge.collect();
      overuse = this.#findOveruse(heldBytes, neededBytes, HEAP_CEILING.refuseAt, processCeiling.refuseAt);
    }
    if (overuse === undefined) {
      this.#inUseAtLastPass = this.#source.inUse();
      return;
    }

    // Schedule the cleanup for the end of a running cooldown. If none is running, `#cooldownEnd` is still in the past,
    // so the cleanup is due at once.
    this.#cleanupAt = Math.min(this.#cleanupAt, this.#cooldownEnd);
    if (!isInCooldown) {
      this.#cooldownEnd = this.#now() + COOLDOWN_FACTOR * this.#gauge.collectionMs;
      if (isLastRoom) this.#lastRoomCooldownEnd = this.#cooldownEnd;
    }
    throw commandRefusal(overuse);
  }

  /**
   * Collects the garbage of refused commands, so that writes are not refused because of it. Must be called regularly.
   */
  cleanUpIfDue(): void {
    if (this.#now() < this.#cleanupAt) return;
    this.#cleanupAt = Number.POSITIVE_INFINITY;
    this.#gauge.collectAndUpdate();
  }

  /**
   * Returns the measurement of the heap if the command has filled it to `heapShare` of its limit, or else that of the
   * process if the command will fill it to `processShare`. Returns undefined if both have room.
   */
  #findOveruse(heldBytes: number, neededBytes: number, heapShare: number, processShare: number): MemoryUse | undefined {
    const heap = this.#source.measureHeap();
    if (isFilledByCommand(heap, heapShare, heldBytes)) return heap;
    const processNow = this.#source.measureProcess();
    const processLater = { ...processNow, usedBytes: processNow.usedBytes + neededBytes };
    return isFilledByCommand(processLater, processShare, heldBytes) ? processLater : undefined;
  }
}

/** Whether `use` has reached `share` of its limit, and the command holds enough memory to be a cause. */
function isFilledByCommand(use: MemoryUse, share: number, heldBytes: number): boolean {
  return shareOf(use) >= share && heldBytes >= HARMLESS_SHARE * use.limitBytes;
}

function commandRefusal(use: MemoryUse): MerganserError {
  const remedy = `request less at once, or ${REMEDIES[use.kind]}`;
  return new MerganserError('OUT_OF_MEMORY', `with this command, the node needs ${describeUse(use)}: ${remedy}`);
}
