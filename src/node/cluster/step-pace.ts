/**
 * Chooses the pause between the steps of a driver (driver.ts), or between the awaited rounds of a group (driver-group.ts).
 *
 * A step has a fixed cost of about a hundred microseconds: system calls, an acknowledgement, and code that has left the
 * CPU cache. A node with time to spare pays it for a short lag. The busier its event loop is, the longer it collects
 * writes, up to `flushMs`. While no client here or at a peer waits for replication (sync/replication/urgency.ts), a short
 * lag is not worth that cost: writes then wait for `unawaitedMs`, and acknowledgements for `ackDelayMs`.
 */
import type { Urgency } from '../../sync/replication/urgency.js';
import { totalPushingMs } from '../runtime/push-scheduler.js';
import { performance } from '../runtime/real-time.js';

/** The interval of steps on an idle node. It is precise enough for heartbeats and timeouts, which take seconds. */
export const IDLE_MS = 100;
/** The next step begins after this many times the duration of the last one, and after at least MIN_RELAXED_MS. */
const PAUSE_FACTOR = 20;
export const MIN_RELAXED_MS = 1;
/** Between these utilisations of the event loop, the pause grows from the shortest to the longest. */
const SPARE_BELOW = 0.5;
const BUSY_FROM = 0.8;
/** The time constant of the moving average of the utilisation, so that a single batch is no load. */
const AVERAGED_MS = 100;
/** The shortest pause is this multiple of the duration of a step, and at least MIN_PAUSE_MS. */
const SPARE_FACTOR = 3;
const MIN_PAUSE_MS = 0.5;
/** A pause of this share of the round trip adds little to the lag, and lets distant peers get well-compressed frames. */
const RTT_SHARE = 1 / 20;
/** A node counts as a writer for this long after its last write. Other nodes only have acknowledgements to send. */
const WRITER_MS = 1000;
/** The limit of `relaxedMs`: this long, or this share of a long `flushMs`. */
const RELAXED_MS = 4;
const RELAXED_SHARE = 1 / 3;
const UNAWAITED_MS = 12;
const ACK_DELAY_MS = 48;
/** This many writes amortise the fixed cost. More might not fit into one frame. */
const FULL_STEP_WRITES = 6000;

/** What has happened from the beginning of the previous step to that of the last one. */
export interface StepInterval {
  readonly ms: number;
  /** The part of `ms` in which the event loop waited for events, or pushed to subscribers. */
  readonly idleMs: number;
  /** The number of local writes. */
  readonly writes: number;
}

/** The shortest time from the beginning of a step, or of a round, to the next one. */
export function pauseAfter(tookMs: number, flushMs: number): number {
  return Math.min(flushMs, Math.max(MIN_RELAXED_MS, PAUSE_FACTOR * tookMs));
}

export class StepIntervals {
  lastBeganAt: number = Number.NEGATIVE_INFINITY;
  /** The total idle time of the event loop when the last step began. */
  #idleMs = 0;

  /** Ends the interval, because a step has begun. */
  next(began: number, writes: number): StepInterval {
    // The fake timers of an application's tests have no idle time.
    const waitingMs = (performance.nodeTiming as { idleTime?: number } | undefined)?.idleTime;
    const idleTime = waitingMs === undefined ? this.#idleMs : waitingMs + totalPushingMs();
    const ms = Math.min(began - this.lastBeganAt, IDLE_MS);
    const idleMs = Math.min(idleTime - this.#idleMs, IDLE_MS);
    this.lastBeganAt = began;
    this.#idleMs = idleTime;
    return { ms, idleMs, writes };
  }
}

export class StepPace {
  /** The shortest time from the beginning of a step to the next one. */
  pauseMs = 0;
  /** Like `pauseMs`, for a step that sends no writes, or that only the clients of a peer wait for. */
  relaxedMs = 0;
  /** Like `pauseMs`, while no client waits for replication. */
  unawaitedMs = 0;
  /** Like `pauseMs`, for a step that only sends or processes acknowledgements that nobody awaits. */
  readonly ackDelayMs: number;
  readonly #flushMs: number;
  #utilisation = 0;
  #sinceWriteMs = Number.POSITIVE_INFINITY;

  constructor(flushMs: number) {
    this.#flushMs = flushMs;
    this.ackDelayMs = Math.min(ACK_DELAY_MS, 4 * flushMs);
  }

  /**
   * A peer's subscribers usually follow few of the keys, so they do not earn a frame for each write of a steady stream.
   * Its durable writes wait only for acknowledgements, which keep `pauseMs`.
   */
  pauseOfWrites({ isUrgentHere, isPeerUrgent }: Urgency, movesRights: boolean): number {
    if (isUrgentHere) return this.pauseMs;
    return isPeerUrgent || movesRights ? this.relaxedMs : this.unawaitedMs;
  }

  /**
   * @param isAwaited whether a client waits for the next steps
   * @param rttMs the round trip to the nearest peer
   */
  afterStep(tookMs: number, { ms, idleMs, writes }: StepInterval, isAwaited: boolean, rttMs: number): void {
    const flushMs = this.#flushMs;
    if (ms > 0) this.#utilisation += Math.min(ms / AVERAGED_MS, 1 / 2) * (1 - idleMs / ms - this.#utilisation);
    this.#sinceWriteMs = writes > 0 ? 0 : this.#sinceWriteMs + ms;
    const relaxedMs = pauseAfter(tookMs, Math.min(flushMs, Math.max(RELAXED_MS, flushMs * RELAXED_SHARE)));
    const isWriter = this.#sinceWriteMs < WRITER_MS;
    const spareMs = Math.max(MIN_PAUSE_MS, SPARE_FACTOR * tookMs, isAwaited ? 0 : RTT_SHARE * rttMs);
    const shortest = isWriter ? Math.min(relaxedMs, spareMs) : relaxedMs;
    const fillsMs = writes === 0 || isAwaited ? 0 : (FULL_STEP_WRITES * Math.max(ms, 1)) / writes;
    const longest = Math.min(flushMs, Math.max(relaxedMs, fillsMs));
    const load = Math.min(1, Math.max(0, (this.#utilisation - SPARE_BELOW) / (BUSY_FROM - SPARE_BELOW)));
    this.pauseMs = shortest + load * (longest - shortest);
    this.relaxedMs = Math.max(this.pauseMs, relaxedMs);
    this.unawaitedMs = Math.max(this.relaxedMs, Math.min(longest, UNAWAITED_MS));
  }
}
