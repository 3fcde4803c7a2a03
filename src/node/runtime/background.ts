/**
 * Runs the work that no client waits for, such as expiry, checkpoints and the scrub, in *slices* between the turns of
 * the event loop. All tasks of a process share one slice per turn. A request therefore waits a fraction of a
 * millisecond, while an idle node, whose turns follow each other at once, gives the tasks all its time (but see
 * `restBetweenSlices`).
 *
 * Long turns get longer slices. The slice of a task that writers outrun also grows with the age of its backlog, which
 * slows the writers down until the task keeps up. Example: an application writes documents with a `ttl` for 20 ms per
 * turn, and removing them takes 40 ms. The slices begin at 2 ms, and reach 60 ms within a second.
 *
 * Source: the assists of Go's garbage collector, which charge the work of collecting to the code that allocates.
 */
import { performance, setImmediate, setTimeout } from './real-time.js';
import type { HasTime } from '../../base/steps.js';
import { foregroundNow, runAsBackground } from './work-clock.js';

const SLICE_MS = 0.2;
/** A slice takes at least this multiple of a turn's other work. */
const MIN_FACTOR = 0.1;
/** The multiple for a backlog of BACKLOG_MS. Removing a document takes about twice as long as creating it. */
const MAX_FACTOR = 3;
const BACKLOG_MS = 1000;
/** The other work is a moving average, so that a long turn or a suspension is not followed by a much longer slice. */
const LAST_TURN_WEIGHT = 1 / 8;
const MAX_TURN_MS = 100;
/** With `restBetweenSlices`, the rest lasts this long, until a task is MAX_RESTING_MS old. */
const REST_MS = 1;
const MAX_RESTING_MS = 250;

export interface BackgroundTask {
  /** Makes some progress, and continues while there is time. Returns whether work is left that can be done now. */
  run(hasTime: HasTime): boolean;
  /** Whether the task would fall behind writers for good, unless it takes time from them. */
  isOutrun?(): boolean;
}

export class Background {
  /** The tasks in the order of their next runs, with the times at which they were added. */
  readonly #tasks = new Map<BackgroundTask, number>();
  #isScheduled = false;
  #mayRest = false;
  #averageOtherMs = 0;
  #sliceEndsAt = 0;
  readonly #hasTime: HasTime = () => performance.now() < this.#sliceEndsAt;

  /** Runs the task until it has no work left, unless it is running already. */
  add(task: BackgroundTask): void {
    if (!this.#tasks.has(task)) this.#tasks.set(task, performance.now());
    this.#schedule();
  }

  delete(task: BackgroundTask): void {
    this.#tasks.delete(task);
  }

  /**
   * Spreads short bursts of work over time. The nodes of a cluster have theirs at the same moments, so on a shared
   * machine they would otherwise occupy all cores, and delay the clients there.
   */
  restBetweenSlices(): void {
    this.#mayRest = true;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#tasks.size === 0) return;
    this.#isScheduled = true;
    const run = (at: number): void => runAsBackground(() => this.#runSlice(foregroundNow() - at));
    const rests = this.#mayRest && performance.now() - Math.min(...this.#tasks.values()) < MAX_RESTING_MS;
    if (rests) setTimeout(run, REST_MS, foregroundNow());
    else setImmediate(run, foregroundNow());
  }

  #runSlice(otherMs: number): void {
    const now = performance.now();
    this.#averageOtherMs += LAST_TURN_WEIGHT * (Math.min(Math.max(otherMs, 0), MAX_TURN_MS) - this.#averageOtherMs);
    this.#sliceEndsAt = now + Math.max(SLICE_MS, this.#factor(now) * this.#averageOtherMs);
    try {
      // A task with more work goes to the end, where this loop reaches it again.
      for (const [task, since] of this.#tasks) {
        this.#tasks.delete(task);
        if (task.run(this.#hasTime)) this.#tasks.set(task, since);
        if (!this.#hasTime()) return;
      }
    } finally {
      this.#isScheduled = false;
      this.#schedule();
    }
  }

  #factor(now: number): number {
    let oldest = now;
    for (const [task, since] of this.#tasks) if (since < oldest && task.isOutrun?.() === true) oldest = since;
    return Math.max(MIN_FACTOR, MAX_FACTOR * Math.min(1, (now - oldest) / BACKLOG_MS) ** 2);
  }
}

/** All nodes of a process share it, as they share the event loop. */
export const background: Background = new Background();
