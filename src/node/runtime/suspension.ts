/**
 * Detects that this process did not run for seconds: it was stopped, its machine slept, or its event loop hung.
 * Clients may then have moved to other nodes and repeated their writes there. Before this node executes their waiting
 * requests or continues their paused writes, it therefore checks that they are still connected
 * (`ClientConnection.requirePong`).
 *
 * The detector uses the wall clock, because that also runs while the machine sleeps. Setting the clock forward looks
 * like a suspension, which is harmless.
 */
const CHECK_MS = 500;
/** A gap this long between checks is a suspension. It is below the client's failover timeout (client/heartbeat.ts). */
const SUSPENDED_MS = 3000;

export class SuspensionDetector {
  readonly #onResume: () => void;
  readonly #timer: NodeJS.Timeout;
  #ranAt = Date.now();

  /** @param onResume called when the process runs again */
  constructor(onResume: () => void) {
    this.#onResume = onResume;
    this.#timer = setInterval(() => this.check(), CHECK_MS).unref();
  }

  /**
   * Calls `onResume` if the process was suspended since the last check. Also call this before executing or continuing a
   * request, because after a suspension a request can run before the timer fires.
   */
  check(): void {
    const now = Date.now();
    const isResumed = now - this.#ranAt >= SUSPENDED_MS;
    this.#ranAt = now;
    if (isResumed) this.#onResume();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
