/**
 * Writes the changes of a bucket to its backing store in the background. Clients usually do not wait for the upload
 * (write-behind). If they must, as in a write-through bucket, the caller uses `uploadAndWait`.
 *
 * The queue holds only keys. After a restart, it is filled again from the records of the changes that the store lacks
 * (records.ts). A queue runs one write of a key at a time, always of its present version. It does not coordinate with
 * other nodes, or with writes that bypass the queue. A key that changes during its write goes to the end of the queue.
 * A failed write is retried with exponential backoff.
 *
 * Each unwritten key has an entry in `#entries`, and is in one of four states:
 *
 *   state       kept in      next
 *   due         `#due`       in flight, once fewer than MAX_RUNNING writes are running
 *   in flight   `#attempt`   after a success: removed, or due if the key has changed again. After a failure: paused
 *   paused      `#retries`   due, when its timer fires, or through `retry`, `uploadAndWait` or `hasten`
 *   held        `#held`      due, through `resume`, `add` or `uploadAndWait`
 */
import { setMaxListeners } from 'node:events';
import { MerganserError } from '../../base/error.js';
import { toBackingError } from '../backing/failure.js';
import type { QueueStatus } from '../status.js';
import { backoff } from '../../base/backoff.js';

/** The most writes in flight: 640 a second, if the store is 100 ms away. */
const MAX_RUNNING = 64;
/**
 * The delay before a new key is written. The client is still waiting for another node or the disk to confirm its
 * change, and preparing the upload at once would delay that answer by milliseconds.
 */
const START_DELAY_MS = 10;
/** The pause before a retry doubles with each failure, from FIRST_PAUSE_MS up to MAX_PAUSE_MS. */
const FIRST_PAUSE_MS = 1_000;
const MAX_PAUSE_MS = 60_000;
/** The shortest time between two failure reports. Without this limit, an outage would cause a report for every key. */
const REPORT_MS = 1_000;

interface Entry {
  /** When the oldest unwritten change of the key was made, in milliseconds since 1970. */
  unwrittenSince: number;
  /** For `track`: all changes of the key that were added before this `#round` are written. */
  round: number;
  /** The number of consecutive failed attempts. */
  failures: number;
  /** Whether a failure of the key was reported. */
  isReported: boolean;
  /** Set if the key has changed again since the last attempt began: the time of the first such change. */
  changedAgainAt: number | undefined;
  /** The callers of `uploadAndWait`, oldest first. */
  readonly waiters: ((error: MerganserError | undefined) => void)[];
}

/** The view of a queue for status reports. */
export type QueueState = Pick<UploadQueue, 'waiting' | 'status' | 'problems' | 'track'>;

/** After 'unfinished', the key stays in the queue, and waits for `resume`. */
type Write = (key: string, signal: AbortSignal) => Promise<'unfinished' | void>;

export class UploadQueue {
  readonly #write: Write;
  readonly #held = new Set<string>();
  readonly #report: (key: string, error: MerganserError) => void;
  readonly #entries = new Map<string, Entry>();
  /** Keys that are ready to be written, oldest first. The other keys are being written, or pause after a failure. */
  readonly #due = new Set<string>();
  /**
   * Yields the oldest key of `#due`. The iterator is reused, because a new one would have to skip the holes that
   * deleted keys leave in the set. It also sees keys that are added later, provided that it is never advanced on an
   * empty set.
   */
  readonly #dueKeys = this.#due.values();
  /** The keys of `#due` that were passed to `prioritise`. */
  readonly #urgent = new Set<string>();
  /** Whether the last write took its key from `#urgent`. Urgent and other keys alternate. */
  #wasUrgent = false;
  /** The timers of the keys that pause after a failure. */
  readonly #retries = new Map<string, NodeJS.Timeout>();
  /** The timer after which new keys are written. */
  #startTimer: NodeJS.Timeout | undefined;
  readonly #stopped = new AbortController();
  /** The longest time between two attempts. */
  #maxPauseMs = MAX_PAUSE_MS;
  #running = 0;
  /** Incremented by each call of `track`, to tell the changes before that call from later ones. */
  #round = 0;
  /** Why the last attempt of each failing key has failed, in the order of their first failures. */
  readonly #problems = new Map<string, string>();
  #reportedAt = Number.NEGATIVE_INFINITY;

