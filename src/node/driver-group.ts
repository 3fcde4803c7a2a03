/**
 * Schedules the drivers (driver.ts) of a node's copies of partitions together. With timers of their own, 64 drivers
 * would each take the share of time that is meant for a whole node, and send 64 small messages instead of one.
 *
 *   requested steps   run in one *round*, so their frames leave together. The pause follows from the round's duration
 *   idle steps        share one timer. A driver that *rests*, because nothing is due, skips most of them
 *   large work        shares one time budget per turn of the event loop. The drivers take turns, one slice each
 */
import { foregroundNow, runAsBackground, shareOfLargeFrames } from './work-clock.js';

/** The next step begins after this many times the duration of the last one, and after at least MIN_PAUSE_MS. */
const PAUSE_FACTOR = 20;
const MIN_PAUSE_MS = 1;
/** A group may owe this much pause. So only lasting load delays writes, and not a round for the heartbeats of a peer. */
const BURST_MS = 100;
/**
 * Rounds take at most this share of the time, even if that delays writes beyond `flushMs`. Each round makes every peer
 * answer for every partition, so overloaded nodes without a pause would keep each other busy with tiny frames.
 */
const MAX_ROUND_SHARE = 0.1;
const MAX_PAUSE_MS = 500;
/** The interval of steps on an idle node. It is precise enough for heartbeats and timeouts, which take seconds. */
export const IDLE_MS = 100;
/** A resting driver runs one of this many idle steps. */
const RESTING_TICKS = 5;
/** A large frame is merged in *slices*, at least one per turn. Their size adapts to this time limit. */
export const SLICE_MS = 6;

/** The shortest time from the beginning of a step, or of a round, to the next one. */
export function pauseAfter(tookMs: number, flushMs: number): number {
  return Math.min(flushMs, Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * tookMs));
}

export interface GroupedDriver {
  step(): void;
  /** Called at each tick of the idle timer. Returns whether the driver rests. */
  pollRest(): boolean;
  /** Does one slice of large work. */
  runSlice(): void;
  readonly hasUrgentTransfer: boolean;
}

export class DriverGroup {
  readonly #flushMs: number;
  readonly #drivers = new Set<GroupedDriver>();
  readonly #requested = new Set<GroupedDriver>();
  /** The drivers with large work, in the order of their next slices. */
  readonly #working = new Set<GroupedDriver>();
  #idleTimer: NodeJS.Timeout | undefined;
  #ticks = 0;
  #measuredAt = 0;
  #nextRoundAt = 0;
  /** When the next round would begin if no pause had been shortened. */
  #pausesEndAt = 0;
  #cancelRound: (() => void) | undefined;
  #areSlicesScheduled = false;

  /** @param flushMs the longest pause between two rounds, unless the node is overloaded */
  constructor(flushMs: number) {
    this.#flushMs = flushMs;
  }

  add(driver: GroupedDriver): void {
    this.#drivers.add(driver);
    this.#idleTimer ??= setInterval(() => this.#tick(), IDLE_MS).unref();
  }

  remove(driver: GroupedDriver): void {
    for (const set of [this.#drivers, this.#requested, this.#working]) set.delete(driver);
    if (this.#drivers.size > 0) return;
    clearInterval(this.#idleTimer);
    this.#idleTimer = undefined;
    if (this.#requested.size === 0) this.#unscheduleRound();
  }

  requestStep(driver: GroupedDriver): void {
    this.#requested.add(driver);
    this.#scheduleRound();
  }

  requestSlice(driver: GroupedDriver): void {
    this.#working.add(driver);
    this.#scheduleSlices();
  }

  /** Whether this step should measure the memory of the process. One measurement serves the steps that follow it. */
  claimMeasurement(now: number): boolean {
    if (now - this.#measuredAt < MIN_PAUSE_MS) return false;
    this.#measuredAt = now;
    return true;
  }

  #tick(): void {
    const includesResting = ++this.#ticks % RESTING_TICKS === 0;
    for (const driver of this.#drivers) if (!driver.pollRest() || includesResting) this.#requested.add(driver);
    if (this.#cancelRound !== undefined) return;
    if (performance.now() < this.#nextRoundAt) this.#scheduleRound();
    // An idle round causes no pause for collecting writes, which would delay the next one.
    else this.#runRound(/* flushMs */ 0);
  }

  #scheduleRound(): void {
    if (this.#cancelRound !== undefined || this.#requested.size === 0) return;
    const wait = this.#nextRoundAt - performance.now();
    if (wait > 0) {
      const timer = setTimeout(() => this.#runRound(), wait);
      this.#cancelRound = () => clearTimeout(timer);
    } else {
      const immediate = setImmediate(() => this.#runRound());
      this.#cancelRound = () => clearImmediate(immediate);
    }
  }

  #unscheduleRound(): void {
    this.#cancelRound?.();
    this.#cancelRound = undefined;
  }

  #runRound(flushMs = this.#flushMs): void {
    const began = performance.now();
    try {
      this.#runSteps();
    } finally {
      const tookMs = performance.now() - began;
      const pauseMs = Math.max(pauseAfter(tookMs, flushMs), Math.min(MAX_PAUSE_MS, tookMs / MAX_ROUND_SHARE));
      this.#pausesEndAt = Math.max(this.#pausesEndAt, began) + pauseMs;
      this.#nextRoundAt = Math.max(began + Math.min(pauseMs, MIN_PAUSE_MS), this.#pausesEndAt - BURST_MS);
      this.#unscheduleRound();
      this.#scheduleRound();
    }
  }

  /** If the watcher of an application throws, the remaining drivers stay requested. */
  #runSteps(): void {
    // Copy the set, because a step that is requested during this round belongs to the next one.
    const round = [...this.#requested];
    for (const driver of round) if (this.#requested.delete(driver)) driver.step();
  }

  #scheduleSlices(): void {
    if (this.#areSlicesScheduled || this.#working.size === 0) return;
    this.#areSlicesScheduled = true;
    setImmediate((at) => runAsBackground(() => this.#runSlices(foregroundNow() - at)), foregroundNow());
  }

  #runSlices(foregroundMs: number): void {
    const isUrgent = [...this.#working].some((driver) => driver.hasUrgentTransfer);
    const lastStart = performance.now() + shareOfLargeFrames(foregroundMs, isUrgent) - SLICE_MS;
    try {
      // A driver with more work adds itself again, so the loop visits it after the others.
      for (const driver of this.#working) {
        this.#working.delete(driver);
        driver.runSlice();
        if (performance.now() > lastStart) return;
      }
    } finally {
      this.#areSlicesScheduled = false;
      this.#scheduleSlices();
    }
  }
}
