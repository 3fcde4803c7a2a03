/**
 * Divides the initial rights of bounded counters among the nodes, before the counters exist.
 *
 * A right is the permission to change a counter by one (crdt/bounded/escrow.ts). The rights with which a counter begins consist
 * of 30 equal *parts*. Each part has one owner in the cluster, which takes the part in every new counter without asking
 * the others. So a new counter can be used while members are down. Example: `us`, `eu` and `ap` own ten parts each. A
 * client creates a counter with 90 seats at `us`, which has the rights for 30 of them.
 *
 * The replicated *list of owners* (ownership-register.ts) has the state of each part:
 *
 *   free          the part has no owner
 *   applied for   a node has claimed the part. The earliest claim wins, once all members have seen it
 *   owned         the owner may *take* the part in a counter, which adds the part's rights to its own rights there
 *
 * Each node regularly runs a *check* (`update`): it applies for free parts, and passes parts to members that have too
 * few. A node that is *ending* (about to stop or leave) passes on all its parts as soon as another member serves.
 *
 * A part must be taken only once per counter, so only its owner may pass it on. Replicas see writes in causal order, so
 * by the time the next owner receives the part, it knows every counter in which the part is already taken.
 *
 * Usually a node announces how many rights it may spend, and waits until another node has the announcement. To make a
 * new counter usable at once, an owner may spend a quarter of its rights, the *reserve*, before another node knows that
 * the counter exists. If the owner crashes then, the counter is forgotten, and clients may create it again. Example:
 * `us` sells 8 of its 30 seats and crashes. A client creates the counter again at `eu`, with 90 seats. For ten minutes
 * after the crash, the next owner of the parts of `us` therefore gets only 22 seats from these parts, and counts the
 * other 8 as lost.
 *
 * An evicted owner may still run (evicted-nodes.ts), so its reserve stays lost until it has returned or is declared off.
 * If it may have company, the next owners *withhold* its parts for that long: they take them in no counter.
 *
 * Invariant: two running members never own the same part, unless their clusters were declared new separately.
 * Cost: a few writes for each member that joins, leaves or crashes; one look at the list each CHECK_MS.
 */
import type { Actor } from '../../../base/actor.js';
import {
  ALL_PARTS,
  NO_PARTS,
  type PartSet,
  partsInCounter,
  reserveOf,
  rightsIn,
  withoutParts,
} from '../../../crdt/bounded/escrow-parts.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { isOnlyNode } from '../../replica/cluster-view.js';
import type { Replica } from '../../replica/replica.js';
import {
  isAppliedFor,
  isFree,
  isHeldBy,
  isOwnedBy,
  NO_HOLDER,
  type Ownership,
  partsWhere,
  readOwnerships,
  UNASSIGNED,
  writeOwnerships,
} from './ownership-register.js';
import { distributeParts } from './part-distribution.js';
import {
  RECENT_CRASH_MS,
  nextState,
  type PartCheck,
  stateAfterHandover,
  stateAfterRestart,
} from './part-transitions.js';
import { ensureBackedUp, lostUsesSince } from './doubt.js';
import { type Bounds, initialRights, rightsInParts, type Side } from '../../../crdt/bounded/escrow.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import { assert } from '../../../base/assert.js';
import { EvictedReserves, type Reserve } from './evicted-reserves.js';

const CHECK_MS = 50;

export class InitialRights {
  isWithholding = false;
  readonly evictedReserves: EvictedReserves;
  readonly #evicted: EvictedNodes;
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  /** Whether this node applies for parts without an owner. Set by `requireOwners`. */
  #needsOwners = false;
  #checkMs = CHECK_MS;
  #checkedAt = Number.NEGATIVE_INFINITY;
  /** The state of each part, after the last check. UNASSIGNED until any node writes the list of owners. */
  #ownerships: readonly Ownership[] = UNASSIGNED;
  /** A `PartSet` is a bit mask with one bit per part, so `&` intersects two sets. */
  #ownedAtLastCheck: PartSet = NO_PARTS;
  #isRestartRecorded = false;
  /** The dot (sequence number) of this node's last write to the list of owners. */
  #lastWriteDot = 0;
  /** Whether that write would survive a crash of this node, as of the last check. */
  #isLastWriteBackedUp = false;
  /**
   * A part's `crashedAt` is the time at which its previous owner was found to have crashed. This map has, for each such
   * time, the monotonic time at which this process first saw it. The age of a crash is measured from the monotonic
   * time, because `crashedAt` comes from a wall clock, which can jump.
   */
  #crashesSeenAt = new Map<number, number>();

