/**
 * Ends sessions with `exactlyOnce`. While such a session is open, each counter keeps its increments as a separate sum
 * (store/handles/session-sums.ts). At its end, one node adds these sums to its own, and deletes the session's record
 * (result-window.ts).
 *
 * This must happen exactly once, and after the last write of the session. So a node first marks the record of the
 * session as closed. From then on, every node that has received the mark refuses writes of the session. Once all
 * members have the mark, and their writes up to that moment have arrived, this node has all writes of the session.
 *
 * Several nodes can close a session at the same time, and yet another node may still serve it. The record keeps
 * concurrent versions. A session counts as closed only if all versions say so, and the node that wrote the latest
 * version is responsible for the sums. After the wait above, all nodes that closed the session see the same versions.
 *
 * Example: the client closes its session at `us`. `us` writes the mark, and `eu` acknowledges it together with its own
 * last writes. Then `us` adds the session's sum of 12 to its own sum, and deletes the record.
 *
 * While a member is unreachable, nothing is removed. If the responsible node ends meanwhile, another node closes the
 * session again (result-window.ts). A sum for an expired counter waits until that counter is removed or extended.
 */
import { LATER, type Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import type { InternalErrors } from '../internal-errors.js';
import type { Timers } from '../timers.js';
import type { ClientSession } from './session.js';

/** Interval between two checks whether all members have the mark, and the pause after an error. */
const INTERVAL_MS = 1000;
/** Time for the sums of closed sessions in one turn of the event loop. */
const SLICE_MS = 5;
const SLICE_PAUSE_MS = 1;

interface Closing {
  readonly session: ClientSession;
  /** The number of the write of this node that marked the session as closed. */
  readonly dot: number;
  /** The transfer of its sums, once it has begun. */
  steps: Steps<boolean> | undefined;
  /** Whether the transfer must be repeated after a pause. */
  isPostponed?: boolean;
}

export class SessionClosing {
  readonly #store: Engine;
  readonly #timers: Timers;
  readonly #internalErrors: InternalErrors;
  readonly #onRemoved: (session: ClientSession) => void;
  /** Closed sessions, oldest first. */
  #closings: Closing[] = [];
  #cancelNext: (() => void) | undefined;

  /** @param onRemoved called when a session takes no more memory here */
  constructor(
    store: Engine,
    timers: Timers,
    internalErrors: InternalErrors,
    onRemoved: (session: ClientSession) => void,
  ) {
    this.#store = store;
    this.#timers = timers;
    this.#internalErrors = internalErrors;
    this.#onRemoved = onRemoved;
  }

  /** Marks a session as closed, and removes its remains as soon as possible. */
  close(session: ClientSession): void {
    session.close();
    this.#closings.push({ session, dot: this.#store.dot, steps: undefined });
    this.#runAfter(0);
  }

  stop(): void {
    this.#cancelNext?.();
  }

  #runAfter(ms: number): void {
    this.#cancelNext ??= this.#timers.after(ms, () => {
      this.#cancelNext = undefined;
      try {
        this.#finishClosings();
      } catch (error) {
        this.#internalErrors.reportTask(error);
        // This session is tried again after all others.
        const { session, dot } = this.#closings.shift() as Closing;
        this.#closings.push({ session, dot, steps: undefined });
        this.#runAfter(INTERVAL_MS);
      }
    });
  }

  /** Finishes the closed sessions in order, until one must wait for other members or the time slice is over. */
  #finishClosings(): void {
    const { cluster } = this.#store.replica;
    const end = performance.now() + SLICE_MS;
    for (let first = this.#closings[0]; first !== undefined; first = this.#closings[0]) {
      // A fenced store accepts no writes, because the node stops or was evicted.
      if (this.#store.isFenced || !cluster.isKnownToAll(first.dot)) return this.#runAfter(INTERVAL_MS);
      if (first.isPostponed === true) {
        for (const closing of this.#closings) closing.isPostponed = false;
        return this.#runAfter(INTERVAL_MS);
      }
      // Another node may have taken over since the last slice.
      const outcome = first.session.isClosedHere ? this.#removeRemains(first, end) : 'done';
      if (outcome === 'paused') return this.#runAfter(SLICE_PAUSE_MS);
      this.#closings.shift();
      if (outcome === 'done') this.#onRemoved(first.session);
      else this.#closings.push({ ...first, steps: undefined, isPostponed: true });
    }
  }

  /** Takes over the session's sums and deletes its record. Pauses at the time `end`. */
  #removeRemains(closing: Closing, end: number): 'done' | 'paused' | 'postponed' {
    const { session } = closing;
    closing.steps ??= this.#store.takeOverSums(session.id);
    let step = closing.steps.next();
    for (; step.done !== true; step = closing.steps.next())
      if (step.value === LATER || performance.now() >= end) return 'paused';
    if (!step.value) return 'postponed';
    session.refresh();
    session.deleteWindow();
    return 'done';
  }
}
