/**
 * Heartbeats: they keep a quiet link alive, measure the round-trip time and the difference of the clocks, and carry the
 * sender's progress and memory use. replicator.ts polls `silentMs`, and closes a link that has been silent for too
 * long.
 *
 * Each heartbeat echoes the send time of the last one received. Example: this node sends a heartbeat at 1000. The peer
 * holds it for 300 ms, and then sends its own with `echo` 1000 and `heldMs` 300. If that arrives at 1340, the round
 * trip took 40 ms.
 */
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { PerLink } from '../per-link.js';
import type { Progress } from '../replication/progress.js';
import { type Heartbeat, type MemoryReport, type Report, writeHeartbeat } from '../wire/heartbeat-message.js';

/** The longest announced pause that does not count as silence. */
const MAX_BUSY_MS = 30_000;

interface HeartbeatState {
  /** The end of the peer's last announced pause. */
  busyUntil: number;
  /** When the last message of any kind arrived. */
  receivedAt: number;
  /** When this node sent its last heartbeat. */
  sentAt: number;
  /** Whether the last heartbeat reported that this node is short of memory. */
  reportedFull: boolean;
  /** The peer's last heartbeat, and when it arrived. */
  last: { readonly beat: Heartbeat; readonly at: number } | undefined;
  /** The last measured round-trip time. */
  rttMs: number;
  /** How far the peer's clock is certainly ahead of this node's; negative if it is behind. */
  clockAheadMs: number;
}

interface HeartbeatOptions {
  readonly heartbeatMs: number;
  /** Milliseconds since 1970. */
  readonly wall: () => number;
}

export class Heartbeats {
  readonly #links: Links;
  /** Computes the replication lag for `status` from the reports in heartbeats. */
  readonly #progress: Progress;
  readonly #heartbeatMs: number;
  readonly #wall: () => number;
  readonly #states = new PerLink<HeartbeatState>(() => ({
    busyUntil: 0,
    receivedAt: 0,
    sentAt: Number.NEGATIVE_INFINITY,
    reportedFull: false,
    last: undefined,
    rttMs: 0,
    clockAheadMs: 0,
  }));

  constructor(links: Links, progress: Progress, { heartbeatMs, wall }: HeartbeatOptions) {
    this.#links = links;
    this.#progress = progress;
    this.#heartbeatMs = heartbeatMs;
    this.#wall = wall;
  }

  /** Records that a link was opened, or that a message arrived on it. */
  noteReceived(link: Link, now: number): void {
    this.#states.of(link).receivedAt = now;
  }

  silentMs(link: Link, now: number): number {
    const { receivedAt, busyUntil } = this.#states.of(link);
    return now - Math.max(receivedAt, busyUntil);
  }

  noteBusy(link: Link, isBusy: boolean, now: number): void {
    const state = this.#states.of(link);
    state.busyUntil = isBusy ? now + MAX_BUSY_MS : Math.min(state.busyUntil, now);
  }

  /** Does not count a stall, in which this process was blocked and read no messages, as silence of the peers. */
  excludeStall(stallMs: number, now: number): void {
    for (const link of this.#links.all()) {
      const state = this.#states.of(link);
      state.receivedAt = Math.min(now, state.receivedAt + stallMs);
    }
  }

  /** Processes a peer's heartbeat: updates the round-trip time, the clock difference and the peer's progress. */
  receive(link: Link, beat: Heartbeat, now: number): void {
    const state = this.#states.of(link);
    state.last = { beat, at: now };
    link.admittedMember.memoryShare = beat.report.memory.share;
    link.admittedMember.refusesFrames &&= beat.report.memory.isFull;
    // `echo` is the send time of the last heartbeat that the peer has received from this node; 0 if there was none.
    const isAnswer = beat.echo > 0;
    if (isAnswer) {
      link.admittedMember.echoedAt = Math.min(beat.echo, now);
      // Subtract `heldMs`, the time that passed at the peer between receiving that heartbeat and sending this one.
      state.rttMs = Math.max(0, Math.floor(now) - beat.echo - beat.heldMs);
      link.leastRttMs = Math.min(link.leastRttMs, state.rttMs);
      state.clockAheadMs = clockDifference(beat.report.wall - this.#wall(), state.rttMs);
    }
    // Date the report back by half a round trip, to estimate when the peer sent it.
    this.#progress.noteReport(link.admittedMember, beat.report, now - state.rttMs / 2);
  }

  /** Sends a heartbeat if one is due, or if this node has run short of memory or has free memory again. */
  tick(link: Link, memory: MemoryReport, now: number): void {
    const state = this.#states.of(link);
    const isDue = now - state.sentAt >= this.#heartbeatMs || memory.isFull !== state.reportedFull;
    if (!isDue) return;
    state.sentAt = now;
    state.reportedFull = memory.isFull;
    const { last } = state;
    // The report has this node's last write, wall clock and memory use, and the number of keys that the peer lacks.
    const report = this.#progress.takeReading(link.admittedMember, memory, now);
    const echo = last === undefined ? { echo: 0, heldMs: 0 } : { echo: last.beat.sentAt, heldMs: now - last.at };
    this.#links.send(link, writeHeartbeat({ sentAt: now, ...echo, report }));
  }

  rttMs(link: Link): number {
    return this.#states.of(link).rttMs;
  }

  clockAheadMs(link: Link): number {
    return this.#states.of(link).clockAheadMs;
  }

  /** The report in the peer's last heartbeat. */
  lastReport(link: Link): Report | undefined {
    return this.#states.of(link).last?.beat.report;
  }
}

/**
 * How far the clock of a peer is certainly ahead of the local one; negative if it is certainly behind. The peer's
 * reading has aged by up to `rttMs` in transit, so the true value lies between `difference` and `difference + rttMs`.
 * The result is the value in that range that is nearest to 0. Example with an `rttMs` of 40: a difference of 10 gives
 * 10, one of −30 gives 0, and one of −100 gives −60.
 * @param difference the time in the peer's heartbeat, minus the local time at its arrival
 */
function clockDifference(difference: number, rttMs: number): number {
  return difference > 0 ? difference : Math.min(0, difference + rttMs);
}
