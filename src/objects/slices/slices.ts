/**
 * The slices (pieces of objects, of up to 4 MB) that this node has, in two tiers: memory, and the disk if the node has
 * a data folder. The *retention* of a slice decides how it is stored:
 *
 *   cached    may be evicted, and is not stored at all if there is no room
 *   kept      must not be evicted until `release`
 *   durable   kept, and also synced to the disk, if there is one
 *
 * With a disk, kept slices stay there, and memory only caches the slices that clients read most. Without a disk, kept
 * slices stay in memory. So `#disk ?? #memory` is the tier that is responsible for keeping slices.
 *
 * Invariant: a slice that is returned has the bytes that were written under its name.
 */
import { MerganserError } from '../../base/error.js';
import type { DiskTier } from './disk-tier.js';
import type { Retention } from './slice.js';
import { SliceTable } from './slice-table.js';

/**
 * The most disk reads in flight. The memory budget of a request counts a slice only once it has been read, so the
 * buffers of running reads need this separate limit.
 */
const MAX_DISK_READS = 8;
/** The most files that `verify` looks for at a time. More would delay the journal, which shares the I/O threads. */
const VERIFIED_AT_ONCE = 100;

export interface SlicesOptions {
  /** Undefined if the node keeps its data in memory only. */
  readonly disk: DiskTier | undefined;
  /** The most memory for slices. */
  readonly memoryBytes: number;
  /** The most evictable slices in memory. */
  readonly maxCached: number;
}

export class Slices {
  readonly #disk: DiskTier | undefined;
  readonly #memoryBytes: number;
  readonly #memory: SliceTable<Buffer>;
  /** Reads from the disk that have not finished. Concurrent readers share them. */
  readonly #reads = new Map<string, Promise<Buffer | undefined>>();
  /**
   * Limits the concurrency of disk reads: they are assigned round-robin to MAX_DISK_READS promise chains. Each element
   * is the tail of one chain.
   */
  readonly #readChains: Promise<unknown>[] = Array.from({ length: MAX_DISK_READS }, () => Promise.resolve());

  constructor({ disk, memoryBytes, maxCached }: SlicesOptions) {
    this.#memory = new SliceTable(maxCached);
    this.#disk = disk;
    this.#memoryBytes = memoryBytes;
  }

  get bytesInMemory(): number {
    return this.#memory.bytes;
  }

  get bytesOnDisk(): number {
    return this.#disk?.bytes ?? 0;
  }

  /** The most bytes of slices that the node can keep. */
  get roomBytes(): number {
    return this.#disk?.limitBytes ?? this.#memoryBytes;
  }

  /** Whether a slice survives the end of this process. */
  get isPersistent(): boolean {
    return this.#disk !== undefined;
  }

