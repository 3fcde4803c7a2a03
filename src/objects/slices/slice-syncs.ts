/**
 * Makes the files of kept slices survive a loss of power, by the same policy as the journal that has their records:
 *
 *   always   a write waits for its sync
 *   1s       a *round* in the background syncs the files, and begins a second after the first of them was written
 *   off      only durable writes are synced
 *
 * Cost: one sync per file, and one per folder and round.
 */
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncFolder } from '../sync-folder.js';
import { WorkQueue } from '../work-queue.js';

const ROUND_MS = 1000;
/** With more files waiting, the disk does not keep up, and further writes wait for their own sync. */
export const MAX_UNSYNCED = 4096;
/** Leaves two of the four threads of Node.js to the journal and to requests. */
const SYNCS_AT_ONCE = 2;
/** The limit for a round and `queueSync` together, which leaves one thread. */
const ALL_SYNCS_AT_ONCE = 3;

export interface SyncOptions {
  readonly fsync: 'always' | '1s' | 'off';
  /** Receives the error of a round, unless the previous round has failed as well. */
  readonly onFailure?: (error: unknown) => void;
}

export class SliceSyncs {
  readonly #options: SyncOptions;
  /** By path: a number that changes if the file is written again during its sync. */
  readonly #unsynced = new Map<string, number>();
  #lastNumber = 0;
  readonly #threads = new WorkQueue(ALL_SYNCS_AT_ONCE);
  /** Folders that survive a loss of power. */
  readonly #durableFolders = new Set<string>();
  /** Set until the next round begins. */
  #timer: NodeJS.Timeout | undefined;
  #lastRound: Promise<void> = Promise.resolve();
  #isFailing = false;
  #isClosed = false;

  constructor(options: SyncOptions) {
    this.#options = options;
  }

  /** Notes a file that is kept from now on. */
  add(path: string): void {
    if (this.#options.fsync === 'off') return;
    this.#unsynced.set(path, ++this.#lastNumber);
    this.#schedule();
  }

  /** Notes a subfolder that is created, perhaps again. */
  noteNewFolder(folder: string): void {
    this.#durableFolders.delete(folder);
  }

  /** Whether a file must be synced before the node confirms that it keeps it. */
  isDue(path: string): boolean {
    const isUrgent = this.#options.fsync === 'always' || this.#isClosed || this.#unsynced.size > MAX_UNSYNCED;
    return isUrgent && this.#unsynced.has(path);
  }

  /** Syncs a file and its name now. Errors: those of the file system. */
  async sync(path: string): Promise<void> {
    const number = this.#unsynced.get(path);
    await syncFile(path);
    await this.#syncNames(dirname(path));
    this.#forget(path, number);
  }

  /** Like `sync`, but only a few at a time, so that the journal does not wait behind the copies for a new node. */
  queueSync(path: string): Promise<void> {
    return this.#threads.run(1, undefined, () => this.sync(path));
  }

  /** Syncs all files that wait, and begins no further rounds. */
  close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    return this.#queueRound();
  }

  #schedule(): void {
    if (!this.#isClosed) this.#timer ??= setTimeout(() => void this.#queueRound(), ROUND_MS).unref();
  }

  #queueRound(): Promise<void> {
    this.#lastRound = this.#lastRound.then(() => this.#runRound());
    return this.#lastRound;
  }

  async #runRound(): Promise<void> {
    this.#timer = undefined;
    const files = [...this.#unsynced];
    const errors = new Map<string, unknown>();
    await syncEach(
      files.map(([path]) => path),
      (path) => this.#threads.run(1, undefined, () => syncFile(path)),
      errors,
    );
    await syncEach(
      [...new Set(files.map(([path]) => dirname(path)))],
      (folder) => this.#threads.run(1, undefined, () => this.#syncNames(folder)),
      errors,
    );
    for (const [path, number] of files) if (!errors.has(path) && !errors.has(dirname(path))) this.#forget(path, number);
    if (errors.size > 0 && !this.#isFailing) this.#options.onFailure?.(errors.values().next().value);
    this.#isFailing = errors.size > 0;
    if (this.#isFailing) this.#schedule();
  }

  #forget(path: string, number: number | undefined): void {
    if (this.#unsynced.get(path) === number) this.#unsynced.delete(path);
  }

  /** Syncs a subfolder, and the first time also the folder of all slices and the data folder. */
  async #syncNames(folder: string): Promise<void> {
    await syncFolder(folder);
    if (this.#durableFolders.has(folder)) return;
    for (const above of [dirname(folder), dirname(dirname(folder))]) await syncFolder(above);
    this.#durableFolders.add(folder);
  }
}

/** Skips what was deleted meanwhile. @param errors receives the other errors, by path */
async function syncEach(
  paths: readonly string[],
  sync: (path: string) => Promise<void>,
  errors: Map<string, unknown>,
): Promise<void> {
  const rest = paths.values();
  const syncRest = async (): Promise<void> => {
    for (const path of rest)
      await sync(path).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') errors.set(path, error);
      });
  };
  await Promise.all(Array.from({ length: SYNCS_AT_ONCE }, syncRest));
}

async function syncFile(path: string): Promise<void> {
  const file = await open(path, 'r+');
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
}
