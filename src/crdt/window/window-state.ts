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
import { RELEASE, cellObject } from '../memory/cell-object.js';
import { type Slots, NO_SLOT } from '../memory/slots.js';
import { SumRun } from './sum-chunk.js';
import { Sums } from './sums.js';
import { NO_SETTINGS, type Settings } from './window-settings.js';
import { ActorMap } from './actor-map.js';
import { ofTail } from '../merge/tails.js';
import { actorsFrom } from '../merge/chain.js';

/** Clearing a window writes a drop record with this `below`, which covers all buckets. */
export const ALL_TIMES: number = Number.MAX_SAFE_INTEGER;

/** The `keep` of an actor that has declared no retention time. If no actor declares one, DEFAULT_KEEP_MS applies. */
export const UNDECLARED = 0;

/** A *drop record*: removes the sums of buckets that start before `below` and last changed at `dot` or earlier. */
export interface Drop {
  readonly below: number;
  readonly dot: number;
}

/** The additions of one actor. */
export interface Contribution {
  /** How long buckets are kept, in milliseconds, as the actor's last addition declared it; or UNDECLARED. */
  keep: number;
  settings: Settings;
  /**
   * Sorted by descending `below` and ascending `dot`; no record makes another one redundant. The array is never
   * modified in place, because `copyState` shares it between copies.
   */
  drops: readonly Drop[];
  /** The buckets that no record drops. */
  sums: Sums;
}

export interface WindowState {
  readonly contributions: ActorMap<Contribution>;
  /**
   * Set in a received state that has all sums of its sender, and not only the changed ones. Only then can the merge
   * conclude from a missing sum that the sender has removed it.
   */
  readonly isWhole: boolean;
  readonly [RELEASE]: (this: WindowState) => void;
}

const NO_DROPS: readonly Drop[] = [];
/** Scratch memory. */
const [received, accepted] = [new SumRun(), new SumRun()];

export function emptyWindow(isWhole = false): WindowState {
  return { contributions: new ActorMap(), isWhole, [RELEASE]: releaseSums };
}

function releaseSums(this: WindowState): void {
  for (const { sums } of this.contributions.values()) sums.clear();
}

/** The active contributions, and enough settled ones to tell the window's settings, and its oldest and newest bucket. */
export function representatives(slots: Slots, head: number): Iterable<Contribution> {
  const contributions = cellObject<WindowState>(slots, head)?.contributions;
  if (contributions === undefined) return [];
  const found = ofTail(slots, head, extremesOf)?.slice();
  if (found === undefined) return contributions.values();
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const one = contributions.get(slots.actor(slot));
    if (one !== undefined) found.push(one);
  }
  return found;
}

/** Whether a settled actor has a bucket that starts before this time. */
export function hasSettledBefore(slots: Slots, head: number, time: number): boolean {
  return ofTail(slots, head, extremesOf)?.some(({ sums }) => sums.oldest < time) === true;
}

/** The oldest contribution for each combination of settings, and the newest of all. */
function extremesOf(slots: Slots, first: number, head: number): Contribution[] {
  const { contributions } = cellObject<WindowState>(slots, head) as WindowState;
  const oldest = new Map<string, Contribution>();
  let newest: Contribution | undefined;
  for (const actor of actorsFrom(slots, first)) {
    const one = contributions.get(actor);
    if (one === undefined || one.sums.size === 0) continue;
    const kind = `${one.keep} ${one.settings.bucket} ${one.settings.isRaised}`;
    if (one.sums.oldest < (oldest.get(kind)?.sums.oldest ?? Number.POSITIVE_INFINITY)) oldest.set(kind, one);
    if (newest === undefined || one.sums.newest > newest.sums.newest) newest = one;
  }
  return newest === undefined ? [] : [...oldest.values(), newest];
}

