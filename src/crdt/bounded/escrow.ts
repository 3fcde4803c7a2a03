/**
 * Escrow for bounded counters: the rights to change a counter, and the *row* in which one actor accounts for its
 * rights. This file contains the arithmetic of one row; bounded.ts stores the rows.
 *
 * A *right* is the permission to change the value by one. A counter with a minimum starts with `initial − min` rights
 * to decrement. They are divided among the actors, and an actor uses its own without asking the others. Each decrement
 * spends a right, and each increment creates one. A maximum works the same way for increments. The two *sides*, `down`
 * and `up`, have separate accounts.
 *
 * Example: 90 seats with `min: 0` give 90 rights to decrement, 30 for each of three nodes. `us` has sold 12 seats, and
 * has taken 2 back:
 *
 *   position          10   how far the actor has moved the value towards the bound
 *   published limit   15   the position that it has promised the other nodes not to pass
 *   rights            30   how far it may ever go: its initial rights + received − given − lost + taken over
 *
 * Each actor keeps position ≤ published limit ≤ rights. The sum over all actors therefore proves the bound:
 * value − min = Σ (rights − position) + Σ lost ≥ 0, and likewise for `up`.
 *
 * The published limit keeps a right from being spent twice after a crash. The last operations of a crashed node are
 * known to its clients, but to no replica. If `us` crashes now, it may have sold up to 5 more seats, so these 5 rights
 * count as *lost*: no node may spend them, but the value does not change.
 *
 * Why not count them as sold? That would lower the value, and so create rights to increment towards a `max`, although
 * the sales may never have happened.
 *
 * Why limit the position, and not the total spent? An isolated region cannot publish a new limit. Each seat that it
 * takes back lowers its position, so it can keep selling and taking back seats for days.
 *
 * Source: Balegas et al., "Extending Eventually Consistent Cloud Databases for Enforcing Numeric Invariants" (SRDS
 * 2015). The published limit replaces its assumption that replicas never lose state.
 */
import { MerganserError } from '../../base/error.js';
import { growingRightsIn, NO_PARTS, type PartSet, rightsIn } from './escrow-parts.js';

/** The side of a bound: `down` for `min` and decrements, `up` for `max` and increments. */
export type Side = 'down' | 'up';
export const SIDES: readonly Side[] = ['down', 'up'];

export interface Bounds {
  readonly min: number | undefined;
  readonly max: number | undefined;
  readonly initial: number;
  /** Set once a bound was widened: the bounds with which the counter began. */
  readonly original?: Bounds;
}

/** The number of an actor → a total of rights. */
export type RightsByActor = ReadonlyMap<number, number>;

/** One actor's account of one side. */
export interface Account {
  /** The position that the actor has promised the other nodes not to pass. */
  readonly publishedLimit: number;
  /**
   * The actor requests rights until it has received this many in total. Example: after receiving 20, it requests 10
   * more by writing 30. Other actors fulfil the request by raising `given` in their own rows, so it needs no reply.
   */
  readonly requested: number;
  /** The part of that total without which a refused operation cannot succeed; 0 if none waits. The rest is a forecast. */
  readonly awaited: number;
  /** Rights that earlier processes, which wrote as this actor, may have spent before they crashed. */
  readonly lost: number;
  /** Rights given to other actors. The totals only grow. */
  readonly given: RightsByActor;
  /** Rights taken over from ended actors of the same node, or of former members. The totals only grow. */
  readonly takenOver: RightsByActor;
}

/** The state that one actor publishes. Immutable: the functions `with…` below return a changed copy. */
export interface Row {
  /** The sum of the actor's changes: increments minus decrements. */
  readonly net: number;
  /** Whether the actor has used the counter. False if it has only requested rights, which must not create the key. */
  readonly isUsed: boolean;
  /** The initial rights are divided into 30 *parts* (escrow-parts.ts). A bit mask of the parts that this actor took. */
  readonly parts: PartSet;
  /** Whether the actor promises to report no later use of rights before another node has it. Never cleared. */
  readonly isDurableOnly: boolean;
  readonly down: Account;
  readonly up: Account;
}

export const EMPTY_ACCOUNT: Account = {
  publishedLimit: 0,
  requested: 0,
  awaited: 0,
  lost: 0,
  given: new Map(),
  takenOver: new Map(),
};
/** The row of an actor without any operation. */
export const EMPTY_ROW: Row = {
  net: 0,
  isUsed: false,
  parts: NO_PARTS,
  isDurableOnly: false,
  down: EMPTY_ACCOUNT,
  up: EMPTY_ACCOUNT,
};

/** How far the actor has moved the value towards the bound of a side. */
export function position(row: Row, side: Side): number {
  // A subtraction, because `-row.net` would be −0 for 0.
  return side === 'up' ? row.net : 0 - row.net;
}

/** Whether this side has a bound. */
export function isBounded(bounds: Bounds, side: Side): boolean {
  return (side === 'down' ? bounds.min : bounds.max) !== undefined;
}

/** The rights that exist before the first operation; 0 on a side without a bound. */
export function initialRights({ min, max, initial }: Bounds, side: Side): number {
  if (side === 'down') return min === undefined ? 0 : initial - min;
  return max === undefined ? 0 : max - initial;
}

/** The initial rights in these parts. Widening adds to each part, so concurrent calls create their rights once. */
export function rightsInParts(bounds: Bounds, side: Side, parts: PartSet): number {
  const original = initialRights(bounds.original ?? bounds, side);
  return rightsIn(parts, original) + growingRightsIn(parts, initialRights(bounds, side) - original);
}

/** Whether there are rights before the first operation. */
export function hasInitialRights(bounds: Bounds): boolean {
  return SIDES.some((side) => initialRights(bounds, side) > 0);
}

