/**
 * Bounded counter: a number that never leaves its bounds, although every region changes it without asking the others.
 * An *actor* (a writing node) may only use up its own *rights*, each of which allows a change by one. It accounts for
 * them in its *row*, separately for each *side* (`down` towards the minimum, `up` towards the maximum). escrow.ts has
 * the arithmetic.
 *
 * A crash can lose an actor's last writes. So the actor publishes a *limit* in advance, and never spends beyond it.
 * Example: it has published 40, and crashes when its peers have seen it spend 20. All 40 rights then count as gone.
 *
 * State: one row per actor, which only that actor writes. Of two versions of a row, the one with the later dot is
 * newer. The value is the initial one plus the changes (`net`) in all rows. Example: 90 seats, of which `us` has sold
 * 10 and `eu` has sold 5. The rows contain −10 and −5, and the value is 75.
 *
 * A delete starts a new *generation* without rows. Rows of earlier generations no longer count, so operations that were
 * concurrent to the delete are lost. The bounds hold within a generation. Every operation declares the bounds; if
 * regions declare different ones, the tightest apply.
 *
 * A deleted counter keeps its generation forever, as a tombstone. The reason is that rows depend on each other, since
 * actors give each other rights. Suppose a delete removed only the rows that it had seen, such as a giver's row but not
 * the recipient's. The gift would stay spent, while the giver's initial rights were handed out again. So a delete must
 * also remove unseen rows. Only the generation identifies these rows, and they can arrive at any later time, for
 * example from a node that restarts from an old disk. A store can keep the generation under a hash of the key instead
 * (store/data-types/escrow/deleted-counters.ts).
 *
 * A state is a linked list in `slots` that begins at `head`. Each actor has a slot with the generation and its last
 * `dot` (the number of its write). One JavaScript object is attached to the list (`addObject`, `stateOf`). It has the
 * bounds, the rows, and `ownLimits`: the limits that this process has published, which are not replicated. Writes
 * return the new head.
 *
 * Guaranteed: the bounds hold for every visible value and every acknowledged operation, under partitions, crashes and
 * restarts, provided that one node survives which knew the actor's last published limit.
 * Not guaranteed: that rights which are free in one region can be spent in another.
 * Cost: about 200 bytes of heap per row; an operation replaces a row.
 */
import { MerganserError } from '../../base/error.js';
import { addExactly, clamp } from '../../base/exact-sum.js';
import { canonical, read, write, writeBrief } from './bounded-codec.js';
import { inheritedRow } from './bounded-rights.js';
import { copyState, generationOf, rowsOf, setGeneration, stateOf, stateWithoutRows, setRow } from './bounded-state.js';
import { addObject, objectInCell, recordDot, removeObject } from '../memory/cell-object.js';
import { mergeLatest } from '../merge/chain.js';
import type { Crdt } from '../crdt.js';
import { type Bounds, EMPTY_ROW, position, type Row, type Side, joinBounds, withDurableOnly } from './escrow.js';
import { type Limits, PublishedLimits } from './published-limits.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { withTransfersOf } from './rows.js';

export { rowOf, rowsOf } from './bounded-state.js';

const ZERO_LIMITS: Limits = { down: 0, up: 0 };

// Reads. bounded-rights.ts computes the rights of an actor.

/** The current value, or `initial` if the counter has no operations. */
export function value(slots: Slots, head: number, initial: number): number {
  const state = stateOf(slots, head);
  if (state === undefined) return initial;
  // `clamp` converts the exact sum to a safe integer. It does not apply the counter's bounds.
  return clamp(addExactly(state.rows.net, state.bounds.initial));
}

/** How far all nodes together may still change the value on one side. */
export function distanceToBound(slots: Slots, head: number, bounds: Bounds, side: Side): number {
  const { min = Number.NEGATIVE_INFINITY, max = Number.POSITIVE_INFINITY, initial } = bounds;
  const current = value(slots, head, initial);
  return side === 'down' ? current - min : max - current;
}

/** The declared bounds; undefined if this generation has no operations yet. */
export function boundsOf(slots: Slots, head: number): Bounds | undefined {
  return stateOf(slots, head)?.bounds;
}

/** Whether an operation of this generation has declared `durableOnly`. */
export function isDurableOnly(slots: Slots, head: number): boolean {
  return stateOf(slots, head)?.rows.isDurableOnly === true;
}

/** Whether this generation has operations other than requests for rights. */
export function isUsed(slots: Slots, head: number): boolean {
  for (const row of rowsOf(slots, head).values()) if (row.isUsed) return true;
  return false;
}

/**
 * Whether the row of this replica's own actor is *inherited*: an earlier process wrote it, and this one has not yet.
 */
export function isInherited(slots: Slots, head: number, self: number): boolean {
  const state = stateOf(slots, head);
  return state !== undefined && state.ownLimits === undefined && state.rows.has(self);
}

/** The limits that this process has published; undefined if it has not changed the counter yet. */
export function publishedLimits(slots: Slots, head: number): PublishedLimits | undefined {
  return stateOf(slots, head)?.ownLimits;
}

/** The position (net change towards the bound) up to which this replica's own actor may go on one side. */
export function safeLimit(slots: Slots, head: number, self: number, side: Side): number {
  const state = stateOf(slots, head);
  const row = state?.rows.get(self);
  if (state === undefined || row === undefined) return 0;
  // Without `ownLimits`, the row is inherited, and the earlier process may have spent more than the row shows. Allow no
  // further spending until `updateRow` has counted those rights as lost.
  return state.ownLimits === undefined ? position(row, side) : state.ownLimits.safeLimit(side);
}

