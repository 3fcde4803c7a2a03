/**
 * Decides when the tombstone of a deleted object or document can be dropped. A tombstone protects against the old
 * writes of a disconnected node. It is needed until all members have received it, and this node has received their
 * earlier writes.
 *
 * The tombstones, called *records* here, wait in batches, so the cost does not depend on their number. They accumulate
 * while a member is down.
 */

/** What a node knows about the replication of its records. */
export interface Replication {
  /** Waits for the records of all members. Returns false if a member is down or does not answer. */
  readonly caughtUp: () => Promise<boolean>;
  /** Returns a function that tells whether all members have received the records that this node has now. */
  readonly trackDelivery: () => () => boolean;
}

export class Deliveries<T> {
  readonly #replication: Replication;
  /** The records of the next batch, by key. */
  #next = new Map<string, T>();
  #batch: { readonly records: Map<string, T>; readonly isDelivered: () => boolean } | undefined;

  constructor(replication: Replication) {
    this.#replication = replication;
  }

  add(key: string, record: T): void {
    this.#next.set(key, record);
  }

  /** Takes a record out of the next batch. One in the present batch is still returned. */
  delete(key: string): void {
    this.#next.delete(key);
  }

  /** Returns the records that all members have received since the last call, as they were added. */
  async take(): Promise<ReadonlyMap<string, T>> {
    const { caughtUp, trackDelivery } = this.#replication;
    const batch = this.#batch;
    const isDelivered = batch?.isDelivered() === true && (await caughtUp()) && batch === this.#batch;
    if (isDelivered) this.#batch = undefined;
    if (this.#batch === undefined && this.#next.size > 0) {
      this.#batch = { records: this.#next, isDelivered: trackDelivery() };
      this.#next = new Map();
    }
    return isDelivered ? batch.records : new Map();
  }
}
