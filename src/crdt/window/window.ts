/**
 * Windowed counter: a sum per time bucket, such as calls per minute or revenue per day. A bucket is identified by its
 * start in milliseconds. A query sums the buckets that start in its range and reads nothing else.
 *
 * The state has a *contribution* per actor: the sum of that actor's additions in each bucket. Each sum carries the dot
 * that last changed it, and a merge keeps the sum with the later dot.
 *
 * Old buckets are dropped by an observed removal, like a clear: a *drop record* (below, dot) drops the sums of buckets
 * that start before `below` and were last changed at `dot` or earlier. An addition that the dropping replica had not
 * seen has a later dot and counts. Therefore no clock, however wrong, can make a window refuse later additions.
 *
 * An addition that creates a bucket also drops expired buckets (`expiryLimits`). The retention time is called `keep`.
 * The current time alone must not decide, because one wrong reading of the clock would drop data early. So age is
 * measured from a *witness*: a newer bucket, whose start shows that a writer's clock had reached that time before.
 *
 *   buckets of         witness                                     dropped if they start before
 *   the adding actor   its newest bucket at least `keep` old       witness − keep
 *   all other actors   the newest bucket of any of these actors    min(now, witness) − keep − grace
 *
 * The grace allows for time zones: about two hours (WINDOW_GRACE_MS), but at most `keep`.
 *
 * Example: `keep` is one hour, and `us` adds at 13:01. If `us` has a bucket of 12:00, it drops its own buckets from
 * before 11:00. If `eu` has a bucket of 13:00, `us` also drops the buckets of `eu` from before 11:00.
 *
 * A clock that stays wrong for longer than `keep` affects only the additions of its own node. If actors declare
 * different values of `keep`, the largest raised one counts, or else the smallest, as long as its actor has sums.
 *
 * A window without sums is a tombstone. Once all members have its drop records, a replica discards the window. Version
 * vectors then replace the records: if a replica has seen the dot of a sum but lacks the sum, the sum was removed.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 * The slots hold only each actor's last dot (`recordDot`), and a reference to the `WindowState` (`cellObject`).
 *
 * Source: single-writer sums under the later dot, with observed removals (Shapiro et al., SSS 2011) that are bounded in
 * time.
 * Cost: a few bytes per bucket and actor (sums.ts), for at most twice `keep` while the actor adds.
 */
import { MerganserError } from '../../base/error.js';
import { addExactly, clamp, type ExactSum } from '../../base/exact-sum.js';
import { DEFAULT_BUCKET_MS, DEFAULT_KEEP_MS, WINDOW_GRACE_MS } from '../../base/limits.js';
import { addObject, cellObject, objectInCell, recordDot } from '../memory/cell-object.js';
import { mergeLatest } from '../merge/chain.js';
import type { Crdt } from '../crdt.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { canonical, canonicalInSteps, canonicalVersion, read, weigh, write, writeBrief } from './window-codec.js';
import {
  ALL_TIMES,
  applyDrop,
  contributionOf,
  copyState,
  deleteMissing,
  emptyWindow,
  hasSettledBefore,
  keepIn,
  mergeSums,
  UNDECLARED,
  type WindowState,
  isDropped,
  type Contribution,
  representatives,
} from './window-state.js';
import { nextSettings, NO_SETTINGS, widthsIn, type Width } from './window-settings.js';
import { activate, activeActors, dissolveTail, entriesFor } from '../merge/tails.js';

/** An addition drops the buckets that start before these times: `own` for its actor, `others` for all other actors. */
export interface ExpiryLimits {
  readonly own: number;
  readonly others: number;
}

export const NO_EXPIRY: ExpiryLimits = { own: Number.NEGATIVE_INFINITY, others: Number.NEGATIVE_INFINITY };

/**
 * Decides which buckets have expired when `actor` adds to the bucket at `start`. `now` is the clock of its node; all
 * times are in milliseconds since 1970.
 * @param raisedKeep the retention, if this addition raises it
 */
