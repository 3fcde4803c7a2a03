/**
 * Computes the rights of an actor in a bounded counter. A right is the permission to change the counter by one. An
 * actor spends only its own rights, so the counter stays within its bounds without coordination (escrow).
 *
 * Each actor writes only its own *row* (escrow.ts), so the rights of one actor are a sum over all rows. A row has:
 *
 *   parts            a bit mask: which of the 30 parts of the counter's initial rights the actor has taken
 *   given            the rights that it has given away, by receiver. The receiver records nothing
 *   takenOver        the unspent rights that it has claimed from ended actors of its node, by ended actor
 *   lost             the rights that it may have spent in writes that a crash has lost
 *   requested        the total that it wants to have received
 *   publishedLimit   its promise to spend no more than this. `position` returns how much it is known to have spent
 *
 * Example: `us` and `eu` have each taken parts worth 45 rights. The row of `eu` states that it has given 10 to `us`. So
 * `us` has 55 rights, and `eu` 35.
 *
 * The totals in the rows only grow, so their sums can leave the safe integers although the value is small. They are
 * added exactly, and a larger result counts as 2^53 − 1, so no actor ever counts more rights than it has.
 *
 * A counter is passed as `slots` and `head` (slots.ts). `side` selects the rights to decrement or to increment; all
 * fields but `parts` exist once per side.
 */
import { addExactly, clamp } from '../../base/exact-sum.js';
import { type BoundedState, rowOf, stateOf } from './bounded-state.js';
import {
  type Bounds,
  hasInitialRights,
  rightsInParts,
  SIDES,
  position,
  type Row,
  type Side,
  withCrashLosses,
  EMPTY_ROW,
  isBounded,
} from './escrow.js';
import { ALL_PARTS, NO_PARTS, type PartSet } from './escrow-parts.js';
import type { Slots } from '../memory/slots.js';
import type { Ledger } from './ledger.js';

/**
 * The total rights of an actor, spent or not: initial + received − given − lost, adjusted for takeovers.
 *
 * Only the rows that have arrived here count. For this replica's own actor, later rows can only raise the total,
 * unless an evicted node returns.
 * @param row replaces the actor's stored row, so that the caller can include crash losses that are not stored yet
 */
export function rightsOf(
  slots: Slots,
  head: number,
  actor: number,
  side: Side,
  row: Row = rowOf(slots, head, actor),
): number {
  const state = stateOf(slots, head);
  if (state === undefined) return 0;
  let rights = bookedRights(slots, state, actor, side, row);
  for (const giver of ledgerOf(slots, state).transfersOf(actor, side).giversWithHeir) {
    const gift = (state.rows.get(giver) as Row)[side].given.get(actor) as number;
    // An evicted node can return with an unsent gift of rights that its heir has taken. That part of the gift is void.
    rights -= Math.min(gift, deficitOf(slots, state, giver, side));
  }
  return rights;
}

function ledgerOf({ actors }: Slots, { rows }: BoundedState): Ledger {
  return rows.derived(actors).ledger;
}

/** The deficits that void gifts to this actor and to others too, since the rows do not tell which gift was unsent. */
export function sharedDeficits(slots: Slots, head: number, actor: number, side: Side): [giver: number, n: number][] {
  const state = stateOf(slots, head);
  if (state === undefined) return [];
  return ledgerOf(slots, state)
    .transfersOf(actor, side)
    .giversWithHeir.filter((giver) => (state.rows.get(giver) as Row)[side].given.size > 1)
    .map((giver) => [giver, deficitOf(slots, state, giver, side)]);
}

/** What actors have spent or given beyond their rights, because their parts have fallen to one of the winners. */
export function deficitsInParts(
  slots: Slots,
  head: number,
  side: Side,
  isWinner: (actor: number) => boolean,
): { readonly actor: number; readonly deficit: number }[] {
  const state = stateOf(slots, head);
  if (state === undefined) return [];
  const losers = ledgerOf(slots, state).rivals.flatMap(({ winner, loser }) => (isWinner(winner) ? loser : []));
  return [...new Set(losers)].map((actor) => ({
    actor,
    deficit: deficitOf(slots, state, actor, side) - rowOf(slots, head, actor)[side].lost,
  }));
}

function deficitOf(slots: Slots, state: BoundedState, actor: number, side: Side): number {
  const row = state.rows.get(actor) as Row;
  const deficit = position(row, side) - bookedRights(slots, state, actor, side, row);
  // An heir recovers lost rights by taking them over, after which the rows deduct them twice.
  return deficit === row[side].lost ? 0 : Math.max(0, deficit);
}

