/**
 * Aborts a request when its node hangs, but not when the node is merely slow.
 *
 * A request may take any time while bytes move on its connection. The connection may also be idle for long, while the
 * node works or waits for other regions. For such requests (`workMs`), the command sends liveness probes on a second
 * connection. A *sign of life* is either traffic or an answered probe. The request is aborted if there is no sign of
 * life for `--timeout`, or no traffic for the longer of `workMs` and `--timeout`.
 *
 * Time is measured by counting periodic checks, so the time during which this process was suspended does not count.
 */
import type { Socket } from 'node:net';
import { MerganserError } from '../base/error.js';
import { MAX_TIMER_MS } from '../base/limits.js';
import { timeOf } from './duration.js';

export const DEFAULT_TIMEOUT = '5s';
/** The number of checks within the timeout. */
const CHECKS = 10;
/** After this many checks without a sign of life, a probe is sent. */
const PROBE_AFTER_CHECKS = 3;

/**
 * How long a node may give no sign of life. main.ts copies `--timeout` to MERGANSER_TIMEOUT; 0 means no limit. Errors:
 * BAD_ARGUMENT.
 */
export function timeoutMs(): number {
  const ms = timeOf('--timeout', process.env.MERGANSER_TIMEOUT ?? DEFAULT_TIMEOUT);
  return ms === 0 ? MAX_TIMER_MS : Math.min(Math.ceil(ms), MAX_TIMER_MS);
}

export class NoAnswer extends MerganserError {
  constructor(address: string, ms: number) {
    const remedy = 'it may hang or be overloaded, and may still carry out the request. --timeout sets the time to wait';
    super('CONNECT_FAILED', `${address} did not answer within ${Math.round(ms)} ms; ${remedy}`);
  }
}

/** The watchdog of one request. Pass `signal` to the request, and call `watch` once the request has a socket. */
export class RequestWatchdog {
  readonly #url: URL;
  readonly #workMs: number;
  readonly #sendProbe: (signal: AbortSignal) => Promise<unknown>;
  readonly #timeoutMs = timeoutMs();
  readonly #expired = new AbortController();
  /** Aborted by `end`, to cancel a probe that is in flight. */
  readonly #ended = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  /** The bytes read and written on the socket, as of the last check. */
  #movedBytes = 0;
  /** The number of checks since the last traffic on the socket. */
  #idleChecks = 0;
  /** The number of checks since the last sign of life. */
  #silentChecks = 0;
  #isProbing = false;

  /**
   * @param workMs how long the connection may be idle while the node gives signs of life; 0 if it answers at once
   * @param sendProbe sends a liveness probe, and resolves once the node has answered it
   */
  constructor(url: URL, workMs: number, sendProbe: (signal: AbortSignal) => Promise<unknown>) {
    this.#url = url;
    this.#workMs = workMs;
    this.#sendProbe = sendProbe;
  }

  /** Aborts with `NoAnswer`. */
  get signal(): AbortSignal {
    return this.#expired.signal;
  }

  /** Watches the connection of the request until it closes, or until `end`. */
  watch(socket: Socket): void {
    this.#timer = setInterval(() => this.#check(socket), this.#timeoutMs / CHECKS).unref();
    socket.once('close', () => this.end());
  }

  end(): void {
    clearInterval(this.#timer);
    this.#ended.abort();
  }

  #check(socket: Socket): void {
    const movedBytes = socket.bytesRead + socket.bytesWritten;
    // A paused socket counts as active: the backpressure comes from this process, for example from a slow stdout.
    if (movedBytes !== this.#movedBytes || socket.isPaused()) this.#idleChecks = this.#silentChecks = 0;
    this.#movedBytes = movedBytes;
    this.#idleChecks++;
    this.#silentChecks++;
    const mayTakeLong = this.#workMs > this.#timeoutMs;
    const idleMs = (this.#idleChecks * this.#timeoutMs) / CHECKS;
    if (this.#silentChecks >= CHECKS) this.#expire(this.#timeoutMs);
    else if (idleMs >= Math.max(this.#workMs, this.#timeoutMs)) this.#expire(idleMs);
    else if (this.#silentChecks >= PROBE_AFTER_CHECKS && mayTakeLong) void this.#probe();
  }

  #expire(ms: number): void {
    this.#expired.abort(new NoAnswer(this.#url.origin, ms));
  }

  async #probe(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    try {
      await this.#sendProbe(this.#ended.signal);
      this.#silentChecks = 0;
    } catch {
      // The next check retries the probe.
    }
    this.#isProbing = false;
  }
}
