/**
 * Ranges of sorted sets. Redis selects members by rank, by score or by name ("lex"). This file first converts each
 * selection to an interval of ranks, and then lists the members in that interval. Rank 0 has the lowest score.
 */
import { compareBytes } from '../../../../base/byte-array.js';
import { listAll } from '../../../../base/steps.js';
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import { floatIn, type Request } from '../resp/request.js';
import { bytesOf } from '../strings/stored-text.js';

/** Ranks from `from` to `to`, which is not included. */
export type Ranks = readonly [from: number, to: number];
export type Selection = 'rank' | 'score' | 'lex';

/** The option LIMIT: skip `offset` members, then take `count`. A negative count takes all. */
export type Limit = readonly [offset: number, count: number];
export const NO_LIMIT: Limit = [0, -1];

/**
 * The ranks between a lower and an upper bound, which are the arguments at the positions `minAt` and `maxAt`.
 * @param isReversed whether the request counts ranks from the highest score. The result counts from the lowest
 */
export function ranksIn(
  sorted: Sorted,
  request: Request,
  by: Selection,
  [minAt, maxAt]: readonly [number, number],
  isReversed = false,
): Ranks {
  if (by === 'score') return ranksByScore(sorted, request.text(minAt), request.text(maxAt));
  if (by === 'lex') return ranksByName(sorted, request.bytesAt(minAt), request.bytesAt(maxAt));
  const size = sorted.size();
  // A negative rank counts from the end. `clamped` parses a 64-bit integer argument, and clamps it to a safe integer.
  const rankAt = (i: number): number => {
    const n = request.clamped(i);
    return n < 0 ? size + n : n;
  };
  const first = Math.max(0, rankAt(minAt));
  const last = Math.min(size - 1, rankAt(maxAt));
  return isReversed ? [size - 1 - last, size - first] : [first, last + 1];
}

function ranksByScore(sorted: Sorted, min: string, max: string): Ranks {
  const [low, high] = [scoreBound(min), scoreBound(max)];
  // `sorted.count` includes both of its bounds.
  const countUpTo = (score: number): number => sorted.count(Number.NEGATIVE_INFINITY, score);
  const countBelow = (score: number): number => sorted.size() - sorted.count(score, Number.POSITIVE_INFINITY);
  return [
    low.isExclusive ? countUpTo(low.score) : countBelow(low.score),
    high.isExclusive ? countBelow(high.score) : countUpTo(high.score),
  ];
}

/** Parses a bound such as `5`, or `(5` to exclude the score 5. Errors: ERR. */
function scoreBound(text: string): { readonly score: number; readonly isExclusive: boolean } {
  const isExclusive = text.startsWith('(');
  const score = floatIn(isExclusive ? text.slice(1) : text);
  if (score === undefined) throw new RedisError('ERR min or max is not a float');
  return { score, isExclusive };
}

/** The ranks between two names. As in Redis, the result is meaningful only if all members have the same score. */
function ranksByName(sorted: Sorted, min: Buffer, max: Buffer): Ranks {
  const size = sorted.size();
  return [rankOfBound(sorted, size, min, 'min'), rankOfBound(sorted, size, max, 'max')];
}

/**
 * The number of members before a bound, by binary search. The bound is `-` (before all), `+` (after all), `[name`
 * (including the name) or `(name` (excluding it).
 */
function rankOfBound(sorted: Sorted, size: number, bound: Buffer, side: 'min' | 'max'): number {
  const [kind, name] = [String.fromCharCode(bound[0] ?? 0), bound.subarray(1)];
  if (bound.length === 1 && kind === '-') return 0;
  if (bound.length === 1 && kind === '+') return size;
  if (kind !== '[' && kind !== '(') throw new RedisError('ERR min or max not valid string range item');
  // Whether a member with exactly this name comes before the bound.
  const isEqualNameBefore = side === 'min' ? kind === '(' : kind === '[';
  let low = 0;
  for (let high = size; low < high;) {
    const middle = (low + high) >>> 1;
    const [found] = sorted.range(middle, middle + 1);
    // The store keeps names as escaped strings. Convert the name back to the client's bytes, which Redis compares.
    const order = compareBytes(bytesOf(bytesOfName((found as Scored).member)), name);
    if (order < 0 || (order === 0 && isEqualNameBefore)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The members with these ranks. If reversed, the highest comes first, and the offset counts from there. */
export function membersIn(
  sorted: Sorted,
  [from, to]: Ranks,
  isReversed = false,
  [offset, count]: Limit = NO_LIMIT,
): Scored[] {
  if (offset < 0 || to <= from) return [];
  const length = count < 0 ? to - from : count;
  const [first, end] = isReversed
    ? [Math.max(from, to - offset - length), Math.max(from, to - offset)]
    : [Math.min(to, from + offset), Math.min(to, from + offset + length)];
  const members = listAll(sorted.rangeInSteps(first, end));
  return isReversed ? members.reverse() : members;
}

export interface RangeOptions {
  readonly by: Selection;
  readonly isReversed: boolean;
  readonly hasScores: boolean;
  readonly limit: Limit | undefined;
}

/**
 * Reads [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES] from argument `from` on. Errors: ERR.
 * @param allowed the options that the command has, in lower case
 */
export function rangeOptions(request: Request, from: number, allowed: readonly string[]): RangeOptions {
  const words = new Set<string>();
  let limit: RangeOptions['limit'];
  for (let i = from; i < request.count; i++) {
    const word = request.word(i);
    if (!allowed.includes(word)) throw syntaxError();
    words.add(word);
    if (word !== 'limit') continue;
    if (i + 2 >= request.count) throw syntaxError();
    limit = [request.clamped(i + 1), request.clamped(i + 2)];
    i += 2;
  }
  if (words.has('byscore') && words.has('bylex')) throw syntaxError();
  const by = words.has('byscore') ? 'score' : words.has('bylex') ? 'lex' : 'rank';
  return { by, isReversed: words.has('rev'), hasScores: words.has('withscores'), limit };
}
