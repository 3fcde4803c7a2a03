/**
 * The part of the expiry index (expiry-index.ts) for the fields of maps. Such a field has an expiry cell beside it, and
 * the flag CONTESTED, which keeps the fast paths away. Its map has the flag EXPIRES, so each use of the map first hides
 * the fields that are due. That keeps the size and the existence of the map exact.
 */
import { EXPIRED, EXPIRES, LIVE, NO_PARENT } from '../cells/cells.js';
import { OrderTrees } from '../indexes/order-trees.js';
import type { ReplicaCore } from '../replica-core.js';

export class FieldIndex {
  /** Called with the name of a map whenever one of its fields has expired. It must not use the store. */
  onExpired: ((key: string) => void) | undefined;
  readonly #replica: ReplicaCore;
  /** For each map, the expiry cells that are not yet due, by their time. Created with the first of them. */
  #pending: OrderTrees | undefined;

  constructor(replica: ReplicaCore) {
    this.#replica = replica;
  }

  get bytes(): number {
    return this.#pending?.bytes ?? 0;
  }

  get wasUsed(): boolean {
    return this.#pending !== undefined;
  }

  hasPending(map: number): boolean {
    return this.#pending?.treeOf(map) !== undefined;
  }

  /**
   * Hides or shows the field of a changed expiry cell. Returns the change in the number of hidden fields.
   * @param dueAt by the steady clock; undefined if the field does not expire
   */
  update(expiryCell: number, dueAt: number | undefined, now: number): number {
    const { cells, changes } = this.#replica;
    const map = cells.parent(expiryCell);
    const isExpired = dueAt !== undefined && dueAt <= now;
    (this.#pending ??= new OrderTrees()).update(map, expiryCell, isExpired ? undefined : dueAt);
    if (dueAt !== undefined) cells.setFlag(map, EXPIRES, true);
    if (isExpired === cells.hasFlag(expiryCell, EXPIRED)) return 0;
    for (const cell of cells.cellsWithNameOf(expiryCell)) {
      cells.setFlag(cell, EXPIRED, isExpired);
      if (cell === expiryCell) continue;
      if (isExpired && cells.hasFlag(cell, LIVE) && !cells.hasFlag(map, EXPIRED)) this.onExpired?.(cells.name(map));
      this.#replica.reindex(cell);
      // For watchers, and the indexes of collections.
      changes.touch(cell);
    }
    return isExpired ? 1 : -1;
  }

  /** Returns whether any field was due. Then the look-up buffer of `cells` has the name of the map. */
  hideDue(map: number, now: number): boolean {
    const pending = this.#pending?.treeOf(map);
    const count = pending?.countBelow(now, /* orEqual */ true) ?? 0;
    if (pending === undefined || count === 0) return false;
    for (const cell of pending.copy(0, count).cells) {
      this.#replica.resolveTree(cell);
      this.#replica.reindex(cell);
    }
    const { cells } = this.#replica;
    cells.encodeBytes(cells.keyBytes(map), NO_PARENT);
    return true;
  }
}
