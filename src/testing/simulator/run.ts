/**
 * Runs the simulation of one seed. Recording events is slow, so only a simulation that fails is run a second time, to
 * record its transcript.
 */
import { CheckFailed } from './check-failed.js';
import { describePlan } from './plan.js';
import { Simulation, type SimulationOptions } from './simulation.js';
import { addStatistics, newStatistics, type Statistics } from './statistics.js';

export interface Failure {
  readonly seed: number;
  /** Name of the failed check; undefined if the program threw another error. */
  readonly check: string | undefined;
  /** The message of the failed check, or the stack trace of another error. */
  readonly message: string;
  /** The parameters of the world, one per line. */
  readonly plan: readonly string[];
  /** The last events without heartbeats, one per line. */
  readonly transcript: readonly string[];
}

const TRANSCRIPT_LINES = 60;

/** Runs one seed and adds to `statistics`. Returns the failure, if any, with the last `options.lines` events. */
export function runSeed(seed: number, statistics: Statistics, options: SimulationOptions = {}): Failure | undefined {
  const failure = attempt(seed, statistics, { ...options, lines: 0 });
  const { lines = TRANSCRIPT_LINES } = options;
  if (failure === undefined || lines === 0) return failure;
  // A seed is deterministic, so the second run should fail in the same way. Discard its statistics, which are repeats.
  return attempt(seed, newStatistics(), { ...options, lines }) ?? { ...failure, transcript: ['it did not fail again'] };
}

/** Runs the simulation once, and adds its statistics to `totals`. Returns undefined if it passes. */
function attempt(seed: number, totals: Statistics, options: SimulationOptions): Failure | undefined {
  const simulation = new Simulation(seed, options);
  let failure: Failure | undefined;
  try {
    simulation.run();
  } catch (error) {
    const check = error instanceof CheckFailed ? error.check : undefined;
    const message = check === undefined ? `crash: ${(error as Error).stack}` : (error as Error).message;
    failure = { seed, check, message, plan: describePlan(simulation.plan), transcript: simulation.transcript.lines };
  }
  addStatistics(totals, simulation.statistics);
  totals.transactions += simulation.history.transactions;
  return failure;
}
