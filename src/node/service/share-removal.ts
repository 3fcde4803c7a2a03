/**
 * Removes the shares of ended sessions: their parts of gauges and presences. Example: a client has added 3 to a gauge.
 * When its session ends, the gauge must fall by 3.
 *
 * Usually a share is removed at once. But a client can have a hundred thousand shares, and thousands of clients can end
 * at once. So only QUOTA shares are removed at once, and further ones in the background, which renews the quota.
 *
 * Removal can fail if the key was concurrently created as another type elsewhere; it is then retried until the conflict
 * is resolved. Each share is handled independently, and errors are never thrown, because no caller would handle them.
 */
import type { HasTime } from '../../base/steps.js';
import type { Share } from '../../store/data-types/data-type.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { NodeLog } from '../runtime/log.js';
import type { Timers } from '../runtime/timers.js';

/** The number of small shares that are removed at once. */
const QUOTA = 1000;
/** A large share is removed in parts. Each part counts as this many small shares towards QUOTA. */
const PART_COST = 250;
/** A failed removal counts as this many small shares, because it also creates an error and writes to the log. */
const FAILURE_COST = 10;
/** The pause after a failed removal. */
const RETRY_MS = 60_000;

export class ShareRemoval implements BackgroundTask {
  readonly #timers: Timers;
  readonly #log: NodeLog;
  readonly #internalErrors: InternalErrors;
  /** Shares that could not be removed, with a function that cancels the next attempt. */
  readonly #retries = new Map<Share, () => void>();
  /** The session of each share that it could restore. */
  readonly #sessions = new WeakMap<Share, string>();
  /** The keys of the shares that wait, oldest first. */
  readonly #waiting = new Map<Share, string>();
  #quotaLeft = QUOTA;

  constructor(timers: Timers, log: NodeLog, internalErrors: InternalErrors) {
    this.#timers = timers;
    this.#log = log;
    this.#internalErrors = internalErrors;
  }

  /** Removes the share of a key, now or as soon as possible. */
  remove(key: string, share: Share, session?: string): void {
    if (session !== undefined) this.#sessions.set(share, session);
    if (this.#waiting.size === 0 && this.#quotaLeft > 0) this.#tryToEnd(key, share);
    else this.#waiting.set(share, key);
    background.add(this);
  }

  run(hasTime: HasTime): boolean {
    for (const [share, key] of this.#waiting) {
      this.#waiting.delete(share);
      this.#tryToEnd(key, share);
      if (!hasTime()) return true;
    }
    this.#quotaLeft = QUOTA;
    return false;
  }

  /** Clients can end faster than their shares are removed. */
  isOutrun(): boolean {
    return true;
  }

  /** Removes the waiting shares of a session now, because they would otherwise take those that it restores along. */
  finish(session: string): void {
    for (const [share, key] of this.#waiting) if (this.#sessions.get(share) === session) this.#endWhole(key, share);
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

  /** Makes one attempt to remove a share, and charges it to the quota. Schedules a retry if the attempt fails. */
  #tryToEnd(key: string, share: Share): void {
    try {
      // `end` removes only a part of a large share. The rest goes to the end of the queue.
      if (!share.isEmpty || !this.#sessions.has(share)) share.end();
      this.#quotaLeft -= share.isEmpty ? 1 : PART_COST;
      if (!share.isEmpty) this.#waiting.set(share, key);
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
    background.delete(this);
    for (const cancel of this.#retries.values()) cancel();
  }
}