function bookedRights(slots: Slots, state: BoundedState, actor: number, side: Side, row: Row): number {
  const account = row[side];
  const ledger = ledgerOf(slots, state);
  const sum = addExactly(
    rightsInParts(state.bounds, side, ledger.partsOf(actor)),
    ledger.transfersOf(actor, side).balance,
  );
  const rights = clamp(addExactly(sum, -account.lost));
  // `lost` saturates at MAX_SAFE_INTEGER, so the true loss may be larger. In that case, assume that all unspent rights
  // are lost: the actor keeps only its `position`, the rights that it has already spent.
  return account.lost === Number.MAX_SAFE_INTEGER ? Math.min(rights, position(row, side)) : rights;
}

/** All rights that other actors gave to this one, up to 2^53 − 1. */
export function receivedRights(slots: Slots, head: number, actor: number, side: Side): number {
  const state = stateOf(slots, head);
  const sum = state === undefined ? 0 : ledgerOf(slots, state).transfersOf(actor, side).received;
  return Math.min(sum, Number.MAX_SAFE_INTEGER);
}

/** The rights that an actor has requested and not received yet; 0 or less if it waits for none. */
export function outstandingRights(slots: Slots, head: number, actor: number, side: Side): number {
  return rowOf(slots, head, actor)[side].requested - receivedRights(slots, head, actor, side);
}

/** The rights that an actor left behind when its process ended. */
export interface RightsOfEnded {
  /** May have been spent by writes that a crash has lost. */
  readonly lost: number;
  /** Certainly not spent. */
  readonly unspent: number;
}

/**
 * Divides the remaining rights of an ended actor into lost and unspent ones. Example: an actor with 30 rights is known
 * to have spent 10, and has published that it spends at most 15. So 5 rights are lost, and 15 unspent.
 * @param lostUses the most that the row can lack, if a log shows that
 */
export function rightsOfEnded(
  slots: Slots,
  head: number,
  actor: number,
  side: Side,
  lostUses: number = Number.POSITIVE_INFINITY,
): RightsOfEnded {
  const row = rowOf(slots, head, actor);
  const rights = rightsOf(slots, head, actor, side);
  const maxSpent = Math.min(position(row, side) + lostUses, Math.max(row[side].publishedLimit, position(row, side)));
  const possiblySpent = addExactly(Math.min(maxSpent, rights), -position(row, side));
  return {
    lost: Math.max(0, clamp(addExactly(row[side].lost, possiblySpent))),
    unspent: Math.max(0, clamp(addExactly(rights, -maxSpent))),
  };
}

/** The row with which a restarted process continues an actor. Rights that were taken over since are not lost again. */
export function inheritedRow(
  slots: Slots,
  head: number,
  actor: number,
  bounds: Bounds,
  lostUsesOn?: (side: Side) => number,
): Row {
  const lostOn = (side: Side): number => rightsOfEnded(slots, head, actor, side, lostUsesOn?.(side)).lost;
  return withCrashLosses(rowOf(slots, head, actor), bounds, lostOn);
}

/** The actors that may have unused or lost rights, or an open request. Some have no row, but have received rights. */
export function holdersOf(slots: Slots, head: number): ReadonlySet<number> {
  const state = stateOf(slots, head);
  if (state === undefined) return new Set();
  const { bounds, rows } = state;
  const derived = rows.derived(slots.actors);
  if (derived.holders !== undefined && areSameBounds(derived.holders.bounds, bounds)) return derived.holders.actors;
  const holds = (actor: number, row: Row, side: Side): boolean =>
    row[side].lost > 0 ||
    row[side].requested > derived.ledger.transfersOf(actor, side).received ||
    (isBounded(bounds, side) && bookedRights(slots, state, actor, side, row) > position(row, side));
  const actors = new Set<number>();
  for (const actor of derived.ledger.participants)
    if (SIDES.some((side) => holds(actor, rows.get(actor) ?? EMPTY_ROW, side))) actors.add(actor);
  derived.holders = { actors, bounds };
  return actors;
}

function areSameBounds(a: Bounds | undefined, b: Bounds | undefined): boolean {
  return (
    a === b ||
    (a?.min === b?.min && a?.max === b?.max && a?.initial === b?.initial && areSameBounds(a?.original, b?.original))
  );
}

/** The parts of the initial rights that any actor has taken. */
export function takenParts(slots: Slots, head: number): PartSet {
  const state = stateOf(slots, head);
  return state === undefined ? NO_PARTS : ledgerOf(slots, state).takenParts;
}

/** Whether a counter with these bounds has initial rights that no actor has taken. */
export function hasFreeParts(slots: Slots, head: number, bounds: Bounds): boolean {
  return hasInitialRights(bounds) && takenParts(slots, head) !== ALL_PARTS;
}
