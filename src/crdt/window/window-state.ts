/**
 * The state of a windowed counter (window.ts). For each actor (writer), it has one sum per time bucket, and *drop
 * records*: range tombstones for the buckets that have expired or were cleared. A bucket is identified by its start
 * time. A *dot* is the sequence number of an actor's write. Only the actor itself changes its sums, so a merge keeps
 * the sum with the higher dot.
 *
 * Example: `us` has added 4 to the bucket of 10:00 with its dot 3, and 2 to that of 11:00 with its dot 8. The record
 * { below: 11:00, dot: 8 } drops the first sum, even if a stale replica resends it. If `us` adds to 10:00 with its
 * dot 9, that sum stays.
 */

/** Clearing a window writes a drop record with this `below`, which covers all buckets. */
export const ALL_TIMES: number = Number.MAX_SAFE_INTEGER;

/** The `keep` of an actor that has declared no retention time. If no actor declares one, DEFAULT_KEEP_MS applies. */
export const UNDECLARED = 0;

export interface Sum {
  /** The dot of the last addition to the bucket. */
  readonly dot: number;
  readonly n: number;
}

/** A *drop record*: removes the sums of buckets that start before `below` and last changed at `dot` or earlier. */
export interface Drop {
  readonly below: number;
  readonly dot: number;
}

/** The additions of one actor. */
export interface Contribution {
  /** How long buckets are kept, in milliseconds, as the actor's last addition declared it; or UNDECLARED. */
  keep: number;
  /**
   * Sorted by descending `below` and ascending `dot`; no record makes another one redundant. The array is never
   * modified in place, because `copyState` shares it between copies.
   */
  drops: readonly Drop[];
  /** Start of the bucket → sum, for buckets that no record drops. */
  readonly sums: Map<number, Sum>;
  /** The start of the oldest bucket, or infinity. Saves most additions from scanning for expired buckets. */
  oldest: number;
}

export interface WindowState {
  /** By actor. */
  readonly contributions: Map<number, Contribution>;
  /**
   * Set in a received state that has all sums of its sender, and not only the changed ones. Only then can the merge
   * conclude from a missing sum that the sender has removed it.
   */
  readonly isWhole?: boolean;
}

/** How long the window keeps buckets: the shortest time that an actor with sums has declared, if there is one. */
export function keepIn({ contributions }: WindowState): number | undefined {
  let shortest: number | undefined;
  for (const { keep, sums } of contributions.values())
    if (sums.size > 0 && keep !== UNDECLARED && keep < (shortest ?? Infinity)) shortest = keep;
  return shortest;
}

/** Whether the record drops a sum of the bucket at `start` that was last changed at `dot`. */
function isDroppedBy({ below, dot: lastDot }: Drop, start: number, dot: number): boolean {
  return start < below && dot <= lastDot;
}

/** Adds a drop record unless an existing one covers it. Deletes the sums and the older records that it covers. */
export function applyDrop(contribution: Contribution, drop: Drop): void {
  const covers = (a: Drop, b: Drop): boolean => b.below <= a.below && b.dot <= a.dot;
  if (contribution.drops.some((other) => covers(other, drop))) return;
  const others = contribution.drops.filter((other) => !covers(drop, other));
  contribution.drops = [...others, drop].sort((a, b) => b.below - a.below);
  deleteSums(contribution, (start, dot) => isDroppedBy(drop, start, dot));
}

/** Deletes the sums for which `isDeleted` returns true, and recomputes `oldest`. */
export function deleteSums(contribution: Contribution, isDeleted: (start: number, dot: number) => boolean): void {
  contribution.oldest = Number.POSITIVE_INFINITY;
  for (const [start, { dot }] of contribution.sums) {
    if (isDeleted(start, dot)) contribution.sums.delete(start);
    else contribution.oldest = Math.min(contribution.oldest, start);
  }
}

export function setSum(contribution: Contribution, start: number, sum: Sum): void {
  contribution.sums.set(start, sum);
  contribution.oldest = Math.min(contribution.oldest, start);
}

/** Merges a received sum. It replaces the local sum if it has a later dot and no drop record applies to it. */
export function mergeSum(contribution: Contribution, start: number, sum: Sum): void {
  const isLater = sum.dot > (contribution.sums.get(start)?.dot ?? 0);
  const isDropped = contribution.drops.some((drop) => isDroppedBy(drop, start, sum.dot));
  if (isLater && !isDropped) setSum(contribution, start, sum);
}

/** The contribution of an actor, which is created if necessary. */
export function contributionOf(state: WindowState, actor: number): Contribution {
  let contribution = state.contributions.get(actor);
  if (contribution === undefined) {
    contribution = { keep: UNDECLARED, drops: [], sums: new Map(), oldest: Number.POSITIVE_INFINITY };
    state.contributions.set(actor, contribution);
  }
  return contribution;
}

/** A copy that later changes of the state do not affect. */
export function copyState({ contributions }: WindowState): WindowState {
  const copies = new Map<number, Contribution>();
  for (const [actor, contribution] of contributions)
    copies.set(actor, { ...contribution, sums: new Map(contribution.sums) });
  return { contributions: copies };
}
