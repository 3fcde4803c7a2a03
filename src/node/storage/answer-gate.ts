/**
 * Decides when a write may be answered: once the operating system has it, so that a killed process loses no answered
 * write. Every front end asks here. A node numbers its own writes, and an answer waits for the last number (*dot*) at
 * the time of its write.
 *
 * A disk must not stop the node. So answers come from memory while the disk has failed, and from the moment that one
 * has waited for PATIENCE_MS until the journal has the writes of that moment. The status shows both.
 *
 * Invariant: waiters are called in their order, each once, and never from within `wait`.
 */
import type { NodeLog } from '../runtime/log.js';
import type { Timers } from '../runtime/timers.js';

export const PATIENCE_MS = 2000;
/** The wait is counted in ticks, so that a blocked event loop is not mistaken for a slow disk. */
const TICKS = 8;

/** What the gate needs of the journal. */
export interface GatedJournal {
  /** The last write of this node. */
  lastDot(): number;
  /** The last write of this node that has been appended to a file. */
  writtenDot(): number;
  /** Whether no further write can be expected to arrive there. */
  hasStopped(): boolean;
  /** Appends all changes after this turn of the event loop, and then calls `release`. */
  requestWrite(): void;
}

interface Waiter {
  readonly dot: number;
  readonly tick: number;
  readonly proceed: () => void;
}

export class AnswerGate {
  readonly #journal: GatedJournal;
  readonly #timers: Timers;
  readonly #log: NodeLog;
  readonly #waiters: Waiter[] = [];
  #ticks = 0;
  #isTicking = false;
  /** Set when an answer has waited too long: the write that the journal must reach before answers wait again. */
  #lateDot: number | undefined;

  constructor(journal: GatedJournal, timers: Timers, log: NodeLog) {
    this.#journal = journal;
    this.#timers = timers;
    this.#log = log;
  }

  get answersFromMemory(): boolean {
    return this.#lateDot !== undefined || this.#journal.hasStopped();
  }

  /** The writes up to this dot may be answered. */
  get confirmed(): number {
    return this.answersFromMemory ? Number.POSITIVE_INFINITY : this.#journal.writtenDot();
  }

  get waiting(): number {
    return this.#waiters.length;
  }

  /** Calls `proceed` once `confirmed` has reached `dot`, which it must not have yet. `proceed` must not throw. */
  wait(proceed: () => void, dot: number): void {
    this.#waiters.push({ dot, tick: this.#ticks, proceed });
    this.#journal.requestWrite();
    if (!this.#isTicking) this.#scheduleTick();
  }

  /** Resolves once all present writes may be answered. Undefined if they may be now, which spares the caller a pause. */
  written(): Promise<void> | undefined {
    const dot = this.#journal.lastDot();
    return dot <= this.confirmed ? undefined : new Promise((resolve) => this.wait(resolve, dot));
  }

  /** The journal calls this whenever `writtenDot` or `hasStopped` may have changed. */
  release(): void {
    if (this.#lateDot !== undefined && this.#journal.writtenDot() >= this.#lateDot) {
      this.#lateDot = undefined;
      this.#log.info({}, 'answers wait for the data folder again');
    }
    const { confirmed } = this;
    const waiters = this.#waiters;
    const first = waiters.findIndex(({ dot }) => dot > confirmed);
    for (const { proceed } of waiters.splice(0, first === -1 ? waiters.length : first)) proceed();
    if (waiters.length > 0) this.#journal.requestWrite();
  }

  #scheduleTick(): void {
    this.#isTicking = true;
    this.#timers.after(PATIENCE_MS / TICKS, () => this.#tick());
  }

  #tick(): void {
    this.#isTicking = false;
    const [oldest] = this.#waiters;
    if (oldest === undefined) return;
    if (++this.#ticks - oldest.tick < TICKS) return this.#scheduleTick();
    this.#lateDot = this.#journal.lastDot();
    this.#log.warn({}, `the data folder has not taken a write for ${PATIENCE_MS} ms; answers now come from memory`);
    this.release();
  }
}
