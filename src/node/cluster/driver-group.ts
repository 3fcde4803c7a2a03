/**
 * Schedules the drivers (driver.ts) of a node's copies of partitions together. With timers of their own, 64 drivers
 * would each take the share of time that is meant for a whole node, and send 64 small messages instead of one.
 *
 *   requested steps   run in one *round*, so their frames leave together. The pause follows from the round's duration
 *   awaited writes    are sent in rounds of their own, at the pace of a node without partitions (step-pace.ts)
 *   idle steps        share one timer with the node. A driver that *rests*, because nothing is due, skips most of them
 *   large work        shares one time budget per turn of the event loop. The drivers take turns, one slice each
 *   moves             pause between their slices while the node has clients to serve
 */
import { clearInterval, performance, setImmediate, setInterval, setTimeout } from '../runtime/real-time.js';
import { foregroundNow, runAsBackground, shareOfLargeFrames } from '../runtime/work-clock.js';
import { Round } from './round.js';
import { IDLE_MS, MIN_RELAXED_MS, pauseAfter, StepIntervals, StepPace } from './step-pace.js';

/** A group may owe this much pause. So only lasting load delays writes, and not a round for the heartbeats of a peer. */
const BURST_MS = 100;
/**
 * Rounds take at most this share of the time, even if that delays writes beyond `flushMs`. Each round makes every peer
 * answer for every partition, so overloaded nodes without a pause would keep each other busy with tiny frames.
 */
const MAX_ROUND_SHARE = 0.1;
const MAX_PAUSE_MS = 1000;
/** A resting driver runs one of this many idle steps. */
const RESTING_TICKS = 5;
/** A group whose pauses exceed IDLE_MS is *overloaded*. Its idle steps are this many times rarer. */
const OVERLOADED_TICKS = 4;
const AVERAGED_ROUNDS = 8;
/** A large frame is merged in *slices*, at least one per turn. Their size adapts to this time limit. */
export const SLICE_MS = 6;
/** The pause after the slices of a move, as a multiple of their duration, and its limit. */
const MOVE_PAUSE = { factor: 3, maxMs: 50 };
/**
 * The shortest pause begins at that limit, and shrinks by this factor each time. The first
 * transfer of a process makes V8 discard optimised code of its writes, and compiling that again needs the CPU.
 */
const WARM_UP_DECAY = 0.95;

export interface GroupedDriver {
  step(): void;
  /** Sends the writes ahead of the next step, and asks the other copies to confirm them at once. */
  sendAwaited(): void;
  /** The last part of a step: notifies watchers and waiting callers. */
  notify(): void;
  /** Called at each tick of the idle timer. Returns whether the driver rests. */
  pollRest(): boolean;
  /** Does one slice of large work. */
  runSlice(): void;
  readonly hasUrgentTransfer: boolean;
  /** Whether this copy, or another one of its partition, still fetches the data. */
  readonly isMoving?: boolean;
}

/** @param mayRest whether all drivers rest, and the node has served no client since the last tick */
type HostTick = (mayRest: boolean) => void;

export class DriverGroup {
  /** The checks that a node makes once for all its copies. */
  beforeRound: () => void = () => undefined;
  readonly #flushMs: number;
  readonly #drivers = new Set<GroupedDriver>();
  readonly #steps = new Round<GroupedDriver>(() => this.#runRound());
  readonly #sendings = new Round<GroupedDriver>(() => this.#sendAwaited());
  readonly #notifications: Round<GroupedDriver> = new Round(() => this.#notifications.serve((one) => one.notify()));
  readonly #awaitedPace: StepPace;
  readonly #awaitedIntervals = new StepIntervals();
  /** The drivers with large work, in the order of their next slices. */
  readonly #working = new Set<GroupedDriver>();
  #idleTimer: NodeJS.Timeout | undefined;
  #tickHost: HostTick | undefined;
  #ticks = 0;
  /** The moving average of the pauses between rounds. */
  #pauseMs = 0;
  /** When the next round would begin if no pause had been shortened. */
  #pausesEndAt = 0;
  #areSlicesScheduled = false;
  #leastMovePauseMs = MOVE_PAUSE.maxMs;
  readonly #clientMs: () => number;
  /** The last result of `#clientMs`, and when the slices first saw it. */
  #clients = { ms: 0, at: Number.NEGATIVE_INFINITY };

  /**
   * @param flushMs the longest pause between two rounds, unless the node is overloaded
   * @param clientMs returns the time that the node has spent on its clients so far
   */
  constructor(flushMs: number, clientMs: () => number = () => 0) {
    this.#clientMs = clientMs;
    this.#flushMs = flushMs;
    this.#awaitedPace = new StepPace(flushMs);
  }

  add(driver: GroupedDriver): void {
    this.#drivers.add(driver);
    this.#updateIdleTimer();
  }

