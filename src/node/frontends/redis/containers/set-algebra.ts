/**
 * The intersection and the difference of sets and sorted sets. Both list only one of their inputs, and look its members
 * up in the others. Example: the intersection of three tags with a set of a million takes three look-ups.
 *
 *
 * Cost: the number of inputs times the members of the smallest (intersection), or at most of the first (difference).
 */
import type { Scored, SetHandle, Sorted } from '../../../../store/api/handles.js';

/** Member → its score. */
export type Scores = ReadonlyMap<string, number>;
/** Makes one score of the scores that a member has in two inputs. */
export type Aggregate = (a: number, b: number) => number;

/** One operand: a set or sorted set, with its scores multiplied by a weight. */
export interface Input {
  /** The number of members when the command began. */
  readonly size: number;
  members(): Iterable<Scored>;
  /** Undefined if the key lacks the member. */
  scoreOf(member: string): number | undefined;
}

/** Wraps a plain set. Each element has the score 1 before weighting. Errors: TYPE_CONFLICT. */
export function inputOfSet(set: SetHandle, weight = 1): Input {
  return {
    size: set.size(),
    members: () => set.listValues().map((member) => ({ member, score: weight })),
    scoreOf: (member) => (set.has(member) ? weight : undefined),
  };
}

/** Wraps a sorted set. Errors: TYPE_CONFLICT. */
export function inputOfSorted(sorted: Sorted, weight = 1): Input {
  return {
    size: sorted.size(),
    members: () =>
      sorted.listRange(0, sorted.size()).map((stored) => ({
        member: stored.member,
        score: zeroIfNaN(sorted.redisScore(stored.member, stored.score) * weight),
      })),
    scoreOf(member) {
      const score = sorted.score(member);
      return score === undefined ? undefined : zeroIfNaN(sorted.redisScore(member, score) * weight);
    },
  };
}

/** Infinite scores can give NaN, as in ∞ - ∞ or ∞ · 0. Redis then continues with 0. */
export function zeroIfNaN(n: number): number {
  return Number.isNaN(n) ? 0 : n;
}

/** The members that all inputs have, with their aggregated scores. Stops after `limit` members. */
export function intersection(inputs: readonly Input[], aggregate: Aggregate, limit: number = Infinity): Scores {
  const [smallest, ...others] = inputs.toSorted((a, b) => a.size - b.size);
  const common = new Map<string, number>();
  /** The aggregated score of a member; undefined if one of the other inputs lacks the member. */
  function totalOf({ member, score }: Scored): number | undefined {
    let total = score;
    for (const other of others) {
      const next = other.scoreOf(member);
      if (next === undefined) return undefined;
      total = aggregate(total, next);
    }
    return total;
  }
  for (const item of smallest === undefined ? [] : smallest.members()) {
    const total = totalOf(item);
    if (total !== undefined) common.set(item.member, total);
    if (common.size === limit) break;
  }
  return common;
}

/** The members of the first input that no other input has, with their scores. */
export function difference([first, ...others]: readonly Input[]): Scores {
  const rest = new Map<string, number>();
  if (first !== undefined) for (const { member, score } of first.members()) rest.set(member, score);
  for (const other of others) {
    if (rest.size === 0) break;
    // Iterate over the smaller of the two sides.
    if (other.size < rest.size) for (const { member } of other.members()) rest.delete(member);
    else
      for (const member of rest.keys()) {
        if (other.scoreOf(member) !== undefined) rest.delete(member);
      }
  }
  return rest;
}
