/** An SDK client of a chaos run with partitions. It repeats its writes after faults, and has gauges and presences. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient, type Database } from '../../src/client/index.js';

const KEYS = 12;
const PAUSE_MS = 200;

export class PartitionSessionClient {
  readonly #db: Database;
  /** The increments of each key, including one that is under way. */
  readonly #counts: number[] = Array.from({ length: KEYS }, () => 0);
  #failure: string | undefined;

  constructor(urls: readonly string[]) {
    this.#db = createClient(urls, { exactlyOnce: true, timeout: Number.POSITIVE_INFINITY });
  }

  /** Writes until `stop` is aborted. */
  start(stop: AbortSignal): void {
    for (const key of this.#counts.keys())
      this.#write(key, stop).catch((error: unknown) => (this.#failure ??= `an SDK write has failed: ${String(error)}`));
  }

  /** @param read returns the number at an address, for each node */
  async findWrongKey(read: (path: string) => Promise<unknown[]>): Promise<string | undefined> {
    for (const [key, count] of this.#counts.entries()) {
      const expected = {
        [`counters/sum${key}`]: count,
        [`gauges/gauge${key}`]: count,
        [`presences/room${key}?count`]: 1,
      };
      for (const [path, value] of Object.entries(expected)) {
        const values = await read(path);
        if (values.some((one) => one !== value))
          return this.#failure ?? `${path} is ${JSON.stringify(values)}, not ${value}`;
      }
    }
    return this.#failure;
  }

  close(): Promise<void> {
    return this.#db.close();
  }

  async #write(key: number, stop: AbortSignal): Promise<void> {
    const db = this.#db;
    await db.presence(`room${key}`).join('ann', {});
    while (!stop.aborted) {
      this.#counts[key]!++;
      await Promise.all([db.counter(`sum${key}`).increment(), db.gauge(`gauge${key}`).add(1), sleep(PAUSE_MS)]);
    }
  }
}