export function expiryLimits(
  slots: Slots,
  head: number,
  actor: number,
  start: number,
  now: number,
  raisedKeep?: number,
): ExpiryLimits {
  const state = cellObject<WindowState>(slots, head);
  if (state === undefined) return NO_EXPIRY;
  const hasBucket = state.contributions.get(actor)?.sums.get(start) !== undefined;
  if (hasBucket) return NO_EXPIRY;
  const keep = raisedKeep ?? keepOf(slots, head) ?? DEFAULT_KEEP_MS;
  const { contributions } = state;
  const grace = Math.min(keep, WINDOW_GRACE_MS);
  // No witness can yield a higher limit than this. If no bucket is that old, skip the search for the witnesses.
  const highestLimit = (one: Contribution): number =>
    one === contributions.get(actor) ? now - 2 * keep : now - keep - grace;
  const hasOldBucket = [...representatives(slots, head)].some((one) => one.sums.oldest < highestLimit(one));
  if (!hasOldBucket) return NO_EXPIRY;
  // Find the two witnesses (see the table in the header).
  const own = contributions.get(actor);
  const ownWitness = own?.sums.newestUpTo(now - keep) ?? Number.NEGATIVE_INFINITY;
  let othersWitness = Number.NEGATIVE_INFINITY;
  for (const one of representatives(slots, head))
    if (one !== own) othersWitness = Math.max(othersWitness, one.sums.newest);
  return { own: ownWitness - keep, others: Math.min(Math.floor(now), othersWitness) - keep - grace };
}

/** Whether an addition with these limits leaves the buckets of other settled actors as they are. */
export function sparesTail(slots: Slots, head: number, limits: ExpiryLimits): boolean {
  return limits === NO_EXPIRY || !hasSettledBefore(slots, head, limits.others);
}

/** Drops the buckets that this replica has seen and that start before the limits. */
function dropVisible(slots: Slots, head: number, state: WindowState, self: number, limits: ExpiryLimits): void {
  const isClear = limits.own === ALL_TIMES;
  const skipsTail = !isClear && slots.tailOf(head)?.has(self) === false && sparesTail(slots, head, limits);
  for (const [actor, contribution] of skipsTail
    ? entriesFor(state.contributions, activeActors(slots, head))
    : state.contributions) {
    const below = actor === self ? limits.own : limits.others;
    const { sums, drops } = contribution;
    // A clear also replaces the expiry records of actors without sums, which `expiredBefore` would still report.
    if (sums.oldest >= below && !(isClear && drops.some((drop) => drop.below !== ALL_TIMES))) continue;
    // The record of an expiry ends with its newest bucket, so that `expiredBefore` excludes the empty time after it.
    let end = isClear ? below : sums.newestUpTo(below - 1) + 1;
    // It must also cover the earlier ones, or a backfill would leave one record per addition.
    for (const drop of drops) if (drop.below !== ALL_TIMES) end = Math.max(end, Math.min(drop.below, below));
    applyDrop(contribution, { below: end, dot: lastDot(slots, head, actor) });
    activate(slots, head, actor);
  }
}

/** An addition to a bucket. */
export interface Addition {
  /** The start of the bucket in milliseconds since 1970, a safe integer. */
  readonly start: number;
  /** A safe integer. */
  readonly n: number;
  /** How long the window keeps buckets, in milliseconds; undefined if no writer has declared that. */
  readonly keep: number | undefined;
  /** Whether `keep` wins over shorter ones. */
  readonly isRaised?: boolean | undefined;
  /** The width of the bucket, if it is known. */
  readonly bucket?: number | undefined;
  /** The buckets to drop first, see `expiryLimits`. */
  readonly limits: ExpiryLimits;
}

/** Drops expired buckets, and adds to one bucket. Errors: COUNTER_OVERFLOW; then nothing has changed. */
export function add(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  { start, n, keep, isRaised = false, bucket = 0, limits }: Addition,
): number {
  let state = cellObject<WindowState>(slots, head);
  // A bucket that this addition drops counts from zero again.
  const previousSum = start < limits.own ? 0 : (state?.contributions.get(actor)?.sums.get(start)?.n ?? 0);
  const sum = previousSum + n;
  if (!Number.isSafeInteger(sum))
    throw new MerganserError('COUNTER_OVERFLOW', 'the bucket would leave the safe integers');
  if (state !== undefined && limits !== NO_EXPIRY) dropVisible(slots, head, state, actor, limits);
  let newHead = recordDot(slots, head, actor, dot);
  if (state === undefined) {
    state = emptyWindow();
    newHead = addObject(slots, newHead, state);
  }
  const contribution = contributionOf(slots, state, actor);
  contribution.keep = keep ?? UNDECLARED;
  contribution.settings = nextSettings(contribution.settings, contribution.sums, bucket, isRaised);
  contribution.sums.put(start, dot, sum);
  return newHead;
}

