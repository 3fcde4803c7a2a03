/**
 * Decides when a write is tried again after INSUFFICIENT_RIGHTS. That error is often transient: another node must first
 * hand over rights to a bounded counter, or a document.
 */
import { performance } from '../runtime/real-time.js';
import type { Timers } from '../runtime/timers.js';
import { MerganserError } from '../../base/error.js';
import { isFinalRefusal, STILL_EXHAUSTED } from '../../base/rights-refusal.js';

/** How long a write waits for rights by default. */
export const RIGHTS_MS = 2_000;
const PAUSE_MS = 10;
/** Even a futile write is tried after this time, because its id or its conditions may decide it meanwhile. */
const MAX_FUTILE_MS = 800;

export class RightsRetry {
  /** Whether the next attempt is the last one. */
  isLast = false;
  #hasCaughtUp = false;
  readonly #deadline: number;
  readonly #waitsForMembers: boolean;

  /** @param waitsForMembers whether to retry even while the owner of the rights is down */
  constructor(timeoutMs: number = RIGHTS_MS, waitsForMembers = false) {
    this.#waitsForMembers = waitsForMembers;
    this.#deadline = performance.now() + timeoutMs;
  }

  /**
   * For `failFast`, before `pauseAfter`. If only a write of another member can mend the refusal, returns once how long
   * to wait for the members' writes. After that, an exhausted counter is final.
   */
  catchUpAfter(error: unknown): number | undefined {
    const leftMs = Math.ceil(this.#deadline - performance.now());
    if (this.#hasCaughtUp || leftMs <= 0 || !(error instanceof MerganserError)) return undefined;
    this.#hasCaughtUp = error.exhausted === true || isFinalRefusal(error);
    return this.#hasCaughtUp ? leftMs : undefined;
  }

  /** Calls `attempt` after the pause, and later while it would only find the same exhausted counter. */
  schedule(timers: Timers, pauseMs: number, error: MerganserError, attempt: () => void): void {
    const latest = Math.min(performance.now() + MAX_FUTILE_MS, this.#deadline - PAUSE_MS);
    const check = (): void => {
      if (performance.now() < latest && isStillExhausted(error)) timers.after(PAUSE_MS, check);
      else attempt();
    };
    timers.after(pauseMs, check);
  }

  /** The milliseconds until the next attempt; undefined if the error is final. */
  pauseAfter(error: unknown): number | undefined {
    if (this.isLast || !(error instanceof MerganserError) || error.code !== 'INSUFFICIENT_RIGHTS') return undefined;
    if (!this.#waitsForMembers && isFinalRefusal(error)) return undefined;
    if (this.#hasCaughtUp && error.exhausted === true) return undefined;
    const leftMs = Math.max(0, this.#deadline - performance.now());
    this.isLast = leftMs <= PAUSE_MS;
    return Math.min(leftMs, PAUSE_MS);
  }
}

function isStillExhausted(error: MerganserError): boolean {
  try {
    return STILL_EXHAUSTED.get(error)?.() === true;
  } catch {
    // The key has another type now, or the store has ended. The next attempt reports that.
    return false;
  }
}