  /**
   * @param write writes the present version of a key, if the store lacks it
   * @param report called once for each failing key, but at most every REPORT_MS. A key that is skipped for this reason
   *   is reported at a later failure
   */
  constructor(write: Write, report: (key: string, error: MerganserError) => void) {
    this.#write = write;
    this.#report = report;
    // All writes in flight share this signal, so turn off the warning of Node.js about many listeners (0: no limit).
    setMaxListeners(0, this.#stopped.signal);
  }

  /** The number of keys that are not written yet. */
  get waiting(): number {
    return this.#entries.size;
  }

  /** The keys whose last attempt has failed, with the cause, in the order of their first failures. */
  get problems(): ReadonlyMap<string, string> {
    return this.#problems;
  }

  get status(): QueueStatus {
    let oldest: number | undefined;
    for (const { unwrittenSince } of this.#entries.values())
      oldest = Math.min(oldest ?? unwrittenSince, unwrittenSince);
    const [failedKey, problem] = this.#problems.entries().next().value ?? [];
    return { waiting: this.#entries.size, oldest, failedKey, problem };
  }

  /**
   * Adds a key that has changed. A key that is queued already keeps its place.
   * @param changedAt the time of the change, in milliseconds since 1970
   */
  add(key: string, changedAt: number): void {
    const entry = this.#entries.get(key);
    if (entry !== undefined) {
      entry.changedAgainAt ??= changedAt;
      if (this.#held.has(key)) this.#retryNow(key);
      return;
    }
    if (this.#stopped.signal.aborted) return;
    this.#entries.set(key, {
      unwrittenSince: changedAt,
      round: this.#round,
      failures: 0,
      isReported: false,
      changedAgainAt: undefined,
      waiters: [],
    });
    this.#due.add(key);
    this.#startTimer ??= setTimeout(() => this.#startDueWrites(), START_DELAY_MS);
  }

  /**
   * Returns a function that tells whether all changes queued before this call are written. It ignores later changes.
   */
  track(): () => boolean {
    const tracked = this.#round++;
    return () => {
      for (const { round } of this.#entries.values()) if (round <= tracked) return false;
      return true;
    };
  }

  /** Writes a waiting key before the others. The other keys still get every second write. */
  prioritise(key: string): void {
    if (this.#due.has(key)) this.#urgent.add(key);
  }

  /** Makes another attempt for an unfinished key. */
  resume(key: string): void {
    const entry = this.#entries.get(key);
    if (entry !== undefined) this.add(key, entry.unwrittenSince);
  }

  /** Resets the backoff of a key, because its next attempt has other work to do. */
  retry(key: string): void {
    const entry = this.#entries.get(key);
    if (entry !== undefined) entry.failures = 0;
    this.#retryNow(key);
  }

  get firstKey(): string | undefined {
    return this.#entries.keys().next().value;
  }

  /** When the change that has waited longest was made, in milliseconds since 1970. */
  get firstSince(): number | undefined {
    return this.#entries.values().next().value?.unwrittenSince;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  /**
   * Resolves once the store has the present version of a key, or a later one. If the key pauses after a failure, it is
   * tried again at once. Rejects if the next attempt fails, and resolves early if it is unfinished.
   */
  async uploadAndWait(key: string): Promise<void> {
    if (this.#stopped.signal.aborted) throw stopping();
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    const attempt = new Promise<MerganserError | undefined>((resolve) => entry.waiters.push(resolve));
    this.#retryNow(key);
    this.#startDueWrites();
    const error = await attempt;
    if (error !== undefined) throw error.withNewStack();
  }

  /** Retries failed writes at once, and then every second, because the node is about to stop. */
  hasten(): void {
    this.#maxPauseMs = FIRST_PAUSE_MS;
    for (const key of this.#retries.keys()) this.#retryNow(key);
  }

  /** Ends the pause of a key whose write has failed. */
  #retryNow(key: string): void {
    clearTimeout(this.#retries.get(key));
    if (!this.#retries.delete(key) && !this.#held.delete(key)) return;
    this.#due.add(key);
    this.#startDueWrites();
  }

  /** Starts no further writes, and aborts the writes in flight. They are retried after the node restarts. */
  stop(): void {
    this.#stopped.abort(stopping());
    for (const timer of this.#retries.values()) clearTimeout(timer);
  }

  /** Starts writes of due keys, up to MAX_RUNNING. Each write calls this method again when it ends. */
  #startDueWrites(): void {
    clearTimeout(this.#startTimer);
    this.#startTimer = undefined;
    while (this.#running < MAX_RUNNING && this.#due.size > 0) {
      const isUrgent = !this.#wasUrgent && this.#urgent.size > 0;
      this.#wasUrgent = isUrgent;
      const keys = isUrgent ? this.#urgent.values() : this.#dueKeys;
      const key = keys.next().value as string;
      this.#urgent.delete(key);
      this.#due.delete(key);
      this.#running++;
      void this.#attempt(key, this.#entries.get(key) as Entry).finally(() => {
        this.#running--;
        this.#startDueWrites();
      });
    }
  }

  /** Writes a key once, moves it to its next state, and passes the outcome to its waiters. */
  async #attempt(key: string, entry: Entry): Promise<void> {
    const { signal } = this.#stopped;
    const waitersAtStart = entry.waiters.length;
    const roundAtStart = this.#round;
    entry.changedAgainAt = undefined;
    try {
      signal.throwIfAborted();
      if ((await this.#write(key, signal)) === 'unfinished') {
        this.#problems.delete(key);
        entry.failures = 0;
        (this.#entries.get(key)?.changedAgainAt === undefined ? this.#held : this.#due).add(key);
        for (const resolve of entry.waiters.splice(0)) resolve(undefined);
        return;
      }
      // All changes from before this attempt are written now.
      entry.round = roundAtStart;
      this.#noteSuccess(key, entry, waitersAtStart);
    } catch (error) {
      const failure = toBackingError(error);
      if (!signal.aborted) {
        this.#retryLater(key, entry);
        this.#noteFailure(key, entry, failure);
      }
      for (const resolve of entry.waiters.splice(0)) resolve(failure);
    }
  }

  /** Removes a key that was written, or queues it again if it has changed during the write. */
  #noteSuccess(key: string, entry: Entry, waitersAtStart: number): void {
    const { changedAgainAt, waiters } = entry;
    this.#problems.delete(key);
    // If the key has changed, callers that arrived during the write may need the new version, so they keep waiting.
    const satisfiedCount = changedAgainAt === undefined ? waiters.length : waitersAtStart;
    for (const resolve of waiters.splice(0, satisfiedCount)) resolve(undefined);
    if (changedAgainAt === undefined) {
      this.#entries.delete(key);
      return;
    }
    entry.unwrittenSince = changedAgainAt;
    entry.failures = 0;
    this.#due.add(key);
  }

  #noteFailure(key: string, entry: Entry, failure: MerganserError): void {
    this.#problems.set(key, failure.message);
    if (entry.isReported || performance.now() - this.#reportedAt < REPORT_MS) return;
    entry.isReported = true;
    this.#reportedAt = performance.now();
    this.#report(key, failure);
  }

  #retryLater(key: string, entry: Entry): void {
    const pause = backoff(entry.failures, FIRST_PAUSE_MS, this.#maxPauseMs);
    entry.failures++;
    const jitter = 0.5 + Math.random() / 2;
    const timer = setTimeout(() => this.#retryNow(key), pause * jitter);
    timer.unref();
    this.#retries.set(key, timer);
  }
}

function stopping(): MerganserError {
  return new MerganserError('SHUTTING_DOWN', 'the node is stopping');
}
