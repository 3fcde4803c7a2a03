/**
 * The file operations that storage needs, for one folder. Tests replace them with a disk that tears, reorders and loses
 * data that was not synced.
 */
import { existsSync } from 'node:fs';
import { mkdir, open, readdir, rm, stat, type FileHandle } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { assert } from '../../base/assert.js';
import { MerganserError } from '../../base/error.js';
import { syncFolder } from '../../system/sync-folder.js';
import { FolderLock, LOCK_NAME } from './folder-lock.js';
import { numberOf } from './journal-file.js';
import { PRIVATE_FILE, PRIVATE_FOLDER } from '../runtime/file-modes.js';
import { performance } from '../runtime/real-time.js';
import { rename } from '../../system/rename.js';
import { freeBytesAt } from './volume.js';

/** The folder within a data folder that has the node's copies of partitions. */
export const PARTITIONS_FOLDER = 'partitions';
/** The folder within a data folder that has the data folders of further threads, and the form of their names. */
export const THREADS_FOLDER = 'threads';
export const THREAD_NUMBER: RegExp = /^[1-9]\d{0,3}$/;

/** Gives an empty journal a share of the volume too. */
const MIN_JOURNAL_WEIGHT = 16 << 10;
/** How long the checks of a node's folder stand for those of its subfolders. It is checked more often than that. */
const RECENT_MS = 8000;
const REWRITE_BYTES = 1 << 20;

export interface Disk {
  /**
   * The number of times that the folder was created again, because an operator had deleted or moved it. Each time, all
   * earlier files are missing.
   */
  readonly replacements: number;
  /**
   * Lists the files. Throws the errors of the file system, and also if the folder was deleted or moved.
   * @param isRoutine whether this is a periodic check, which may rely on the recent ones of the node's folder
   */
  names(isRoutine?: boolean): Promise<string[]>;
  /**
   * The free bytes that this folder's journal may count on; infinite if they are unknown. The journals of a node share
   * the volume in proportion to their sizes.
   */
  room(journalBytes: number, isRoutine?: boolean): Promise<number>;
  /** Creates an empty file. Errors: EEXIST. */
  create(name: string): Promise<DiskFile>;
  read(name: string): Promise<ReadableFile>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** Writes a range of a file over itself, so that the next sync does not skip it. */
  rewrite(name: string, from: number, to: number): Promise<void>;
  /** Makes created, renamed and removed names durable, and that of a new folder too. */
  sync(): Promise<void>;
  /** Calls `fsync` for a file that an earlier process wrote. */
  syncFile(name: string): Promise<void>;
}

