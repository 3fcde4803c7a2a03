/**
 * The state of a bounded counter (bounded.ts). It is one JavaScript object in the counter's cell, beside the dot of
 * each actor's last change (cell-object.ts).
 *
 * Example: of 90 seats, `us` has sold 10 and `eu` 5.
 *
 *   { generation: 0, bounds: { min: 0, initial: 90 }, rows: { us → { net: −10, … }, eu → { net: −5, … } } }
 */
import { cellObject } from './cell-object.js';
import type { Bounds, Row } from './escrow.js';
import type { PublishedLimits } from './published-limits.js';
import type { Slots } from './slots.js';

export interface BoundedState {
  /** 0 at first. Each delete begins the next generation, without bounds and rows. */
  generation: number;
  /** Undefined if this generation has no operations yet. */
  bounds: Bounds | undefined;
  /** By actor. A row is the record in which one actor accounts for its changes and its rights (escrow.ts). */
  readonly rows: Map<number, Row>;
  /**
   * The limits that this process has published in its own row; undefined until it first writes the row. The only field
   * that is not replicated.
   */
  ownLimits: PublishedLimits | undefined;
}

export function stateWithoutRows(generation: number, bounds: Bounds | undefined): BoundedState {
  return { generation, bounds, rows: new Map(), ownLimits: undefined };
}

/** The state that begins at the slot `head`; undefined if the counter was never written. */
export function stateOf(slots: Slots, head: number): BoundedState | undefined {
  return cellObject<BoundedState>(slots, head);
}

/** A copy that later changes of the state do not affect. Rows are immutable, so the copy shares them. */
export function copyState(state: BoundedState): BoundedState {
  return { ...state, rows: new Map(state.rows), ownLimits: state.ownLimits?.copy() };
}
