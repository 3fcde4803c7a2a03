/** The subscribers of one topic (topics.ts), which are charged for its memory in equal parts. */

export interface Subscriber {
  /** The subscriber's memory counter. A topic divides its own memory evenly among the counters of its subscribers. */
  readonly account?: { bytes: number };
  /** Called when the value may have changed. */
  changed(): void;
}

/**
 * Accounts are updated only once they are off by this factor, so that not every join or leave visits all subscribers.
 */
const TOLERATED_FACTOR = 1.125;

export class TopicSubscribers {
  readonly #subscribers = new Set<Subscriber>();
  /** The number of bytes that this topic has currently added to each subscriber's account. */
  #chargedBytes = 0;

  get size(): number {
    return this.#subscribers.size;
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    charge(subscriber, this.#chargedBytes);
  }

  delete(subscriber: Subscriber): void {
    if (this.#subscribers.delete(subscriber)) charge(subscriber, -this.#chargedBytes);
  }

  notify(): void {
    for (const subscriber of this.#subscribers) subscriber.changed();
  }

  /** There must be a subscriber. */
  chargeEvenly(totalBytes: number): void {
    const before = this.#chargedBytes;
    const bytes = Math.ceil(totalBytes / this.size);
    if (bytes <= before * TOLERATED_FACTOR && before <= bytes * TOLERATED_FACTOR) return;
    this.#chargedBytes = bytes;
    for (const subscriber of this.#subscribers) charge(subscriber, bytes - before);
  }
}

function charge({ account }: Subscriber, bytes: number): void {
  if (account !== undefined) account.bytes += bytes;
}
