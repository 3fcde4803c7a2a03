/**
 * Replaces all stores of a data folder, so that a crash leaves the old ones or the new ones. A folder within it has
 * both sets meanwhile, and its name is the state:
 *
 *   split.writing       the new stores are being written into its folder `new`. A start deletes it
 *   split.written       they are durable, which commits the swap. The old stores are being moved into it
 *   split.swapping      the new stores are being moved out
 *   before-split-TIME   done: it has the old stores, for the operator to delete
 *
 * The folders of further threads have the same states, but only the outer folder commits, for all of them.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { syncFolder } from '../../system/sync-folder.js';
import { Folder, PARTITIONS_FOLDER, THREAD_NUMBER, THREADS_FOLDER } from './disk.js';
import { numberOf } from './journal-file.js';
import { MemberFile } from './member-file.js';

const WRITING = 'split.writing';
const WRITTEN = 'split.written';
const SWAPPING = 'split.swapping';
const NEW = 'new';
/** Files with these prefixes belong to the stores (partitions/split/lease-pause.ts, notice.ts). */
export const LEASE_PAUSE_PREFIX = 'leases-paused-';
export const SPLIT_NOTICE_PREFIX = 'split-after-';

/** Must sync what it writes. */
type StoreWriter = (target: Folder) => Promise<void>;

/**
 * Returns the path of the old stores. If a writer fails, nothing has changed.
 * @param writerFor is called for the folder and those of its threads. Undefined leaves one as it is
 */
export async function replaceStores(
  folder: Folder,
  writerFor: (source: Folder) => Promise<StoreWriter | undefined>,
): Promise<string | undefined> {
  const sources = [folder, ...(await threadFolders(folder))];
  try {
    for (const source of sources) {
      await finishSwap(source);
      const write = await writerFor(source);
      if (write !== undefined) {
        const work = await Folder.open(join(source.path, WRITING), source);
        await write(await Folder.open(join(work.path, NEW), source));
        await MemberFile.copy(source, work);
        await work.sync();
      } else if (source === folder) return undefined;
      await source.sync();
    }
  } catch (error) {
    for (const { path } of sources)
      await rm(join(path, WRITING), { recursive: true, force: true }).catch(() => undefined);
    throw error;
  }
  await folder.rename(WRITING, WRITTEN);
  return finishSwap(folder);
}

/** Completes or discards an interrupted swap, if there is one. Errors: BAD_DATA_FOLDER. */
export async function finishSwap(folder: Folder): Promise<string | undefined> {
  try {
    const names = await folder.names();
    if (names.includes(WRITING)) await rm(join(folder.path, WRITING), { recursive: true });
    if (names.includes(WRITTEN)) {
      await commitThreads(folder);
      await moveStores(folder, '', WRITTEN);
      await folder.rename(WRITTEN, SWAPPING);
    } else if (!names.includes(SWAPPING)) return undefined;
    await moveStores(folder, join(SWAPPING, NEW), '');
    const aside = `before-split-${Date.now()}`;
    await folder.rename(SWAPPING, aside);
    await folder.sync();
    await rm(join(folder.path, aside, NEW), { recursive: true });
    return join(folder.path, aside);
  } catch (error) {
    const cause = `cannot complete the split of ${folder.path}: ${(error as Error).message}`;
    throw new MerganserError('BAD_DATA_FOLDER', `${cause}. Repair the disk, and start again`);
  }
}

/** Each thread then completes its own swap when it starts. */
async function commitThreads(folder: Folder): Promise<void> {
  for (const thread of await threadFolders(folder)) {
    await folder.sync();
    if ((await thread.names()).includes(WRITING)) await thread.rename(WRITING, WRITTEN);
    await thread.sync();
  }
}

/** The lock of `folder` covers them, because their threads start after its node. */
async function threadFolders(folder: Folder): Promise<Folder[]> {
  if (!(await folder.names()).includes(THREADS_FOLDER)) return [];
  const names = (await readdir(join(folder.path, THREADS_FOLDER))).filter((name) => THREAD_NUMBER.test(name));
  return Promise.all(names.map((name) => Folder.open(join(folder.path, THREADS_FOLDER, name), folder)));
}

async function moveStores(folder: Folder, from: string, to: string): Promise<void> {
  // The state must be durable before anything is done in it.
  await folder.sync();
  for (const name of await readdir(join(folder.path, from)))
    if (
      numberOf(name) !== undefined ||
      name === PARTITIONS_FOLDER ||
      [LEASE_PAUSE_PREFIX, SPLIT_NOTICE_PREFIX].some((prefix) => name.startsWith(prefix))
    )
      await folder.rename(join(from, name), join(to, name));
  await syncFolder(join(folder.path, to));
  await syncFolder(join(folder.path, from));
}
