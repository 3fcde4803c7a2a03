/** The subscribers of one topic (topics.ts), which are charged for its memory in equal parts. */

export interface Subscriber {
  /** The subscriber's memory counter. A topic divides its own memory evenly among the counters of its subscribers. */
  readonly account?: { bytes: number };
  /** Called once when the value may have changed, and then only after `Topic.rearm`. */
  changed(): void;
  /** The subscriber's index among those that await a change. `TopicSubscribers` sets it. */
  armedAt?: number | undefined;
}

/**
 * Accounts are updated only once they are off by this factor, so that not every join or leave visits all subscribers.
 */
const TOLERATED_FACTOR = 1.125;

export class TopicSubscribers {
  readonly #subscribers = new Set<Subscriber>();
  /** Those that await a change. A subscriber that has not read the last one costs nothing in a further one. */
  #armed: Subscriber[] = [];
  /** The number of bytes that this topic has currently added to each subscriber's account. */
  chargedBytes = 0;

  get size(): number {
    return this.#subscribers.size;
  }

  /** Whether each has begun to read the last change. */
  get areArmed(): boolean {
    return this.#armed.length >= this.size;
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    charge(subscriber, this.chargedBytes);
    this.arm(subscriber);
  }

  arm(subscriber: Subscriber): void {
    subscriber.armedAt ??= this.#armed.push(subscriber) - 1;
  }

  delete(subscriber: Subscriber): void {
    if (this.#subscribers.delete(subscriber)) charge(subscriber, -this.chargedBytes);
    const { armedAt } = subscriber;
    if (armedAt === undefined) return;
    const last = this.#armed.pop() as Subscriber;
    if (last !== subscriber) (this.#armed[armedAt] = last).armedAt = armedAt;
    subscriber.armedAt = undefined;
  }

  notify(): void {
    if (this.#armed.length === 0) return;
    const armed = this.#armed;
    this.#armed = [];
    for (const subscriber of armed) subscriber.armedAt = undefined;
    for (const subscriber of armed) subscriber.changed();
  }

  /** There must be a subscriber. */
  chargeEvenly(totalBytes: number): void {
    const before = this.chargedBytes;
    const bytes = Math.ceil(totalBytes / this.size);
    if (bytes <= before * TOLERATED_FACTOR && before <= bytes * TOLERATED_FACTOR) return;
    this.chargedBytes = bytes;
    for (const subscriber of this.#subscribers) charge(subscriber, bytes - before);
  }
}

function charge({ account }: Subscriber, bytes: number): void {
  if (account !== undefined) account.bytes += bytes;
}
