/**
 * Keeps the objects of a bucket in a folder, for example on a network drive. Each object is a file, whose name is the
 * percent-encoded key: `img/a.png` becomes `img%2Fa%2Epng`. A file contains:
 *
 *     the bytes of the object | its description as JSON | the length of the description (four bytes, little-endian)
 *
 * The *description* is the object's metadata (`BackedInfo`): key, size, ETag and headers. A write fills and syncs a
 * temporary file, and then moves it into place, so readers never see half an object.
 *
 * Within one process, conditional writes are atomic. Between processes, only the condition "if the object does not
 * exist" is atomic, and only if the file system has hard links.
 *
 * If the file system ignores case, `a` and `A` are *twins*: both keys map to the same file. The description in the file
 * names the key that owns it. The other key counts as missing, and cannot be written.
 *
 * Cost: a listing reads the names of all files, and the descriptions of those that it returns.
 */
import { createHash, randomUUID } from 'node:crypto';
import { link, mkdir, open, opendir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { checkCondition } from '../buckets/condition.js';
import { InOrder } from '../../system/in-order.js';
import type { Condition, ListOptions, ObjectPage } from '../object-store.js';
import { ignoreMissing, PRIVATE_FILE, PRIVATE_FOLDER } from '../slices/disk-tier.js';
import { syncFolder } from '../../system/sync-folder.js';
import type {
  BackedContent,
  BackedInfo,
  BackedPart,
  BackedWrite,
  BackingStore,
  BackedUploads,
} from './backing-store.js';
import { UnreadableObjectError } from './failure.js';
import { describeParts, joinParts, listKeys } from './kit.js';
import { encodeDescription, readDescription } from './folder-description.js';
import { folderUploads } from './folder-uploads.js';
import { rename } from '../../system/rename.js';

/** The beginning of the names of files that are being written. It occurs in no encoded key. */
const UNFINISHED = '~new-';
/** The longest name of a file. A longer name is cut, and all pieces but the last become folders: `-AAA/-BBB/CC`. */
const NAME_CHARACTERS = 200;
/** The number of names that a listing reads from a folder at once. */
const NAMES_AT_ONCE = 1000;

export class FolderBacking implements BackingStore {
  readonly uploads: BackedUploads;
  readonly #folder: string;
  /** Serialises the writes and deletions of each file. Keys are passed in lower case, so that twins share a lock. */
  readonly #fileLocks = new InOrder();
  #place: string | undefined;

  constructor(folder: string) {
    this.#folder = folder;
    this.uploads = folderUploads(this, join(folder, UNFINISHED));
  }

  /**
   * Identifies the folder by path and inode, so that another drive at the same path is noticed (store-places.ts).
   * Undefined until `findFolder` has succeeded.
   */
  get place(): string | undefined {
    return this.#place;
  }

  /**
   * Checks that the folder exists, and updates `place`. Creates the folder on first use, but never its parent. Throws
   * if the folder disappears later, so that an unmounted drive does not look like an empty store.
   */
  async findFolder(): Promise<void> {
    if (this.#place === undefined)
      await mkdir(this.#folder, { mode: PRIVATE_FOLDER }).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'EEXIST') throw error;
      });
    const { ino } = await stat(this.#folder, { bigint: true });
    this.#place = `${this.#folder} ${ino}`;
  }

  async info(key: string): Promise<BackedInfo | undefined> {
    const info = await this.#infoOfKeyOrTwin(key);
    return isTwin(info, key) ? undefined : info;
  }

  /** Reads the description from the file of a key. The description may belong to a twin of the key. */
  async #infoOfKeyOrTwin(key: string): Promise<BackedInfo | undefined> {
    const file = await open(this.#pathOf(key), 'r').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'EACCES') throw new UnreadableObjectError(error.message);
      return ignoreMissing(error);
    });
    if (file === undefined) {
      // Throws if the whole folder is missing, and not just this object.
      await this.findFolder();
      return undefined;
    }
    try {
      return await readDescription(file);
    } finally {
      await file.close();
    }
  }

  /** Reads an object from the offset `start`. Errors: VERSION_CHANGED if `etag` is given and does not match. */
  async read(key: string, start: number, etag: string | undefined): Promise<BackedContent | undefined> {
    const info = await this.info(key);
    if (info === undefined) return undefined;
    checkCondition(key, info, etag === undefined ? {} : { ifMatch: [etag] });
    return { info, body: this.#bytesOf(info, start) };
  }

  /** Opens the file lazily, at the first read. Errors: VERSION_CHANGED if the object was replaced in the meantime. */
  async *#bytesOf({ key, size, etag }: BackedInfo, start: number): AsyncGenerator<Uint8Array, void, undefined> {
    if (start >= size) return;
    const file = await open(this.#pathOf(key), 'r');
    try {
      checkCondition(key, await readDescription(file), { ifMatch: [etag] });
      yield* file.createReadStream({ start, end: size - 1, autoClose: false });
    } finally {
      await file.close();
    }
  }

  /** Stores the concatenated `parts` as one object, and returns its ETag. Errors: VERSION_CHANGED, BAD_KEY. */
  async write(
    key: string,
    parts: readonly BackedPart[],
    { headers, signal, ...condition }: BackedWrite,
  ): Promise<string> {
    const path = this.#pathOf(key);
    await this.findFolder();
    // Only a long key has subfolders (see NAME_CHARACTERS).
    if (dirname(path) !== this.#folder) await mkdir(dirname(path), { recursive: true, mode: PRIVATE_FOLDER });
    const unfinished = join(this.#folder, UNFINISHED + randomUUID());
    const file = await open(unfinished, 'wx', PRIVATE_FILE);
    try {
      const hash = createHash('md5');
      for await (const chunk of joinParts(parts)) {
        signal.throwIfAborted();
        hash.update(chunk);
        await file.writeFile(chunk);
      }
      const info = { ...describeParts(key, parts, headers), md5: hash.digest('hex') };
      await file.writeFile(encodeDescription(info));
      await file.datasync();
      await this.#fileLocks.run(key.toLowerCase(), () => this.#publish(key, unfinished, condition, signal));
      await this.#syncFoldersOf(path);
      return info.etag;
    } finally {
      await file.close();
      await rm(unfinished, { force: true });
    }
  }

  /** Moves a complete temporary file into place, if the condition holds. Errors: VERSION_CHANGED, BAD_KEY. */
  async #publish(key: string, file: string, condition: Condition, signal: AbortSignal): Promise<void> {
    const path = this.#pathOf(key);
    signal.throwIfAborted();
    // First try to create the object atomically: unlike `rename`, `link` fails if the target exists.
    if (condition.ifMatch === undefined) {
      try {
        return await link(file, path);
      } catch {
        // The object exists, or the file system has no hard links. Fall back on checking the condition and renaming.
      }
    }
    const hasCondition = (condition.ifMatch ?? condition.ifNoneMatch) !== undefined;
    const present = await this.#infoBeforeChange(key, hasCondition);
    if (isTwin(present, key))
      throw new MerganserError(
        'BAD_KEY',
        'the backing folder ignores case, and has a key that differs only in case; use another key or file system',
      );
    checkCondition(key, present, condition);
    signal.throwIfAborted();
    await rename(file, path);
  }

  /**
   * Reads the description of a file that is about to be replaced or deleted. For an unconditional change, an unreadable
   * file counts as missing. A conditional change fails instead, because its condition cannot be checked.
   */
  #infoBeforeChange(key: string, hasCondition: boolean): Promise<BackedInfo | undefined> {
    const info = this.#infoOfKeyOrTwin(key);
    return hasCondition ? info : info.catch(ignoreUnreadable);
  }

  async delete(key: string, signal: AbortSignal, etag?: string): Promise<void> {
    const path = this.#pathOf(key);
    await this.#fileLocks.run(key.toLowerCase(), async () => {
      await this.findFolder();
      const hasCondition = etag !== undefined;
      const present = await this.#infoBeforeChange(key, hasCondition);
      if (isTwin(present, key)) return;
      if (present !== undefined && etag !== undefined) checkCondition(key, present, { ifMatch: [etag] });
      signal.throwIfAborted();
      await rm(path, { force: true });
    });
    await this.#syncFoldersOf(path).catch(ignoreMissing);
  }

  /** Syncs each folder from a file up to `#folder`, so that its creation or removal survives a loss of power. */
  async #syncFoldersOf(path: string): Promise<void> {
    const folder = dirname(path);
    await syncFolder(folder);
    if (folder.length > this.#folder.length) await this.#syncFoldersOf(folder);
  }

  async list(options: ListOptions): Promise<ObjectPage> {
    await this.findFolder();
    // `listKeys` selects one page of the keys, and calls back for their descriptions. Undefined omits a key.
    return listKeys(this.#keysIn(this.#folder), options, async (key) => {
      // `key` is derived from the path. If the file system ignores case, the folders of a long key may have been
      // created by another key with a different case. So list the true key from the description, unless it lacks the
      // prefix.
      const info = await this.#infoOfKeyOrTwin(key);
      const isOutsidePrefix = info !== undefined && isTwin(info, key) && !info.key.startsWith(options.prefix);
      return isOutsidePrefix ? undefined : info;
    });
  }

  /** The keys of all objects in a folder and its subfolders. */
  async *#keysIn(folder: string): AsyncGenerator<string, void, undefined> {
    for await (const entry of await opendir(folder, { bufferSize: NAMES_AT_ONCE })) {
      const path = join(folder, entry.name);
      if (entry.isDirectory() && entry.name.startsWith('-')) yield* this.#keysIn(path);
      else if (entry.isFile()) {
        const key = this.#keyAt(path);
        // Skip unfinished files, and those of other programs such as `.DS_Store`: no key leads to them.
        if (key !== undefined && this.#pathOf(key) === path) yield key;
      }
    }
  }

  /** The inverse of `#pathOf`. Removes the separators, and the hyphens that mark folders. */
  #keyAt(path: string): string | undefined {
    try {
      return decodeURIComponent(path.slice(this.#folder.length).replace(/[/\\]-?/g, ''));
    } catch {
      // A name such as `100%` encodes no key, so the file belongs to another program.
      return undefined;
    }
  }

  #pathOf(key: string): string {
    // Also encodes dots and tildes, which have a meaning in paths, and hyphens. Only the names of folders begin with a
    // hyphen, so a folder never has the name of a file.
    const name = encodeURIComponent(key).replace(/[.~*'()-]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);
    const parts = name.match(new RegExp(`.{1,${NAME_CHARACTERS}}`, 'g')) ?? [];
    return join(this.#folder, ...parts.map((part, i) => (i < parts.length - 1 ? `-${part}` : part)));
  }
}

/** Whether a description belongs to another key, which differs from `key` only in case. */
function isTwin(info: Partial<BackedInfo> | undefined, key: string): boolean {
  return typeof info?.key === 'string' && info.key !== key && info.key.toLowerCase() === key.toLowerCase();
}

function ignoreUnreadable(error: unknown): undefined {
  if (!(error instanceof UnreadableObjectError)) throw error;
}
