/**
 * Gives up a request when its node hangs. A request may take any time while bytes move on its connection. Some requests
 * are also silent for long, because the node works or waits for other regions. The command then asks for a sign of life
 * on a second connection, and continues to wait as long as the node gives one.
 *
 * Time is counted in checks, so the time in which this process was suspended does not count.
 */
import type { Socket } from 'node:net';
import { MerganserError } from '../base/error.js';
import { MAX_TIMER_MS } from '../base/limits.js';
import { timeOf } from './duration.js';

export const DEFAULT_TIMEOUT = '5s';
/** The number of checks within the timeout. */
const CHECKS = 10;
/** After this many checks without a sign of life, the node is asked for one. */
const ASK_AFTER_CHECKS = 3;

/** How long a node may give no sign of life. `--timeout` sets the variable. Errors: BAD_ARGUMENT. */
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

export class SilenceLimit {
  readonly #url: URL;
  readonly #workMs: number;
  readonly #ask: (signal: AbortSignal) => Promise<unknown>;
  readonly #timeoutMs = timeoutMs();
  readonly #expired = new AbortController();
  readonly #ended = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #movedBytes = 0;
  /** The number of checks since bytes have moved, and since any sign of life. */
  #idleChecks = 0;
  #silentChecks = 0;
  #isAsking = false;

  /**
   * @param workMs how long the connection may be idle while the node gives signs of life; 0 if it answers at once
   * @param ask resolves once the node has answered another request
   */
  constructor(url: URL, workMs: number, ask: (signal: AbortSignal) => Promise<unknown>) {
    this.#url = url;
    this.#workMs = workMs;
    this.#ask = ask;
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
    // A paused socket waits for this process, for example for the reader of its output.
    if (movedBytes !== this.#movedBytes || socket.isPaused()) this.#idleChecks = this.#silentChecks = 0;
    this.#movedBytes = movedBytes;
    const idleMs = (++this.#idleChecks * this.#timeoutMs) / CHECKS;
    if (++this.#silentChecks >= CHECKS) this.#expire(this.#timeoutMs);
    else if (idleMs >= Math.max(this.#workMs, this.#timeoutMs)) this.#expire(idleMs);
    else if (this.#silentChecks >= ASK_AFTER_CHECKS && this.#workMs > this.#timeoutMs) void this.#askForSignOfLife();
  }

  #expire(ms: number): void {
    this.#expired.abort(new NoAnswer(this.#url.origin, ms));
  }

  async #askForSignOfLife(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    try {
      await this.#ask(this.#ended.signal);
      this.#silentChecks = 0;
    } catch {
      // The next check asks again.
    }
    this.#isAsking = false;
  }
}
