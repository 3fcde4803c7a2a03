/**
 * Decides about the expiry of a key whose deletion or creation has met concurrent writes. It acts only on evidence, so in
 * doubt a key stays.
 *
 * A deletion turns the expiry into a *kept* one, and a creation over the remains of a key writes the *mark of a new life*
 * (crdt/scalars/expiry.ts). Both leave the key without an expiry. Only a node that had the expiry, and whose own writes are
 * still in the key, knows that they were made under it. That node gives it back:
 *
 *   a survivor      `us` deletes a limiter that ends at 12:00, while `eu` counts a request. `eu` *restores* 12:00.
 *   a failover      A client deletes a key at `us`, and writes to it at `eu`, which lacks the deletion. That write began a new
 *                   life, so `eu` writes the mark instead. It also replaces its restored time if it hears of the move later.
 *   two creations   Both regions create the key, and `eu` gives it a time, which the mark of `us` hides. `eu` sets it again,
 *                   unless it has passed, or a repair removes it. A renewal of the key that `us` has removed stays hidden.
 *
 * The node of a kept time, or its heir, clears it once no concurrent write can arrive. A survivor may be a duplicate, which a
 * repair removes at any later time (ids/repairs/). Its restored time is then kept again, for writes that are on their way.
 *
 * Cost: one further write per deletion of a key with an expiry, and the expiry's cell until all members have the deletion.
 */
import { NEVER } from '../../../base/expiry-time.js';
import { isActorKind, NO_SLOT } from '../../../crdt/memory/slots.js';
import { mayTakeExpiryOfReplaced } from '../../../crdt/register/register-carried.js';
import { ORPHANED } from '../../../crdt/register/register-expiry.js';
import { register } from '../../../crdt/register/register.js';
import {
  dropKept,
  expireAt,
  expiry,
  givenTime,
  isKept,
  isNewLife,
  isRestored,
  keep,
  keptSlot,
  latestSlot,
  restore,
  restoredSlot,
  timeIn,
} from '../../../crdt/scalars/expiry.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Access } from '../../writes/access.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { EXPIRED, LIVE } from '../../replica/cells/cells.js';
import { usesExpiryCell } from '../../replica/deadlines/expiry-index.js';
import { type Dot, dotsAt } from '../versions.js';
import { keepExpiryOfDeleted, removeExpiry, setRegisterExpiry } from './key-expiry.js';

const SWEEP_MS = 200;
const KEYS_PER_STEP = 500;
/** In a long outage, the oldest are forgotten. At worst, such a key then stays. */
const MAX_NEWLY_TIMED = 100_000;

type IsSettled = (cell: number, write: Dot) => boolean;
type HasMovedOn = (write: Dot) => boolean;