/** The tightest of the declared bounds apply, and on top of them the widest widening. */
export function joinBounds(a: Bounds, b: Bounds): Bounds {
  let joined = tightest(a.original ?? a, b.original ?? b);
  for (const { min, max, original } of [a, b]) {
    if (original === undefined) continue;
    if (min !== original.min) joined = widened(joined, 'down', min as number);
    if (max !== original.max) joined = widened(joined, 'up', max as number);
  }
  return joined;
}

/** Returns `bounds` itself if they allow `bound` already. */
export function widened(bounds: Bounds, side: Side, bound: number): Bounds {
  const original = bounds.original ?? bounds;
  if (side === 'down') return bound < (bounds.min ?? bound) ? { ...bounds, min: bound, original } : bounds;
  return bound > (bounds.max ?? bound) ? { ...bounds, max: bound, original } : bounds;
}

function tightest(a: Bounds, b: Bounds): Bounds {
  const min = a.min === undefined || b.min === undefined ? (a.min ?? b.min) : Math.max(a.min, b.min);
  const max = a.max === undefined || b.max === undefined ? (a.max ?? b.max) : Math.min(a.max, b.max);
  return { min, max, initial: Math.min(a.initial, b.initial) };
}

/** Whether a program may declare these bounds. Those from before a widening stay valid, so that it can keep running. */
export function admits(stored: Bounds, { min, max, initial }: Bounds): boolean {
  const original = stored.original ?? stored;
  const isBetween = (n: number | undefined, low: number | undefined, high: number | undefined): boolean =>
    n === undefined || low === undefined || high === undefined ? n === low : low <= n && n <= high;
  // By default, `initial` follows `min`.
  const isInitialRight = initial === stored.initial || (initial === min && stored.initial === original.min);
  return isInitialRight && isBetween(min, stored.min, original.min) && isBetween(max, original.max, stored.max);
}

/** Records a change of the counter by `n`. Errors: COUNTER_OVERFLOW. */
export function withChange(row: Row, n: number): Row {
  const net = checkSafe(row.net + n, 'the sum of this node');
  return { net, isUsed: true, parts: row.parts, isDurableOnly: row.isDurableOnly, down: row.down, up: row.up };
}

/** Records that the counter is used, without a change of its value. */
export function withUse(row: Row): Row {
  return row.isUsed ? row : { ...row, isUsed: true };
}

export function withDurableOnly(row: Row): Row {
  return row.isDurableOnly ? row : { ...row, isDurableOnly: true };
}

export function withPublishedLimit(row: Row, side: Side, publishedLimit: number): Row {
  return withAccount(row, side, { ...row[side], publishedLimit });
}

export function withRequest(row: Row, side: Side, requested: number, awaited = 0): Row {
  return withAccount(row, side, { ...row[side], requested, awaited });
}

/**
 * Gives `n` rights to another actor, and lowers the published limit to the remaining rights if it is above them. The
 * caller ensures that the actor has not spent the `n` rights. Errors: COUNTER_OVERFLOW.
 * @param ownRights all rights of the giver on that side, before the gift
 */
export function withGift(row: Row, side: Side, to: number, n: number, ownRights: number): Row {
  const account = row[side];
  const given = addRights(account.given, to, n, 'the rights given away');
  const publishedLimit = Math.min(account.publishedLimit, ownRights - n);
  return withAccount(row, side, { ...account, given, publishedLimit });
}

/** Takes over `n` more rights from an ended actor. Errors: COUNTER_OVERFLOW. */
export function withTakeover(row: Row, side: Side, from: number, n: number): Row {
  const account = row[side];
  const takenOver = addRights(account.takenOver, from, n, 'the rights taken over');
  return withAccount(row, side, { ...account, takenOver });
}

/** Claims parts of the initial rights. The caller ensures that no other actor has taken them. */
export function withParts(row: Row, parts: PartSet): Row {
  return { ...row, parts: row.parts | parts };
}

/**
 * Adjusts the row that a restarted process inherits. Before its crash, the earlier process may have spent rights up to
 * its published limits, so these rights count as lost. Example: at the position 10 with the limit 15, 5 more rights are
 * lost, and the limit becomes 10.
 * @param lostOn the new total of lost rights, which depends on the other rows too
 */
export function withCrashLosses(row: Row, bounds: Bounds, lostOn: (side: Side) => number): Row {
  let next = row;
  for (const side of SIDES) {
    if (!isBounded(bounds, side)) continue;
    const account = row[side];
    next = withAccount(next, side, {
      ...account,
      publishedLimit: Math.min(account.publishedLimit, position(row, side)),
      requested: 0,
      awaited: 0,
      lost: lostOn(side),
    });
  }
  return next;
}

/** Counts `n` more rights as lost. */
export function withLoss(row: Row, side: Side, n: number): Row {
  const lost = Math.min(row[side].lost + n, Number.MAX_SAFE_INTEGER);
  return n === 0 ? row : withAccount(row, side, { ...row[side], lost });
}

/** Restores `n` lost rights after an operator established that they were not spent. */
export function withRecovered(row: Row, side: Side, n: number): Row {
  return withAccount(row, side, { ...row[side], lost: row[side].lost - n });
}

function withAccount(row: Row, side: Side, account: Account): Row {
  return side === 'down' ? { ...row, down: account } : { ...row, up: account };
}

function addRights(totals: RightsByActor, actor: number, n: number, nameInError: string): RightsByActor {
  return new Map(totals).set(actor, checkSafe((totals.get(actor) ?? 0) + n, nameInError));
}

function checkSafe(n: number, nameInError: string): number {
  if (Number.isSafeInteger(n)) return n;
  throw new MerganserError('COUNTER_OVERFLOW', `${nameInError} would leave the safe integers`);
}
