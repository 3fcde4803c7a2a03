/**
 * Slices (pieces of objects, of up to 4 MB) on disk. Each is a file with the bytes and their checksum, in a subfolder
 * named after the first two characters of its name. A file gets its name only when it is complete, so a crash leaves no
 * torn slices. When room is short, slices are evicted, except *kept* slices, for which this node is responsible.
 *
 * Room is also short if the file system has less than a reserve left, which the journal of the node needs.
 *
 * An operator can delete or move the folder while the node runs, so an entry in `#slices` does not prove that a file
 * exists. The files can also return, as when a volume is mounted again, and may be the only copies.
 *
 *   state of a slice   counted in         its file
 *   being written      `#writingBytes`    has the suffix UNFINISHED until it is complete
 *   stored             `#slices`          existed at the last check
 *   missing            `#missing`         was gone at the last check. If it returns, the slice is stored again
 *
 * Cost: three system calls more than a plain file. Depending on the fsync policy, a write also waits for its sync
 * (slice-syncs.ts).
 */
import { existsSync, statSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, readFile, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { InOrder } from '../../system/in-order.js';
import { CHECKSUM_BYTES, checksumOf, isSliceName, type Retention, unseal } from './slice.js';
import { SliceTable } from './slice-table.js';
import { SliceSyncs, type SyncOptions } from './slice-syncs.js';
import { Turn } from '../../system/turn.js';
import { volumeSizeOf } from '../../system/volume-size.js';
import { rename } from '../../system/rename.js';

/** The end of the names of files that are being written. */
const UNFINISHED = '.new';
/** Evictable slices leave this share of the file system free, or MAX_RESERVE_BYTES if that is less. */
const RESERVE_SHARE = 0.1;
const MAX_RESERVE_BYTES = 2 ** 30;
/** Only the user of the process has access, as to the other files of a node. */
export const PRIVATE_FILE = 0o600;
export const PRIVATE_FOLDER = 0o700;

export class DiskTier {
  readonly #folder: string;
  readonly limitBytes: number;
  /**
   * The index of the files, with their order of eviction. Its entries have no content, because the bytes are on disk.
   */
  readonly #slices: SliceTable<undefined>;
  /** The slices whose files have disappeared. The `content` of an entry is the size of the slice. */
  readonly #missing: SliceTable<number>;
  /** The size of the slices that are being written, which are not in the table yet. */
  #writingBytes = 0;
  /** Serialises the writes, deletions and checks of each slice. */
  readonly #sliceQueues = new InOrder();
  /** Tracks the files that still need an fsync. */
  readonly #syncs: SliceSyncs;

  private constructor(folder: string, limitBytes: number, maxCached: number, syncs: SyncOptions) {
    this.#syncs = new SliceSyncs(syncs);
    this.#slices = new SliceTable(maxCached);
    this.#missing = new SliceTable(maxCached);
    this.#folder = folder;
    this.limitBytes = limitBytes;
  }

  /**
   * Opens the folder, and indexes the slices that an earlier process has left. All of them start as kept. Errors:
   * DISK_FAILED.
   * @param maxCached the maximum number of evictable slices. A table that has reached it `isCrowded`
   */
  static async open(
    folder: string,
    limitBytes: number,
    maxCached: number = Number.POSITIVE_INFINITY,
    syncs: SyncOptions = { fsync: 'off' },
  ): Promise<DiskTier> {
    const tier = new DiskTier(folder, limitBytes, maxCached, syncs);
    return onDisk('open', folder, async () => {
      // Leave creating the folder to the first write: a node that refuses to start must not change its data folder.
      const entries = existsSync(folder) ? await readdir(folder, { withFileTypes: true }) : [];
      // A file at this level belongs to another program, as `.DS_Store` does.
      for (const entry of entries) if (!entry.isFile()) await tier.#scan(entry.name);
      return tier;
    });
  }

  /** Adds the slices in a subfolder to the table, and deletes the files that a crash has left unfinished. */
  async #scan(subfolder: string): Promise<void> {
    const names = await readdir(join(this.#folder, subfolder));
    const turn = new Turn();
    for (const name of names) {
      // Yield to the event loop regularly.
      if (turn.isOver) await turn.next();
      const path = join(this.#folder, subfolder, name);
      if (name.endsWith(UNFINISHED)) await rm(path);
      else if (isSliceName(name)) {
        // Use `statSync`, because the asynchronous call takes ten times as long, and there can be millions of files.
        const bytes = statSync(path).size - CHECKSUM_BYTES;
        this.#slices.add(name, { content: undefined, bytes, isKept: true });
      }
    }
  }

  get bytes(): number {
    return this.#slices.bytes;
  }

  names(): Iterable<string> {
    return this.#slices.names();
  }

  has(name: string): boolean {
    return this.#slices.has(name);
  }

  /** Protects a slice from eviction. Returns false if it is not on the disk. */
  keep(name: string): boolean {
    // A slice that was only cached has not been synced, so schedule its sync now.
    if (this.#slices.isEvictable(name)) this.#syncs.add(this.#pathOf(name));
    return this.#slices.keep(name);
  }

  /** Makes a slice evictable. */
  release(name: string): void {
    this.#slices.release(name);
  }

  /**
   * Whether this process has ever seen the record (the metadata) of an object refer to the slice. For a slice without a
   * record, this tells garbage collection whether the record was deleted or may still be in flight.
   */
  hadRecord(name: string): boolean {
    return this.#slices.hadRecord(name);
  }

  /** Whether the file of a slice exists. Notes if it has disappeared or returned. Errors: DISK_FAILED. */
  async verify(name: string): Promise<boolean> {
    const isKnown = this.#slices.has(name) || this.#missing.has(name);
    if (!isKnown) return false;
    return this.#sliceQueues.run(name, () => this.#reconcile(name));
  }

  /**
   * Moves a slice between `#slices` and `#missing` to match the disk, and returns whether it is stored. Must run within
   * `#sliceQueues.run`.
   */
  async #reconcile(name: string): Promise<boolean> {
    const path = this.#pathOf(name);
    const file = await onDisk('read', path, () => stat(path).catch(ignoreMissing));
    if (file === undefined) {
      const gone = this.#slices.delete(name);
      if (gone === undefined) return false;
      if (this.#missing.isCrowded) this.#missing.evict();
      this.#missing.add(name, { ...gone, content: gone.bytes });
      return false;
    }
    // Take a missing slice back only at its full size, because an operator may still be copying the file.
    const isComplete = this.#missing.peek(name) === file.size - CHECKSUM_BYTES;
    const returned = isComplete ? this.#missing.delete(name) : undefined;
    if (returned !== undefined) this.#slices.add(name, { ...returned, content: undefined });
    return this.#slices.has(name);
  }

  /** Moves slices without a file to `#missing`. A disk error does not count as missing. Cost: lists each subfolder. */
  forgetMissing(): Promise<void> {
    return this.#compareWithFiles(this.#slices.names());
  }

  /** Takes back the slices whose files have returned. Cost: lists each subfolder in which some are missing. */
  findReturned(): Promise<void> {
    return this.#compareWithFiles(this.#missing.names());
  }

  /**
   * Verifies each slice on which `#slices` and the listing of its subfolder disagree.
   * @param names grouped by subfolder, as `SliceTable.names` returns them, so that each subfolder is read once
   */
  async #compareWithFiles(names: Iterable<string>): Promise<void> {
    const turn = new Turn();
    let listedSubfolder: string | undefined;
    let files = new Set<string>();
    for (const name of names) {
      if (listedSubfolder !== subfolderOf(name)) {
        listedSubfolder = subfolderOf(name);
        files = new Set(await readdir(join(this.#folder, listedSubfolder)).catch(() => []));
      }
      // The listing may be out of date, so `verify` checks the file itself.
      if (files.has(name) !== this.#slices.has(name)) await this.verify(name).catch(() => undefined);
      if (turn.isOver) await turn.next();
    }
  }

  /** The bytes of a slice; undefined if it is missing or damaged. Deletes a damaged one. Errors: DISK_FAILED. */
  async read(name: string): Promise<Buffer | undefined> {
    if (this.#missing.has(name)) await this.verify(name);
    if (!this.#slices.has(name)) return undefined;
    // Count the read for the order of eviction.
    this.#slices.use(name);
    const path = this.#pathOf(name);
    const sealed = await onDisk('read', path, () => readFile(path).catch(ignoreMissing));
    if (sealed === undefined) {
      await this.verify(name);
      return undefined;
    }
    // Verify and strip the checksum.
    const bytes = unseal(name, sealed);
    if (bytes === undefined) await this.delete(name);
    return bytes;
  }

  /**
   * Stores a slice, and evicts others if room is short. Returns false if the disk has no room for a 'cached' slice.
   * Errors: DISK_FAILED.
   * @param retention 'cached': evictable. 'kept': synced as the fsync policy says. 'durable': kept, and synced now
   */
  async write(name: string, bytes: Uint8Array, retention: Retention): Promise<boolean> {
    // Validate the name, because it becomes a path, and a restored backup can contain arbitrary names.
    if (!isSliceName(name)) throw new MerganserError('DISK_FAILED', 'the name of a slice is malformed');
    const isKept = retention !== 'cached';
    return this.#sliceQueues.run(name, async () => {
      if (this.#slices.has(name)) await this.#reconcile(name);
      // The bytes of a slice never change, so an existing file is not written again.
      const isNew = !this.#slices.has(name);
      if (isNew) {
        const isWritten = await this.#writeNew(name, bytes, isKept);
        if (!isWritten) return false;
      }
      this.#slices.add(name, { content: undefined, bytes: bytes.length, isKept });
      this.#missing.delete(name);
      if (!isKept) return true;
      this.#syncs.add(this.#pathOf(name));
      await (retention === 'durable' ? this.#syncNow(name) : this.syncIfDue(name));
      return true;
    });
  }

  /** Creates the file of a slice. Returns false if there is no room and the slice need not be kept. */
  async #writeNew(name: string, bytes: Uint8Array, isKept: boolean): Promise<boolean> {
    this.#writingBytes += bytes.length;
    try {
      const hasRoom = await this.#evictForLimit();
      if (!hasRoom) {
        if (!isKept) return false;
        const limit = Math.round(this.limitBytes / 1e6);
        const message = `the objects of this node take all ${limit} MB that they may use on disk`;
        throw new MerganserError('DISK_FAILED', message);
      }
      const path = this.#pathOf(name);
      const isReserveFree = await this.#evictForReserve();
      // A kept slice may use the reserve.
      if (!isReserveFree && !isKept) return false;
      await onDisk('write', path, () => this.#writeAtomically(path, name, bytes));
      return true;
    } finally {
      this.#writingBytes -= bytes.length;
    }
  }

  async #writeAtomically(path: string, name: string, bytes: Uint8Array): Promise<void> {
    const file = await this.#createFile(path + UNFINISHED);
    try {
      const { bytesWritten } = await file.writev([bytes, checksumOf(name, bytes)]);
      if (bytesWritten < bytes.length + CHECKSUM_BYTES) throw new Error('the disk has taken only a part; is it full?');
    } catch (error) {
      await rm(path + UNFINISHED, { force: true });
      throw error;
    } finally {
      await file.close();
    }
    await rename(path + UNFINISHED, path);
  }

  /** Syncs a kept slice, unless the fsync policy leaves that to the background. Errors: DISK_FAILED. */
  async syncIfDue(name: string): Promise<void> {
    const path = this.#pathOf(name);
    if (this.#syncs.isDue(path)) await onDisk('write', path, () => this.#syncs.queueSync(path));
  }

  #syncNow(name: string): Promise<void> {
    const path = this.#pathOf(name);
    return onDisk('write', path, () => this.#syncs.sync(path));
  }

  /** Grows while `close` makes progress. */
  get completedSyncs(): number {
    return this.#syncs.completed;
  }

  /** Flushes the files that still wait for a background sync. Returns false if a sync has failed. */
  close(): Promise<boolean> {
    return this.#syncs.close();
  }

  /** Errors: DISK_FAILED. */
  async delete(name: string): Promise<void> {
    if (this.#slices.delete(name) !== undefined) await this.#deleteFile(name);
  }

  /** Deletes the file of a slice that is no longer in the table, unless the slice was written again meanwhile. */
  #deleteFile(name: string): Promise<void> {
    const path = this.#pathOf(name);
    return this.#sliceQueues.run(name, async () => {
      if (!this.#slices.has(name)) await onDisk('delete', path, () => rm(path, { force: true }));
    });
  }

  /** Evicts slices until there is room for all that are being written. Returns false if only kept slices remain. */
  async #evictForLimit(): Promise<boolean> {
    while (this.bytes + this.#writingBytes > this.limitBytes || this.#slices.isCrowded) {
      const evicted = this.#slices.evict();
      if (evicted === undefined) return false;
      await this.#deleteFile(evicted);
    }
    return true;
  }

  /** Evicts slices until the writes in flight leave the file system's reserve free. Returns false if that fails. */
  async #evictForReserve(): Promise<boolean> {
    // The folder does not exist before the first write, and some file systems report no size.
    const space = await statfs(this.#folder).then(volumeSizeOf, () => undefined);
    if (space === undefined) return true;
    const reserve = Math.min(MAX_RESERVE_BYTES, space.totalBytes * RESERVE_SHARE);
    // Compute the target once, instead of measuring after each eviction, because file systems such as ZFS report freed
    // room only seconds later.
    const maxBytes = this.bytes + space.freeBytes - reserve - this.#writingBytes;
    while (this.bytes > maxBytes) {
      const evicted = this.#slices.evict();
      if (evicted === undefined) return false;
      await this.#deleteFile(evicted);
    }
    return true;
  }

  #pathOf(name: string): string {
    return join(this.#folder, subfolderOf(name), name);
  }

  /** Creates a file, and its folders if they are missing. */
  async #createFile(path: string): Promise<FileHandle> {
    const file = await open(path, 'w', PRIVATE_FILE).catch(ignoreMissing);
    if (file !== undefined) return file;
    this.#syncs.noteNewFolder(dirname(path));
    await mkdir(dirname(path), { recursive: true, mode: PRIVATE_FOLDER });
    return open(path, 'w', PRIVATE_FILE);
  }
}

function subfolderOf(name: string): string {
  return name.slice(0, 2);
}

export function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
}

/** Errors: DISK_FAILED for those of the file system. */
async function onDisk<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw new MerganserError('DISK_FAILED', `cannot ${action} ${path}: ${(error as Error).message}`);
  }
}
