/**
 * Ranges of sorted sets. Redis selects members by rank, by score or by name ("lex"). This file first converts each
 * selection to an interval of ranks, and then lists the members in that interval. Rank 0 has the lowest score.
 */
import { RedisError, syntaxError } from '../resp/redis-error.js';
import { floatIn, type Request } from '../resp/request.js';
import type { ElementReader } from '../../../../store/api/element-cursor.js';
import { unescapedName } from './elements.js';
import { compareSpans, spanOf } from '../../../../base/span.js';

const PARENTHESIS = 0x28;
const NO_BOUND = 'ERR min or max is not a float';

/** Ranks from `from` to `to`, which is not included. */
export type Ranks = readonly [from: number, to: number];
export type Selection = 'rank' | 'score' | 'lex';

/** The option LIMIT: skip `offset` members, then take `count`. A negative count takes all. */
export type Limit = readonly [offset: number, count: number];
export const NO_LIMIT: Limit = [0, -1];

/**
 * Reads the bounds at the positions `minAt` and `maxAt`, and returns a function that finds the ranks between them. As in
 * Redis, an invalid number is reported before a wrong type.
 * @param isReversed whether the request counts ranks from the highest score. The result counts from the lowest
 */
export function ranksIn(
  request: Request,
  by: Selection,
  minAt: number,
  maxAt: number,
  isReversed = false,
): (sorted: ElementReader) => Ranks {
  if (by === 'lex') return (sorted) => ranksByName(sorted, request.bytesAt(minAt), request.bytesAt(maxAt));
  if (by === 'score') {
    const low = scoreBound(request, minAt);
    const high = scoreBound(request, maxAt);
    return (sorted) => [
      sorted.countBelow(low.score, low.isExclusive),
      sorted.countBelow(high.score, !high.isExclusive),
    ];
  }
  const min = request.clamped(minAt);
  const max = request.clamped(maxAt);
  return ({ size }) => {
    // A negative rank counts from the end.
    const first = Math.max(0, min < 0 ? size + min : min);
    const last = Math.min(size - 1, max < 0 ? size + max : max);
    return isReversed ? [size - 1 - last, size - first] : [first, last + 1];
  };
}

/** Parses a bound such as `5`, or `(5` to exclude the score 5. Errors: ERR. */
function scoreBound(request: Request, i: number): { readonly score: number; readonly isExclusive: boolean } {
  const isExclusive = request.bytes[request.start(i)] === PARENTHESIS;
  const score = isExclusive ? floatIn(request.text(i).slice(1)) : request.float(i, NO_BOUND);
  if (score === undefined) throw new RedisError(NO_BOUND);
  return { score, isExclusive };
}

/** The ranks between two names. As in Redis, the result is meaningful only if all members have the same score. */
function ranksByName(sorted: ElementReader, min: Buffer, max: Buffer): Ranks {
  const { size } = sorted;
  return [rankOfBound(sorted, size, min, 'min'), rankOfBound(sorted, size, max, 'max')];
}

/**
 * The number of members before a bound, by binary search. The bound is `-` (before all), `+` (after all), `[name`
 * (including the name) or `(name` (excluding it).
 */
function rankOfBound(sorted: ElementReader, size: number, bound: Buffer, side: 'min' | 'max'): number {
  const [kind, name] = [String.fromCharCode(bound[0] ?? 0), bound.subarray(1)];
  if (bound.length === 1 && kind === '-') return 0;
  if (bound.length === 1 && kind === '+') return size;
  if (kind !== '[' && kind !== '(') throw new RedisError('ERR min or max not valid string range item');
  // Whether a member with exactly this name comes before the bound.
  const isEqualNameBefore = side === 'min' ? kind === '(' : kind === '[';
  let low = 0;
  for (let high = size; low < high;) {
    const middle = (low + high) >>> 1;
    sorted.selectRange(middle, middle + 1);
    const order = compareSpans(unescapedName(sorted.next().name), spanOf(name));
    if (order < 0 || (order === 0 && isEqualNameBefore)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Selects these ranks, and returns their number. If reversed, the order and the offset begin with the highest. */
export function selectRanks(
  sorted: ElementReader,
  [from, to]: Ranks,
  isReversed = false,
  [offset, count]: Limit = NO_LIMIT,
): number {
  if (offset < 0 || to <= from) return 0;
  const length = count < 0 ? to - from : count;
  return isReversed
    ? sorted.selectRange(Math.max(from, to - offset - length), to - offset, true)
    : sorted.selectRange(from + offset, Math.min(to, from + offset + length));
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
export function rangeOptions(
  request: Request,
  from: number,
  allowed: readonly string[],
  defaultBy: Selection = 'rank',
  isAlwaysReversed = false,
): RangeOptions {
  let by = defaultBy;
  let isReversed = isAlwaysReversed;
  let hasScores = false;
  let limit: Limit | undefined;
  for (let i = from; i < request.count; i++) {
    const word = allowed.find((option) => request.is(i, option));
    if (word === 'withscores') hasScores = true;
    else if (word === 'rev') isReversed = true;
    else if (word === 'byscore' && by !== 'lex') by = 'score';
    else if (word === 'bylex' && by !== 'score') by = 'lex';
    else if (word === 'limit' && i + 2 < request.count) limit = [request.clamped(++i), request.clamped(++i)];
    else throw syntaxError();
  }
  return { by, isReversed, hasScores, limit };
}
