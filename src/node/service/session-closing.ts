/**
 * Ends client sessions that have the option `exactlyOnce`. While such a session is open, each counter keeps the
 * session's increments as a separate sum (store/data-types/handles/session-sums.ts). The session also has a *record*: a replicated
 * register with its progress, which `ClientSession` calls its window (store/features/ids/sessions/).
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
 *   4. Fold the sums into the counters. Another node may be resetting one of them, so repeat steps 2 to 4 until there is
 *      nothing to fold. Then remove the sums, and delete the record.
 *
 * Example: the client closes its session at `us`. `us` writes the mark, and `eu` acknowledges it together with its own
 * last writes. Then `us` adds the session's sum of 12 to its own sum. Once `eu` has acknowledged that too, `us` deletes
 * the record.
 *
 * Step 2 follows the frontier (store/writes/forgetting/frontier.ts). So while a node is away, a session waits unless it began
 * later, and only this process has served it. If the responsible node ends meanwhile, or has no room for the session in
 * its list, a sweep closes it again (result-window.ts). A sum for an expired counter waits until that counter is removed or extended.
 */
import { type HasTime, LATER, type Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { Timers } from '../runtime/timers.js';
import type { ClientSession } from './session.js';

/** Interval between two checks whether all members have the mark, and the pause after an error. */
const INTERVAL_MS = 1000;
/** The pause of a pass that must wait for other work. */
const LATER_MS = 1;

interface Closing {
  readonly session: ClientSession;
  /** The sequence number, among this node's writes, of the one that step 2 waits for: the mark, or the last fold. */
  dot: number;
}

export class SessionClosing implements BackgroundTask {
  readonly #store: Engine;
  readonly #timers: Timers;
  readonly #internalErrors: InternalErrors;
  readonly #maxWaiting: number;
  /** The sessions that are past step 1, by id. */
  readonly #closings = new Map<string, Closing>();
  /** The running pass over them. */
  #pass: Steps<void> | undefined;
  /** Ends the pause; undefined if there is none. */
  #cancelNext: (() => void) | undefined;

  /** @param maxWaiting the budget of sessions that wait for other nodes */
  constructor(store: Engine, timers: Timers, internalErrors: InternalErrors, maxWaiting: number) {
    this.#store = store;
    this.#timers = timers;
    this.#internalErrors = internalErrors;
    this.#maxWaiting = maxWaiting;
  }

  /** Marks a session as closed, and queues the transfer of its sums and the deletion of its record. */
  close(session: ClientSession): void {
    session.close();
    this.#closings.set(session.id, { session, dot: this.#store.dot });
    this.#pause(0);
  }

  stop(): void {
    this.#cancelNext?.();
    background.delete(this);
  }

  /** Continues the pass until it ends, must wait for other work, or the time is over. */
  run(hasTime: HasTime): boolean {
    const pass = (this.#pass ??= this.#finishAll());
    for (let step = pass.next(); step.done !== true; step = pass.next()) {
      if (step.value === LATER) return this.#pause(LATER_MS);
      if (!hasTime()) return true;
    }
    this.#pass = undefined;
    return this.#closings.size > 0 && this.#pause(INTERVAL_MS);
  }

  /** Clients can end sessions faster than they are finished. */
  isOutrun(): boolean {
    return true;
  }

  #pause(ms: number): false {
    this.#cancelNext ??= this.#timers.after(ms, () => {
      this.#cancelNext = undefined;
      background.add(this);
    });
    return false;
  }

  /** Finishes the sessions that are past step 2. One that fails is tried again in the next pass. */
  *#finishAll(): Steps<void> {
    const { frontier } = this.#store;
    const isStable = frontier.testOfOwnWrites('sessions');
    let waiting = 0;
    for (const [id, closing] of new Map(this.#closings)) {
      // A fenced store refuses writes: the node stops or was evicted.
      if (this.#store.isFenced) return;
      const { session, dot } = closing;
      let isOver = false;
      try {
        if (isStable(dot, session.firstDot) && this.#knowsFormerNode(session)) isOver = yield* this.#finish(closing);
        else if (++waiting > this.#maxWaiting) isOver = true;
        else continue;
      } catch (error) {
        this.#internalErrors.reportTask(error);
      }
      if (isOver && this.#closings.get(id) === closing) this.#closings.delete(id);
      if (this.#closings.size > 0) yield;
    }
    frontier.waiting.sessions = waiting;
    if (waiting >= this.#maxWaiting) frontier.giveUp('sessions');
  }

  /** Before a bootstrap, the client may have come from a node that this one has never met. */
  #knowsFormerNode({ formerNode }: ClientSession): boolean {
    if (formerNode === undefined) return true;
    const { cluster } = this.#store.replica;
    return cluster.knowsAllNodes() || cluster.incarnationOf(formerNode) !== undefined;
  }

  /** Steps 3 and 4. Returns false if they must be repeated. */
  *#finish(closing: Closing): Steps<boolean> {
    const { session } = closing;
    // A node that is not responsible has nothing left to do.
    if (!session.isClosedHere) return true;
    let isComplete = false;
    try {
      isComplete = yield* this.#store.takeOverSums(session.id);
    } finally {
      // A round that fails may have folded some sums.
      closing.dot = this.#store.dot;
    }
    if (!isComplete) return false;
    // Reload the record first, because `deleteWindow` keeps a record that lists more writes than `session` knows of.
    session.refresh();
    session.deleteWindow();
    return true;
  }
}
