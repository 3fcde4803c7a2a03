/**
 * Deletes an object from a backing store again if a node that was cut off has brought it back. write-order.ts cannot
 * prevent that: to such a node, an object that was uploaded and deleted looks like one that was never uploaded.
 *
 * A deletion leaves a *tombstone*, a replicated record with the timestamp of the deleted write. Once all members have
 * received the tombstone, none of them uploads that write any more. One node then looks into the store, deletes the
 * object if it has this timestamp or an earlier one, and removes the tombstone. Later writes stay, and so do direct
 * writes and objects without a timestamp. Readers ignore tombstones.
 *
 * Each call of `follow` can move a tombstone one stage further:
 *
 *   `#new`          this node has noticed the tombstone
 *   `#delivering`   it waits until all members have it. While a member is down, tombstones collect here and in `#new`
 *   `#due`          it waits in a queue for the look into the store, only at the node that a hash chooses
 *
 * Cost: one request (HEAD) for each deletion of an object that a node has written; nothing on a node without members.
 */
import { type Cluster, chooseNode } from './copies.js';
import type { Records } from './records.js';
import { Turn } from './turn.js';
import { UploadQueue } from './upload-queue.js';
import type { WriteOrder } from './write-order.js';

/** The parts of the object storage that tombstones use. */
export interface TombstoneStorage {
  readonly records: Records;
  readonly cluster: Cluster;
  readonly hasMembers: () => boolean;
  /** Waits for the records of all members. Returns false if a member is down or does not answer. */
  readonly caughtUp: () => Promise<boolean>;
  /** Returns a function that tells whether all members have received the records that this node has now. */
  readonly trackDelivery: () => () => boolean;
  /** The most backed records of a bucket, and also the most tombstones. */
  readonly maxKnown: number;
}

/** The timestamps of tombstones, by the key of the object. */
type Timestamps = Map<string, number>;

export class Tombstones {
  readonly #bucket: string;
  readonly #storage: TombstoneStorage;
  readonly #order: WriteOrder;
  /** The keys of all tombstones, in whichever stage. */
  readonly #keys = new Set<string>();
  #new: Timestamps = new Map();
  #delivering: { readonly timestamps: Timestamps; readonly isDelivered: () => boolean } | undefined;
  readonly #due: Timestamps = new Map();
  /** Its failures are not reported: the store lacks no change, and the queue tries again. */
  readonly #queue = new UploadQueue(
    (key, signal) => this.#deleteAgain(key, signal),
    () => undefined,
  );

  constructor(bucket: string, storage: TombstoneStorage, order: WriteOrder) {
    this.#bucket = bucket;
    this.#storage = storage;
    this.#order = order;
  }

  stop(): void {
    this.#queue.stop();
  }

  /** The timestamp in the tombstone of an object, or the latest one of concurrent tombstones; 0 if there is none. */
  timestampOf(key: string): number {
    return Math.max(0, ...this.#storage.records.tombstone(this.#bucket, key).values());
  }

  /** Writes a tombstone, unless there are too many or memory is full. @param deleted the timestamp of the write */
  add(key: string, deleted: number): void {
    const { records, hasMembers, maxKnown } = this.#storage;
    const hasRoom = this.#keys.size < maxKnown || this.#keys.has(key);
    if (!hasMembers() || !hasRoom) return;
    // A timestamp from a clock that was ahead would also cover the next writes.
    const timestamp = Math.min(deleted, records.nextTimestamp());
    if (timestamp > this.timestampOf(key)) records.tryWrite(() => records.tombstone(this.#bucket, key).set(timestamp));
  }

  /** Must be called when a tombstone was written or deleted, and for all tombstones when a node was lost. */
  noteRecord(key: string): void {
    const timestamp = this.timestampOf(key);
    if (timestamp === 0) {
      this.#keys.delete(key);
      this.#new.delete(key);
    } else {
      this.#keys.add(key);
      this.#new.set(key, timestamp);
    }
  }

  /** Moves the tombstones to their next stage. Call it every second, while this node has all records. */
  async follow(): Promise<void> {
    const delivering = this.#delivering;
    // The wait brings the backed record of an object that has come back, so that `#deleteAgain` can delete it too.
    if (delivering?.isDelivered() === true && (await this.#storage.caughtUp())) {
      this.#delivering = undefined;
      await this.#queueOwn(delivering.timestamps);
    }
    if (this.#delivering !== undefined || this.#new.size === 0) return;
    this.#delivering = { timestamps: this.#new, isDelivered: this.#storage.trackDelivery() };
    this.#new = new Map();
  }

  /** Queues those tombstones for which the hash chooses this node. */
  async #queueOwn(timestamps: Timestamps): Promise<void> {
    const { cluster } = this.#storage;
    const nodes = [cluster.self, ...cluster.others().map(({ name }) => name)];
    const turn = new Turn();
    for (const [key, timestamp] of timestamps) {
      if (turn.isOver) await turn.next();
      if (chooseNode(`${this.#bucket}/${key}`, nodes) !== cluster.self) continue;
      this.#due.set(key, timestamp);
      this.#queue.add(key, Date.now());
    }
  }

  /** Deletes the object of a tombstone if it is back in the store, and then the tombstone. */
  async #deleteAgain(key: string, signal: AbortSignal): Promise<void> {
    const { records } = this.#storage;
    const timestamp = this.#due.get(key);
    const isUnchanged = (): boolean => this.timestampOf(key) === timestamp;
    const hasWaitingChange = records.object(this.#bucket, key).get() !== undefined;
    // A store that ignores conditions could delete the upload of that change. So the tombstone begins again.
    if (hasWaitingChange) this.noteRecord(key);
    else if (timestamp !== undefined && isUnchanged()) {
      await this.#order.deleteUpTo(key, timestamp, signal);
      const cached = records.backed(this.#bucket, key).values();
      if (cached.some((record) => (record.timestamp ?? Infinity) <= timestamp)) records.forgetBacked(this.#bucket, key);
      if (isUnchanged()) records.tombstone(this.#bucket, key).delete();
    }
    if (this.#due.get(key) === timestamp) this.#due.delete(key);
  }
}
