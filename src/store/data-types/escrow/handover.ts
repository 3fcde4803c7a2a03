/**
 * Keeps the rights of bounded counters usable when this node stops. A right is the permission to change a counter by
 * one. A node publishes a *limit* up to which it may spend rights (crdt/bounded/escrow.ts). After a crash, it is unknown how
 * far the node got, so all rights up to that limit count as lost. An orderly stop avoids this loss.
 *
 * Example: `us` has 30 rights, has spent 10, and has published the limit 15. Before a restart, it lowers the limit to
 * 10, so that it finds all 20 unused rights again. Before it leaves for good, it gives them to another node.
 *
 * A counter has separate rights for each *side* that has a bound: `down` for decrements, and `up` for increments. Each
 * actor records its rights in its own *row* of the counter. A `RowChange` collects changes to this node's row until
 * `commit`. Its `position` is the amount that the node has spent.
 *
 * Cost: visits every cell.
 */
import { bounded, boundsOf, isInherited, rowsOf } from '../../../crdt/bounded/bounded.js';
import { receivedRights } from '../../../crdt/bounded/bounded-rights.js';
import { type Bounds, SIDES } from '../../../crdt/bounded/escrow.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import type { Replica } from '../../replica/replica.js';
import { possibleGivers } from './giving.js';
import type { PreviousActors } from './previous-actors.js';
import { RowChange } from './row-change.js';

export class Handover {
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  /** Finds the actors under which this node wrote before it restarted. */
  readonly #previousActors: PreviousActors;

  constructor(replica: Replica, writer: CellWriter, previousActors: PreviousActors) {
    this.#replica = replica;
    this.#writer = writer;
    this.#previousActors = previousActors;
  }

  /**
   * Before a restart: lowers the limit in each counter to the amount already spent, so that no rights count as lost.
   */
  lowerAllLimits(): void {
    this.#changeAllCounters(lowerLimits);
  }

  /** Like `lowerAllLimits`, but takes no rights over: the heir of an evicted node may have taken them. */
  lowerOwnLimits(): void {
    const { slots, self } = this.#replica;
    this.#forEachCounter((cell, head) => {
      if (!rowsOf(slots, head).has(self) || isInherited(slots, head, self)) return;
      const change = new RowChange(this.#replica, cell, boundsOf(slots, head) as Bounds);
      lowerLimits(change);
      change.commit(this.#writer);
    });
  }

  /** Before a restart without a peer, which could back up no new limit: keeps those that are backed up. */
  keepSafeLimits(): void {
    this.#changeAllCounters((change) => {
      for (const side of change.sides) change.publishLimit(side, change.safeLimit(side));
    });
  }

  /** Withdraws this node's open requests for rights. */
  withdrawAllRequests(): void {
    const { slots, self } = this.#replica;
    this.#changeAllCounters((change) => {
      for (const side of change.sides)
        change.request(side, Math.min(change.row[side].requested, receivedRights(slots, change.head, self, side)));
    });
  }

  /** Gives each counter's unused rights to the remaining node that already has the most. */
  giveAllRights(receivers: readonly number[]): void {
    const replica = this.#replica;
    this.#changeAllCounters((change) => {
      for (const side of change.sides) {
        // `possibleGivers` lists the counter's other running actors with their unused rights. Here they are the
        // candidates to receive rights.
        const [richest] = possibleGivers(replica, change.head, side, replica.self)
          .filter(({ actor }) => receivers.includes(actor))
          .sort((a, b) => b.unused - a.unused);
        // If none of the receivers uses this counter, choose the first.
        const receiver = richest?.actor ?? receivers[0];
        const unused = change.unused(side);
        if (unused > 0 && receiver !== undefined) change.give(side, receiver, unused);
      }
    });
  }

  hasUnusedRights(): boolean {
    let hasAny = false;
    this.#visitCounters((change) => {
      hasAny ||= change.sides.some((side) => change.unused(side) > 0);
    });
    return hasAny;
  }

  #changeAllCounters(modify: (change: RowChange) => void): void {
    this.#visitCounters((change) => {
      modify(change);
      change.commit(this.#writer);
    });
  }

  /**
   * Visits all counters in which this node has taken part, as its present actor or as an earlier one. `visit` receives
   * an uncommitted change of this node's row, in which the rights of the earlier actors are already taken over.
   */
  #visitCounters(visit: (change: RowChange) => void): void {
    const { slots, self } = this.#replica;
    this.#forEachCounter((cell, head) => {
      const previousActors = this.#previousActors.inCounter(head);
      // A gift can arrive before this node has written a row.
      const isInvolved =
        rowsOf(slots, head).has(self) || SIDES.some((side) => receivedRights(slots, head, self, side) > 0);
      const leaver = this.#previousActors.leaverOfLimit(cell);
      if (!isInvolved && previousActors.length === 0 && leaver === undefined) return;
      const change = new RowChange(this.#replica, cell, boundsOf(slots, head) as Bounds);
      change.takeOver(previousActors, this.#previousActors.notices);
      change.carryLimit(this.#previousActors);
      visit(change);
    });
  }

  #forEachCounter(visit: (cell: number, head: number) => void): void {
    const { cells } = this.#replica;
    // Merge any pending large frame first, because the scan reads the cells directly.
    this.#replica.finishMerging();
    cells.forEach((cell) => {
      if (cells.tag(cell) === bounded.tag) visit(cell, cells.head(cell));
    });
  }
}

function lowerLimits(change: RowChange): void {
  for (const side of change.sides) change.publishLimit(side, change.position(side));
}
