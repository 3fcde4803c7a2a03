/**
 * Gives what survives a deletion the expiry that the key had. A deletion spares concurrent writes, and without an expiry
 * they would stay for ever.
 *
 * The deletion turns the expiry into a *kept* one (crdt/scalars/expiry.ts), which readers ignore. Its node, or the heir,
 * *restores* that if the key shows again, and clears it once no concurrent write can arrive. A write that creates the key
 * anew replaces it by "never", which also wins over a concurrent deletion's kept expiry and over a restored one.
 *
 * The survivor may be the duplicate of a deleted write, which a repair removes at any later time (ids/repairs/). Repairs
 * ignore kept and restored expiries alike. If the survivor goes, its restored expiry is kept again, because further
 * writes may be on their way.
 *
 * Example: `us` deletes a rate limiter that ends at 12:00, while `eu` counts a request. `us` receives that increment, and
 * lets the counter end at 12:00 again.
 *
 * Cost: one further write per deletion of a key with an expiry, and the expiry's cell until all members have the deletion.
 */
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import {
  dropKept,
  expiry,
  isKept,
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
import { keepExpiryOfDeleted, removeExpiry } from './key-expiry.js';

const SWEEP_MS = 200;
const KEYS_PER_STEP = 500;

export class KeptExpiries {
  readonly #access: Access;
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Call it in each step in which no large frame is being merged. @param now of a monotonic clock */
  run(now: number): void {
    const { frontier, isFenced, replica } = this.#access;
    const { actors, cells, changes, cluster, expiryIndex, keyBirths, slots, vv } = replica;
    if (now < this.#nextSweepAt || isFenced) return;
    if (expiryIndex.kept.size === 0 || !mayWriteInBackground(replica, this.#access, 'serving')) return;
    const byAll = frontier.awaited('expiry').length > 0 ? new VersionVector() : cluster.settled(vv);
    const byPresent = cluster.settled(vv, 'present');
    const firstPeriod = frontier.horizon('expiry', 'present')?.firstPeriod ?? Number.POSITIVE_INFINITY;
    const count = Math.min(KEYS_PER_STEP, expiryIndex.kept.size);
    const dotBefore = vv.get(replica.self);
    let [left, ownCount] = [count, 0];
    for (const cell of expiryIndex.kept) {
      if (left-- === 0) break;
      expiryIndex.kept.delete(cell);
      const slot = cells.exists(cell) && cells.tag(cell) === expiry.tag ? this.#undecidedSlot(cell) : NO_SLOT;
      if (slot === NO_SLOT) continue;
      expiryIndex.kept.add(cell);
      const [actor, dot] = [slots.actor(slot), slots.dot(slot)];
      if (!cluster.isSelfOrHeirOf(actors.get(actor).node)) continue;
      ownCount++;
      // A member that is away cannot have written to a key that was created after it had left.
      const settled = keyBirths.periodOf(cell) >= firstPeriod ? byPresent : byAll;
      if (isKept(slots, slot)) this.#decide(cell, /* isSettled */ settled.get(actor) >= dot);
      else keepExpiryOfDeleted(this.#access, cells.name(cell));
    }
    const hasBacklog = count === KEYS_PER_STEP && vv.get(replica.self) - dotBefore > ownCount / 2;
    this.#nextSweepAt = hasBacklog ? now : now + SWEEP_MS;
    if (hasBacklog) changes.requestStep();
  }

  /** The slot of a restored expiry that has lost its survivor, or else of a kept one; or NO_SLOT. */
  #undecidedSlot(cell: number): number {
    const { cells, slots } = this.#access.replica;
    const restored = restoredSlot(slots, cells.head(cell));
    const isOrphan = restored !== NO_SLOT && !cells.hasFlag(cell, EXPIRED) && !this.#hasSurvivor(cell);
    return isOrphan ? restored : keptSlot(slots, cells.head(cell));
  }

  #decide(cell: number, isSettled: boolean): void {
    const access = this.#access;
    const { cells, self, slots } = access.replica;
    const hasSurvivor = this.#hasSurvivor(cell);
    const latest = latestSlot(slots, cells.head(cell));
    const time = timeIn(slots, latest);
    if (hasSurvivor && isKept(slots, latest)) access.mutate(cell, (head, dot) => restore(slots, head, self, dot, time));
    else if (!isSettled) return;
    // A concurrent write has brought an expiry of its own, which may have hidden it by now.
    else if (hasSurvivor || cells.hasFlag(cell, EXPIRED))
      access.mutate(cell, (head, dot) => dropKept(slots, head, self, dot));
    else removeExpiry(access, cells.name(cell));
  }

  #hasSurvivor(cell: number): boolean {
    const { replica } = this.#access;
    return replica.cells
      .cellsWithNameOf(cell)
      .some((other) => replica.cells.hasFlag(other, LIVE) && usesExpiryCell(replica.type(other)));
  }
}
