/**
 * Sets the files of an evicted node aside. Other nodes may have taken over its rights to bounded counters, so its
 * writes must not return.
 *
 * An empty file marks the folder until all is done. After an error or a crash, the next start finds the mark, and
 * completes the work before it reads anything.
 */
import { MerganserError } from '../../base/error.js';
import type { Disk } from './disk.js';
import { numberOf } from './journal-file.js';
import { MemberFile } from './member-file.js';
import { ignoreErrors } from './open-journal.js';

const MARK = 'evicting';

/** Renames the journal, which must be closed, and removes the members. Errors: those of the file system. */
export async function setAside(disk: Disk): Promise<void> {
  // The mark may exist already, and a disk without room for it may still rename files.
  await ignoreErrors(mark(disk));
  for (const name of await disk.names())
    if (numberOf(name) !== undefined) await disk.rename(name, name.replace('.journal', '.evicted'));
  await MemberFile.remove(disk);
  await disk.sync();
  await disk.remove(MARK);
  await disk.sync();
}

/**
 * Completes a `setAside` that has failed or was interrupted, if there is one. Errors: BAD_DATA_FOLDER.
 * @param hasFailed whether this process knows of a failure, which may have left no mark
 */
export async function finishSettingAside(disk: Disk, hasFailed: boolean): Promise<void> {
  if (!hasFailed && !(await disk.names()).includes(MARK)) return;
  try {
    await setAside(disk);
  } catch (error) {
    const cause = `cannot set the data of an evicted node aside: ${(error as Error).message}`;
    throw new MerganserError('BAD_DATA_FOLDER', `${cause}. Repair the disk, or empty the data folder, except objects/`);
  }
}

async function mark(disk: Disk): Promise<void> {
  const file = await disk.create(MARK);
  await file.close();
  await disk.sync();
}
