/**
 * Decides when a replica drops its ghosts, the temporary tombstones of removals (store/ghosts.ts). Usually a ghost is
 * dropped once every member has acknowledged its removals, and the journal of this node has encoded them.
 *
 * A member that stays away, or has a slow link, would make the ghosts pile up. So in three cases the node waits for
 * fewer members, and sends the others a full frame, with all cells:
 *
 *   - With more than `maxGhosts` ghosts, it waits only for the members with a link.
 *   - If its memory is full, it does not wait for members that are down. Otherwise deleting keys would free no memory.
 *   - If its memory stays full and the ghosts outweigh its data, it waits for no member. Otherwise it would refuse
 *     writes until a slow link has carried the removals, although little data is left for a full frame.
 *
 * A *late joiner* is a joining member that is overdue in catching up, perhaps for lack of memory. The first two cases
 * do not wait for it either, although it has a link.
 *
 * The ghosts of *sums* (counters and scores) always wait for all members in the member table, and for all nodes that
 * have written. A node that has not seen a reset still sends its old sum, and only the ghost records how much of that
 * sum must be subtracted.
 *
 * Once per heartbeat, a *round* inspects all ghosts, spread over several calls of `collect`. A call that drops ghosts
 * requests the next step of the driver, so that the round continues at once. Example: 5,000 ghosts exist, and all must
 * stay. The first call inspects 2,048 of them, and the next two calls inspect the others.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica.js';
import { isAcknowledging, type Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';

/** A call inspects at most this many ghosts. Dropping them takes 25 ms, with ten million keys. */
const MAX_PER_CALL = 2048;
/**
 * A call inspects portions of this size. It ends early once it has dropped more than twice as many ghosts as were added
 * since the last call, which is enough to keep up with the removals.
 */
const PORTION = 256;
/** Fewer ghosts are not worth a full frame, even if memory is full. */
const MIN_WORTH_DROPPING = 1000;
/** The minimum memory that a ghost takes: the record of its cell. */
const GHOST_BYTES = 64;
/**
 * After memory has been full of ghosts for this many heartbeats, the node stops waiting for its members (the third case
 * in the header). Only slow members need longer to acknowledge.
 */
const PATIENCE_HEARTBEATS = 5;

export interface GhostCollectionOptions {
  readonly heartbeatMs: number;
  readonly maxGhosts: number;
  readonly memory: { readonly isFull: boolean };
}