  constructor(replica: Replica, writer: CellWriter, evicted: EvictedNodes) {
    this.#evicted = evicted;
    this.#replica = replica;
    this.#writer = writer;
    this.evictedReserves = new EvictedReserves(replica, writer, evicted);
  }

  /** From now on, applies for parts without an owner, because counters with initial rights exist or are expected. */
  requireOwners(checkMs: number = CHECK_MS): void {
    this.#checkMs = checkMs;
    this.#needsOwners = true;
  }

  /** The parts that this node owns. A node that never had a cluster owns all. */
  get ownParts(): PartSet {
    if (this.#neverHadCluster) return ALL_PARTS;
    if (this.#ownedAtLastCheck === NO_PARTS) return NO_PARTS;
    // Read the list again, because another node's claim may have arrived since the last check, and that node may own
    // the part now.
    return this.#ownedAtLastCheck & this.#ownPartsIn(readOwnerships(this.#replica));
  }

  /** The parts that this node owned at the last check. Cheaper than `ownParts`, but may include parts lost since. */
  get recentParts(): PartSet {
    return this.#neverHadCluster ? ALL_PARTS : this.#ownedAtLastCheck;
  }

  /**
   * The members that are still joining while a part lacks an owner. They delay its assignment, because all members must
   * agree to it.
   */
  get awaitedJoiners(): readonly string[] {
    const { cluster } = this.#replica;
    const lacksOwners = this.#ownerships.some((part) => isFree(part) || isAppliedFor(part));
    return lacksOwners && cluster.knowsAllNodes() ? cluster.joining() : [];
  }

  /**
   * The parts of a counter that this node owns, and that are not `taken` yet. Each counter numbers the parts
   * differently, depending on its key; `partsInCounter` converts from the numbers in the list of owners.
   */
  partsToTake(key: string, taken: PartSet): PartSet {
    const withheld = this.isWithholding
      ? partsWhere(this.#ownerships, ({ crashedAt }) => crashedAt !== undefined)
      : NO_PARTS;
    return withoutParts(partsInCounter(key, withoutParts(this.ownParts, withheld)), taken);
  }

  /**
   * The reserve: how many rights in these parts of a counter this node may spend before another node knows the counter.
   */
  reserveIn(key: string, head: number, parts: PartSet, bounds: Bounds, side: Side): number {
    if (lostUsesSince(this.#replica, key, head, side).overdrawn > 0) return 0;
    const total = initialRights(bounds.original ?? bounds, side);
    // The next owner counts a reserve as lost only if it finds `usesReserve` in the list of owners. So no reserve may
    // be spent before this node's last write of that list would survive a crash.
    if (!this.#isLastWriteBackedUp) return 0;
    const partsWithReserve = partsWhere(this.#ownerships, ({ usesReserve }) => usesReserve);
    return reserveOf(rightsIn(parts & partsInCounter(key, partsWithReserve), total));
  }

  /**
   * How many rights in these parts count as lost, because earlier owners may have spent them before they crashed.
   */
  lostIn(key: string, head: number, parts: PartSet, bounds: Bounds, side: Side): number {
    let lost = lostUsesSince(this.#replica, key, head, side).overdrawn;
    for (const { rights } of this.lostReservesIn(key, parts, bounds, side)) lost += rights;
    return Math.min(lost, rightsInParts(bounds, side, parts));
  }

  lostReservesIn(key: string, parts: PartSet, bounds: Bounds, side: Side): Reserve[] {
    const total = initialRights(bounds.original ?? bounds, side);
    // Parts with the same `crashedAt` had the same owner, so their reserve is computed together.
    return [...new Set(this.#ownerships.map(({ crashedAt }) => crashedAt))].flatMap((crashedAt) => {
      if (crashedAt === undefined || this.evictedReserves.refuted.includes(crashedAt)) return [];
      const partsOfCrashedOwner = partsWhere(this.#ownerships, (part) => part.crashedAt === crashedAt);
      return { crashedAt, side, rights: reserveOf(rightsIn(parts & partsInCounter(key, partsOfCrashedOwner), total)) };
    });
  }

  /** The last write of an evicted process. */
  prepareForEviction(): void {
    if (this.#ownerships !== UNASSIGNED) this.evictedReserves.noteIntact(this.#replica.incarnation);
  }

  /**
   * Runs a *check*, at most once per CHECK_MS: reads the list of owners, advances the state of each part, and writes
   * the list back if it has changed. Returns whether this node has gained a part.
   * @param now milliseconds of a monotonic clock
   */
  update(now: number): boolean {
    if (now - this.#checkedAt < this.#checkMs) return false;
    this.#checkedAt = now;
    const { cluster } = this.#replica;
    const previouslyOwned = this.#ownedAtLastCheck;
    this.#ownedAtLastCheck = NO_PARTS;
    const current = readOwnerships(this.#replica);
    this.#ownerships = current;
    const isEnding = cluster.isEnding();
    // Leave the list alone until this node has joined a cluster and knows all its nodes.
    const isInCluster = !this.#neverHadCluster && cluster.knowsAllNodes() && (cluster.isServing() || isEnding);
    if (!isInCluster) {
      // A partition must be able to move, with its rights, before an operator has confirmed the cluster.
      if (this.#replica.scope !== undefined && cluster.isServing()) this.#becomeKnown(current);
      return false;
    }
    this.evictedReserves.update();
    const next = this.#nextStates(current, now);
    this.#writeIfChanged(current, next);
    if (!isEnding && current !== UNASSIGNED) this.#becomeKnown(next);
    this.#ownedAtLastCheck = this.#ownPartsIn(next);
    this.#isLastWriteBackedUp = ensureBackedUp(this.#replica, this.#lastWriteDot);
    return withoutParts(this.#ownedAtLastCheck, previouslyOwned) !== NO_PARTS;
  }

  /**
   * A leaving member can give rights to this node only if it knows this node's actor, and it learns of an actor only
   * from a write. So if this node has never written, it rewrites the list just to become known.
   */
  #becomeKnown(ownerships: readonly Ownership[]): void {
    const { cluster, self, vv } = this.#replica;
    if (vv.get(self) === 0 && cluster.mayInheritRights()) this.#write(ownerships);
  }

  /** Makes this node's actor known, so that other regions can give it rights. */
  introduce(): void {
    this.#write(readOwnerships(this.#replica));
  }

  /**
   * Called when this node stops. Gives all its parts to another running member (`servers`), preferably a reachable one.
   * If no other member runs, the parts become free.
   */
  handOver(): void {
    const receiver = this.#reachableMember() ?? this.#replica.cluster.servers()[0] ?? NO_HOLDER;
    const current = readOwnerships(this.#replica);
    const next = this.#recordRestartOnce(current).map((part) => stateAfterHandover(part, this.#self, receiver));
    this.#writeIfChanged(current, next);
    this.#ownedAtLastCheck = NO_PARTS;
  }

  /**
   * Detects a crash of this node's previous process, and returns the list with that crash recorded. An orderly stop
   * passes all parts on, so any part that this node holds at startup was left by a crash. Must run before this process
   * changes any part. Later calls return the list unchanged.
   */
  #recordRestartOnce(current: readonly Ownership[], time = this.#replica.clock.next()): readonly Ownership[] {
    if (this.#isRestartRecorded) return current;
    this.#isRestartRecorded = true;
    return current.map((part) => stateAfterRestart(this.#replica, part, this.#self, time));
  }

  /** Adds new crashes to `#crashesSeenAt`, and removes crashes that the list of owners no longer mentions. */
  #noteCrashes(current: readonly Ownership[], now: number): void {
    const seenAt = new Map<number, number>();
    for (const { crashedAt } of current)
      if (crashedAt !== undefined) seenAt.set(crashedAt, this.#crashesSeenAt.get(crashedAt) ?? now);
    this.#crashesSeenAt = seenAt;
  }

  /** Returns whether an earlier owner of parts may still spend them. */
  #checkEvicted(): boolean {
    const { cluster } = this.#replica;
    const { suspects } = this.#evicted;
    // A timeout evicts temporary nodes, so no operator expects to declare them off.
    const mayRun = suspects.some(({ temporary }) => !temporary);
    if (mayRun && this.#evicted.haveCompany) this.isWithholding = true;
    // A node that has returned must first tell in which counters it has taken the parts.
    else this.isWithholding &&= !(cluster.confirmEarlierWrites() && cluster.isKnownToAll(this.#lastWriteDot));
    return mayRun || this.isWithholding;
  }

  /** The `crashedAt` of the crashes that matter no more: known here for RECENT_CRASH_MS, refuted, or settled by an operator. */
  #oldCrashes(now: number, mayOwnerRun: boolean): number[] {
    return [...this.#crashesSeenAt]
      .filter(
        ([time, seenAt]) =>
          !mayOwnerRun &&
          (now - seenAt >= RECENT_CRASH_MS ||
            time <= this.#evicted.declaredAt ||
            this.evictedReserves.refuted.includes(time)),
      )
      .map(([crashedAt]) => crashedAt);
  }

  /** Advances each part by part-transitions.ts. Then passes on surplus parts, or all parts if this node is ending. */
  #nextStates(current: readonly Ownership[], now: number): readonly Ownership[] {
    const replica = this.#replica;
    const isEnding = replica.cluster.isEnding();
    this.#noteCrashes(current, now);
    const check: PartCheck = {
      replica,
      self: this.#self,
      time: replica.clock.next(),
      oldCrashes: this.#oldCrashes(now, this.#checkEvicted()),
      evicted: this.#evicted,
      needsOwners: this.#needsOwners && !isEnding,
      lastWriteDot: this.#lastWriteDot,
    };
    const advanced = this.#recordRestartOnce(current, check.time).map((part) => nextState(part, check));
    this.evictedReserves.noteCrash(
      check.time,
      current.filter((_, i) => advanced[i]?.crashedAt === check.time),
    );
    if (!isEnding) return distributeParts(advanced, check.self, replica.cluster.servers());
    const receiver = this.#reachableMember();
    return receiver === undefined ? advanced : advanced.map((part) => stateAfterHandover(part, check.self, receiver));
  }

  /** Another running member that can be reached and is not about to stop; undefined if there is none. */
  #reachableMember(): Actor | undefined {
    const { cluster } = this.#replica;
    const unreachable = cluster.unreachable();
    return cluster.servers().find(({ node }) => !unreachable.includes(node));
  }

  #writeIfChanged(current: readonly Ownership[], next: readonly Ownership[]): void {
    if (next.every((part, i) => part === current[i])) return;
    for (const [i, part] of next.entries())
      assert(
        part === current[i] || isAppliedFor(part) || isHeldBy(current[i] as Ownership, this.#self),
        'only its holder passes a part on',
      );
    this.#write(next);
  }

  #write(next: readonly Ownership[]): void {
    this.#ownerships = next;
    writeOwnerships(this.#replica, this.#writer, next);
    this.#lastWriteDot = this.#replica.vv.get(this.#replica.self);
  }

  #ownPartsIn(ownerships: readonly Ownership[]): PartSet {
    const self = this.#self;
    return partsWhere(ownerships, (part) => isOwnedBy(part, self));
  }

  get #self(): Actor {
    return this.#replica.actors.get(this.#replica.self);
  }

  /** Whether this node is alone, and no list of owners was ever written. */
  get #neverHadCluster(): boolean {
    return this.#ownerships === UNASSIGNED && isOnlyNode(this.#replica.cluster);
  }
}
