/**
 * Shares the event loop between busy clients. A turn is one round of the event loop. In each turn, the clients that
 * have waited longest continue, until `TURN_MS` have passed. So a new request of any other client is served after some
 * milliseconds, however many clients are busy. If new requests alone fill a turn, further new requests are queued too,
 * but ahead of the busy clients.
 */

/**
 * A client pauses after this time, so that others are served. It is also the time that all waiting clients together
 * get in each turn.
 */
export const TURN_MS = 5;

/**
 * Resetting `#usedMs` at the end of a turn costs a callback. Below this time, it is carried into the next turn instead.
 */
const CARRIED_MS = 1;

export class TurnQueue {
  /** New requests that were queued because their turn was full. */
  readonly #arrived: (() => void)[] = [];
  /** Work that has paused for other clients, oldest first. */
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;
  /**
   * The number of the current turn. It advances only in turns that call `#scheduleTurnEnd`, so idling costs nothing.
   */
  #number = 0;
  #isTurnEndScheduled = false;
  /** Time that clients have used in the present turn. */
  #usedMs = 0;

  /** The number of the present turn of the event loop. */
  get number(): number {
    this.#scheduleTurnEnd();
    return this.#number;
  }

  /** Makes sure that the end of this turn advances `#number` and resets `#usedMs`. */
  #scheduleTurnEnd(): void {
    if (this.#isTurnEndScheduled) return;
    this.#isTurnEndScheduled = true;
    setImmediate(() => {
      this.#number++;
      this.#isTurnEndScheduled = false;
      this.#usedMs = 0;
    });
  }

  /** Counts time that a client has used in the present turn. */
  countTime(ms: number): void {
    this.#usedMs += ms;
    if (this.#usedMs >= CARRIED_MS) this.#scheduleTurnEnd();
  }

  /**
   * Whether the clients together have used up the present turn, even if each took less than `TURN_MS`. Example: a
   * hundred clients reconnect at once. Long work should then wait for a later turn, so short requests are served.
   */
  get isFull(): boolean {
    return this.#usedMs >= 2 * TURN_MS;
  }

  /** Executes work in the next turn, or a later one. */
  add(work: () => void): void {
    this.#waiting.push(work);
    this.#schedule();
  }

  /** Like `add`, for a request that has not begun. It may be short, so it goes before the work that has paused. */
  addArrived(work: () => void): void {
    this.#arrived.push(work);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#arrived.length + this.#waiting.length === 0) return;
    this.#isScheduled = true;
    setImmediate(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    // Work that is added from now on belongs to the next turn.
    const [arrived, waiting] = [this.#arrived.length, this.#waiting.length];
    try {
      this.#runSome(this.#arrived, arrived);
      this.#runSome(this.#waiting, waiting);
    } finally {
      this.#schedule();
    }
  }

  /** Executes up to `count` entries of a queue, until `TURN_MS` have passed. */
  #runSome(queue: (() => void)[], count: number): void {
    if (count === 0) return;
    // The waiting clients get their time even if others have used up this turn. Otherwise they might never continue.
    this.#usedMs = 0;
    const end = performance.now() + TURN_MS;
    let next = 0;
    try {
      while (next < count && performance.now() < end) queue[next++]?.();
    } finally {
      // The remaining work keeps its place at the front of the queue, also after an exception.
      queue.splice(0, next);
    }
  }
}

/** Runs steps for `TURN_MS` in each turn, beginning with the next one. */
export function runInTurns(turns: TurnQueue, steps: Iterator<unknown>): void {
  turns.add(() => {
    const end = performance.now() + TURN_MS;
    while (steps.next().done !== true) if (performance.now() >= end) return runInTurns(turns, steps);
    return undefined;
  });
}
