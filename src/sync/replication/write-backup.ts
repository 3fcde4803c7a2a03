/**
 * Decides whether a write of this node is *backed up*, which means that it would survive the loss of the node. A write
 * is identified by its dot (its sequence number at this node), and needs two copies:
 *
 * 1. On other members. At first, all connected members must acknowledge the write. After one to two times
 *    BACKUP_WAIT_MS the write is *overdue*, and one member is enough, so a slow member delays it only briefly.
 * 2. On the disk of this node, if it has one. This copy survives when all nodes crash.
 *
 * Example: `us` and `ap` are connected. `us` acknowledges write 7 at once, but `ap` is busy. The write is backed up
 * when `ap` acknowledges it too, or half a second to a second after it was made.
 *
 * Bounded counters depend on this. A node announces how much of its quota it may spend, and spends it only once that
 * announcement is backed up.
 */
import type { Replica } from '../../store/replica/replica.js';
import { isAcknowledging } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { DiskPort } from '../options.js';

const BACKUP_WAIT_MS = 500;

export class WriteBackup {
  readonly #replica: Replica;
  readonly #membership: Membership;
  readonly #disk: DiskPort;

  /** The newest write that enough members have acknowledged, and that still waits for the disk. */
  #dotNeededOnDisk = 0;
  /** The newest write for which `tick` has requested a sync of the disk. */
  #dotRequestedOnDisk = 0;
  /** The newest overdue write. */
  #overdueDot = 0;
  /**
   * The newest write at the time `#sampledAt`. This write becomes overdue at the next sample, so no write needs a
   * timestamp of its own.
   */
  #sampledDot = 0;
  #sampledAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, membership: Membership, disk: DiskPort) {
    this.#replica = replica;
    this.#membership = membership;
    this.#disk = disk;
  }

  /** Marks old writes as overdue, and requests a sync of the disk if a write waits for one. */
  tick(now: number): void {
    if (now - this.#sampledAt >= BACKUP_WAIT_MS) {
      this.#overdueDot = this.#sampledDot;
      this.#sampledDot = this.#replica.vv.get(this.#replica.self);
      this.#sampledAt = now;
    }
    // `isPending` is false if the write is saved, and also if the node has no working disk.
    const needsSync = this.#dotNeededOnDisk > this.#dotRequestedOnDisk && this.#disk.isPending(this.#dotNeededOnDisk);
    if (!needsSync) return;
    this.#dotRequestedOnDisk = this.#dotNeededOnDisk;
    this.#disk.requestSync();
  }

  /**
   * Returns whether the write `dot` is backed up; always true for a node that is certainly alone. If only the copy on
   * disk is missing, the next `tick` requests a sync.
   */
  ensure(dot: number): boolean {
    const { members, own } = this.#membership;
    // Having no members proves that this node is alone only if `own.complete` is set, which means that its member table
    // names every node that has ever written.
    if (members.isEmpty) return own.complete;
    if (!this.#isOnEnoughMembers(dot)) return false;
    if (!this.#disk.isPending(dot)) return true;
    this.#dotNeededOnDisk = Math.max(this.#dotNeededOnDisk, dot);
    return false;
  }

  /**
   * Every write needs the acknowledgement of at least one member. Until it is overdue, it also waits for each member
   * that `isAcknowledging`: a connected member, unless it is still joining and lags behind.
   */
  #isOnEnoughMembers(dot: number): boolean {
    const isOverdue = dot <= this.#overdueDot;
    let isOnAnyMember = false;
    for (const member of this.#membership.members.others()) {
      if (member.acknowledged.get(this.#replica.self) >= dot) isOnAnyMember = true;
      else if (isAcknowledging(member) && !isOverdue) return false;
    }
    return isOnAnyMember;
  }
}
