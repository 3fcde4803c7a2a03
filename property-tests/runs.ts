/**
 * Decides how many cases a test runs, and which ones. Four environment variables change that:
 *
 * - `THOROUGH=1` selects the extent of `.ci/run`, and `FULL=1` that of `npm run release-check`.
 * - `SOAK=30` runs thirty times as many cases, to find rare bugs. Time limits grow by the same factor.
 * - `SEED=n` sets the seed of fast-check, or the first seed of a test that numbers its cases. A failure prints its seed.
 *
 * Without them, every run has the same cases. With `FULL` or `SOAK`, fast-check chooses a new seed.
 */

function wholeNumber(name: string, min: number): number | undefined {
  const text = process.env[name];
  if (text === undefined) return undefined;
  if (!/^-?\d+$/.test(text) || Number(text) < min)
    throw new Error(`${name} must be a whole number of at least ${min}; got "${text}"`);
  return Number(text);
}

export const SOAK = wholeNumber('SOAK', 1) ?? 1;
const SEED = wholeNumber('SEED', -(2 ** 31));
const IS_THOROUGH = wholeNumber('THOROUGH', 1) !== undefined;
const IS_FULL = wholeNumber('FULL', 1) !== undefined;

/**
 * Chooses how often, or at which size, a test repeats its check: `quick` in `npm test`, `full` before a release, and
 * `thorough` in CI, where the test must still detect each known bug.
 */
export function extent<T>(quick: T, full: T, thorough: T = quick): T {
  if (IS_FULL) return full;
  return IS_THOROUGH ? thorough : quick;
}

/** Returns the settings of fast-check for a property that usually runs `count` times. */
export function runs(count: number): { readonly numRuns: number; readonly seed?: number } {
  const seed = SEED ?? (IS_FULL || SOAK > 1 ? undefined : 1);
  return { numRuns: count * SOAK, ...(seed !== undefined && { seed }) };
}

/** Returns the seeds of a test that usually runs `count` cases, numbered from `first`. */
export function seeds(count: number, first = 1): number[] {
  return Array.from({ length: count * SOAK }, (_, i) => (SEED ?? first) + i);
}