export class GhostCollection {
  /**
   * Whether another call of `collect` would probably drop more ghosts: inspections are due, and ghosts were dropped
   * within the last heartbeat. The driver reads this to pace its cleanup.
   */
  hasBacklog = false;
  readonly #replica: Replica;
  readonly #membership: Membership;
  readonly #options: GhostCollectionOptions;
  /** When the present round of inspections began. */
  #roundStartedAt = 0;
  /** Number of ghosts left to inspect in this round. */
  #leftToInspect = 0;
  /** Number of ghosts after the last call. */
  #previousCount = 0;
  /**
   * Since when memory has been *full of ghosts*: it is full, and the ghosts outweigh the data. Infinity while that is
   * not so. Updated at the start of each round.
   */
  #fullOfGhostsSince = Number.POSITIVE_INFINITY;
  /** When a ghost was last dropped. */
  #droppedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, membership: Membership, options: GhostCollectionOptions) {
    this.#replica = replica;
    this.#membership = membership;
    this.#options = options;
  }

  /**
   * Inspects the next ghosts, and drops those that are no longer needed.
   * @param journaled the writes that watchers and the journal have processed. The ghosts of later removals must stay
   */
  collect(now: number, journaled: VersionVector): void {
    const { ghosts } = this.#replica;
    this.#inspect(now, journaled, Math.max(0, ghosts.count - this.#previousCount));
    this.#previousCount = ghosts.count;
    // Usually the next round resets this time. Reset it here too, because no round begins without ghosts.
    if (ghosts.count === 0) this.#fullOfGhostsSince = Number.POSITIVE_INFINITY;
    this.hasBacklog = this.#hasInspectionsDue(now) && now - this.#droppedAt < this.#options.heartbeatMs;
  }

  #hasInspectionsDue(now: number): boolean {
    if (this.#leftToInspect > 0) return true;
    return this.#replica.ghosts.count > 0 && now - this.#roundStartedAt >= this.#options.heartbeatMs;
  }

  /** Whether most cells are ghosts, and these also take more memory than the values that a full frame would have. */
  #ghostsOutweighData(): boolean {
    const { cells, diskBytes, ghosts, slots } = this.#replica;
    const valueBytes = slots.arena.bytes - slots.arena.freeBytes + diskBytes;
    return ghosts.count > cells.count / 2 && ghosts.count * GHOST_BYTES > valueBytes;
  }

  #beginRound(now: number, needsMemory: boolean): void {
    this.#roundStartedAt = now;
    this.#leftToInspect = this.#replica.ghosts.count;
    const isFullOfGhosts = needsMemory && this.#ghostsOutweighData();
    this.#fullOfGhostsSince = isFullOfGhosts ? Math.min(this.#fullOfGhostsSince, now) : Number.POSITIVE_INFINITY;
  }

  /**
   * Continues the current round, or begins a new one if that is due.
   * @param newCount the number of ghosts that were added since the last call
   */
  #inspect(now: number, journaled: VersionVector, newCount: number): void {
    const replica = this.#replica;
    const { heartbeatMs, maxGhosts, memory } = this.#options;
    if (!this.#hasInspectionsDue(now)) return;
    const needsMemory = memory.isFull && replica.ghosts.count >= MIN_WORTH_DROPPING;
    if (this.#leftToInspect <= 0) this.#beginRound(now, needsMemory);
    const { members, savedMembers } = this.#membership;
    const areTooMany = replica.ghosts.count > maxGhosts;
    // After a restart, the data folder may name members that this node has not met again. Skip the round until it has
    // met them. If it dropped ghosts first, it would have to send these members a full frame.
    const waitsForSavedMembers = !areTooMany && savedMembers.unmet.length > 0;
    if (waitsForSavedMembers) {
      this.#leftToInspect = 0;
      return;
    }
    // `isAwaited` implements the three cases in the header. A member `isAcknowledging` if it has a link and is not a
    // late joiner.
    const waitsForMembers = this.#roundStartedAt - this.#fullOfGhostsSince < PATIENCE_HEARTBEATS * heartbeatMs;
    const isAwaited = (member: Member): boolean => {
      if (!waitsForMembers) return false;
      if (areTooMany) return isAcknowledging(member);
      if (needsMemory) return !member.down && !member.isLateJoiner;
      return true;
    };
    // The writes that the journal and all awaited members have.
    const seen = members.seenByAll(journaled, isAwaited);
    // The ghost of a sum must be *stable*: all members have the removal, and no concurrent write is in flight any more.
    // `stableVector` ignores unmet members that have never written, because they have contributed to no sum.
    const stable = members.stableVector(replica.vv, replica.node);
    // `meet` lowers `stable` to the minimum of both vectors, so that these ghosts wait for the journal too.
    stable.meet(journaled);
    this.#dropPortions(now, seen, stable, newCount);
  }

  /** Inspects the next ghosts of the round. Drops the sums that `stable` covers, and the others that `seen` covers. */
  #dropPortions(now: number, seen: VersionVector, stable: VersionVector, newCount: number): void {
    const replica = this.#replica;
    let droppedCount = 0;
    for (let left = MAX_PER_CALL; left > 0 && this.#leftToInspect > 0; left -= PORTION) {
      droppedCount += replica.ghosts.collect(seen, stable, PORTION);
      this.#leftToInspect -= PORTION;
      const outpacesRemovals = droppedCount > 2 * newCount;
      if (outpacesRemovals) break;
    }
    if (droppedCount > 0) this.#droppedAt = now;
    // Request the next step at once. An idle node runs only ten steps a second, and at that rate ten million deleted
    // keys would hold their memory for an hour.
    if (droppedCount > 0 && this.#leftToInspect > 0) replica.changes.requestStep();
  }
}
