/**
 * Decides when the tombstone of a deleted object or document can be dropped. A tombstone protects against the old
 * writes of a disconnected node. It is needed until all members have received it, and this node has received their
 * earlier writes.
 *
 * The tombstones, called *records* here, wait in batches, so the cost does not depend on their number. They accumulate
 * while a member is down.
 *
 * The stages of a record:
 *
 *   1. `add` puts it into `#next`.
 *   2. A `take` turns `#next` into `#batch`, and starts tracking the delivery of that batch.
 *   3. A later `take` finds both conditions above fulfilled, and returns the batch. The caller can drop its records.
 */

/** Reports the progress of replication between this node and the other members. */
export interface Replication {
  /** Waits until this node has the writes of all members. Returns false if a member is down or does not answer. */
  readonly caughtUp: () => Promise<boolean>;
  /** Returns a function that tells whether all members have received the writes that this node had at this call. */
  readonly trackDelivery: () => () => boolean;
}

export class Deliveries<T> {
  readonly #replication: Replication;
  /** The records of the next batch, by key. */
  #next = new Map<string, T>();
  /** The batch in flight. `isDelivered` tells whether all members have received it. */
  #batch: { readonly records: Map<string, T>; readonly isDelivered: () => boolean } | undefined;

  constructor(replication: Replication) {
    this.#replication = replication;
  }

  add(key: string, record: T): void {
    this.#next.set(key, record);
  }

  /** Removes a record from the next batch. If it is already in the batch in flight, `take` still returns it. */
  delete(key: string): void {
    this.#next.delete(key);
  }

  /**
   * Call this periodically. Returns the batch in flight once its records can be dropped, and otherwise an empty map.
   * Then starts the next batch if none is in flight. The records are as passed to `add`, so they may be stale.
   */
  async take(): Promise<ReadonlyMap<string, T>> {
    const { caughtUp, trackDelivery } = this.#replication;
    const batch = this.#batch;
    // The last comparison detects a concurrent `take` that has returned this batch during the `await`.
    const mayDrop = batch?.isDelivered() === true && (await caughtUp()) && batch === this.#batch;
    if (mayDrop) this.#batch = undefined;
    if (this.#batch === undefined && this.#next.size > 0) {
      this.#batch = { records: this.#next, isDelivered: trackDelivery() };
      this.#next = new Map();
    }
    return mayDrop ? batch.records : new Map();
  }
}
