/**
 * Decides which blobs (the bytes of objects) stay on this node. A slice of a blob is either *kept*, and never evicted,
 * or *released*, and evicted when room is short. The node keeps the blobs that it owns (copies.ts), and copies their
 * missing slices from other nodes. It releases the blobs of objects that were replaced or deleted.
 */
import type { Copies } from './copies.js';
import { CopyQueue } from './copy-queue.js';
import type { ObjectsOptions } from '../objects-options.js';
import type { RecordProblems } from '../records/record-problems.js';
import { isDeletion, type Records } from '../records/records.js';
import { type Blob, sliceName, sliceNamesOf } from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';

/** Limits the memory of `#lastKnownBlobs` to about 25 MB. */
const MAX_TRACKED_OBJECTS = 100_000;

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly slices: Slices;
  readonly copies: Copies;
  readonly problems: RecordProblems;
  readonly backed: ReadonlyMap<string, BackedBucket>;
}

export class BlobKeeper {
  readonly #node: NodeServices;
  /** The blobs that this node owns and must still copy from other nodes. */
  readonly copyQueue: CopyQueue = new CopyQueue((blob) => this.#copyMissingSlices(blob));
  /**
   * By `BUCKET/KEY`: the blobs of each object that has changed since startup. When a record is replaced or deleted, its
   * old value is gone, so only this map tells which blobs to release.
   */
  readonly #lastKnownBlobs = new Map<string, readonly Blob[]>();

  constructor(node: NodeServices) {
    this.#node = node;
  }

  /** If this node is an owner of a blob, keeps its slices and copies the missing ones. */
  keepIfOwner(blob: Blob): void {
    if (!this.#node.copies.isOwner(blob)) return;
    // `keep` protects a slice from eviction, and returns false if this node lacks it.
    const lacking = sliceNamesOf(blob).filter((name) => !this.#node.slices.keep(name));
    if (lacking.length > 0) this.copyQueue.add(blob);
  }

  /**
   * Copies the missing slices of a blob from other nodes. If a slice cannot be stored here, for example on a full disk,
   * other nodes of the region are requested to keep it and the remaining slices instead. Throws if that fails too.
   */
  async #copyMissingSlices(blob: Blob): Promise<void> {
    let failure: Error | undefined;
    for (const name of sliceNamesOf(blob)) {
      // The slice may have arrived while earlier ones were copied.
      const isHere = this.#node.slices.keep(name);
      if (isHere) continue;
      // Download the slice at most once, although both the local write and `keepElsewhere` may need it.
      let reading: Promise<Buffer | undefined> | undefined;
      const read = (): Promise<Buffer | undefined> => (reading ??= this.#node.copies.read(blob, name, 'all nodes'));
      if (failure === undefined) {
        try {
          // Memory can still have a slice whose file is gone.
          const bytes = this.#node.slices.inMemory(name) ?? (await read());
          if (bytes !== undefined) await this.#node.slices.write(name, bytes, 'kept');
          else this.#node.problems.noteMissing(blob);
        } catch (error) {
          failure = error as Error;
        }
      }
      if (failure === undefined) continue;
      const isKeptElsewhere = await this.#node.copies.keepElsewhere(blob, name, read);
      if (!isKeptElsewhere) throw failure;
    }
  }

  /** Remembers the blobs of an object if this node has or owns any, and releases the blobs of its previous version. */
  trackBlobs(bucket: string, key: string, blobs: readonly Blob[]): void {
    const name = `${bucket}/${key}`;
    const previous = this.#lastKnownBlobs.get(name);
    const isHere = (blob: Blob): boolean =>
      this.#node.slices.has(sliceName(blob.id, 0)) || this.#node.copies.isOwner(blob);
    if (blobs.some((blob) => blob.size > 0 && isHere(blob))) this.#lastKnownBlobs.set(name, blobs.map(withoutDetails));
    else this.#lastKnownBlobs.delete(name);
    // Clearing the map is safe: garbage.ts also finds replaced blobs, only some minutes later.
    if (this.#lastKnownBlobs.size > MAX_TRACKED_OBJECTS) this.#lastKnownBlobs.clear();
    if (previous !== undefined) this.releaseUnused(bucket, key, previous);
  }

  /** Allows the eviction of those blobs to which no version of an object refers, once this node's writes are saved. */
  releaseUnused(bucket: string, key: string, blobs: readonly Blob[]): void {
    const release = (): void => {
      // Concurrent writes leave several versions in the register.
      const versions = this.#node.records.object(bucket, key).values();
      const used = new Set(versions.flatMap((one) => (isDeletion(one) ? [] : one.blobs.map(({ id }) => id))));
      const replaced = this.#node.backed.get(bucket)?.replaced;
      this.release(blobs.filter((blob) => !used.has(blob.id) && replaced?.uses(blob) !== true));
    };
    // Wait for the save, because until then a crash could bring back the old record, which needs its blobs. If the save
    // fails, garbage.ts finds the blobs later.
    this.#node.options
      .saved('background')
      .then(release)
      .catch(() => undefined);
  }

  /** Allows all nodes to evict a blob whose record was not written. */
  abandon(blob: Blob): void {
    this.release([blob]);
    void this.#node.copies.release(blob);
  }

  /** Allows the eviction of blobs. Their bytes stay until room is short, so readers that have begun can continue. */
  release(blobs: readonly Blob[]): void {
    for (const name of blobs.flatMap(sliceNamesOf)) this.#node.slices.release(name);
  }
}

/** The fields that name the slices of a blob. */
function withoutDetails({ id, size }: Blob): Blob {
  return { id, size };
}
