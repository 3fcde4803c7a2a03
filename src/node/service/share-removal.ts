/**
 * Removes the shares of ended sessions: their parts of gauges and presences. Example: a client has added 3 to a gauge.
 * When its session ends, the gauge must fall by 3.
 *
 * Usually a share is removed at once. But a client can have a hundred thousand shares, and thousands of clients can end
 * at once. So time is divided into slices of a few milliseconds, each slice removes at most SLICE_QUOTA, and further
 * shares wait for the next slice.
 *
 * Removal can fail if the key was concurrently created as another type elsewhere; it is then retried until the conflict
 * is resolved. Each share is handled independently, and errors are never thrown, because no caller would handle them.
 */
import type { Share } from '../../store/data-type.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { NodeLog } from '../runtime/log.js';
import type { Timers } from '../runtime/timers.js';

/** The number of small shares that one slice removes. */
const SLICE_QUOTA = 1000;
/** A large share is removed in parts. Each part counts as this many small shares towards SLICE_QUOTA. */
const PART_COST = 250;
/** A failed removal counts as this many small shares, because it also creates an error and writes to the log. */
const FAILURE_COST = 10;
/** Time between two slices. */
const SLICE_INTERVAL_MS = 5;
/** The pause after a failed removal. */
const RETRY_MS = 60_000;

export class ShareRemoval {
  readonly #timers: Timers;
  readonly #log: NodeLog;
  readonly #internalErrors: InternalErrors;
  /** Shares that could not be removed, with a function that cancels the next attempt. */
  readonly #retries = new Map<Share, () => void>();
  /** The session of each share that it could restore. */
  readonly #sessions = new WeakMap<Share, string>();
  /** Shares for the next slices. */
  #waiting: [key: string, share: Share][] = [];
  /** The unused quota of the current slice. */
  #quotaLeft = 0;
  /** Cancels the timer that ends the current slice; undefined if no slice is running. */
  #cancelSliceTimer: (() => void) | undefined;

  constructor(timers: Timers, log: NodeLog, internalErrors: InternalErrors) {
    this.#timers = timers;
    this.#log = log;
    this.#internalErrors = internalErrors;
  }

  /** Removes the share of a key, now or as soon as possible. */
  remove(key: string, share: Share, session?: string): void {
    if (session !== undefined) this.#sessions.set(share, session);
    this.#waiting.push([key, share]);
    if (this.#cancelSliceTimer === undefined) this.#beginSlice();
    // If no earlier share waits, the present slice may have room for this one.
    else if (this.#waiting.length === 1) this.#continueSlice();
  }

  /** Removes the waiting shares of a session now, because they would otherwise take those that it restores along. */
  finish(session: string): void {
    for (const [key, share] of this.#waiting) if (this.#sessions.get(share) === session) this.#endWhole(key, share);
  }

  #endWhole(key: string, share: Share): void {
    try {
      while (!share.isEmpty) share.end();
    } catch (error) {
      this.#log.warn(
        { key, code: this.#internalErrors.report(error).code },
        'cannot remove the share of an ended session yet',
      );
    }
  }

  /** Like `remove`, for a client that has ended for good. */
  close(key: string, share: Share): void {
    let mustStay = false;
    this.#internalErrors.run(() => void (mustStay = share.close?.() === true));
    if (mustStay) this.removeLater(key, share);
    else this.remove(key, share);
  }

  #beginSlice(): void {
    this.#quotaLeft = SLICE_QUOTA;
    this.#cancelSliceTimer = this.#timers.after(SLICE_INTERVAL_MS, () => {
      this.#cancelSliceTimer = undefined;
      if (this.#waiting.length > 0) this.#beginSlice();
    });
    this.#continueSlice();
  }

  /** Removes waiting shares until the quota of the current slice is used up. */
  #continueSlice(): void {
    let count = 0;
    for (; count < this.#waiting.length && this.#quotaLeft > 0; count++)
      this.#tryToEnd(...(this.#waiting[count] as [string, Share]));
    this.#waiting = this.#waiting.slice(count);
  }

  /** Makes one attempt to remove a share, and charges it to the quota. Schedules a retry if the attempt fails. */
  #tryToEnd(key: string, share: Share): void {
    try {
      // `end` removes only a part of a large share. The rest goes to the end of the queue.
      if (!share.isEmpty || !this.#sessions.has(share)) share.end();
      this.#quotaLeft -= share.isEmpty ? 1 : PART_COST;
      if (!share.isEmpty) this.#waiting.push([key, share]);
    } catch (error) {
      this.#quotaLeft -= FAILURE_COST;
      const { code } = this.#internalErrors.report(error);
      this.#log.warn({ key, code }, 'cannot remove the share of an ended session yet');
      this.removeLater(key, share);
    }
  }

  /** Removes a share after RETRY_MS. */
  removeLater(key: string, share: Share): void {
    const retry = (): void => {
      this.#retries.delete(share);
      this.remove(key, share);
    };
    this.#retries.set(share, this.#timers.after(RETRY_MS, retry));
  }

  stop(): void {
    this.#cancelSliceTimer?.();
    this.#cancelSliceTimer = undefined;
    for (const cancel of this.#retries.values()) cancel();
  }
}
