/**
 * Says whether a figure has become worse: its median must be a tenth higher, and noise must not explain that.
 *
 * Noise is judged by the exact one-sided test of Mann and Whitney (1947). It compares ranks, so it assumes no
 * distribution, and a disturbed run counts no more than any other.
 */
import { median } from '../figure.js';

const WORSE_FROM = 1.1;
/** For one figure. A comparison has 35, of which a quarter vary by a tenth. */
const FALSE_ALARMS = 0.005;
/** With fewer runs of each build, not even the clearest difference would be significant. */
export const MIN_RUNS = 5;

/** `noisy` is a tenth worse, but within the noise. */
export type Verdict = 'ok' | 'noisy' | 'WORSE';

/** Lower figures are better. */
export function verdictOf(before: readonly number[], now: readonly number[]): Verdict {
  if (median(now) <= WORSE_FROM * median(before)) return 'ok';
  const wins = now.flatMap((one) => before.filter((other) => one <= other)).length;
  return chanceOfAtMost(wins, now.length, before.length) <= FALSE_ALARMS ? 'WORSE' : 'noisy';
}

/** The chance that n runs win at most so many of their pairs with m runs of an equal build. */
function chanceOfAtMost(wins: number, n: number, m: number): number {
  if (wins < 0) return 0;
  if (wins >= n * m) return 1;
  // The best run is either one of the n, and wins m pairs, or one of the m.
  return (n * chanceOfAtMost(wins - m, n - 1, m) + m * chanceOfAtMost(wins, n, m - 1)) / (n + m);
}
