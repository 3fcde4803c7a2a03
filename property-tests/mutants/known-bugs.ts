/**
 * Tests the tests: injects each known bug, and reports how many random runs it takes to detect it. Bugs of data types
 * (*mutants*) must be detected by the *laws*, the property tests in laws.ts. Bugs of replication (*breaks*) must be
 * detected in *worlds*, the simulated clusters. Only a failed check counts as a detection; other exceptions propagate.
 */
import { LawBroken } from '../../src/testing/law-broken.js';
import { checkLaws } from '../../src/testing/laws.js';
import { Random } from '../../src/testing/random.js';
import type { Break } from '../../src/testing/simulator/break.js';
import { BREAKS } from '../../src/testing/simulator/breaks.js';
import { runSeed } from '../../src/testing/simulator/run.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import type { Subject } from '../../src/testing/subject.js';
import { DOT_MUTANTS } from './dot-mutants.js';
import { GENERATION_MUTANTS } from './generation-mutants.js';
import type { Mutant } from './mutant.js';
import { NUMBER_MUTANTS } from './number-mutants.js';
import { OBJECT_MUTANTS } from './object-mutants.js';

const MAX_LAW_RUNS = 500;
const STEPS_PER_LAW_RUN = 40;
const MAX_WORLDS = 3000;

/** Types with a bug that the laws must detect. */
export const MUTANTS: Readonly<Record<string, Mutant>> = {
  ...NUMBER_MUTANTS,
  ...DOT_MUTANTS,
  ...OBJECT_MUTANTS,
  ...GENERATION_MUTANTS,
};

export interface Detection {
  /** The name of the law or check that failed. */
  readonly check: string;
  /** The number of seeds that were tried, including the failing seed. */
  readonly runs: number;
}

/** Runs the laws on a mutant with one seed after another, until a law fails. Returns undefined if none does. */
export function detectByLaws(subject: Subject<unknown>): Detection | undefined {
  for (let runs = 1; runs <= MAX_LAW_RUNS; runs++) {
    try {
      checkLaws(subject, Random.seeded(runs), { steps: STEPS_PER_LAW_RUN });
    } catch (error) {
      if (!(error instanceof LawBroken)) throw error;
      // The message begins with the name of the law.
      return { check: error.message.split(': ')[0] as string, runs };
    }
  }
  return undefined;
}

/**
 * Simulates one seed after another with the bug, until a check fails. Returns undefined if none does. Throws if the
 * simulation crashes, or if the failing seed also fails without the bug, because the failure then proves nothing.
 */
export function detectInWorlds(breakage: Break): Detection | undefined {
  // A rare bug can name its first seed, close to a seed that is known to fail.
  const { from: firstSeed = 1 } = breakage;
  for (let runs = 1; runs <= MAX_WORLDS; runs++) {
    const seed = firstSeed + runs - 1;
    // `lines: 0` turns the transcript off.
    const failure = runSeed(seed, newStatistics(), { breakage, lines: 0 });
    if (failure === undefined) continue;
    // A failure without a check is a crash of the simulation.
    if (failure.check === undefined) throw new Error(failure.message);
    const unrelated = runSeed(seed, newStatistics(), { breakage: withoutBug(breakage), lines: 0 });
    if (unrelated !== undefined) throw new Error(`seed ${seed} also fails without the bug: ${unrelated.message}`);
    return { check: failure.check, runs };
  }
  return undefined;
}

/** Returns the control for an experiment: it selects the same kind of world (`bias`), but injects no bug. */
function withoutBug({ bias }: Break): Break {
  return { bug: 'none', ...(bias !== undefined && { bias }), introduce: () => undefined };
}

export interface KnownBug {
  readonly name: string;
  readonly bug: string;
  /** The checks that must detect it. */
  readonly by: 'laws' | 'worlds';
  /** Returns undefined if no check detects the bug. Throws any other exception. */
  detect(this: void): Detection | undefined;
}

/** All known bugs. The bugs of replication come first, because they take longest to detect. */
export const KNOWN_BUGS: readonly KnownBug[] = [
  ...Object.entries(BREAKS).map(([name, breakage]): KnownBug => ({
    name,
    bug: breakage.bug,
    by: 'worlds',
    detect: () => detectInWorlds(breakage),
  })),
  ...Object.entries(MUTANTS).map(([name, { bug, subject }]): KnownBug => ({
    name,
    bug,
    by: 'laws',
    detect: () => detectByLaws(subject),
  })),
];
