/**
 * Collects several changes of this node's rights in one bounded counter, so that `commit` makes a single write of them.
 * rebalancer.ts decides on the changes. The terms, from crdt/bounded/escrow.ts:
 *
 *   right      the permission to change the counter by one
 *   part       one thirtieth of the rights with which a counter begins. Each part has one node as its owner
 *   actor      the identity under which a node writes. It can change when the node restarts
 *   row        the record in which one actor accounts for its rights
 *   side       `down` for the minimum and decrements, `up` for the maximum and increments
 *   position   how far the actor has moved the value towards the bound of a side
 *   limit      the position that the actor promises not to pass. It bounds the rights that a crash can lose
 *
 * Example: this node has 30 rights at the position 10. After `give('down', eu, 8)`, `unused('down')` is 12 instead of
 * 20, but the counter is unchanged until `commit`.
 */
import { addExactly, clamp } from '../../../base/exact-sum.js';
import {
  distanceToBound,
  isDurableOnly,
  isInherited,
  rowOf,
  rowsOf,
  safeLimit,
  updateRow,
} from '../../../crdt/bounded/bounded.js';
import {
  deficitsInParts,
  inheritedRow,
  rightsOf,
  rightsOfEnded,
  sharedDeficits,
  takenParts,
} from '../../../crdt/bounded/bounded-rights.js';
import * as escrow from '../../../crdt/bounded/escrow.js';
import { type Bounds, type Row, type Side, SIDES } from '../../../crdt/bounded/escrow.js';
import { NO_PARTS } from '../../../crdt/bounded/escrow-parts.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import type { InitialRights } from './initial-rights.js';
import type { Replica } from '../../replica/replica.js';
import { unusedRights } from './rights-policy.js';
import { lastWriterIn, lostUsesOf } from './doubt.js';
import { assert } from '../../../base/assert.js';
import type { EvictedReserves } from './evicted-reserves.js';
import type { PreviousActors } from './previous-actors.js';
import { limitOfNotice, type SplitNotices } from './split-notices.js';
import { evidenceOf } from './evidence.js';

export class RowChange {
  readonly #replica: Replica;
  readonly #cell: number;
  readonly #bounds: Bounds;
  /** The rights of this node on each side, after the change. */
  readonly #rights: Record<Side, number>;
  /**
   * How much this node may spend before any peer has received its row, so that a new counter is usable at once.
   * `takeParts` sets it to a fraction of the rights taken, the *reserve*. It applies only if this change writes the
   * node's first row in the counter.
   */
  readonly #firstLimits: Record<Side, number> = { down: 0, up: 0 };
  readonly #carried: Record<Side, number> = { down: 0, up: 0 };
  #row: Row;

  /**
   * @param cell the cell of the counter. Large frames from peers are merged lazily, so the caller must first bring the
   *   cell up to date with `Overlay.resolve`
   */
  constructor(replica: Replica, cell: number, bounds: Bounds) {
    this.#replica = replica;
    this.#cell = cell;
    this.#bounds = bounds;
    const { slots, self } = replica;
    const { head } = this;
    // A row is inherited if an earlier process wrote it as the same actor. The rights that this earlier process may
    // have spent before its crash now count as lost.
    const row = isInherited(slots, head, self)
      ? inheritedRow(slots, head, self, bounds, (side) => lostUsesOf(replica, cell, self, side).total)
      : rowOf(slots, head, self);
    const rightsOn = (side: Side): number => rightsOf(slots, head, self, side, row);
    // Another node may have declared the setting. It protects this node's rights only once its own row has it.
    const adoptsSetting = isDurableOnly(slots, head) && rowsOf(slots, head).has(self);
    this.#row = adoptsSetting ? escrow.withDurableOnly(row) : row;
    this.#rights = { down: rightsOn('down'), up: rightsOn('up') };
  }

  /**
   * The first slot of the counter's stored state, as the functions in crdt/ expect it. That state lacks the change
   * until `commit`.
   */
  get head(): number {
    return this.#replica.cells.head(this.#cell);
  }

  /** The row of this node, after the change. */
  get row(): Row {
    return this.#row;
  }

  /** The total rights of this node after the change, including the spent ones. */
  rights(side: Side): number {
    return this.#rights[side];
  }