/** Whether the actor's addition with this dot still counts in the bucket at `start`. */
export function hasAddition(slots: Slots, head: number, actor: number, dot: number, start: number): boolean {
  const contribution = cellObject<WindowState>(slots, head)?.contributions.get(actor);
  return contribution?.sums.get(start) !== undefined && !isDropped(contribution.drops, start, dot);
}

/** Adds to a bucket that `writer` has, and leaves the settings of the window as they are. Errors: as `add`. */
export function correct(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  writer: number,
  { start, n }: Pick<Addition, 'start' | 'n'>,
): number {
  const { contributions } = cellObject<WindowState>(slots, head) as WindowState;
  const hasSums = (contributions.get(actor)?.sums.size ?? 0) > 0;
  const { keep, settings } = contributions.get(hasSums ? actor : writer) as Contribution;
  const newHead = add(slots, head, actor, dot, { start, n, keep, limits: NO_EXPIRY });
  (contributions.get(actor) as Contribution).settings = settings;
  return newHead;
}

/** Drops all additions that this replica has seen. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  const state = cellObject<WindowState>(slots, head);
  if (state === undefined) return head;
  dropVisible(slots, head, state, actor, { own: ALL_TIMES, others: ALL_TIMES });
  return recordDot(slots, head, actor, dot);
}

/** How long the window keeps buckets, in milliseconds; undefined if it has no sums, or no writer has declared it. */
export function keepOf(slots: Slots, head: number): number | undefined {
  return keepIn(representatives(slots, head));
}

/** The time after the newest bucket that is known to have expired. -Infinity if none has, or if the window is empty. */
export function expiredBefore(slots: Slots, head: number): number {
  let time = Number.NEGATIVE_INFINITY;
  if (!isLive(slots, head)) return time;
  for (const { drops, settings } of (cellObject<WindowState>(slots, head) as WindowState).contributions.values())
    for (const { below } of drops)
      if (below !== ALL_TIMES && below > time && followsBucket(below, settings.bucket)) time = below;
  return time;
}

/**
 * Whether a drop record ends just after the start of a bucket. Others end at the limit of the
 * retention, and do not tell which periods had amounts. A whole second also fits former and unknown widths.
 */
function followsBucket(below: number, width: number): boolean {
  return (below - 1) % 1000 === 0 || (width > 0 && (below - 1) % width === 0);
}

export function hasRaisedKeep(slots: Slots, head: number): boolean {
  for (const { settings, sums } of representatives(slots, head)) if (settings.isRaised && sums.size > 0) return true;
  return false;
}

export function allWidths(slots: Slots, head: number): Width[] {
  const all = [...(cellObject<WindowState>(slots, head)?.contributions.values() ?? [])];
  return all.flatMap(({ settings, sums }) => widthsIn(settings, sums));
}

/** The known widths of the newest buckets, and of all that end after `from`, the widest first. */
export function widthsOf(slots: Slots, head: number, from: number = Number.POSITIVE_INFINITY): number[] {
  const all = [...(cellObject<WindowState>(slots, head)?.contributions.values() ?? [])];
  const newest = Math.max(...all.filter(({ settings }) => settings !== NO_SETTINGS).map(({ sums }) => sums.newest));
  return allWidths(slots, head)
    .filter(({ end }) => end > Math.min(from, newest))
    .map(({ ms }) => ms)
    .sort((a, b) => b - a);
}

/** The width for an addition that names none: the default, unless that would coarsen the window. */
export function impliedWidth(slots: Slots, head: number): number {
  let widest = 0;
  for (const { settings, sums } of representatives(slots, head))
    if (sums.size > 0 && settings.bucket > widest) widest = settings.bucket;
  return widest > 0 && DEFAULT_BUCKET_MS % widest === 0 ? widest : DEFAULT_BUCKET_MS;
}

/** Sums per bucket start in [from, to), unordered, and clamped to the safe integers. */
export function buckets(slots: Slots, head: number, from: number, to: number): Map<number, number> {
  const sumsByStart = new Map<number, number>();
  // Keep exact totals for the buckets beyond the safe integers, because another actor's sum may bring them back.
  let exactSums: Map<number, ExactSum> | undefined;
  forEachSum(slots, head, from, to, (start, n) => {
    const sum = addExactly(exactSums?.get(start) ?? sumsByStart.get(start) ?? 0, n);
    if (typeof sum === 'bigint') {
      exactSums ??= new Map();
      exactSums.set(start, sum);
    } else exactSums?.delete(start);
    sumsByStart.set(start, clamp(sum));
  });
  return sumsByStart;
}

