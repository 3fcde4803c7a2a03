/**
 * Finds the bytes of a slice for a reader: on this node, then on other nodes, and then in the backing store.
 */
import { MerganserError } from '../../base/error.js';
import type { BlobChecks } from './blob-checks.js';
import { CHUNK_BYTES } from './join-slices.js';
import type { Copies, Fetcher } from './copies.js';
import type { BlobSource, Fetches } from './fetches.js';
import type { ObjectRecord } from '../records/records.js';
import type { ArrivingSlice } from '../slices/arriving-slice.js';
import { type Blob, SLICE_BYTES, sliceName } from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';

interface NodeServices {
  readonly slices: Slices;
  readonly fetches: Fetches;
  readonly checks: BlobChecks;
  readonly copies: Copies;
}

interface FetchOptions {
  readonly fetcher?: () => Fetcher | undefined;
  /** The offset in the blob at which the reader's range ends. */
  readonly end?: number | undefined;
}

export class SliceFinder {
  readonly #node: NodeServices;
  /** Clients' reads of slices that this node had, and that it lacked. */
  hits = 0;
  misses = 0;

  constructor(node: NodeServices) {
    this.#node = node;
  }

  /** The bytes of a small object, or of a small part of the first slice, if this node has a correct copy in memory. */
  readMemory(
    firstSlice: string,
    start: number,
    end: number,
    isCorrect: (bytes: Buffer) => boolean,
  ): Buffer | undefined {
    const bytes = end - start > CHUNK_BYTES || end > SLICE_BYTES ? undefined : this.#node.slices.inMemory(firstSlice);
    if (bytes === undefined || !isCorrect(bytes)) return undefined;
    this.hits++;
    return end - start === bytes.length ? bytes : bytes.subarray(start, end);
  }

  /**
   * Reads a slice from this node, another node or the backing store. Errors: OBJECT_UNAVAILABLE, DISK_FAILED.
   * @param findSource returns the blob's source in the backing store, if that has it. Only clients' reads pass it
   */
  async read(
    record: Pick<ObjectRecord, 'size' | 'etag'>,
    blob: Blob,
    index: number,
    findSource?: () => BlobSource | undefined,
    options: FetchOptions = {},
  ): Promise<Buffer | ArrivingSlice> {
    const name = sliceName(blob.id, index);
    // The reads for uploads to a backing store do not count for the hit rate.
    const isClient = findSource !== undefined;
    let diskFailure: Error | undefined;
    try {
      // Retry if the slice was stored while the disk read was in flight.
      do {
        const bytes = await this.#node.slices.read(name);
        if (bytes !== undefined) {
          if (isClient) this.hits++;
          return bytes;
        }
      } while (this.#node.slices.has(name));
    } catch (error) {
      // Another node or the backing store may have the slice.
      diskFailure = error as Error;
    }
    if (isClient) this.misses++;
    let source = findSource?.();
    // If a download of the slice from the backing store is in flight, share it.
    const arriving = source && this.#node.fetches.join(blob, index);
    if (arriving !== undefined) return arriving;
    // After a failed checksum, skip the other nodes, because they may have cached the same wrong bytes.
    if (source !== undefined && this.#node.checks.wasDamaged(blob))
      return this.#node.fetches.slice(blob, index, source, options.end);
    // Try other nodes. If the backing store has the slice, only the owners in this region are tried.
    const bytes = await this.#node.copies.read(
      blob,
      name,
      source === undefined ? 'all nodes' : 'owners in this region',
      source && options.fetcher?.(),
    );
    if (bytes !== undefined) return bytes;
    // The request of another reader may have brought the slice while this one waited for the other nodes.
    if (diskFailure === undefined && this.#node.slices.has(name))
      return this.read(record, blob, index, findSource, options);
    // The backing store may have received the object meanwhile.
    source ??= findSource?.();
    if (source !== undefined) return this.#node.fetches.slice(blob, index, source, options.end);
    if (diskFailure !== undefined) throw diskFailure;
    const size = `${record.size} bytes and the ETag ${record.etag}`;
    throw new MerganserError('OBJECT_UNAVAILABLE', `no reachable node has all bytes of the object with ${size}`);
  }
}
