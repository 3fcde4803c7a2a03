/**
 * Replaces all stores of a data folder, so that a crash leaves the old ones or the new ones. A folder within it has
 * both sets meanwhile, and its name is the state:
 *
 *   split.writing       the new stores are being written into its folder `new`. A start deletes it
 *   split.written       they are durable, which commits the swap. The old stores are being moved into it
 *   split.swapping      the new stores are being moved out
 *   before-split-TIME   done: it has the old stores, for the operator to delete
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { syncFolder } from '../../system/sync-folder.js';
import { Folder, PARTITIONS_FOLDER } from './disk.js';
import { numberOf } from './journal-file.js';
import { MemberFile } from './member-file.js';

const WRITING = 'split.writing';
const WRITTEN = 'split.written';
const SWAPPING = 'split.swapping';
const NEW = 'new';

/** Returns the path of the old stores. @param write must sync what it writes. If it fails, nothing has changed */
export async function replaceStores(
  folder: Folder,
  write: (target: Folder) => Promise<void>,
): Promise<string | undefined> {
  const work = await Folder.open(join(folder.path, WRITING), folder);
  try {
    await write(await Folder.open(join(work.path, NEW), folder));
    await MemberFile.copy(folder, work);
    await work.sync();
  } catch (error) {
    await rm(work.path, { recursive: true, force: true }).catch(() => undefined);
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

async function moveStores(folder: Folder, from: string, to: string): Promise<void> {
  // The state must be durable before anything is done in it.
  await folder.sync();
  for (const name of await readdir(join(folder.path, from)))
    if (numberOf(name) !== undefined || name === PARTITIONS_FOLDER)
      await folder.rename(join(from, name), join(to, name));
  await syncFolder(join(folder.path, to));
  await syncFolder(join(folder.path, from));
}
