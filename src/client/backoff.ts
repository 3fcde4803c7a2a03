/** Exponential backoff for the connection attempts of a client. */
import { backoff } from '../base/backoff.js';
const FIRST_MS = 50;
const MAX_MS = 2_000;

/**
 * Returns the pause before the next attempt. The pause doubles with each attempt, up to two seconds. A random factor
 * between a half and one keeps the clients of a recovering region from reconnecting at the same moment.
 * @param attempt counts from 0, which gives 25 to 50 ms
 */
export function backoffMs(attempt: number, random: () => number = Math.random): number {
  const fullMs = backoff(attempt, FIRST_MS, MAX_MS);
  return fullMs * (0.5 + random() / 2);
}