/** How long the window keeps buckets: of the actors with sums, the longest raised time, or else the shortest. */
export function keepIn(contributions: Iterable<Contribution>): number | undefined {
  let shortest: number | undefined;
  let raised: number | undefined;
  for (const { keep, settings, sums } of contributions) {
    if (sums.size === 0 || keep === UNDECLARED) continue;
    if (keep < (shortest ?? Infinity)) shortest = keep;
    if (settings.isRaised && keep > (raised ?? 0)) raised = keep;
  }
  return raised ?? shortest;
}

/** Whether a record drops a sum of the bucket at `start` that was last changed at `dot`. */
export function isDropped(drops: readonly Drop[], start: number, dot: number): boolean {
  for (const drop of drops) if (start < drop.below && dot <= drop.dot) return true;
  return false;
}

/** Adds a drop record unless an existing one covers it. Deletes the sums and the older records that it covers. */
export function applyDrop(contribution: Contribution, drop: Drop): void {
  const covers = (a: Drop, b: Drop): boolean => b.below <= a.below && b.dot <= a.dot;
  if (contribution.drops.some((other) => covers(other, drop))) return;
  const others = contribution.drops.filter((other) => !covers(drop, other));
  contribution.drops = [...others, drop].sort((a, b) => b.below - a.below);
  deleteDropped(contribution.sums, drop);
}

export function deleteDropped(sums: Sums, drop: Drop): void {
  sums.delete(drop.below, (_, dot) => dot <= drop.dot);
}

/** Deletes the sums with dots up to `seen` whose buckets `theirs` lacks. */
export function deleteMissing(sums: Sums, seen: number, theirs: Sums | undefined): void {
  if (seen === 0) return;
  let nextRun = 0;
  let i = (received.length = 0);
  sums.delete(Number.POSITIVE_INFINITY, (start, dot) => {
    if (dot > seen) return false;
    // A merge join: both sides ascend.
    for (;;) {
      while (i < received.length && (received.starts[i] as number) < start) i++;
      if (i < received.length) return received.starts[i] !== start;
      if (theirs === undefined || nextRun === theirs.runCount) return true;
      theirs.readRun(nextRun++, received);
      i = 0;
    }
  });
}

/**
 * Merges received sums. One replaces the local sum if it has a later dot and no drop record applies to it.
 * @param seen the sums up to this dot are skipped: this replica either still has them, or has removed them
 */
export function mergeSums(slots: Slots, contribution: Contribution, theirs: Sums, seen: number): void {
  const { sums, drops } = contribution;
  if (sums.size === 0 && seen === 0) {
    contribution.sums = theirs.copy(slots.chunks);
    for (const drop of drops) deleteDropped(contribution.sums, drop);
    return;
  }
  for (let at = theirs.nextRunAfter(seen, 0); at < theirs.runCount; at = theirs.nextRunAfter(seen, at + 1)) {
    const { starts, dots, length } = theirs.readRun(at, received);
    accepted.length = 0;
    for (let i = 0; i < length; i++)
      if ((dots[i] as number) > seen && !isDropped(drops, starts[i] as number, dots[i] as number))
        accepted.pushFrom(received, i);
    sums.putRun(accepted);
  }
}

/** The contribution of an actor, which is created if necessary. */
export function contributionOf(slots: Slots, state: WindowState, actor: number): Contribution {
  let contribution = state.contributions.get(actor);
  if (contribution === undefined) {
    contribution = { keep: UNDECLARED, settings: NO_SETTINGS, drops: NO_DROPS, sums: new Sums(slots.chunks) };
    state.contributions.set(actor, contribution);
  }
  return contribution;
}

/** A copy that later changes of the state do not affect; by default, of all actors. */
export function copyState(
  { contributions }: WindowState,
  actors: Iterable<number> = contributions.keys(),
  into: WindowState = emptyWindow(),
): WindowState {
  for (const actor of actors) {
    const one = contributions.get(actor);
    if (one === undefined) continue;
    into.contributions.set(actor, { keep: one.keep, settings: one.settings, drops: one.drops, sums: one.sums.copy() });
  }
  return into;
}
