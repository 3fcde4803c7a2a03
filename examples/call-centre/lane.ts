/**
 * Replays the events of one region, in order, through one client with a limited number of unanswered writes.
 *
 * Invariant: a write is done when another region has it (`durable: 1`), or the disk, if all regions will be killed. After
 * a crash, the client learns from the region which writes it has, and repeats exactly the others.
 */
import { connect } from 'merganser/client';
import type { Database } from 'merganser/client';
import { Centre } from './centre.js';
import type { CallEvent } from './events.js';
import type { Region } from './record.js';

/** Maximum number of unanswered writes: enough for the longest round trip, without using much memory. */
export const IN_FLIGHT_MAX = 16_384;

interface Waiter {
  readonly below: number;
  readonly resolve: () => void;
}

export class Lane {
  readonly region: Region;
  /** Number of writes that are done. */
  done = 0;
  /** Number of unanswered writes. */
  inFlight = 0;
  readonly #db: Database;
  readonly #centre: Centre;
  readonly #failed: (error: Error) => void;
  #waiters: Waiter[] = [];

  private constructor(region: Region, db: Database, failed: (error: Error) => void) {
    this.region = region;
    this.#db = db;
    this.#failed = failed;
    this.#centre = new Centre(db, (written) => this.#track(written));
  }

  static async open(
    region: Region,
    urls: string[],
    durable: 1 | 'disk',
    failed: (error: Error) => void,
  ): Promise<Lane> {
    return new Lane(
      region,
      await connect(urls, { durable, timeout: Infinity, durableTimeout: Infinity, maxQueued: 4 * IN_FLIGHT_MAX }),
      failed,
    );
  }

  write(event: CallEvent, id?: number): void {
    this.#centre.write(event, id);
  }

  deliverAgain(event: CallEvent, id: number): void {
    this.#centre.countOnce(event, id);
  }

  /** From now on, additions to tops and quantiles wait for `flushSketches`. */
  deferSketches(): void {
    this.#centre.deferred = [];
  }

  async flushSketches(): Promise<void> {
    await this.waitUntilDone();
    for (const add of this.#centre.deferred?.splice(0) ?? []) {
      if (this.full) await this.waitForRoom();
      this.#track(add());
    }
    await this.waitUntilDone();
  }

  get full(): boolean {
    return this.inFlight >= IN_FLIGHT_MAX;
  }

  /** Resolves when another write can be sent. */
  waitForRoom(): Promise<void> {
    return this.#waitForFewer(IN_FLIGHT_MAX);
  }

  /** Resolves when every write is done. */
  waitUntilDone(): Promise<void> {
    return this.#waitForFewer(1);
  }

  async close(): Promise<void> {
    await this.#db.close();
  }

  #waitForFewer(below: number): Promise<void> {
    if (this.inFlight < below) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push({ below, resolve }));
  }

  #track(written: Promise<void>): void {
    this.inFlight += 1;
    void this.#awaitAnswer(written);
  }

  async #awaitAnswer(written: Promise<void>): Promise<void> {
    try {
      await written;
      this.done += 1;
    } catch (error) {
      this.#failed(error instanceof Error ? error : new Error(String(error)));
    }
    this.#noteAnswer();
  }

  #noteAnswer(): void {
    this.inFlight -= 1;
    if (this.#waiters.length === 0) return;
    const now: Waiter['resolve'][] = [];
    const later: Waiter[] = [];
    for (const waiter of this.#waiters) {
      if (this.inFlight < waiter.below) now.push(waiter.resolve);
      else later.push(waiter);
    }
    this.#waiters = later;
    for (const resolve of now) resolve();
  }
}
