/**
 * Calls `fsync` on the files of kept slices (the pieces of objects that this node must not lose), so that they survive
 * a loss of power. It follows the same policy as the node's journal, which stores the metadata of the objects:
 *
 *   always   a write waits for its sync
 *   1s       a *round* in the background syncs the files, and begins a second after the first of them was written
 *   off      a file is synced only by an explicit call of `sync`
 *
 * The files lie in subfolders: data folder / folder of all slices / subfolder / file. A new file or folder is durable
 * only after the folder that lists it has been synced too.
 *
 * Cost: one sync per file, and one per folder and round.
 */
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { inParallel } from '../../system/in-parallel.js';
import { syncFolder } from '../../system/sync-folder.js';
import { WorkQueue } from '../../system/work-queue.js';

const ROUND_MS = 1000;
/** Backpressure: if more files than this are waiting, each further write must wait for its own sync. */
export const MAX_UNSYNCED = 4096;
/** The concurrency of a round. It leaves two of the four I/O threads of Node.js to the journal and to requests. */
const ROUND_CONCURRENCY = 2;
/** The limit for a round and `queueSync` together, which leaves one thread. */
const TOTAL_CONCURRENCY = 3;

export interface SyncOptions {
  readonly fsync: 'always' | '1s' | 'off';
  /** Receives the error of a round, unless the previous round has failed as well. */
  readonly onFailure?: (error: unknown) => void;
}

export class SliceSyncs {
  readonly #options: SyncOptions;
  /**
   * The files that wait for a sync, by path, each with a generation. Every `add` assigns a new generation, so that a
   * file that is written again during its sync stays in the map.
   */
  readonly #unsynced = new Map<string, number>();
  #lastGeneration = 0;
  readonly #threads = new WorkQueue(TOTAL_CONCURRENCY);
  /** The subfolders for which the parent folders have been synced, so that the subfolder itself is durable. */
  readonly #durableFolders = new Set<string>();
  /** The timer of the next round. It stays set until that round begins, so that only one round is scheduled. */
  #timer: NodeJS.Timeout | undefined;
  /** The tail of the promise chain that runs the rounds one after the other. */
  #lastRound: Promise<void> = Promise.resolve();
  #hasLastRoundFailed = false;
  #isClosed = false;
  /** The number of successful syncs by rounds and `queueSync`. */
  completed = 0;

  constructor(options: SyncOptions) {
    this.#options = options;
  }

  /** Schedules the sync of a file. Call it when a slice becomes kept. */
  add(path: string): void {
    if (this.#options.fsync === 'off') return;
    this.#unsynced.set(path, ++this.#lastGeneration);
    this.#scheduleRound();
  }

  /** Call it when a subfolder is created or recreated, so that its parent folders are synced again. */
  noteNewFolder(folder: string): void {
    this.#durableFolders.delete(folder);
  }

  /** Whether the caller must sync this file before it confirms the write, instead of leaving it to the next round. */
  isDue(path: string): boolean {
    const isUrgent = this.#options.fsync === 'always' || this.#isClosed || this.#unsynced.size > MAX_UNSYNCED;
    return isUrgent && this.#unsynced.has(path);
  }

  /** Syncs a file and its folder now. Errors: those of the file system. */
  async sync(path: string): Promise<void> {
    const generation = this.#unsynced.get(path);
    await syncFile(path);
    await this.#syncFolders(dirname(path));
    this.#markSynced(path, generation);
  }

  /**
   * Like `sync`, but with limited concurrency. A new node copies many slices at once, and their syncs must not occupy
   * all I/O threads, which the journal needs too.
   */
  queueSync(path: string): Promise<void> {
    return this.#withThread(() => this.sync(path));
  }

  /** Runs `work` as soon as fewer than TOTAL_CONCURRENCY syncs are running. */
  async #withThread(work: () => Promise<void>): Promise<void> {
    const threadsNeeded = 1;
    const abortSignal = undefined;
    await this.#threads.run(threadsNeeded, abortSignal, work);
    this.completed++;
  }

  /** Syncs all files that wait, and begins no further rounds. Returns whether all syncs have succeeded. */
  async close(): Promise<boolean> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#queueRound();
    return !this.#hasLastRoundFailed;
  }

  #scheduleRound(): void {
    if (!this.#isClosed) this.#timer ??= setTimeout(() => void this.#queueRound(), ROUND_MS).unref();
  }

  #queueRound(): Promise<void> {
    this.#lastRound = this.#lastRound.then(() => this.#runRound());
    return this.#lastRound;
  }

  /** Syncs all waiting files, and then their folders. A file that fails is retried in the next round. */
  async #runRound(): Promise<void> {
    this.#timer = undefined;
    const files = [...this.#unsynced];
    const errors = new Map<string, unknown>();
    await syncEach(
      files.map(([path]) => path),
      (path) => this.#withThread(() => syncFile(path)),
      errors,
    );
    await syncEach(
      [...new Set(files.map(([path]) => dirname(path)))],
      (folder) => this.#withThread(() => this.#syncFolders(folder)),
      errors,
    );
    for (const [path, generation] of files)
      if (!errors.has(path) && !errors.has(dirname(path))) this.#markSynced(path, generation);
    if (errors.size > 0 && !this.#hasLastRoundFailed) this.#options.onFailure?.(errors.values().next().value);
    this.#hasLastRoundFailed = errors.size > 0;
    if (this.#hasLastRoundFailed) this.#scheduleRound();
  }

  /** Removes a file from `#unsynced`, unless `add` was called again since the sync of `generation` began. */
  #markSynced(path: string, generation: number | undefined): void {
    if (this.#unsynced.get(path) === generation) this.#unsynced.delete(path);
  }

  /** Syncs a subfolder, and the first time also the folder of all slices and the data folder. */
  async #syncFolders(folder: string): Promise<void> {
    await syncFolder(folder);
    if (this.#durableFolders.has(folder)) return;
    for (const above of [dirname(folder), dirname(dirname(folder))]) await syncFolder(above);
    this.#durableFolders.add(folder);
  }
}

/**
 * Syncs the paths with ROUND_CONCURRENCY workers, which share one iterator. Ignores paths that were deleted meanwhile.
 * @param errors receives all other errors, by path
 */
async function syncEach(
  paths: readonly string[],
  sync: (path: string) => Promise<void>,
  errors: Map<string, unknown>,
): Promise<void> {
  const syncOne = (path: string): Promise<void> =>
    sync(path).catch((error: NodeJS.ErrnoException) => void (error.code !== 'ENOENT' && errors.set(path, error)));
  await inParallel(paths, syncOne, { workers: ROUND_CONCURRENCY });
}

async function syncFile(path: string): Promise<void> {
  const file = await open(path, 'r+');
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
}
