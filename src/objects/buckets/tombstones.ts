/**
 * Deletes an object again if it reappears in a backing store, such as S3. Uploads are ordered by a timestamp in the
 * stored object (write-order.ts), but a deletion removes that timestamp too. Example:
 *
 * 1. `eu` has a write that it believes is not uploaded yet, and loses its links to the other nodes.
 * 2. `us` deletes the object from the store.
 * 3. `eu` finds no object in the store, and uploads its old write. The object is back.
 *
 * So a deletion leaves a *tombstone*: a replicated record with the timestamp of the deleted write. Readers ignore it.
 *
 *   `add`            writes the tombstone
 *   `noteRecord`     each node puts it into `#deliveries`, where it waits until all members have received it
 *   `tick`           now no member will upload the old write any more. One node moves the tombstone to `#queue`
 *   `#deleteAgain`   deletes the object if it has this timestamp or an earlier one, and removes the tombstone
 *
 * Later writes stay in the store. So do direct writes, which bypass the upload queue, and the objects of other
 * programs, which have no timestamp.
 *
 * Cost: one request (HEAD) for each deletion of an object that a node has written; nothing on a node without members.
 */
import { type Cluster, chooseNode, otherUploaders } from '../blobs/copies.js';
import { Deliveries, type Replication } from './deliveries.js';
import type { Records } from '../records/records.js';
import { Turn } from '../../system/turn.js';
import { UploadQueue } from './upload-queue.js';
import type { WriteOrder } from './write-order.js';

/** The parts of the object storage that tombstones use. */
export interface TombstoneStorage extends Replication {
  /**
   * The replicated metadata. Each key has three registers: `object` (a change that is not uploaded yet), `backed` (the
   * cached metadata of the object in the backing store) and `tombstone`.
   */
  readonly records: Records;
  readonly cluster: Cluster;
  readonly hasMembers: () => boolean;
  /** The most tombstones of a bucket. The same limit applies to its cache of object metadata. */
  readonly maxKnown: number;
}

export class Tombstones {
  readonly #bucket: string;
  readonly #storage: TombstoneStorage;
  readonly #order: WriteOrder;
  /** The keys of all tombstones. */
  readonly #keys = new Set<string>();
  /** The timestamps of the tombstones that a member may still lack. */
  readonly #deliveries: Deliveries<number>;
  /** By key: the timestamps of the tombstones in `#queue`. */
  readonly #queuedTimestamps = new Map<string, number>();
  /** Runs `#deleteAgain` with retries. Failures are not reported, because no change of a client is waiting. */
  readonly #queue = new UploadQueue(
    (key, signal) => this.#deleteAgain(key, signal),
    () => undefined,
  );

  constructor(bucket: string, storage: TombstoneStorage, order: WriteOrder) {
    this.#bucket = bucket;
    this.#storage = storage;
    this.#order = order;
    this.#deliveries = new Deliveries(storage);
  }

  stop(): void {
    this.#queue.stop();
  }

  /** The timestamp in the tombstone of an object, or the latest one of concurrent tombstones; 0 if there is none. */
  timestampOf(key: string): number {
    return Math.max(0, ...this.#storage.records.tombstone(this.#bucket, key).values());
  }

  /**
   * Writes a tombstone, unless this node is the only member, there are too many tombstones, or memory is full.
   * @param deleted the timestamp of the deleted write
   */
  add(key: string, deleted: number): void {
    const { records, hasMembers, maxKnown } = this.#storage;
    const hasRoom = this.#keys.size < maxKnown || this.#keys.has(key);
    if (!hasMembers() || !hasRoom) return;
    // Cap the timestamp at the present. If it came from a clock that was ahead, it would also delete the next writes.
    const timestamp = Math.min(deleted, records.nextTimestamp());
    if (timestamp > this.timestampOf(key)) records.tryWrite(() => records.tombstone(this.#bucket, key).set(timestamp));
  }

  /** Must be called when a tombstone was written or deleted, and for all tombstones when a node was lost. */
  noteRecord(key: string): void {
    const timestamp = this.timestampOf(key);
    if (timestamp === 0) {
      this.#keys.delete(key);
      this.#deliveries.delete(key);
    } else {
      this.#keys.add(key);
      this.#deliveries.add(key, timestamp);
    }
  }

  /** Queues the tombstones that all members have received. Call it every second, while this node has all records. */
  async tick(): Promise<void> {
    // `take` returns the tombstones that all members have, and also waits until this node has the members' writes. So
    // if a member has uploaded the object again, its `backed` record is here, and `#deleteAgain` can delete it too.
    const timestamps = await this.#deliveries.take();
    const { cluster } = this.#storage;
    const nodes = [cluster.self, ...otherUploaders(cluster, this.#bucket)];
    const turn = new Turn();
    for (const [key, timestamp] of timestamps) {
      // Yield to the event loop every few milliseconds.
      if (turn.isOver) await turn.next();
      // Every node sees the tombstone, and a hash of the key chooses the one node that handles it.
      if (chooseNode(`${this.#bucket}/${key}`, nodes) !== cluster.self) continue;
      this.#queuedTimestamps.set(key, timestamp);
      this.#queue.add(key, Date.now());
    }
  }

  /** Deletes the object of a tombstone if it is back in the store, and then the tombstone. */
  async #deleteAgain(key: string, signal: AbortSignal): Promise<void> {
    const { records } = this.#storage;
    const timestamp = this.#queuedTimestamps.get(key);
    const isTombstoneUnchanged = (): boolean => this.timestampOf(key) === timestamp;
    const hasWaitingChange = records.object(this.#bucket, key).get() !== undefined;
    // If a change of the object waits for its upload, postpone the tombstone to a later `tick`. The deletion would
    // race with the upload, and a store that ignores conditions could delete the new object.
    if (hasWaitingChange) this.noteRecord(key);
    else if (timestamp !== undefined && isTombstoneUnchanged()) {
      await this.#order.deleteUpTo(key, timestamp, signal);
      const cached = records.backed(this.#bucket, key).values();
      const isDeletedWriteCached = cached.some((record) => (record.timestamp ?? Infinity) <= timestamp);
      if (isDeletedWriteCached) records.forgetBacked(this.#bucket, key);
      if (isTombstoneUnchanged()) records.tombstone(this.#bucket, key).delete();
    }
    // Keep the entry if `tick` has queued a newer tombstone meanwhile.
    if (this.#queuedTimestamps.get(key) === timestamp) this.#queuedTimestamps.delete(key);
  }
}
