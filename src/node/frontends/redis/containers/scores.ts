/** Writes the scores of sorted sets as Redis does. */
import { MAX_SCORE } from '../../../../crdt/sorted.js';
import type { Engine } from '../../../../store/engine.js';
import type { Sorted } from '../../../../store/handles/sorted.js';
import { RedisError } from '../resp/redis-error.js';
import { LARGE_ITEMS } from '../../../../base/protocol-version.js';

/**
 * Sets a score. An unchanged score does not count as a change for WATCH, as in Redis. The score is still
 * written, so that it wins over an earlier change or removal that is in flight from another region.
 * @param before the current score of the member
 */
export function setScoreEvenIfSame(
  store: Engine,
  sorted: Sorted,
  member: string,
  score: number,
  before: number | undefined,
): void {
  if (score === before) store.keyWatches.ignore(() => sorted.set(member, score));
  else sorted.set(member, score);
}

/** Adds to the score of a member, and returns the sum. Errors: ERR if that is not a valid score. */
export function addToScore(sorted: Sorted, member: string, n: number): number {
  const sum = (sorted.score(member) ?? 0) + n;
  if (Number.isNaN(sum)) throw new RedisError('ERR resulting score is not a number (NaN)');
  sorted.increment(member, n);
  return sorted.score(member) as number;
}

/** Lets a command refuse a score before it changes anything. Errors: UNSUPPORTED_VERSION. */
export function checkScore(store: Engine, score: number): void {
  if (Number.isFinite(score) && Math.abs(score) > MAX_SCORE) store.gate.use(LARGE_ITEMS, 'a score beyond ±2^53');
}
