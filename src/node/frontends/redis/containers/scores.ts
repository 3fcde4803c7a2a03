/**
 * Converts scores of sorted sets between Redis and the store. Redis allows infinite scores, which order a member before
 * or after all others. The store allows only numbers within ±`MAX_SCORE`, so these two limits stand for the infinite
 * scores.
 */
import { MAX_SCORE } from '../../../../crdt/sorted.js';
import type { Engine } from '../../../../store/engine.js';
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { RedisError } from '../resp/redis-error.js';

/** The score of a member; undefined if there is none. */
export function scoreOf(sorted: Sorted, member: string): number | undefined {
  const score = sorted.score(member);
  return score === undefined ? undefined : shownScore(score);
}

/** Lets a command refuse a score before it changes anything. Errors: ERR for a finite score beyond ±2^53. */
export function checkScore(score: number): number {
  if (Math.abs(storedScore(score)) <= MAX_SCORE) return score;
  throw new RedisError(`ERR a score must be within ±2^53 or infinite, not ${score}`);
}

/** Errors: BAD_ARGUMENT for a finite score beyond ±2^53. */
export function setScore(sorted: Sorted, member: string, score: number): void {
  sorted.set(member, storedScore(score));
}

/**
 * Like `setScore`, but an unchanged score does not count as a change for WATCH, as in Redis. The score is still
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
  if (score === before) store.keyWatches.ignore(() => setScore(sorted, member, score));
  else setScore(sorted, member, score);
}

/** Adds to the score of a member, and returns the sum. Errors: ERR if that is not a valid score. */
export function addToScore(sorted: Sorted, member: string, n: number): number {
  const sum = (scoreOf(sorted, member) ?? 0) + n;
  if (Number.isNaN(sum)) throw new RedisError('ERR resulting score is not a number (NaN)');
  checkScore(sum);
  // Prefer an increment, which adds up with concurrent increments. An infinite score can only be set.
  if (Number.isFinite(sum)) sorted.increment(member, n);
  else setScore(sorted, member, sum);
  return scoreOf(sorted, member) as number;
}

/** A member as Redis clients see it. */
export function withShownScore({ member, score }: Scored): Scored {
  return { member, score: shownScore(score) };
}

/** From the store to Redis: ±MAX_SCORE becomes ±Infinity. */
function shownScore(score: number): number {
  return Math.abs(score) < MAX_SCORE ? score : score * Number.POSITIVE_INFINITY;
}

/** From Redis to the store: ±Infinity becomes ±MAX_SCORE. */
export function storedScore(score: number): number {
  return Number.isFinite(score) ? score : Math.sign(score) * MAX_SCORE;
}
