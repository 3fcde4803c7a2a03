/**
 * Lets all threads drain or leave together. Each waits for the others before it sends its clients away, and again
 * before it leaves. So if one thread fails, all of them stay. Orders run one after the other.
 */
import type { Failure, Order, ToThread } from './messages.js';

export class JointOrders {
  readonly #threads: () => Iterable<number>;
  readonly #send: (thread: number, message: ToThread) => void;
  /** The first order is running. */
  readonly #orders: Order[] = [];
  /** The threads that have not finished the running order. */
  #busy = new Set<number>();
  /** The threads that wait for the others, each with its number of undelivered slices. */
  readonly #waiting = new Map<number, number>();
  #failure: Failure | undefined;

  constructor(threads: () => Iterable<number>, send: (thread: number, message: ToThread) => void) {
    this.#threads = threads;
    this.#send = send;
  }

  request(order: Order): void {
    if (this.#orders.push(order) === 1) this.#begin(order);
  }

  noteWaiting(thread: number, slices: number): void {
    this.#waiting.set(thread, slices);
    this.#release();
  }

  noteDone(thread: number, failure: Failure | undefined): void {
    if (!this.#busy.delete(thread)) return;
    this.#waiting.delete(thread);
    this.#failure ??= failure;
    if (this.#busy.size > 0) return this.#release();
    this.#orders.shift();
    if (this.#orders[0] !== undefined) this.#begin(this.#orders[0]);
  }

  #begin(order: Order): void {
    this.#failure = undefined;
    this.#busy = new Set(this.#threads());
    for (const thread of this.#busy) this.#send(thread, { kind: 'order', order });
  }

  #release(): void {
    const failure = this.#failure;
    if (failure === undefined && this.#waiting.size < this.#busy.size) return;
    const slices = [...this.#waiting.values()].reduce((sum, count) => sum + count, 0);
    for (const thread of this.#waiting.keys()) this.#send(thread, { kind: 'proceed', slices, failure });
    this.#waiting.clear();
  }
}
