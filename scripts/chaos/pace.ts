/**
 * Throttles clients that write in a loop while a test restarts servers. Normally the clients sleep between writes, to
 * leave CPU time for the servers. The test wraps the moments at which writes could be lost in `atFullSpeed`.
 */
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MS = 10;

export class Pace {
  #isFullSpeed = false;

  /** A client awaits this between its writes. */
  async pause(): Promise<void> {
    if (!this.#isFullSpeed) await sleep(PAUSE_MS);
  }

  /** Runs `work`, and makes `pause` return immediately in the meantime. */
  async atFullSpeed(work: () => Promise<void>): Promise<void> {
    this.#isFullSpeed = true;
    try {
      await work();
    } finally {
      this.#isFullSpeed = false;
    }
  }
}
