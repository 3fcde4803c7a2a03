/**
 * Ends client sessions that have the option `exactlyOnce`. While such a session is open, each counter keeps the
 * session's increments as a separate sum (store/handles/session-sums.ts). The session also has a *record*: a replicated
 * register with its progress, which `ClientSession` calls its window (result-window.ts).
 *
 * When the session ends, one node must transfer each sum into its own part of that counter. This must happen exactly
 * once, and after the last write of the session:
 *
 *   1. Mark the record as closed. Every node that has received the mark refuses further writes of the session.
 *   2. Wait until all members have the mark, and their writes up to that moment have arrived here. This node then has
 *      all writes of the session.
 *   3. Check that this node is responsible. Other nodes may have closed or served the session concurrently, and the
 *      record keeps all concurrent versions. This node is responsible if every version is marked, and it wrote the
 *      latest one. After step 2, all closing nodes see the same versions, so at most one of them continues.
 *   4. Transfer the sums, and delete the record.
 *
 * Example: the client closes its session at `us`. `us` writes the mark, and `eu` acknowledges it together with its own
 * last writes. Then `us` adds the session's sum of 12 to its own sum, and deletes the record.
 *
 * While a member is unreachable, nothing is removed. If the responsible node ends meanwhile, another node closes the
 * session again (result-window.ts). A sum for an expired counter waits until that counter is removed or extended.
 */
import { LATER, type Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { Timers } from '../runtime/timers.js';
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
  /** The sessions that are past step 1. Only the head is worked on; a failed or postponed one moves to the back. */
  #queue: Closing[] = [];
  /** Cancels the scheduled call of `#finishClosings`; undefined if none is scheduled. */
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
    this.#queue.push({ session, dot: this.#store.dot, steps: undefined });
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
        const { session, dot } = this.#queue.shift() as Closing;
        this.#queue.push({ session, dot, steps: undefined });
        this.#runAfter(INTERVAL_MS);
      }
    });
  }

  /** Finishes the closed sessions in order, until one must wait for other members or the time slice is over. */
  #finishClosings(): void {
    const { cluster } = this.#store.replica;
    const end = performance.now() + SLICE_MS;
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      // Wait while the store refuses writes (it is fenced: the node stops or was evicted), and until all members have
      // the mark and their earlier writes have arrived here.
      if (this.#store.isFenced || !cluster.isKnownToAll(first.dot)) return this.#runAfter(INTERVAL_MS);
      if (first.isPostponed === true) {
        // The queue has come round to a postponed session. Pause once, and then retry all postponed sessions.
        for (const closing of this.#queue) closing.isPostponed = false;
        return this.#runAfter(INTERVAL_MS);
      }
      // Steps 3 and 4. `isClosedHere` tells whether this node is responsible. If not, it has nothing left to do.
      const outcome = first.session.isClosedHere ? this.#transferSumsAndDelete(first, end) : 'done';
      if (outcome === 'paused') return this.#runAfter(SLICE_PAUSE_MS);
      if (outcome === 'done') this.#onRemoved(first.session);
      else this.#queue.push({ ...first, steps: undefined, isPostponed: true });
      // Dequeue last, because `#runAfter` expects a session that has failed at the head of the queue.
      this.#queue.shift();
      // A short transfer never yields, so `#transferSumsAndDelete` does not check the time. Thousands can be queued.
      if (this.#queue.length > 0 && performance.now() >= end) return this.#runAfter(SLICE_PAUSE_MS);
    }
  }

  /**
   * Begins or continues step 4. Returns:
   *
   *   done        all sums are transferred
   *   paused      the time `end` has come, or the transfer must wait for other work (LATER). Call again to continue
   *   postponed   the sum of an expired counter is left, so the transfer must be repeated later
   */
  #transferSumsAndDelete(closing: Closing, end: number): 'done' | 'paused' | 'postponed' {
    const { session } = closing;
    closing.steps ??= this.#store.takeOverSums(session.id);
    let step = closing.steps.next();
    while (step.done !== true) {
      if (step.value === LATER || performance.now() >= end) return 'paused';
      step = closing.steps.next();
    }
    const areAllTransferred = step.value;
    if (!areAllTransferred) return 'postponed';
    // Reload the record first, because `deleteWindow` keeps a record that lists more writes than `session` knows of.
    session.refresh();
    session.deleteWindow();
    return 'done';
  }
}
