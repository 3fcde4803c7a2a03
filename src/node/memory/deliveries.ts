/**
 * Long answers to writes, such as the elements of a pop. The store no longer has their content, so closing their
 * connection would lose it. They are exempt from the budget for connections until they are sent, and limited by
 * admission instead: a write whose answer exceeds `roomBytes` must be refused before it takes effect.
 */
import { LONG_ANSWER_BYTES } from './read-pace.js';

/** An answer stays exempt for this time, plus the time that it takes at the lowest rate. */
const PATIENCE_MS = 30_000;
const LOWEST_BYTES_PER_MS = 100;

interface Delivery {
  readonly bytes: number;
  readonly unsentBytes: () => number;
  readonly until: number;
}

export class Deliveries {
  readonly #byConnection = new Map<object, Delivery>();
  readonly #budget: () => number;
  readonly #now: () => number;

  /** @param budget for connections, in bytes @param now milliseconds of a monotonic clock */
  constructor(budget: () => number, now: () => number = () => performance.now()) {
    this.#budget = budget;
    this.#now = now;
  }

  get isEmpty(): boolean {
    return this.#byConnection.size === 0;
  }

  /** The exempt bytes of all connections. */
  get totalBytes(): number {
    return [...this.#byConnection.keys()].reduce((sum, connection) => sum + this.exemptBytes(connection), 0);
  }

  /** The longest further answer. Each present one counts for at most half the budget, so one client stops no other. */
  get roomBytes(): number {
    this.prune();
    if (this.isEmpty) return Number.POSITIVE_INFINITY;
    const budget = this.#budget();
    let room = budget;
    for (const connection of this.#byConnection.keys()) room -= Math.min(this.exemptBytes(connection), budget / 2);
    return Math.max(LONG_ANSWER_BYTES, Math.floor(room));
  }

  /** Exempts all that a connection has not sent yet. @param unsentBytes returns 0 once the connection has closed */
  add(connection: object, unsentBytes: () => number): void {
    const bytes = unsentBytes();
    if (bytes === 0) return;
    const until = this.#now() + PATIENCE_MS + bytes / LOWEST_BYTES_PER_MS;
    this.#byConnection.set(connection, { bytes, unsentBytes, until });
  }

  exemptBytes(connection: object | undefined): number {
    const delivery = connection && this.#byConnection.get(connection);
    return delivery === undefined ? 0 : Math.min(delivery.bytes, delivery.unsentBytes());
  }

  /** Forgets the answers that are sent or overdue. Must be called regularly. */
  prune(): void {
    for (const [connection, { unsentBytes, until }] of this.#byConnection)
      if (unsentBytes() === 0 || this.#now() > until) this.#byConnection.delete(connection);
  }
}