  /** The names of all slices. */
  names(): Iterable<string> {
    return (this.#disk ?? this.#memory).names();
  }

  has(name: string): boolean {
    return this.#memory.has(name) || this.#disk?.has(name) === true;
  }

  /** The bytes of a slice, if it is in memory. Counts as a use of the slice, which delays its eviction. */
  inMemory(name: string): Buffer | undefined {
    return this.#memory.use(name);
  }

  /** Whether the tier in memory has these very bytes, and not another copy of the slice. */
  isInMemory(name: string, bytes: Buffer): boolean {
    return this.#memory.peek(name) === bytes;
  }

  /** The bytes of a slice; undefined if this node lacks it. */
  async read(name: string): Promise<Buffer | undefined> {
    const known = this.#memory.use(name);
    if (known !== undefined || this.#disk === undefined) return known;
    let read = this.#reads.get(name);
    if (read === undefined) {
      read = this.#readDisk(this.#disk, name).finally(() => this.#reads.delete(name));
      this.#reads.set(name, read);
    }
    return read;
  }

  async #readDisk(disk: DiskTier, name: string): Promise<Buffer | undefined> {
    const previousRead = this.#readChains.shift() as Promise<unknown>;
    const read = previousRead.then(() => disk.read(name));
    // The chain must neither retain the bytes nor pass an error on to the next read.
    this.#readChains.push(read.then(ignore, ignore));
    const bytes = await read;
    // Cache the bytes, unless the slice was deleted during the read.
    if (bytes !== undefined && disk.has(name)) this.#putInMemory(name, bytes, 'cached');
    return bytes;
  }

  /** Stores a slice, whose bytes must not change afterwards. Errors: OUT_OF_MEMORY, DISK_FAILED. */
  async write(name: string, bytes: Buffer, retention: Retention): Promise<void> {
    if (this.#disk !== undefined) {
      await this.#disk.write(name, bytes, retention);
      this.#putInMemory(name, bytes, 'cached');
      return;
    }
    const isStored = this.#putInMemory(name, bytes, retention);
    if (isStored || retention === 'cached') return;
    const limit = Math.round(this.#memoryBytes / 1e6);
    const cause = `the objects of this node take all ${limit} MB of memory that they may use`;
    throw new MerganserError('OUT_OF_MEMORY', `${cause}: delete some, or start the node with --data`);
  }

  /** Protects a slice from eviction, because an object refers to it. Returns false if this node lacks the slice. */
  keep(name: string): boolean {
    return (this.#disk ?? this.#memory).keep(name);
  }

  /** Returns the names of the slices that have a file on the disk. Without a disk, returns all names unchecked. */
  async verify(names: readonly string[]): Promise<readonly string[]> {
    const disk = this.#disk;
    if (disk === undefined) return names;
    const found: string[] = [];
    for (let at = 0; at < names.length; at += VERIFIED_AT_ONCE) {
      const some = names.slice(at, at + VERIFIED_AT_ONCE);
      const exists = await Promise.all(some.map((name) => disk.verify(name).catch(() => false)));
      found.push(...some.filter((_, i) => exists[i]));
    }
    return found;
  }

  /** Forgets the files that have disappeared from the disk, so that `keep` reports their slices as lacking. */
  async forgetMissing(): Promise<void> {
    await this.#disk?.forgetMissing();
  }

  /** Undoes `forgetMissing` for the files that are back, as after a volume was mounted again. */
  async findReturned(): Promise<void> {
    await this.#disk?.findReturned();
  }

  /** Allows the eviction of a slice when room is short. */
  release(name: string): void {
    (this.#disk ?? this.#memory).release(name);
  }

  /**
   * Whether this process has ever seen the record (the replicated metadata) of an object refer to the slice. For a
   * slice without a record, this tells whether the record was deleted, or may still be in flight.
   */
  hadRecord(name: string): boolean {
    return (this.#disk ?? this.#memory).hadRecord(name);
  }

  async delete(name: string): Promise<void> {
    this.#memory.delete(name);
    await this.#disk?.delete(name);
  }

  /** Syncs a kept slice, unless the fsync policy leaves that to the background. Errors: DISK_FAILED. */
  async syncIfDue(name: string): Promise<void> {
    await this.#disk?.syncIfDue(name);
  }

  /** Grows while `close` makes progress. */
  get completedSyncs(): number {
    return this.#disk?.completedSyncs ?? 0;
  }

  /** Flushes the files that still wait for a background sync. Returns false if a sync has failed. */
  async close(): Promise<boolean> {
    return (await this.#disk?.close()) ?? true;
  }

  /** Adds a slice to memory, and evicts others if room is short. Returns false if there is no room even then. */
  #putInMemory(name: string, bytes: Buffer, retention: Retention): boolean {
    // A slice can be written twice, for example when another node retries. Replacing it needs no further room.
    const isReplacement = this.#memory.peek(name)?.length === bytes.length;
    if (!isReplacement) {
      // `isCrowded`: the number of evictable slices has reached `maxCached`.
      while (this.#memory.bytes + bytes.length > this.#memoryBytes || this.#memory.isCrowded) {
        const evicted = this.#memory.evict();
        if (evicted === undefined) return false;
      }
    }
    this.#memory.add(name, { content: bytes, bytes: bytes.length, isKept: retention !== 'cached' });
    return true;
  }
}

function ignore(): void {}
