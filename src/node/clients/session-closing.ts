/**
 * Ends sessions with `exactlyOnce`. While such a session is open, each counter keeps the session's increments as a
 * separate sum (store/handles/session-sums.ts). When the session ends, one node folds each sum into its own part of
 * that counter, and deletes the session's record (result-window.ts).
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
/** The maximum work in one turn of the event loop, and the pause before the next such time slice. */
const SLICE_MS = 5;
const SLICE_PAUSE_MS = 1;

interface Closing {
  readonly session: ClientSession;
  /** The sequence number, among this node's writes, of the write that marked the session as closed. */
  readonly dot: number;
  /** The running transfer of the sums into the counters. Its result is false if an expired counter requires a retry. */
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

  /** @param onRemoved called when this node has removed a session, or has left its removal to another node */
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

  /** Marks a session as closed, and queues the transfer of its sums and the deletion of its record. */
  close(session: ClientSession): void {
    session.close();
    this.#closings.push({ session, dot: this.#store.dot, steps: undefined });
    this.#runAfter(0);
  }

  stop(): void {
    this.#cancelNext?.();
  }

  /** Schedules `#finishClosings`, unless it is already scheduled. */
  #runAfter(ms: number): void {
    this.#cancelNext ??= this.#timers.after(ms, () => {
      this.#cancelNext = undefined;
      try {
        this.#finishClosings();
      } catch (error) {
        this.#internalErrors.reportTask(error);
        // The session at the head of the queue has failed. Move it to the back, so that it does not block the others.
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
      // Wait while the store refuses writes (it is fenced: the node stops or was evicted), and until all members have
      // the mark and their earlier writes have arrived here.
      if (this.#store.isFenced || !cluster.isKnownToAll(first.dot)) return this.#runAfter(INTERVAL_MS);
      if (first.isPostponed === true) {
        // The queue has come round to a postponed session. Pause once, and then retry all postponed sessions.
        for (const closing of this.#closings) closing.isPostponed = false;
        return this.#runAfter(INTERVAL_MS);
      }
      // If another node has written a later version of the record meanwhile, that node is responsible for the sums.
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
    while (step.done !== true) {
      if (step.value === LATER || performance.now() >= end) return 'paused';
      step = closing.steps.next();
    }
    const areAllTransferred = step.value;
    if (!areAllTransferred) return 'postponed';
    session.refresh();
    session.deleteWindow();
    return 'done';
  }
}
