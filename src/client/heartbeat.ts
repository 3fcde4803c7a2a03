/**
 * Detects dead connections. If the node has sent nothing for the heartbeat interval, or for one second while calls
 * wait, the client sends a ping. If nothing arrives within half the interval after that, the client abandons the
 * connection. Example: with an interval of 10 s, an idle client sends a ping after 10 s of silence, and abandons the
 * connection 5 s later.
 *
 * A large answer arrives as one message, and the connection is silent until it is complete. A healthy connection can
 * thus look dead. So each abandoned connection doubles the ping timeout of the next one, until a connection has
 * worked for a whole interval, or has answered everything. A suspension of the process explains a silence too.
 */
/** The silence after which a client with waiting calls sends a ping. Also the tolerance for a late timer. */
const BUSY_MS = 1_000;
const CHECKS_PER_INTERVAL = 5;
/** The longest time between two checks. */
const MAX_PAUSE_MS = 500;
/** The upper limit of `#timeoutFactor`. */
const MAX_FACTOR = 32;

export interface HeartbeatEvents {
  /** Sends a ping to the node. */
  ping(): void;
  /** The connection has been silent for so long that it must be abandoned. */
  silent(ms: number): void;
  /** Whether calls wait for answers. */
  isBusy(): boolean;
  /** Number of bytes that wait to be sent. */
  buffered(): number;
}

export class Heartbeat {
  readonly #intervalMs: number;
  /** The time between two checks. */
  readonly #pauseMs: number;
  readonly #events: HeartbeatEvents;
  #timer: ReturnType<typeof setInterval> | undefined;
  /** When the current silence began. Like all times here, it is a value of `performance.now()`. */
  #receivedAt = 0;
  /** When the unanswered ping was sent; undefined if there is none. */
  #pingedAt: number | undefined;
  #wasExcused = false;
  #checkedAt = 0;
  /** The unsent bytes at the last check. */
  #buffered = 0;
  /** Multiplies the ping timeout. It doubles with each abandoned connection, and a lasting one resets it to 1. */
  #timeoutFactor = 1;

  /** @param intervalMs Infinity disables the heartbeat */
  constructor(intervalMs: number, events: HeartbeatEvents) {
    this.#intervalMs = intervalMs;
    this.#pauseMs = Math.min(intervalMs / CHECKS_PER_INTERVAL, MAX_PAUSE_MS);
    this.#events = events;
  }

  /** Call it when a connection is open. The client's handshake counts as the first ping, as it needs an answer. */
  start(): void {
    this.stop();
    if (this.#intervalMs === Number.POSITIVE_INFINITY) return;
    const startedAt = performance.now();
    this.#wasExcused = false;
    this.#checkedAt = this.#receivedAt = this.#pingedAt = startedAt;
    this.#timer = setInterval(() => this.#check(startedAt), this.#pauseMs);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Call it for every message from the node. */
  noteReceived(): void {
    this.#receivedAt = performance.now();
  }

  /** Call it when no answer is outstanding. */
  noteIdle(): void {
    this.#timeoutFactor = 1;
  }

  /** Runs every `#pauseMs`. Sends a ping after a long silence, or reports the timeout of the ping in flight. */
  #check(startedAt: number): void {
    const now = performance.now();
    const buffered = this.#events.buffered();
    // If this check is very late, the process was suspended or busy, and an answer may not have been read yet. That
    // excuses a ping only once, because in a hidden tab all timers are late.
    const isLate = now - this.#checkedAt > 2 * this.#pauseMs + BUSY_MS;
    if (isLate && this.#pingedAt !== undefined && this.#receivedAt <= this.#pingedAt && !this.#wasExcused)
      [this.#pingedAt, this.#wasExcused] = [now, true];
    // If the send buffer has shrunk, the node is still reading from the connection.
    if (buffered < this.#buffered) this.#receivedAt = now;
    this.#checkedAt = now;
    this.#buffered = buffered;
    // Any message after the ping counts as its answer.
    if (this.#receivedAt > (this.#pingedAt ?? 0)) this.#pingedAt = undefined;
    // Early messages, such as the answer to the handshake, keep the factor, because the large answer may follow them.
    if (isLate || this.#receivedAt - startedAt > this.#intervalMs) this.#timeoutFactor = 1;
    const silentMs = now - this.#receivedAt;
    if (this.#pingedAt === undefined) {
      const pingAfterMs = this.#events.isBusy() ? Math.min(BUSY_MS, this.#intervalMs) : this.#intervalMs;
      if (silentMs < pingAfterMs) return;
      [this.#pingedAt, this.#wasExcused] = [now, false];
      this.#events.ping();
    } else if (now - this.#pingedAt >= (this.#timeoutFactor * this.#intervalMs) / 2) {
      this.#timeoutFactor = Math.min(2 * this.#timeoutFactor, MAX_FACTOR);
      this.stop();
      this.#events.silent(Math.round(silentMs));
    }
  }
}
