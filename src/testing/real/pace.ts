/**
 * The pace of clients that write in a loop while a test restarts servers. They write without a pause at the moments that
 * put writes at risk. Otherwise they pause briefly, and leave the processor to the processes that the test waits for.
 */
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MS = 10;

export class Pace {
  #isFullSpeed = false;

  /** A client awaits this between its writes. */
  async pause(): Promise<void> {
    if (!this.#isFullSpeed) await sleep(PAUSE_MS);
  }

  /** Omits the pauses until the work has ended. */
  async atFullSpeed(work: () => Promise<void>): Promise<void> {
    this.#isFullSpeed = true;
    try {
      await work();
    } finally {
      this.#isFullSpeed = false;
    }
  }
}
