/** Collects requests for the same work, and serves them in one turn of the event loop, so that their messages leave together. */
import { clearImmediate, clearTimeout, performance, setImmediate, setTimeout } from '../runtime/real-time.js';

export class Round<T> {
  /** No round begins before this time. */
  nextAt = 0;
  readonly #run: () => void;
  #requested = new Set<T>();
  #cancel: (() => void) | undefined;

  /** @param run must call `serve` */
  constructor(run: () => void) {
    this.#run = () => {
      this.#cancel = undefined;
      run();
    };
  }

  /** Whether a round could begin at once, and none is scheduled. */
  get isOpen(): boolean {
    return this.#cancel === undefined && performance.now() >= this.nextAt;
  }

  add(member: T): void {
    this.#requested.add(member);
    this.#schedule();
  }

  delete(member: T): void {
    if (this.#requested.delete(member) && this.#requested.size === 0) this.#unschedule();
  }

  /**
   * Runs a round. If `work` throws, as the watcher of an application may, the other members stay requested.
   * @param pace returns `nextAt`
   */
  serve(work: (member: T) => void, pace?: (began: number, tookMs: number) => number): void {
    const began = performance.now();
    // Copy the set, because a request during this round belongs to the next one.
    const members = [...this.#requested];
    // A long-lived set would leave a table in V8's old generation each time that it grows or shrinks.
    this.#requested = new Set(members);
    try {
      for (const member of members) if (this.#requested.delete(member)) work(member);
    } finally {
      if (pace !== undefined) this.nextAt = pace(began, performance.now() - began);
      this.#unschedule();
      this.#schedule();
    }
  }

  #schedule(): void {
    if (this.#cancel !== undefined || this.#requested.size === 0) return;
    const wait = this.nextAt - performance.now();
    if (wait > 0) {
      const timer = setTimeout(this.#run, wait);
      this.#cancel = () => clearTimeout(timer);
    } else {
      const immediate = setImmediate(this.#run);
      this.#cancel = () => clearImmediate(immediate);
    }
  }

  #unschedule(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
