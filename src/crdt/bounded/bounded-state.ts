/**
 * The state of a bounded counter (bounded.ts). Like every state, it is a linked list of *slots* that begins at `head`.
 * One slot, under the pseudo-actor CELL, refers to the `BoundedState` object. Each real actor (writer) has a further
 * slot, with the dot of its last change.
 *
 * Example: of 90 seats, `us` has sold 10 and `eu` 5.
 *
 *   { bounds: { min: 0, initial: 90 }, rows: { us → { net: −10, … }, eu → { net: −5, … } } }
 *
 * The *generation* is 0 at first, and each delete begins the next one. It is stored as the value of every actor's slot
 * instead of in the object, so that a deleted counter needs no object.
 */
import { cellObject } from '../memory/cell-object.js';
import { type Bounds, EMPTY_ROW, type Row } from './escrow.js';
import type { PublishedLimits } from './published-limits.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import { countTransfers, haveSameTransfers, Rows } from './rows.js';
import { FEW_WRITERS } from '../merge/tails.js';

const NO_ROWS: ReadonlyMap<number, Row> = new Map();

export interface BoundedState {
  bounds: Bounds;
  /**
   * One row per actor: its net change of the counter, and its *rights*, which limit how far it may change the counter.
   */
  readonly rows: Rows;
  /** For actors with many gifts and takeovers: a dot since which these have not changed. Local to a replica. */
  transfersDots: Map<number, number> | undefined;
  /** Only in a received state: the actors whose rows lack their gifts and takeovers, because the receiver has them. */
  briefRows?: ReadonlySet<number>;
  /**
   * The spending limits that this process has announced to other nodes in its own row; undefined until it first writes
   * the row. Local to a replica.
   */
  ownLimits: PublishedLimits | undefined;
}

export function stateWithoutRows(bounds: Bounds): BoundedState {
  return { bounds, rows: new Rows(), transfersDots: undefined, ownLimits: undefined };
}

/** @param dot of the write of this row */
export function setRow(state: BoundedState, actor: number, dot: number, row: Row): void {
  const before = state.rows.get(actor) ?? EMPTY_ROW;
  if (countTransfers(row) <= FEW_WRITERS) state.transfersDots?.delete(actor);
  else if (!haveSameTransfers(before, row)) (state.transfersDots ??= new Map()).set(actor, dot);
  state.rows.set(actor, row);
}

export function generationOf(slots: Slots, head: number): number {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (slots.actor(slot) !== CELL) return slots.value(slot);
  return 0;
}

/**
 * Stores the generation in every actor's slot, and returns the head. Call it after each change that can add a slot,
 * because `generationOf` reads whichever slot comes first.
 */
export function setGeneration(slots: Slots, head: number, generation: number): number {
  const settled = slots.tailOf(head)?.first;
  const end = settled !== undefined && slots.value(settled) === generation ? settled : NO_SLOT;
  for (let slot = head; slot !== end; slot = slots.next(slot))
    if (slots.actor(slot) !== CELL) slots.setValue(slot, generation);
  return head;
}

/** The state that begins at the slot `head`; undefined if this generation has no operations yet. */
export function stateOf(slots: Slots, head: number): BoundedState | undefined {
  return cellObject<BoundedState>(slots, head);
}

/** Rows by actor. */
export function rowsOf(slots: Slots, head: number): ReadonlyMap<number, Row> {
  return stateOf(slots, head)?.rows ?? NO_ROWS;
}

export function rowOf(slots: Slots, head: number, actor: number): Row {
  return rowsOf(slots, head).get(actor) ?? EMPTY_ROW;
}

/** A copy that later changes of the state do not affect. Rows are immutable, so the copy shares them. */
export function copyState(state: BoundedState): BoundedState {
  return {
    ...state,
    rows: state.rows.copy(),
    transfersDots: state.transfersDots && new Map(state.transfersDots),
    ownLimits: state.ownLimits?.copy(),
  };
}
