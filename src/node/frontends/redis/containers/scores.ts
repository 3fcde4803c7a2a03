/** Writes the scores of sorted sets as Redis does. */
import { type Bound, MAX_SCORE } from '../../../../crdt/containers/sorted.js';
import type { Engine } from '../../../../store/engine.js';
import { RedisError } from '../resp/redis-error.js';
import { BEST_SCORES, LARGE_ITEMS } from '../../../../base/protocol-version.js';
import type { Elements } from '../../../../store/writes/elements/elements.js';
import { incrementScore } from '../../../../store/writes/elements/element-writes.js';
import type { Span } from '../../../../base/span.js';

/** Adds to the score of a member, and returns the sum. Errors: ERR if that is not a valid score. */
export function addToScore(members: Elements, name: Span, n: number): number {
  const sum = incrementScore(members, name, n);
  if (Number.isNaN(sum)) throw new RedisError('ERR resulting score is not a number (NaN)');
  return sum;
}

/** How the scores of a ZADD with these options merge. Until the version gate opens, the last one wins. */
export function boundOf(store: Engine, options: readonly string[]): Bound | undefined {
  const bound = options.includes('gt') ? 'highest' : options.includes('lt') ? 'lowest' : undefined;
  return bound !== undefined && store.gate.tryUse(BEST_SCORES) ? bound : undefined;
}

/** Lets a command refuse a score before it changes anything. Errors: UNSUPPORTED_VERSION. */
export function checkScore(store: Engine, score: number): void {
  if (Number.isFinite(score) && Math.abs(score) > MAX_SCORE) store.gate.use(LARGE_ITEMS, 'a score beyond ±2^53');
}