// Writes.

/**
 * Replaces this replica's own row by the result of `change`. If `change` throws, nothing is modified. If the row is
 * inherited, `change` receives it with the rights that the earlier process may have spent counted as lost.
 * @param firstLimits how much the actor may spend before any peer has its row; used only if it has no row yet
 * @param carried how much more it may spend at once, because peers know that as the limit of an earlier actor
 */
export function updateRow(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  declared: Bounds,
  change: (row: Row) => Row,
  firstLimits: Limits = ZERO_LIMITS,
  carried: Limits = ZERO_LIMITS,
): number {
  const existing = stateOf(slots, head);
  const bounds = combineBounds(existing?.bounds, declared);
  const stored = existing?.rows.get(actor);
  const before = isInherited(slots, head, actor) ? inheritedRow(slots, head, actor, bounds) : (stored ?? EMPTY_ROW);
  const after = isDurableOnly(slots, head) ? withDurableOnly(change(before)) : change(before);

  // `change` has succeeded, so the state may be modified from here on.
  const state = existing ?? stateWithoutRows(bounds);
  state.bounds = bounds;
  setRow(state, actor, dot, after);
  state.ownLimits ??= new PublishedLimits(stored === undefined ? firstLimits : limitsIn(before));
  state.ownLimits.extend(carried);
  state.ownLimits.publish(dot, limitsIn(after));
  const newHead = recordInGeneration(slots, head, actor, dot, generationOf(slots, head));
  return existing === undefined ? addObject(slots, newHead, state) : newHead;
}

/** Deletes the counter: starts a new generation. Errors: COUNTER_OVERFLOW. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  if (head === NO_SLOT) return head;
  const generation = generationOf(slots, head);
  if (generation >= Number.MAX_SAFE_INTEGER)
    throw new MerganserError('COUNTER_OVERFLOW', 'there is no further generation');
  return beginGeneration(slots, head, actor, dot, generation + 1);
}

/** Makes the state the tombstone that begins a generation. */
export function beginGeneration(slots: Slots, head: number, actor: number, dot: number, generation: number): number {
  return removeObject(slots, recordInGeneration(slots, head, actor, dot, generation));
}

/** Has the effect of merging the tombstone of a later generation, without its dots. */
export function skipToGeneration(slots: Slots, head: number, generation: number): number {
  return setGeneration(slots, removeObject(slots, head), generation);
}

/** Records `dot` as the actor's last change, and stores `generation` in all slots. Returns the new head. */
function recordInGeneration(slots: Slots, head: number, actor: number, dot: number, generation: number): number {
  return setGeneration(slots, recordDot(slots, head, actor, dot), generation);
}

function combineBounds(known: Bounds | undefined, declared: Bounds): Bounds {
  return known === undefined ? declared : joinBounds(known, declared);
}

function limitsIn({ down, up }: Row): Limits {
  return { down: down.publishedLimit, up: up.publishedLimit };
}

// Merging.

/** The later generation wins as a whole. Within one generation, the newer version of each row wins. */
function merge(slots: Slots, head: number, localContext: VersionVector, otherSlots: Slots, otherHead: number): number {
  const [myGeneration, theirGeneration] = [generationOf(slots, head), generationOf(otherSlots, otherHead)];
  let newHead = theirGeneration > myGeneration ? removeObject(slots, head) : head;
  if (theirGeneration >= myGeneration) newHead = mergeBoundsAndRows(slots, newHead, otherSlots, otherHead);
  // The dots are merged last, because `isOtherRowNewer` compares them.
  newHead = mergeLatest(slots, newHead, localContext, otherSlots, otherHead);
  return setGeneration(slots, newHead, Math.max(myGeneration, theirGeneration));
}

/** Returns the new head. */
function mergeBoundsAndRows(slots: Slots, head: number, otherSlots: Slots, otherHead: number): number {
  const theirs = stateOf(otherSlots, otherHead);
  if (theirs === undefined) return head;
  const existing = stateOf(slots, head);
  const mine = existing ?? stateWithoutRows(theirs.bounds);
  mine.bounds = joinBounds(mine.bounds, theirs.bounds);
  for (const [actor, row] of theirs.rows) {
    if (existing !== undefined && !isOtherRowNewer(actor, slots, head, otherSlots, otherHead)) continue;
    const whole = theirs.briefRows?.has(actor) === true ? withTransfersOf(row, mine.rows.get(actor) ?? EMPTY_ROW) : row;
    setRow(mine, actor, otherSlots.dot(otherSlots.find(otherHead, actor)), whole);
  }
  return existing === undefined ? addObject(slots, head, mine) : head;
}

/** Whether the other state has a later change of the actor than the local one. */
function isOtherRowNewer(actor: number, slots: Slots, head: number, otherSlots: Slots, otherHead: number): boolean {
  const localSlot = slots.find(head, actor);
  return localSlot === NO_SLOT || otherSlots.dot(otherSlots.find(otherHead, actor)) > slots.dot(localSlot);
}

export const bounded: Crdt = {
  // `objectInCell` never lets the cell be dropped. The generation must survive a delete, because rows of an earlier
  // generation may still arrive.
  ...objectInCell(copyState),
  tag: 10,
  name: 'bounded',
  isRebalanced: true,
  isLive: isUsed,
  merge,
  canSettle: () => true,
  write,
  writeBrief,
  read,
  canonical,
};
