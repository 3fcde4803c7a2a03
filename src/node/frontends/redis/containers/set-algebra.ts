/**
 * The intersection and the difference of sets and sorted sets. Both list only one of their inputs, and look its members
 * up in the others. Example: the intersection of three tags with a set of a million takes three look-ups.
 *
 * Both operations are generators (`Steps`). A plain `yield` allows a pause, in which the node serves other clients.
 * Yielding LATER forces a pause, because an input is waiting for other work.
 *
 * Cost: the number of inputs times the members of the smallest (intersection), or at most of the first (difference).
 */
import {
  type Batches,
  convertBatches,
  forEachInSteps,
  ITEMS_PER_STEP,
  LATER,
  mapInSteps,
  type Steps,
} from '../../../../base/steps.js';
import type { SetHandle } from '../../../../store/handles/set.js';
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { scoreOf, withShownScore } from './scores.js';

/** Member → its score. */
export type Scores = ReadonlyMap<string, number>;
/** Makes one score of the scores that a member has in two inputs. */
export type Aggregate = (a: number, b: number) => number;

/** One operand: a set or sorted set, with its scores multiplied by a weight. */
export interface Input {
  /** The number of members when the command began. */
  readonly size: number;
  members(): Batches<Scored>;
  /** Undefined if the key lacks the member. */
  scoreOf(member: string): number | undefined;
}

/** Wraps a plain set. Each element has the score 1 before weighting. Errors: TYPE_CONFLICT. */
export function inputOfSet(set: SetHandle, weight = 1): Input {
  return {
    size: set.size(),
    members: () => convertBatches(set.valuesInSteps(), (member) => ({ member, score: weight })),
    scoreOf: (member) => (set.has(member) ? weight : undefined),
  };
}

/**
 * Wraps a sorted set. The store represents infinite scores by finite limits, which `withShownScore` and `scoreOf`
 * convert back. Errors: TYPE_CONFLICT.
 */
export function inputOfSorted(sorted: Sorted, weight = 1): Input {
  return {
    size: sorted.size(),
    members: () =>
      convertBatches(sorted.rangeInSteps(0, sorted.size()), (stored) => ({
        member: stored.member,
        score: zeroIfNaN(withShownScore(stored).score * weight),
      })),
    scoreOf(member) {
      const score = scoreOf(sorted, member);
      return score === undefined ? undefined : zeroIfNaN(score * weight);
    },
  };
}

/** Infinite scores can give NaN, as in ∞ - ∞ or ∞ · 0. Redis then continues with 0. */
export function zeroIfNaN(n: number): number {
  return Number.isNaN(n) ? 0 : n;
}

/** The members that all inputs have, with their aggregated scores. Stops after `limit` members. */
export function* intersection(inputs: readonly Input[], aggregate: Aggregate, limit: number = Infinity): Steps<Scores> {
  const [smallest, ...others] = inputs.toSorted((a, b) => a.size - b.size);
  const common = new Map<string, number>();
  let lookups = 0;
  /** The aggregated score of a member; undefined if one of the other inputs lacks the member. */
  function* totalOf({ member, score }: Scored): Steps<number | undefined> {
    let total = score;
    for (const other of others) {
      if (++lookups % ITEMS_PER_STEP === 0) yield;
      const next = other.scoreOf(member);
      if (next === undefined) return undefined;
      total = aggregate(total, next);
    }
    return total;
  }
  for (const batch of smallest?.members() ?? []) {
    // `members` yields either an array of members, or a request to pause, which is passed on below.
    const members = typeof batch === 'object' ? batch : [];
    for (const item of members) {
      const total = yield* totalOf(item);
      if (total !== undefined) common.set(item.member, total);
      if (common.size === limit) return common;
    }
    yield batch === LATER ? LATER : undefined;
  }
  return common;
}

/** The members of the first input that no other input has, with their scores. */
export function* difference([first, ...others]: readonly Input[]): Steps<Scores> {
  const rest = new Map<string, number>();
  if (first !== undefined) yield* mapInSteps(first.members(), ({ member, score }) => void rest.set(member, score));
  for (const other of others) {
    if (rest.size === 0) break;
    // Iterate over the smaller of the two sides.
    if (other.size < rest.size) yield* mapInSteps(other.members(), ({ member }) => void rest.delete(member));
    else
      yield* forEachInSteps(rest.keys(), (member) => {
        if (other.scoreOf(member) !== undefined) rest.delete(member);
      });
    yield;
  }
  return rest;
}