/** Visits each actor's sums of the buckets that start in [from, to). The visitor must not use any window. */
export function forEachSum(
  slots: Slots,
  head: number,
  from: number,
  to: number,
  visit: (start: number, n: number) => void,
): void {
  for (const { sums } of cellObject<WindowState>(slots, head)?.contributions.values() ?? [])
    sums.forEachIn(from, to, visit);
}

/** The sum of the buckets that start in [from, to). */
export function total(slots: Slots, head: number, from: number, to: number): ExactSum {
  let sum: ExactSum = 0;
  for (const { sums } of cellObject<WindowState>(slots, head)?.contributions.values() ?? [])
    sum = sums.addTo(sum, from, to);
  return sum;
}

/** Merges a received state into the local one, and returns the new head. A context is a replica's version vector. */
function merge(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number {
  const theirs = cellObject<WindowState>(otherSlots, otherHead);
  if (theirs === undefined) return mergeLatest(slots, head, localContext, otherSlots, otherHead);
  // A missing sum proves a removal only if the sender has sent its whole state, and not just the changed sums.
  if (theirs.isWhole) deleteRemoved(slots, head, otherContext, theirs);
  const mine = cellObject<WindowState>(slots, head) ?? emptyWindow();
  for (const [actor, { keep, settings, drops, sums }] of theirs.contributions) {
    const contribution = contributionOf(slots, mine, actor);
    const before = slots.tailOf(head)?.has(actor) === true ? outlineOf(contribution) : undefined;
    // Take the received `keep`, unless this replica has a later write of the actor. This comparison must come before
    // `mergeLatest`, which merges the actors' last dots.
    const lead = contribution.sums.size === 0 ? 1 : lastDot(otherSlots, otherHead, actor) - lastDot(slots, head, actor);
    if (lead >= 0) contribution.keep = keep;
    // A sender omits the settings that the receiver has, and stored data can lack them.
    if (lead > 0 || (lead === 0 && settings !== NO_SETTINGS)) contribution.settings = settings;
    for (const drop of drops) applyDrop(contribution, drop);
    mergeSums(slots, contribution, sums, localContext.get(actor));
    if (before !== undefined && outlineOf(contribution).some((part, i) => part !== before[i]))
      activate(slots, head, actor);
  }
  const newHead = mergeLatest(slots, head, localContext, otherSlots, otherHead);
  // If `mine` was created above, attach it to the cell. The CELL slot holds the reference to the state object.
  const needsObject = mine.contributions.size > 0 && slots.find(newHead, CELL) === NO_SLOT;
  return needsObject ? addObject(slots, newHead, mine) : newHead;
}

/** What a merge can change without a new dot of the actor. */
function outlineOf({ drops, sums, keep, settings }: Contribution): unknown[] {
  return sums.size === 0 ? [drops, 0] : [drops, sums.size, keep, settings.bucket, settings.isRaised];
}

function lastDot(slots: Slots, head: number, actor: number): number {
  return slots.dot(slots.find(head, actor));
}

/**
 * Deletes the sums that another replica has removed: `otherContext` covers their dots, but `theirs` lacks them.
 * @param theirs the other replica's whole state; undefined if it no longer has the window
 */
function deleteRemoved(slots: Slots, head: number, otherContext: VersionVector, theirs?: WindowState): void {
  const state = cellObject<WindowState>(slots, head);
  if (state === undefined) return;
  dissolveTail(slots, head);
  for (const [actor, { sums }] of state.contributions)
    deleteMissing(sums, otherContext.get(actor), theirs?.contributions.get(actor)?.sums);
}

export function isLive(slots: Slots, head: number): boolean {
  for (const { sums } of representatives(slots, head)) if (sums.size > 0) return true;
  return false;
}

export const window: Crdt = {
  ...objectInCell(copyState),
  tag: 6,
  name: 'window',
  isLive,
  // A ghost is a tombstone.
  hasGhosts: true,
  isGhost: (slots, head) => !isLive(slots, head),
  // Called when a peer has sent all of its cells, and this window was not among them.
  forget(slots, head, otherContext) {
    deleteRemoved(slots, head, otherContext);
    return head;
  },
  canSettle(slots, head, slot) {
    const one = cellObject<WindowState>(slots, head)?.contributions.get(slots.actor(slot));
    // An actor whose sums have begun to expire changes with each new bucket.
    return one === undefined || one.sums.size === 0 || one.drops.length === 0;
  },
  copyParts: copyState,
  merge,
  write,
  writeBrief,
  weigh,
  read,
  canonical,
  canonicalInSteps,
  version: { canonical: canonicalVersion },
};