export class KeptExpiries {
  readonly #access: Access;
  /**
   * The keys that a kept time or a mark has just left without their expiry. If its writer had never seen the key with a
   * time, they have the writes that had arrived before.
   */
  readonly #stripped = new Map<string, VersionVector | undefined>();
  /** By expiry cell, oldest first: the dot with which this node has given a key its first time, while a member may lack that. */
  readonly #newlyTimed = new Map<number, number>();
  /** By member: up to which dot it had this node's writes before it made any write that has yet to arrive. */
  readonly #knownTo = new Map<string, number>();
  /** The keys whose expiry this node has restored, while a member may lack their deletion. */
  readonly #restored = new Map<string, Dot>();
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
    const { replica } = access;
    const { actors, cells, expiryIndex, slots, vv } = replica;
    expiryIndex.onStripped = (cell) => {
      if (!this.#hasSurvivor(cell)) return;
      const writer = actors.get(slots.actor(latestSlot(slots, cells.head(cell)))).node;
      const wasUnknown = (this.#newlyTimed.get(cell) ?? 0) > (this.#knownTo.get(writer) ?? 0);
      this.#stripped.set(cells.name(cell), wasUnknown ? vv.clone() : undefined);
    };
    expiryIndex.onTimed = (cell) => {
      const slot = latestSlot(slots, cells.head(cell));
      this.#newlyTimed.delete(cell);
      if (slots.actor(slot) === replica.self && !isRestored(slots, slot)) this.#newlyTimed.set(cell, slots.dot(slot));
    };
  }

  /** Whether the time of an expired key may still change here, so that the key must not be removed yet. */
  holdsBack(expiryCell: number): boolean {
    const { cells, expiryIndex } = this.#access.replica;
    if (cells.tag(expiryCell) === expiry.tag)
      return this.#restored.size > 0 && this.#restored.has(cells.name(expiryCell));
    if (expiryIndex.timeOf(expiryCell) === ORPHANED && this.#mayGetSurvivor(expiryCell)) return true;
    return expiryIndex.kept.size > 0 && cells.cellsWithNameOf(expiryCell).some((cell) => expiryIndex.kept.has(cell));
  }

  /** Whether an edit may still arrive that outlives the deletion of a register. Its orphaned touch would then apply. */
  #mayGetSurvivor(cell: number): boolean {
    const { cells, slots } = this.#access.replica;
    const isSettled = this.#testOfSettled();
    for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
      if (isActorKind(slots.actor(slot)) && !isSettled(cell, { actor: slots.actor(slot), dot: slots.dot(slot) }))
        return true;
    return false;
  }

  /** Call it in each step in which no large frame is being merged. @param now of a monotonic clock */
  run(now: number): void {
    const { ids, replica } = this.#access;
    const isSweep =
      now >= this.#nextSweepAt && replica.expiryIndex.kept.size + this.#restored.size + this.#newlyTimed.size > 0;
    if ((!isSweep && this.#stripped.size === 0) || !mayWriteInBackground(replica, this.#access, 'joined')) return;
    let test: HasMovedOn | undefined;
    const hasMovedOn: HasMovedOn = (write) => (test ??= ids?.order.testOfMovedClients())?.(write) === true;
    for (const [key, arrived] of takeSome(this.#stripped)) this.#giveBack(key, arrived, hasMovedOn);
    let hasBacklog = false;
    if (isSweep) {
      const isSettled = this.#testOfSettled();
      const sizeBefore = this.#restored.size;
      this.#forgetSettledTimes();
      for (const [key, deletion] of takeSome(this.#restored)) this.#review(key, deletion, isSettled, hasMovedOn);
      hasBacklog = this.#sweep(isSettled) || sizeBefore - this.#restored.size > KEYS_PER_STEP / 2;
      this.#nextSweepAt = hasBacklog ? now : now + SWEEP_MS;
    }
    if (hasBacklog || this.#stripped.size > 0) replica.changes.requestStep();
  }

  #testOfSettled(): IsSettled {
    const { frontier, replica } = this.#access;
    const { cluster, keyBirths, vv } = replica;
    const byAll = frontier.awaited('expiry').length > 0 ? new VersionVector() : cluster.settled(vv);
    const byPresent = cluster.settled(vv, 'present');
    const firstPeriod = frontier.horizon('expiry', 'present')?.firstPeriod ?? Number.POSITIVE_INFINITY;
    // A member that is away cannot have written to a key that was created after it had left.
    return (cell, { actor, dot }) => (keyBirths.periodOf(cell) >= firstPeriod ? byPresent : byAll).get(actor) >= dot;
  }

  // Giving an expiry back.

  #forgetSettledTimes(): void {
    const { cluster, self, vv } = this.#access.replica;
    const [settled, atPresent, absent] = [
      cluster.settled(vv).get(self),
      cluster.settled(vv, 'present').get(self),
      cluster.absent(),
    ];
    for (const { node } of cluster.otherRuns())
      if (!absent.includes(node)) this.#knownTo.set(node, Math.max(atPresent, this.#knownTo.get(node) ?? 0));
    for (const [cell, dot] of this.#newlyTimed) {
      if (dot > settled && this.#newlyTimed.size <= MAX_NEWLY_TIMED) return;
      this.#newlyTimed.delete(cell);
    }
  }

  /** @param arrived as in `#stripped` */
  #giveBack(key: string, arrived: VersionVector | undefined, hasMovedOn: HasMovedOn): void {
    const { cells, slots } = this.#access.replica;
    const cell = this.#access.expiryCell(key);
    const latest = latestSlot(slots, cells.head(cell));
    if (latest === NO_SLOT) return;
    const time = timeIn(slots, latest);
    if (isKept(slots, latest) && time !== NEVER && this.#hasOwnWrite(key)) {
      const deletion = { actor: slots.actor(latest), dot: slots.dot(latest) };
      const beginsLife = hasMovedOn(deletion);
      this.#write(cell, restore, beginsLife ? NEVER : time);
      if (!beginsLife) this.#restored.set(key, deletion);
    } else if (isNewLife(slots, cells.head(cell)) && arrived !== undefined) {
      const given = givenTime(slots, cells.head(cell));
      // The other creation may have come after this time. A later write of this node may have gone to the new key.
      const isAhead = given !== undefined && given > this.#access.replica.expiryIndex.clock.now();
      if (isAhead && this.#hasOwnWrite(key, arrived) && this.#access.ids?.hasStaleExpiry(key) !== true)
        this.#write(cell, expireAt, given);
    }
  }

  /** A key that is too large to search counts as having one. */
  #hasOwnWrite(key: string, among?: VersionVector): boolean {
    const { replica } = this.#access;
    const isOwn = ({ actor, dot }: Dot): boolean =>
      replica.actors.get(actor).node === replica.node && dot <= (among?.get(actor) ?? dot);
    return this.#access.typeOf(key) !== undefined && dotsAt(replica, [key])?.some(isOwn) !== false;
  }

  /** The deleting client may have moved to a third node, whose writes arrive later. */
  #review(key: string, deletion: Dot, isSettled: IsSettled, hasMovedOn: HasMovedOn): void {
    const { cells, slots } = this.#access.replica;
    const cell = this.#access.expiryCell(key);
    const latest = latestSlot(slots, cells.head(cell));
    if (latest === NO_SLOT || !isRestored(slots, latest) || timeIn(slots, latest) === NEVER) return;
    if (hasMovedOn(deletion)) this.#write(cell, restore, NEVER);
    else if (!isSettled(cell, deletion)) this.#restored.set(key, deletion);
  }

  // Clearing what is left of deleted keys.

  /** Returns whether many more cells are due. */
  #sweep(isSettled: IsSettled): boolean {
    const { actors, cells, cluster, expiryIndex, self, slots, vv } = this.#access.replica;
    const count = Math.min(KEYS_PER_STEP, expiryIndex.kept.size);
    const dotBefore = vv.get(self);
    let [left, ownCount] = [count, 0];
    for (const cell of expiryIndex.kept) {
      if (left-- === 0) break;
      expiryIndex.kept.delete(cell);
      const slot = cells.exists(cell) && cells.tag(cell) === expiry.tag ? this.#undecidedSlot(cell) : NO_SLOT;
      if (slot === NO_SLOT) continue;
      const isFinal = isSettled(cell, { actor: slots.actor(slot), dot: slots.dot(slot) });
      // The node of the survivor may not have had its turn yet. `noteVanished` brings the cell back.
      if (isFinal && isKept(slots, latestSlot(slots, cells.head(cell))) && this.#hasSurvivor(cell)) continue;
      expiryIndex.kept.add(cell);
      if (!cluster.isSelfOrHeirOf(actors.get(slots.actor(slot)).node)) continue;
      ownCount++;
      if (isKept(slots, slot)) this.#clearKept(cell, isFinal);
      else this.#withdrawRestored(cell);
    }
    return count === KEYS_PER_STEP && vv.get(self) - dotBefore > ownCount / 2;
  }

  /** The slot of a restored time that has lost its survivor or hides a given one, or else of a kept time; or NO_SLOT. */
  #undecidedSlot(cell: number): number {
    const { cells, slots } = this.#access.replica;
    const head = cells.head(cell);
    const restored = restoredSlot(slots, head);
    if (restored === NO_SLOT) return keptSlot(slots, head);
    const isOrphan = !cells.hasFlag(cell, EXPIRED) && !this.#hasSurvivor(cell);
    const time = timeIn(slots, restored);
    const hidesGiven = time !== NEVER && (givenTime(slots, head) ?? time) < time;
    return isOrphan || hidesGiven ? restored : keptSlot(slots, head);
  }

  #withdrawRestored(cell: number): void {
    const { cells, slots } = this.#access.replica;
    const given = givenTime(slots, cells.head(cell));
    if (given !== undefined && (cells.hasFlag(cell, EXPIRED) || this.#hasSurvivor(cell)))
      this.#write(cell, expireAt, given);
    else keepExpiryOfDeleted(this.#access, cells.name(cell));
  }

  #clearKept(cell: number, isSettled: boolean): void {
    const access = this.#access;
    const { cells, self, slots } = access.replica;
    if (this.#passToRegister(cell) || !isSettled) return;
    // A concurrent write has brought an expiry of its own, which may have hidden it by now.
    if (this.#hasSurvivor(cell) || cells.hasFlag(cell, EXPIRED))
      access.mutate(cell, (head, dot) => dropKept(slots, head, self, dot));
    else removeExpiry(access, cells.name(cell));
  }

  /** An edit such as APPEND has replaced the key by a register, while another node has changed its expiry. */
  #passToRegister(cell: number): boolean {
    const { cells, slots } = this.#access.replica;
    const latest = latestSlot(slots, cells.head(cell));
    const time = slots.value(latest) === NEVER ? NEVER : givenTime(slots, cells.head(cell));
    if (time === undefined) return false;
    const edited = cells.cellsWithNameOf(cell).find((other) => cells.tag(other) === register.tag);
    if (edited === undefined || !mayTakeExpiryOfReplaced(slots, cells.head(edited), time)) return false;
    setRegisterExpiry(this.#access, edited, time);
    this.#write(cell, keep, NEVER);
    return true;
  }

  #write(cell: number, change: typeof expireAt, time: number): void {
    const { self, slots } = this.#access.replica;
    this.#access.mutate(cell, (head, dot) => change(slots, head, self, dot, time));
  }

  #hasSurvivor(cell: number): boolean {
    const { replica } = this.#access;
    return replica.cells
      .cellsWithNameOf(cell)
      .some((other) => replica.cells.hasFlag(other, LIVE) && usesExpiryCell(replica.type(other)));
  }
}

/** Removes the entries for one step from the front of a queue. */
function takeSome<T>(queue: Map<string, T>): [string, T][] {
  const taken: [string, T][] = [];
  for (const entry of queue) {
    if (taken.push(entry) > KEYS_PER_STEP) break;
    queue.delete(entry[0]);
  }
  return taken.slice(0, KEYS_PER_STEP);
}