  remove(driver: GroupedDriver): void {
    for (const set of [this.#drivers, this.#steps, this.#sendings, this.#notifications, this.#working])
      set.delete(driver);
    this.#updateIdleTimer();
  }

  /** Lets the driver of the node itself use the idle timer. It is in no round, whose pauses would delay its heartbeats. */
  setHost(tick: HostTick | undefined): void {
    this.#tickHost = tick;
    this.#updateIdleTimer();
  }

  requestStep(driver: GroupedDriver): void {
    this.#steps.add(driver);
  }

  /** For writes whose answers wait for their copies. */
  requestSending(driver: GroupedDriver): void {
    this.#sendings.add(driver);
  }

  requestNotification(driver: GroupedDriver): void {
    this.#notifications.add(driver);
  }

  requestSlice(driver: GroupedDriver): void {
    this.#working.add(driver);
    this.#scheduleSlices();
  }

  #updateIdleTimer(): void {
    if (this.#drivers.size > 0 || this.#tickHost !== undefined) {
      this.#idleTimer ??= setInterval(() => this.#tick(), IDLE_MS).unref();
    } else {
      clearInterval(this.#idleTimer);
      this.#idleTimer = undefined;
    }
  }

  #tick(): void {
    const interval = this.#pauseMs > IDLE_MS ? OVERLOADED_TICKS : 1;
    let mayHostRest = !this.#hasClients(performance.now());
    this.#ticks++;
    const due = [...this.#drivers].filter((driver) => {
      const rests = driver.pollRest();
      mayHostRest &&= rests;
      return this.#ticks % (rests ? interval * RESTING_TICKS : interval) === 0;
    });
    this.#tickHost?.(mayHostRest);
    const mayRun = due.length > 0 && this.#steps.isOpen;
    for (const driver of due) if (this.#drivers.has(driver)) this.#steps.add(driver);
    // An idle round causes no pause for collecting writes, which would delay the next one.
    if (mayRun) this.#runRound(/* flushMs */ 0);
  }

  #runRound(flushMs = this.#flushMs): void {
    this.beforeRound();
    this.#steps.serve(
      (driver) => this.#step(driver),
      (began, tookMs) => {
        const pauseMs = Math.max(pauseAfter(tookMs, flushMs), Math.min(MAX_PAUSE_MS, tookMs / MAX_ROUND_SHARE));
        this.#pauseMs += (pauseMs - this.#pauseMs) / AVERAGED_ROUNDS;
        this.#pausesEndAt = Math.max(this.#pausesEndAt, began) + pauseMs;
        return Math.max(began + Math.min(pauseMs, MIN_RELAXED_MS), this.#pausesEndAt - BURST_MS);
      },
    );
  }

  #sendAwaited(): void {
    this.#sendings.serve(
      (driver) => driver.sendAwaited(),
      (began, tookMs) => {
        const interval = this.#awaitedIntervals.next(began, /* writes */ 1);
        this.#awaitedPace.afterStep(tookMs, interval, /* isAwaited */ true, /* rttMs */ 0);
        return began + this.#awaitedPace.pauseMs;
      },
    );
  }

  #step(driver: GroupedDriver): void {
    this.#notifications.delete(driver);
    driver.step();
  }

  #scheduleSlices(pauseMs = 0): void {
    if (this.#areSlicesScheduled || this.#working.size === 0) return;
    this.#areSlicesScheduled = true;
    if (pauseMs > 0) setTimeout(() => runAsBackground(() => this.#runSlices(0)), pauseMs);
    else setImmediate((at) => runAsBackground(() => this.#runSlices(foregroundNow() - at)), foregroundNow());
  }

  #runSlices(foregroundMs: number): void {
    const isUrgent = [...this.#working].some((driver) => driver.hasUrgentTransfer);
    const began = performance.now();
    const yields =
      !isUrgent && this.#hasClients(began) && [...this.#working].every((driver) => driver.isMoving === true);
    const lastStart = began + shareOfLargeFrames(yields ? 0 : foregroundMs, isUrgent) - SLICE_MS;
    try {
      // A driver with more work adds itself again, so the loop visits it after the others.
      for (const driver of this.#working) {
        this.#working.delete(driver);
        driver.runSlice();
        if (performance.now() > lastStart) return;
      }
    } finally {
      this.#areSlicesScheduled = false;
      this.#scheduleSlices(yields ? this.#nextMovePause(performance.now() - began) : 0);
    }
  }

  #nextMovePause(tookMs: number): number {
    this.#leastMovePauseMs *= WARM_UP_DECAY;
    return Math.min(Math.max(MOVE_PAUSE.factor * tookMs, this.#leastMovePauseMs), MOVE_PAUSE.maxMs);
  }

  #hasClients(now: number): boolean {
    const ms = this.#clientMs();
    if (ms !== this.#clients.ms) this.#clients = { ms, at: now };
    return now - this.#clients.at < IDLE_MS;
  }
}
