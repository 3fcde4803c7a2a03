/**
 * Gives what survives a deletion the expiry that the key had. A deletion spares concurrent writes, and without an expiry
 * they would stay for ever.
 *
 * The deletion turns the expiry into a *kept* one (crdt/scalars/expiry.ts), which readers ignore. Its node, or the heir,
 * restores that if the key shows again, and clears it once no concurrent write can arrive. A write that creates the key
 * anew replaces it by "never", which also wins over a concurrent deletion's kept expiry and over a restored one.
 *
 * Example: `us` deletes a rate limiter that ends at 12:00, while `eu` counts a request. `us` receives that increment, and
 * lets the counter end at 12:00 again.
 *
 * Cost: one further write per deletion of a key with an expiry, and the expiry's cell until all members have the deletion.
 */
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { dropKept, expireAt, expiry, keptSlot, latestSlot, timeIn } from '../../crdt/scalars/expiry.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Access } from '../access.js';
import { EXPIRED, LIVE } from '../cells/cells.js';
import { usesExpiryCell } from './expiry-index.js';
import { removeExpiry } from './key-expiry.js';

const SWEEP_MS = 200;
const KEYS_PER_STEP = 500;
/** If a repair takes longer, the survivor gets its expiry, and stays until then. */
const REPAIR_WAIT_MS = 5000;

export class KeptExpiries {
  readonly #access: Access;
  /** By expiry cell: since when its restoration waits for repairs. */
  readonly #waitingSince = new Map<number, number>();
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Call it in each step in which no large frame is being merged. @param now of a monotonic clock */
  run(now: number): void {
    const { frontier, isFenced, replica } = this.#access;
    const { actors, cells, changes, cluster, expiryIndex, keyBirths, slots, vv } = replica;
    if (now < this.#nextSweepAt || isFenced) return;
    for (const cell of this.#waitingSince.keys()) if (!expiryIndex.kept.has(cell)) this.#waitingSince.delete(cell);
    if (expiryIndex.kept.size === 0 || !cluster.isServing()) return;
    const byAll = frontier.awaited('expiry').length > 0 ? new VersionVector() : cluster.settled(vv);
    const byPresent = cluster.settled(vv, 'present');
    const firstPeriod = frontier.horizon('expiry', 'present')?.firstPeriod ?? Number.POSITIVE_INFINITY;
    const count = Math.min(KEYS_PER_STEP, expiryIndex.kept.size);
    const dotBefore = vv.get(replica.self);
    let [left, ownCount] = [count, 0];
    for (const cell of expiryIndex.kept) {
      if (left-- === 0) break;
      expiryIndex.kept.delete(cell);
      const slot = cells.exists(cell) && cells.tag(cell) === expiry.tag ? keptSlot(slots, cells.head(cell)) : NO_SLOT;
      if (slot === NO_SLOT) continue;
      expiryIndex.kept.add(cell);
      const [actor, dot] = [slots.actor(slot), slots.dot(slot)];
      if (!cluster.isSelfOrHeirOf(actors.get(actor).node)) continue;
      ownCount++;
      // A member that is away cannot have written to a key that was created after it had left.
      const settled = keyBirths.periodOf(cell) >= firstPeriod ? byPresent : byAll;
      this.#decide(cell, now, /* isSettled */ settled.get(actor) >= dot);
    }
    const hasBacklog = count === KEYS_PER_STEP && vv.get(replica.self) - dotBefore > ownCount / 2;
    this.#nextSweepAt = hasBacklog ? now : now + SWEEP_MS;
    if (hasBacklog) changes.requestStep();
  }

  #decide(cell: number, now: number, isSettled: boolean): void {
    const access = this.#access;
    const { cells, self, slots } = access.replica;
    const hasSurvivor = cells
      .cellsWithNameOf(cell)
      .some((other) => cells.hasFlag(other, LIVE) && usesExpiryCell(access.replica.type(other)));
    const latest = latestSlot(slots, cells.head(cell));
    const [time, isKept] = [timeIn(slots, latest), slots.value(latest) < 0];
    if (hasSurvivor && isKept && this.#waitsForRepairs(cell, now)) return;
    if (hasSurvivor && isKept) access.mutate(cell, (head, dot) => expireAt(slots, head, self, dot, time));
    else if (!isSettled) return;
    // A concurrent write has brought an expiry of its own, which may have hidden it by now.
    else if (hasSurvivor || cells.hasFlag(cell, EXPIRED))
      access.mutate(cell, (head, dot) => dropKept(slots, head, self, dot));
    else removeExpiry(access, cells.name(cell));
  }

  /**
   * The survivor may be the duplicate of a write that the deletion has removed. A restored expiry would look like a
   * renewal, which keeps a repair from removing it (ids/repairs/supersession.ts).
   */
  #waitsForRepairs(cell: number, now: number): boolean {
    const { ids } = this.#access;
    if (ids === undefined || !(ids.hasDuplicates || ids.hasStaleVersions)) return false;
    const since = this.#waitingSince.get(cell) ?? now;
    this.#waitingSince.set(cell, since);
    return now - since < REPAIR_WAIT_MS;
  }
}
