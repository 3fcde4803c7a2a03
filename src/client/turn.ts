/**
 * Runs a task at the end of the current turn of the event loop, after all pending promise callbacks. The session
 * flushes at that point, so if one answer resumes many callers, their next calls share a batch.
 *
 * In Node.js, `process.nextTick` has this timing when it is called from a promise callback, as it usually is here.
 * Browsers have no equivalent. Waiting a few microtask rounds comes closest without the delay of a timer.
 */
import { IN_PAGE } from '../base/in-page.js';

/** The number of rounds of the microtask queue. */
const ROUNDS = 4;

const process = IN_PAGE ? undefined : (globalThis as { process?: { nextTick?: (task: () => void) => void } }).process;

export function afterThisTurn(task: () => void): void {
  // The fake timers of Jest replace `nextTick`, by a function with a `clock`, and `queueMicrotask`.
  if (!IN_PAGE && process?.nextTick !== undefined && !('clock' in process.nextTick)) process.nextTick(task);
  else afterRounds(ROUNDS, task);
}

function afterRounds(rounds: number, task: () => void): void {
  void Promise.resolve().then(() => (rounds === 0 ? task() : afterRounds(rounds - 1, task)));
}
