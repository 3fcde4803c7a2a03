/**
 * Decides when a transfer that did not fit is worth another attempt. Each one can cost gigabytes, so the pause depends
 * on what has happened since. With the default `postponeMs`:
 *
 *   either node has freed memory, many keys have expired, or the disk has room    4 s
 *   any data has changed                                                          4 s, 16 s, 64 s, then 256 s
 *   nothing, although a passing shortage may have ended                           8 s, and eight times as long each time
 */
import type { Replica } from '../../store/replica/replica.js';
import type { Member } from '../membership/member.js';
import type { ReplicatorOptions } from '../options.js';

/** The fall of the used memory, as a share of its limit, that counts as freed. */
export const FREED_FRACTION = 0.05;
const MANY_EXPIRED = 0.05;
const MAX_PAUSE_FACTOR = 64;

export class Refetch {
  readonly #replica: Replica;
  readonly #sender: Member;
  readonly #options: Required<ReplicatorOptions>;
  #failures = 0;
  #failedAt = 0;
  #checkedAt = 0;
  /** The lowest readings so far, because garbage makes them rise and fall. */
  #ownShare = Number.POSITIVE_INFINITY;
  #senderShare = Number.POSITIVE_INFINITY;
  #writes = 0;
  #wasCovered = false;
  #expiredKeys = 0;
  #refusedByDisk: number | undefined;

  constructor(replica: Replica, sender: Member, options: Required<ReplicatorOptions>) {
    this.#replica = replica;
    this.#sender = sender;
    this.#options = options;
  }

  /**
   * @param share the used share of the memory without the transfer
   * @param refusedByDisk as in `BulkReceive`
   */
  noteFailure(share: number, refusedByDisk: number | undefined, now: number): void {
    this.#failures++;
    this.#failedAt = this.#checkedAt = now;
    this.#noteShares(share);
    this.#writes = this.#countWrites();
    this.#wasCovered = this.#replica.vv.covers(this.#sender.acknowledged);
    this.#refusedByDisk = refusedByDisk;
  }

  /** Returns whether to request the transfer now. */
  poll(now: number): boolean {
    const { memory, postponeMs } = this.#options;
    const pauses = (now - this.#failedAt) / (2 * postponeMs);
    if (pauses < 1 || now - this.#checkedAt < postponeMs / 2) return false;
    this.#checkedAt = now;
    const { expiryIndex, keyCounts, host } = this.#replica;
    const expired = expiryIndex.unremoved === this.#expiredKeys ? 0 : expiryIndex.unremoved;
    const hasRoom =
      this.#isSuperseded() ||
      memory.share < this.#ownShare - FREED_FRACTION ||
      this.#sender.memoryShare < this.#senderShare - FREED_FRACTION ||
      expired > MANY_EXPIRED * keyCounts.total ||
      (this.#refusedByDisk !== undefined && host.spools?.hasDiskFor(this.#refusedByDisk) === true);
    const hasChanged = expired > 0 || this.#countWrites() !== this.#writes;
    const repeats = this.#failures - 1;
    if (!hasRoom && pauses < (hasChanged ? Math.min(MAX_PAUSE_FACTOR, 4 ** repeats) : 2 * 8 ** repeats)) return false;
    this.#noteShares(memory.share);
    this.#expiredKeys = expiryIndex.unremoved;
    return true;
  }

  /** Whether other peers have delivered what the sender had. */
  #isSuperseded(): boolean {
    return !this.#wasCovered && this.#replica.vv.covers(this.#sender.acknowledged);
  }

  #noteShares(ownShare: number): void {
    this.#ownShare = Math.min(this.#ownShare, ownShare);
    this.#senderShare = Math.min(this.#senderShare, this.#sender.memoryShare);
  }

  #countWrites(): number {
    const { acknowledged, writeTimeline } = this.#sender;
    return [...this.#replica.vv.dots, ...acknowledged.dots].reduce(
      (sum, dot) => sum + dot,
      writeTimeline.last?.dot ?? 0,
    );
  }
}