export interface ReadableFile {
  readonly size: number;
  /** Reads up to `length` bytes; fewer at the end of the file. */
  read(position: number, length: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

export interface DiskFile {
  append(bytes: readonly Uint8Array[]): Promise<void>;
  /** Resolves when everything appended before the call is on the disk. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/**
 * A folder of the file system, locked for this process. If the folder disappears, `create` makes it again. Another
 * process can take the folder over, for example on a machine that cannot see the lock. `create` and `names` then fail,
 * so this process confirms no further writes.
 */
export class Folder implements Disk {
  readonly path: string;
  replacements = 0;
  /** Undefined in a subfolder, which the lock of `#parent` covers. */
  #lock: FolderLock | undefined;
  readonly #parent: Folder | undefined;
  /** The `#recreateAndLock` in flight, which concurrent callers of `#lockAgain` share. */
  #locking: Promise<void> | undefined;
  /** The device and inode of the folder, which tell it from a later folder at the same path. */
  #folderId: string | undefined;
  /** The device and inode of the lock file. */
  #lockId: string | undefined;
  /** Whether the entries that lead to this folder may not be durable yet. */
  #isNew = false;
  /** The last reported size of each journal, shared by a folder and its subfolders. */
  readonly #journalBytes: Map<Folder, number>;
  /** When the lock was last found intact, and the last measurement of the volume. */
  #lockedAt = Number.NEGATIVE_INFINITY;
  #volume = { free: 0, at: Number.NEGATIVE_INFINITY };

  private constructor(path: string, lock: FolderLock | undefined, parent: Folder | undefined) {
    this.#parent = parent;
    this.#journalBytes = parent ? parent.#journalBytes : new Map<Folder, number>();
    this.path = path;
    this.#lock = lock;
  }

  /**
   * Creates the folder if it does not exist. Errors: BAD_DATA_FOLDER.
   * @param parent an open folder that contains this one, which then takes no lock of its own
   */
  static async open(path: string, parent?: Folder): Promise<Folder> {
    if (path === '') throw new MerganserError('BAD_DATA_FOLDER', 'the path of the data folder is empty');
    try {
      if (parent) await parent.#ensureExists();
      await makeFolder(resolve(path));
      const folder = new Folder(resolve(path), parent ? undefined : await FolderLock.take(path), parent);
      await folder.#rememberIds();
      // An earlier start may have ended before its sync. The caller syncs the entries of a subfolder.
      folder.#isNew = !parent && (await readdir(path)).every((name) => numberOf(name) === undefined);
      return folder;
    } catch (error) {
      if (error instanceof MerganserError) throw error;
      throw new MerganserError('BAD_DATA_FOLDER', `cannot write to ${resolve(path)}: ${(error as Error).message}`);
    }
  }

  /** Lets another process use the folder. */
  async close(): Promise<void> {
    this.#journalBytes.delete(this);
    const [folderId, lockId] = await this.#readIds();
    // Release only this process's own lock. Releasing deletes the file at the lock's path, which may by now belong to
    // another process.
    if (folderId === this.#folderId && lockId === this.#lockId) await this.#lock?.release();
  }

  async room(journalBytes: number, isRoutine = false): Promise<number> {
    const own = Math.max(journalBytes, MIN_JOURNAL_WEIGHT);
    this.#journalBytes.set(this, own);
    const shared = isRoutine && this.#parent ? this.#parent.#volume : undefined;
    const { free } = shared && isRecent(shared.at) ? shared : await this.#measureVolume();
    const all = [...this.#journalBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
    return free * (own / all);
  }

  async #measureVolume(): Promise<{ free: number }> {
    const at = performance.now();
    const volume = { free: (await freeBytesAt(this.path)) ?? Number.POSITIVE_INFINITY, at };
    const root = this.#parent ?? this;
    root.#volume = volume;
    return volume;
  }

  async names(isRoutine = false): Promise<string[]> {
    const [names] = await Promise.all([readdir(this.path), this.#ensureLocked(isRoutine)]);
    return names;
  }

  /** Records the ids of the folder and its lock file, so that `#ensureLocked` can detect a replacement. */
  async #rememberIds(): Promise<void> {
    [this.#folderId, this.#lockId] = await this.#readIds();
  }

  #readIds(): Promise<[folder: string | undefined, lock: string | undefined]> {
    return Promise.all([idOf(this.path), this.#parent ? undefined : idOf(join(this.path, LOCK_NAME))]);
  }

  /** Throws if the folder was deleted or moved, or if another process uses it. Restores a deleted lock file. */
  async #ensureLocked(isRoutine = false): Promise<void> {
    const [folderId, lockId] = await this.#readIds();
    const isIntact = folderId === this.#folderId && lockId === this.#lockId;
    this.#lockedAt = isIntact ? performance.now() : Number.NEGATIVE_INFINITY;
    if (folderId !== this.#folderId) throw new Error('the folder was deleted or moved');
    if (this.#parent) return isRoutine && isRecent(this.#parent.#lockedAt) ? undefined : this.#parent.#ensureLocked();
    if (isIntact) return;
    if (lockId !== undefined) throw new Error('another process uses the folder; each node needs one of its own');
    // Only the lock was removed, for example by a program that cleans up.
    await this.#lockAgain();
  }

  /**
   * Locks the folder again, and recreates it if it has disappeared. Concurrent calls share one attempt. Errors:
   * BAD_DATA_FOLDER if another process has taken the lock first.
   */
  #lockAgain(): Promise<void> {
    this.#locking ??= this.#recreateAndLock().finally(() => {
      this.#locking = undefined;
    });
    return this.#locking;
  }

  async #recreateAndLock(): Promise<void> {
    const hasDisappeared = (await idOf(this.path)) !== this.#folderId;
    if (this.#parent) await this.#parent.#ensureExists();
    if (hasDisappeared) await makeFolder(this.path);
    this.#isNew ||= hasDisappeared;
    if (!this.#parent) this.#lock = await FolderLock.take(this.path);
    await this.#rememberIds();
    if (hasDisappeared) this.replacements++;
  }

  /** Like `#ensureLocked`, but creates a folder again that has disappeared. */
  async #ensureExists(): Promise<void> {
    const isSameFolder = (await idOf(this.path)) === this.#folderId;
    if (isSameFolder) await this.#ensureLocked();
    else await this.#lockAgain();
  }

  async create(name: string): Promise<DiskFile> {
    await this.#ensureExists();
    return new AppendedFile(await open(join(this.path, name), 'ax', PRIVATE_FILE));
  }

  async read(name: string): Promise<ReadableFile> {
    const file = await open(join(this.path, name), 'r');
    const { size } = await file.stat();
    return {
      size,
      read: async (position, length) => {
        const buffer = new Uint8Array(length);
        let filled = 0;
        while (filled < length) {
          const { bytesRead } = await file.read(buffer, filled, length - filled, position + filled);
          if (bytesRead === 0) break;
          filled += bytesRead;
        }
        return buffer.subarray(0, filled);
      },
      close: () => file.close(),
    };
  }

  async rename(from: string, to: string): Promise<void> {
    const [source, target] = [join(this.path, from), join(this.path, to)];
    const present = numberOf(basename(to)) === undefined ? undefined : await idOf(target);
    if (present === undefined) return rename(source, target);
    // A loss of power can leave a file that was moved to another folder with both its names.
    assert(from !== to && present === (await idOf(source)), `no file is renamed over the journal ${to}`);
    await this.remove(from);
  }

  remove(name: string): Promise<void> {
    return rm(join(this.path, name), { force: true });
  }

  async rewrite(name: string, from: number, to: number): Promise<void> {
    const file = await open(join(this.path, name), 'r+');
    try {
      const buffer = new Uint8Array(Math.min(REWRITE_BYTES, to - from));
      for (let position = from; position < to;) {
        const { bytesRead } = await file.read(buffer, 0, Math.min(buffer.length, to - position), position);
        if (bytesRead === 0) return;
        position += (await file.writev([buffer.subarray(0, bytesRead)], position)).bytesWritten;
      }
    } finally {
      await file.close();
    }
  }

  async syncFile(name: string): Promise<void> {
    const file = await open(join(this.path, name), 'r+');
    try {
      await file.datasync();
    } finally {
      await file.close();
    }
  }

  async sync(): Promise<void> {
    if (this.#isNew) await syncAncestors(this.path);
    this.#isNew = false;
    await syncFolder(this.path);
  }
}

function isRecent(at: number): boolean {
  return performance.now() - at < RECENT_MS;
}

/** Syncs the folders above a path, up to the root of its volume. Any of them may be new. */
async function syncAncestors(path: string): Promise<void> {
  const parent = dirname(path);
  try {
    if (parent === path || (await stat(parent)).dev !== (await stat(path)).dev) return;
    await syncFolder(parent);
  } catch (error) {
    // This process has created nothing in a folder that is closed to it.
    if (['EACCES', 'EPERM', 'EROFS', 'ERR_ACCESS_DENIED'].includes((error as NodeJS.ErrnoException).code ?? '')) return;
    throw error;
  }
  await syncAncestors(parent);
}

/** Identifies the file or folder at a path; undefined if there is none. */
async function idOf(path: string): Promise<string | undefined> {
  try {
    const { dev, ino } = await stat(path, { bigint: true });
    return `${dev} ${ino}`;
  } catch {
    return undefined;
  }
}

/**
 * Creates a folder and its missing parents, for this user only. Avoids the option `recursive` of `mkdir`, because
 * Node.js then hangs on file systems that refuse new folders with ENOENT, such as /proc.
 */
async function makeFolder(path: string): Promise<void> {
  if (existsSync(path)) return;
  await makeFolder(dirname(path));
  try {
    await mkdir(path, PRIVATE_FOLDER);
  } catch (error) {
    // Another process may have been faster.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/** The pieces without their first `count` bytes. */
function skipBytes(pieces: readonly Uint8Array[], count: number): Uint8Array[] {
  let left = count;
  for (const [i, piece] of pieces.entries()) {
    if (left < piece.length) return [piece.subarray(left), ...pieces.slice(i + 1)];
    left -= piece.length;
  }
  return [];
}

/** A file that is only appended to. */
class AppendedFile implements DiskFile {
  readonly #file: FileHandle;

  constructor(file: FileHandle) {
    this.#file = file;
  }

  async append(bytes: readonly Uint8Array[]): Promise<void> {
    let unwritten = bytes;
    while (unwritten.length > 0) {
      // A single call may write only a part.
      const { bytesWritten } = await this.#file.writev([...unwritten]);
      unwritten = skipBytes(unwritten, bytesWritten);
    }
  }

  sync(): Promise<void> {
    return this.#file.datasync();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
