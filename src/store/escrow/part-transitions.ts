/**
 * Decides how this node becomes the owner of a part of the rights of new bounded counters (initial-rights.ts). A part
 * must never have two owners, because both would spend the same rights.
 *
 *   state                      this node                                                    next state
 *   free, or its holder ended  applies, if it is linked to all members                      applied for
 *   applied for by this node   withdraws, if it loses the link to a member                  free
 *                              wins, once all members have agreed                           owned
 *   owned by this node         begins to use reserves, unless a recent crash forbids that   owned
 *
 * A node *applies* by writing its name and the time into the list of owners; of concurrent applications, the earliest
 * wins. The *holder* of a part is its applicant or its owner.
 *
 * All members have agreed once every member has the application, and everything that the members had by then has
 * arrived here without an earlier application. Two nodes cannot both win, even if they do not know each other yet.
 * Example: A and B apply at the same time, and C is a member that both know. C receives A's application first. B waits
 * for everything that C had when B's application reached C. So B learns of A, and then waits for A as well.
 *
 * The *reserve* is the amount of rights that an owner may spend in a new counter before another node knows the counter.
 * If the owner crashes, such counters are forgotten, and clients may create them again. So the part records the crash
 * (`crashedAt`), and for FORGOTTEN_MS its next owner counts the reserve as lost instead of using it.
 */
import type { Actor } from '../../base/actor.js';
import type { Replica } from '../replica.js';
import { isAppliedFor, isFree, isHeldBy, NO_HOLDER, type Ownership, passOn } from './ownership-register.js';

/** How long after the crash of an owner clients are expected to create its forgotten counters again. */
export const FORGOTTEN_MS = 600_000;

/** The situation of this node when it checks the parts. */
export interface PartCheck {
  readonly replica: Replica;
  readonly self: Actor;
  /** The present time, as a hybrid timestamp. */
  readonly time: number;
  /** The values of `crashedAt` that this process has known for FORGOTTEN_MS. */
  readonly oldCrashes: readonly number[];
  /** Whether parts without an owner must be assigned. */
  readonly needsOwners: boolean;
  /** The dot (sequence number) of this node's last write of the states, which contains its open applications. */
  readonly lastWriteDot: number;
}

/** The next state of a part, by the table above; the same object if nothing changes. */
export function nextState(part: Ownership, check: PartCheck): Ownership {
  if (!isHeldBy(part, check.self)) return mayApplyFor(part, check) ? application(part, check) : part;
  if (isAppliedFor(part)) return decideApplication(part, check);
  const mayBeginReserves = !part.usesReserve && !hasRecentCrash(part, check);
  return mayBeginReserves ? ownership(part, check) : part;
}

/** The state of a part when this process continues as the actor of an earlier process that has crashed. */
export function stateAfterRestart(part: Ownership, self: Actor, time: number): Ownership {
  if (!isHeldBy(part, self)) return part;
  // The application of the crashed process is withdrawn.
  if (isAppliedFor(part)) return passOn(part, NO_HOLDER);
  // This node keeps the part, but must count the reserves that the crashed process may have spent.
  if (!part.usesReserve && part.crashedAt === undefined) return part;
  return { ...part, version: part.version + 1, usesReserve: false, crashedAt: crashTime(part, time) };
}

/** The state of a part after `self` has given up all that it holds. */
export function stateAfterHandover(part: Ownership, self: Actor, receiver: Actor): Ownership {
  if (!isHeldBy(part, self)) return part;
  // An application is withdrawn. If two applicants passed the part on, it would have two owners.
  return passOn(part, isAppliedFor(part) ? NO_HOLDER : receiver);
}

function mayApplyFor(part: Ownership, { replica, needsOwners }: PartCheck): boolean {
  if (!needsOwners || !replica.cluster.isLinkedToAll()) return false;
  return isFree(part) || confirmEnd(replica, part);
}

function application(part: Ownership, { self, time }: PartCheck): Ownership {
  return { ...passOn(part, self), appliedAt: time, crashedAt: crashTime(part, time) };
}

function decideApplication(part: Ownership, check: PartCheck): Ownership {
  const { replica, lastWriteDot } = check;
  if (!replica.cluster.isLinkedToAll()) return passOn(part, NO_HOLDER);
  // An earlier application of another node would have replaced this one when it arrived (ownership-register.ts).
  return replica.cluster.isKnownToAll(lastWriteDot) ? ownership(part, check) : part;
}

/** The state with the holder as the owner. */
function ownership(part: Ownership, check: PartCheck): Ownership {
  const owned = { ...part, version: part.version + 1, appliedAt: undefined };
  if (hasRecentCrash(part, check)) return { ...owned, usesReserve: false };
  return { ...owned, usesReserve: true, crashedAt: undefined };
}

/** Whether clients may still create counters again that were forgotten when an earlier owner crashed. */
function hasRecentCrash({ crashedAt }: Ownership, { oldCrashes }: PartCheck): boolean {
  return crashedAt !== undefined && !oldCrashes.includes(crashedAt);
}

/** The value of `crashedAt` when the holder has ended. Only the end of a holder that used reserves is recorded. */
function crashTime({ usesReserve, crashedAt }: Ownership, time: number): number | undefined {
  return usesReserve ? time : crashedAt;
}

/**
 * Returns whether a holder has ended, and everything that it wrote is here. If that is unknown, asks the other nodes
 * and returns false; a later call can then return true.
 */
function confirmEnd({ actors, cluster }: Replica, { node, incarnation }: Actor): boolean {
  const actor = actors.actorNamed({ node, incarnation });
  // After a restart, a later process may have continued to write as the same actor. It must have ended too.
  const lastIncarnation = actor === undefined ? incarnation : actors.newestIssuer(actor).incarnation;
  if (lastIncarnation > actors.nodes.endedUpTo(node)) return false;
  if (cluster.isFinal(node, lastIncarnation)) return true;
  cluster.requestFinality();
  return false;
}
