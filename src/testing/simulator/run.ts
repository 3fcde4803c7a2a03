/**
 * Runs the simulation of one seed. Recording events is slow, so only a simulation that fails is run a second time, to
 * record its transcript.
 */
import { CheckFailed } from './check-failed.js';
import { describePlan } from './plan.js';
import { Simulation, type SimulationOptions } from './simulation.js';
import { addStatistics, newStatistics, type Statistics } from './statistics.js';
import { LoneNode } from './lone-node.js';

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
/** The multiples of this number are also the seeds of a node without peers. */
const LONE_EVERY = 4;

/** Runs one seed and adds to `statistics`. Returns the failure, if any, with the last `options.lines` events. */
export function runSeed(seed: number, statistics: Statistics, options: SimulationOptions = {}): Failure | undefined {
  const { lines = TRANSCRIPT_LINES, breakage, previous, types } = options;
  const hasLoneNode = seed % LONE_EVERY === 0 && (breakage ?? previous ?? types) === undefined;
  const failureAlone = hasLoneNode ? runLoneNode(seed, statistics, lines) : undefined;
  if (failureAlone !== undefined) return failureAlone;
  const failure = attempt(seed, statistics, { ...options, lines: 0 });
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
    failure = { seed, ...causeOf(error), plan: describePlan(simulation.plan), transcript: simulation.transcript.lines };
  }
  addStatistics(totals, simulation.statistics);
  totals.transactions += simulation.history.transactions;
  return failure;
}

export function runLoneNode(
  seed: number,
  statistics: Statistics,
  lines: number = TRANSCRIPT_LINES,
): Failure | undefined {
  const world = new LoneNode(seed, statistics);
  try {
    world.run();
    return undefined;
  } catch (error) {
    const transcript = world.transcript.slice(Math.max(0, world.transcript.length - lines));
    return { seed, ...causeOf(error), plan: ['one node with a disk'], transcript };
  }
}

function causeOf(error: unknown): Pick<Failure, 'check' | 'message'> {
  const check = error instanceof CheckFailed ? error.check : undefined;
  return { check, message: check === undefined ? `crash: ${(error as Error).stack}` : (error as Error).message };
}
