/**
 * Limits the rate of a listener. Nodes skip the values too, but older ones do not, and the values of several partitions
 * arrive independently.
 */
export class Throttle<T> {
  readonly #ms: number;
  readonly #deliver: (value: T) => void;
  #deliveredAt = Number.NEGATIVE_INFINITY;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #latest: T | undefined;

  constructor(ms: number, deliver: (value: T) => void) {
    this.#ms = ms;
    this.#deliver = deliver;
  }

  get isHolding(): boolean {
    return this.#timer !== undefined;
  }

  /** Delivers the value now, or at the end of the interval unless a later one replaces it. */
  offer(value: T): void {
    this.#latest = value;
    if (this.#timer !== undefined) return;
    const waitMs = this.#deliveredAt + this.#ms - performance.now();
    if (waitMs <= 0) return this.#flush();
    this.#timer = setTimeout(() => this.#flush(), waitMs);
    // In Node.js, the timer must not outlive a closed client.
    (this.#timer as { unref?(): void }).unref?.();
  }

  #flush(): void {
    this.#timer = undefined;
    this.#deliveredAt = performance.now();
    this.#deliver(this.#latest as T);
  }
}
