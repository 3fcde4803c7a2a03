/**
 * The state machine by which this node becomes the owner of a part of the initial rights (initial-rights.ts). A *right*
 * is the permission to change a bounded counter by one. The rights with which every counter begins are divided into 30
 * *parts*. A part must never have two owners, because both would spend the same rights.
 *
 *   state                      this node                                                    next state
 *   free, or its holder ended  applies, if it is linked to all members                      applied for
 *   applied for by this node   withdraws, if it loses the link to a member                  free
 *                              wins, once all members have agreed                           owned
 *   owned by this node         begins to use reserves, unless a recent crash forbids that   owned
 *
 * A node *applies* by writing its name and the time (`appliedAt`) into the replicated list of owners; of concurrent
 * applications, the earliest wins. The *holder* of a part is its applicant or its owner. An `Ownership` is the state of
 * one part: it names the holder, and its `version` rises with each change. `passOn` returns the next version with
 * another holder, and clears `appliedAt` and `usesReserve`.
 *
 * *All members have agreed* once every member has the application, and all writes that the members had by then have
 * arrived here. Two nodes cannot both win, even if they do not know each other yet. Example, with a member C that both
 * A and B know:
 *
 *   1. A and B apply at the same time. C receives A's application first, and then B's.
 *   2. B waits for all writes that C had at that moment, so B learns of A and its application.
 *   3. If A applied earlier, B has lost. Otherwise B must now wait for A's agreement as well.
 *
 * The *reserve* is the amount of rights that an owner may spend in a new counter before another node knows the counter.
 * If the owner crashes, such counters are forgotten, and clients may create them again. So the part records the crash
 * (`crashedAt`), and for RECENT_CRASH_MS its next owner counts the reserve as lost instead of using it.
 */
import type { Actor } from '../../../base/actor.js';
import type { Replica } from '../../replica/replica.js';
import {
  hasLostNoReserve,
  isAppliedFor,
  isFree,
  isHeldBy,
  NO_HOLDER,
  type Ownership,
  passOn,
} from './ownership-register.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import { assert } from '../../../base/assert.js';

/** For this long after an owner's crash, clients are expected to recreate the counters that were lost with it. */
export const RECENT_CRASH_MS = 600_000;

/** The situation of this node when it checks the parts. */
export interface PartCheck {
  readonly replica: Replica;
  readonly self: Actor;
  /** The present time, as a hybrid timestamp. */
  readonly time: number;
  /**
   * The crashes (values of `crashedAt`) that no longer matter, because this process has known them for RECENT_CRASH_MS.
   */
  readonly oldCrashes: readonly number[];
  readonly evicted: EvictedNodes;
  /** Whether parts without an owner must be assigned. */
  readonly needsOwners: boolean;
  /** The dot (sequence number) of this node's last write to the list of owners. That write has all its applications. */
  readonly lastWriteDot: number;
}

/** The next state of a part, by the table above; the same object if nothing changes. */
export function nextState(part: Ownership, check: PartCheck): Ownership {
  if (!isHeldBy(part, check.self)) return mayApplyFor(part, check) ? stateAfterApplying(part, check) : part;
  if (isAppliedFor(part)) return decideApplication(part, check);
  const mayBeginReserves = !part.usesReserve && !hasRecentCrash(part, check);
  return mayBeginReserves ? stateAsOwner(part, check) : part;
}

/** The state of a part when this process continues as the actor of an earlier process that has crashed. */
export function stateAfterRestart(replica: Replica, part: Ownership, self: Actor, time: number): Ownership {
  if (!isHeldBy(part, self)) return part;
  // The application of the crashed process is withdrawn.
  if (isAppliedFor(part)) return passOn(part, NO_HOLDER);
  // This node keeps the part. If the crashed process used reserves, record the crash, so that they count as lost.
  if (!part.usesReserve && part.crashedAt === undefined) return part;
  return { ...part, version: part.version + 1, usesReserve: false, crashedAt: crashTime(replica, part, time) };
}

/** The state of a part after `self` has given up all that it holds. */
export function stateAfterHandover(part: Ownership, self: Actor, receiver: Actor): Ownership {
  if (!isHeldBy(part, self)) return part;
  // An applicant frees the part instead of passing it on. Two concurrent applicants could otherwise create two owners.
  return passOn(part, isAppliedFor(part) ? NO_HOLDER : receiver);
}

/** Whether this node may apply for a part that it does not hold. May query other nodes (`tryToConfirmEnd`). */
function mayApplyFor(part: Ownership, { replica, needsOwners }: PartCheck): boolean {
  if (!needsOwners || !replica.cluster.isLinkedToAll()) return false;
  return isFree(part) || tryToConfirmEnd(replica, part);
}

/** The state after this node has applied for a part that is free, or has a holder that has ended. */
function stateAfterApplying(part: Ownership, { evicted, replica, self, time }: PartCheck): Ownership {
  const applied = { ...passOn(part, self), appliedAt: time };
  const holder = evicted.stateOf(part.node);
  if (holder === 'off') return applied;
  return { ...applied, crashedAt: holder === 'accompanied' ? time : crashTime(replica, part, time) };
}

/** Withdraws this node's application if a link is down, wins it once all members have agreed, or leaves it open. */
function decideApplication(part: Ownership, check: PartCheck): Ownership {
  const { replica, lastWriteDot } = check;
  if (!replica.cluster.isLinkedToAll()) return passOn(part, NO_HOLDER);
  // No check for rivals is needed: an earlier application would have replaced this one on arrival, when
  // `readOwnerships` merged the concurrent values.
  return replica.cluster.isKnownToAll(lastWriteDot) ? stateAsOwner(part, check) : part;
}

/** The state with the holder as the owner. The owner uses reserves, unless a recent crash forbids that. */
function stateAsOwner(part: Ownership, check: PartCheck): Ownership {
  assert(isHeldBy(part, check.self), 'only its holder becomes the owner of a part');
  const owned = { ...part, version: part.version + 1, appliedAt: undefined };
  if (hasRecentCrash(part, check)) return { ...owned, usesReserve: false };
  return { ...owned, usesReserve: true, crashedAt: undefined };
}

/** Whether an earlier owner crashed so recently that clients may still recreate the counters that were lost with it. */
function hasRecentCrash({ crashedAt }: Ownership, { oldCrashes }: PartCheck): boolean {
  return crashedAt !== undefined && !oldCrashes.includes(crashedAt);
}

/** The value of `crashedAt` when the holder has ended. Only the end of a holder that used reserves is recorded. */
function crashTime(replica: Replica, part: Ownership, time: number): number | undefined {
  return part.usesReserve && !hasLostNoReserve(replica, part) ? time : part.crashedAt;
}

/**
 * Returns whether a holder has ended, and everything that it wrote is here. If that is unknown, asks the other nodes
 * and returns false; a later call can then return true.
 */
function tryToConfirmEnd({ actors, cluster }: Replica, { node, incarnation }: Actor): boolean {
  const actor = actors.actorNamed({ node, incarnation });
  // After a restart, a later process may have continued to write as the same actor. It must have ended too.
  const lastIncarnation = actor === undefined ? incarnation : actors.newestIssuer(actor).incarnation;
  if (lastIncarnation > actors.nodes.endedUpTo(node)) return false;
  // The writes of a process are *final* if all of them are here, and no other replica can have more.
  if (cluster.isFinal(node, lastIncarnation)) return true;
  cluster.requestFinality();
  return false;
}
