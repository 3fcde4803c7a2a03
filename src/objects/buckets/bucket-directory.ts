/**
 * Creates, finds and deletes buckets. A bucket exists if it has a record (records.ts), or if this node has a backing
 * store for it.
 */
import { MerganserError } from '../../base/error.js';
import type { BackedBucket } from './backed-bucket.js';
import type { Bucket } from '../object-store.js';
import type { ObjectsOptions } from '../objects-options.js';
import type { PartUploads } from './part-uploads.js';
import type { Records } from '../records/records.js';

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly uploads: PartUploads;
}

export class BucketDirectory {
  readonly #node: NodeServices;

  constructor(node: NodeServices) {
    this.#node = node;
  }

  async list(): Promise<readonly Bucket[]> {
    const names = new Set([...(await this.#node.records.bucketNames()), ...this.#node.backed.keys()]);
    return [...names].sort().flatMap((name) => this.#findHere(name) ?? []);
  }

  /** If the bucket is unknown here, waits for the records of the other nodes, and looks again. */
  async find(name: string): Promise<Bucket | undefined> {
    this.#checkBacking(name);
    return this.#findHere(name) ?? this.#node.options.caughtUp().then(() => this.#findHere(name));
  }

  #findHere(name: string): Bucket | undefined {
    const record = this.#node.records.bucket(name).get() ?? (this.#node.backed.has(name) ? { created: 0 } : undefined);
    return record && { name, created: record.created };
  }

  async create(name: string): Promise<void> {
    this.#checkBacking(name);
    if (this.has(name)) return;
    this.#node.records.write(() => this.#node.records.bucket(name).set({ created: this.#node.options.now() }));
    await this.#node.options.saved();
  }

  async delete(name: string): Promise<void> {
    this.checkExists(name);
    if (this.#node.backed.has(name))
      throw new MerganserError('BAD_ARGUMENT', `the bucket ${name} has a backing store; remove it from --objects`);
    const refusal = await this.#findDeletionError(name);
    if (refusal !== undefined) throw refusal;
    for (const { id } of await this.#node.uploads.list(name)) await this.#node.uploads.abort(name, id);
    const register = this.#node.records.bucket(name);
    const record = register.get();
    register.delete();
    // Other nodes accept objects until the deletion reaches them. So check again, and restore the bucket if an object
    // may have been written meanwhile.
    const lateRefusal = record && (await this.#findDeletionError(name));
    if (record !== undefined && lateRefusal !== undefined) register.set(record);
    await this.#node.options.saved();
    if (lateRefusal !== undefined) throw lateRefusal;
  }

  /** Returns the error that forbids deleting a bucket; undefined if it is empty here and at all linked nodes. */
  async #findDeletionError(name: string): Promise<MerganserError | undefined> {
    const hasAllRecords = await this.#node.options.caughtUpWithLinked();
    if (await this.#node.records.hasObjects(name))
      return new MerganserError('BUCKET_NOT_EMPTY', `the bucket ${name} contains objects`);
    if (hasAllRecords) return undefined;
    const cause = 'the latest writes of another node have not arrived, and may include objects';
    return new MerganserError('TIMEOUT', `the bucket ${name} was not deleted, because ${cause}; try again`);
  }

  /**
   * Refuses a bucket whose backing store only other members have. They delete the record of each object that they have
   * uploaded, so the records do not tell which objects exist. Errors: BACKING_STORE_FAILED.
   */
  #checkBacking(name: string): void {
    const member = this.#node.backed.has(name) ? undefined : this.#node.options.memberBacking?.(name);
    if (member === undefined) return;
    const cause = `the bucket ${name} has a backing store at the node ${member}, but not at this one`;
    throw new MerganserError('BACKING_STORE_FAILED', `${cause}; use that node, or give this one the same --objects`);
  }

  /** Errors: NOT_FOUND, BACKING_STORE_FAILED. */
  checkExists(name: string): void {
    this.#checkBacking(name);
    if (!this.has(name)) throw new MerganserError('NOT_FOUND', `there is no bucket ${name}`);
  }

  has(name: string): boolean {
    return this.#node.backed.has(name) || this.#findHere(name) !== undefined;
  }

  /** Refuses a change that the backing store would refuse after it was acknowledged. Errors: NOT_FOUND, BAD_KEY. */
  checkTarget(bucket: string, key: string | undefined): void {
    this.checkExists(bucket);
    if (key !== undefined) this.#node.backed.get(bucket)?.checkKey(key);
  }
}