  position(side: Side): number {
    return escrow.position(this.#row, side);
  }

  /** The rights that this node has not spent. */
  unused(side: Side): number {
    return unusedRights({ totalRights: this.rights(side), position: this.position(side) });
  }

  /** How far all nodes together may still change the value. */
  distanceToBound(side: Side): number {
    return distanceToBound(this.#replica.slots, this.head, this.#bounds, side);
  }

  /** The sides that have a bound. Rights exist only there. */
  get sides(): readonly Side[] {
    return SIDES.filter((side) => escrow.isBounded(this.#bounds, side));
  }

  /** The highest limit that this node may rely on without a further acknowledgement. */
  safeLimit(side: Side): number {
    const limit = safeLimit(this.#replica.slots, this.head, this.#replica.self, side) + this.#carried[side];
    return Math.max(this.position(side), Math.min(limit, this.#row[side].publishedLimit));
  }

  /** Takes over the unspent rights of ended actors, and from those in `recovered` also the lost ones. */
  takeOver(actors: readonly number[], notices: SplitNotices, recovered: readonly number[] = []): void {
    const { self, slots } = this.#replica;
    assert(!actors.includes(self) && new Set(actors).size === actors.length, 'no right is taken over twice');
    for (const side of this.sides) {
      if (isInherited(slots, this.head, self)) this.#loseOverdrafts(side, self, this.unused(side), notices);
      for (const actor of actors) {
        const { total } = lostUsesOf(this.#replica, this.#cell, actor, side);
        const { lost, unspent } = rightsOfEnded(slots, this.head, actor, side, total);
        const free = recovered.includes(actor) ? unspent + lost : unspent;
        // The row keeps a running total of the rights taken over from each actor. Cap `n`, so that it stays a safe
        // integer.
        const n = Math.min(free, Number.MAX_SAFE_INTEGER - (this.#row[side].takenOver.get(actor) ?? 0));
        if (n === 0) continue;
        this.#row = escrow.withTakeover(this.#row, side, actor, n);
        this.#gain(side, n);
        this.#loseOverdrafts(side, actor, n, recovered.includes(actor) ? undefined : notices);
      }
    }
  }

  /** Counts the doubt beyond an actor's published limit as lost, up to `most`. */
  #loseOverdrafts(side: Side, actor: number, most: number, notices: SplitNotices | undefined): void {
    const { total, overdrawn } = lostUsesOf(this.#replica, this.#cell, actor, side);
    const isUnderNotice = notices?.covers(this.head, actor) === true;
    const lacksLog = isUnderNotice && !notices.areLoggedAfter(lastWriterIn(this.#replica, this.head, actor) ?? 0);
    const beyond = overdrawn + (isUnderNotice ? limitOfNotice(most) : 0);
    const n = Math.max(0, Math.min(most, beyond, lacksLog ? most : total - this.#leadOf(actor, side)));
    this.#row = escrow.withLoss(this.#row, side, n);
    this.#rights[side] -= n;
  }

  /** The rights of an ended actor within its published limit. */
  #leadOf(actor: number, side: Side): number {
    const { slots } = this.#replica;
    return Math.max(0, rightsOfEnded(slots, this.head, actor, side).lost - rowOf(slots, this.head, actor)[side].lost);
  }

  /**
   * Continues under the limit of an actor that has stopped in order. That needs no peer: each counts these rights as
   * possibly spent, whether it learns of this change or not. After a split, it also takes the rest (split-notices.ts).
   */
  carryLimit(previous: PreviousActors): void {
    const actor = previous.leaverOfLimit(this.#cell);
    if (actor === undefined) return;
    const { actors, node, self, slots } = this.#replica;
    const runOf = (of: number): number => actors.issuers(of).at(-1)?.incarnation ?? Number.POSITIVE_INFINITY;
    // An earlier process of this node took over only what the actor had before it was continued.
    const rows = [...rowsOf(slots, this.head)].flatMap(([taker, row]) =>
      actors.get(taker).node === node && runOf(taker) < runOf(actor) ? [] : [row],
    );
    for (const side of this.sides) {
      const takers = rows.filter((row) => row[side].takenOver.has(actor));
      const lead = takers.length === 0 ? this.#leadOf(actor, side) : 0;
      const takesAll = previous.hasGivenNotice && takers.every((row) => row === rowOf(slots, this.head, self));
      const n = takesAll ? rightsOfEnded(slots, this.head, actor, side, 0).unspent : lead;
      if (n === 0) continue;
      this.#row = escrow.withTakeover(this.#row, side, actor, n);
      this.#gain(side, n);
      this.#carried[side] = lead + limitOfNotice(n - lead);
      this.publishLimit(side, this.#row[side].publishedLimit + this.#carried[side]);
    }
  }

  /** Takes the parts of the counter's initial rights that this node owns and that no node has taken yet. */
  takeParts(initialRights: InitialRights): void {
    const key = this.#replica.cells.name(this.#cell);
    const taken = takenParts(this.#replica.slots, this.head);
    const parts = initialRights.partsToTake(key, taken);
    assert((parts & (taken | this.#row.parts)) === NO_PARTS, 'a part is taken once per counter');
    if (parts === NO_PARTS) return;
    this.#row = escrow.withParts(this.#row, parts);
    for (const side of SIDES) {
      // An earlier owner of the parts may have spent rights and crashed before any other node knew the counter. Count
      // those rights as lost, so that they are not spent twice.
      const lost = initialRights.lostIn(key, this.head, parts, this.#bounds, side);
      this.#row = escrow.withLoss(this.#row, side, lost);
      this.#gain(side, escrow.rightsInParts(this.#bounds, side, parts) - lost);
      initialRights.evictedReserves.freeze(this.#cell, initialRights.lostReservesIn(key, parts, this.#bounds, side));
      this.#firstLimits[side] = initialRights.reserveIn(key, this.head, parts, this.#bounds, side);
    }
  }

  /** Recovers the reserves that this node or these ended actors have frozen for evicted nodes. The caller must commit. */
  thawReserves(reserves: EvictedReserves, ended: readonly number[]): void {
    const { self, slots } = this.#replica;
    for (const actor of [self, ...ended]) {
      const lostOn = (side: Side): number =>
        actor === self ? this.#row[side].lost : rightsOfEnded(slots, this.head, actor, side).lost;
      if (this.sides.every((side) => lostOn(side) === 0)) continue;
      for (const { side, rights } of reserves.thaw(this.#cell, actor)) {
        const n = Math.min(rights, lostOn(side));
        if (n === 0) continue;
        this.#row =
          actor === self ? escrow.withRecovered(this.#row, side, n) : escrow.withTakeover(this.#row, side, actor, n);
        this.#gain(side, n);
      }
    }
  }

  /** Pays for what others have spent of parts that have fallen to this node, or to these ended actors. */
  settleParts(ended: readonly number[]): void {
    const { actors, node, self, slots } = this.#replica;
    const isOwn = (actor: number): boolean => actors.get(actor).node === node || ended.includes(actor);
    for (const side of this.sides)
      for (const { actor, deficit } of deficitsInParts(slots, this.head, side, isOwn)) {
        const n = Math.min(deficit, this.unused(side));
        if (n > 0 && actor !== self) this.give(side, actor, n);
      }
  }

  /** Adds `n` rights. The total saturates at the largest safe integer. */
  #gain(side: Side, n: number): void {
    this.#rights[side] = clamp(addExactly(this.#rights[side], n));
  }

  /** Transfers rights to another actor. */
  give(side: Side, to: number, n: number): void {
    assert(n >= 0 && n <= this.unused(side), 'a node gives only rights that it has not spent');
    this.#row = escrow.withGift(this.#row, side, to, n, this.#rights[side]);
    this.#rights[side] -= n;
  }

  /** Pays the deficits of evicted givers, which would otherwise be deducted from each of their receivers. */
  settleDeficits(side: Side): void {
    const { self, slots } = this.#replica;
    for (const [giver, deficit] of sharedDeficits(slots, this.head, self, side)) {
      const n = Math.min(deficit, this.unused(side));
      if (n > 0) this.give(side, giver, n);
    }
  }

  /** Publishes the position that this node promises not to pass. */
  publishLimit(side: Side, limit: number): void {
    if (limit !== this.#row[side].publishedLimit) this.#row = escrow.withPublishedLimit(this.#row, side, limit);
  }

  /** Requests rights from other nodes until this node has received `total`. An operation waits until `awaited`. */
  request(side: Side, total: number, awaited = 0): void {
    assert(awaited <= total, 'a node requests the rights that it waits for');
    const before = this.#row[side];
    if (total !== before.requested || awaited !== before.awaited)
      this.#row = escrow.withRequest(this.#row, side, total, awaited);
  }

  /** Writes the row if it has changed. Returns whether it has. */
  commit(writer: CellWriter): boolean {
    const { slots, self } = this.#replica;
    const row = this.#row;
    // Rows are immutable, so the same object means that nothing has changed.
    if (row === rowOf(slots, this.head, self)) return false;
    evidenceOf(this.#replica).spendingRecord?.begin();
    writer.mutate(this.#cell, (head, dot) =>
      updateRow(slots, head, self, dot, this.#bounds, () => row, this.#firstLimits, this.#carried),
    );
    return true;
  }
}
