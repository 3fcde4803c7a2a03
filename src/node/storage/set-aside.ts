/**
 * Renames the files of a node that an operator resets, so that the next start does not load them.
 *
 * An empty file marks the folder until all is done. After an error or a crash, the next start finds the mark, and
 * completes the work before it reads anything.
 */
import { MerganserError } from '../../base/error.js';
import { type Disk, PARTITIONS_FOLDER } from './disk.js';
import { numberOf } from './journal-file.js';
import { MemberFile } from './member-file.js';
import { LOST_JOURNAL_PREFIX } from './lost-journal.js';

/** Up to release 0.5, an evicted node did the same. */
const MARK = 'evicting';

/** Renames the journal files, which must be closed, and deletes the member file. Errors: those of the file system. */
async function setAside(disk: Disk): Promise<void> {
  for (const name of await disk.names()) {
    const isJournal = numberOf(name) !== undefined;
    if (isJournal) await disk.rename(name, name.replace('.journal', '.evicted'));
    else if (name === PARTITIONS_FOLDER) await disk.rename(name, `${name}-${Date.now()}.evicted`);
    else if (name.startsWith(LOST_JOURNAL_PREFIX)) await disk.remove(name);
  }
  await MemberFile.remove(disk);
  // Make these changes durable before removing the mark.
  await disk.sync();
  await disk.remove(MARK);
  await disk.sync();
}

/**
 * For `merganser reset`: renames all files with keys, members or rights. Objects stay, because they may be the only copy.
 * Errors: those of the file system.
 */
export async function setAsideForReset(disk: Disk): Promise<void> {
  const suffix = `.${Date.now()}.reset`;
  await createMark(disk);
  for (const name of await disk.names()) {
    const isState =
      numberOf(name) !== undefined || name === PARTITIONS_FOLDER || /^members$|\.(?:spending|overdrafts)$/.test(name);
    if (isState) await disk.rename(name, name + suffix);
  }
  await setAside(disk);
}

/** Completes a renaming that has failed or was interrupted, if there is one. Errors: BAD_DATA_FOLDER. */
export async function finishSettingAside(disk: Disk): Promise<void> {
  if (!(await disk.names()).includes(MARK)) return;
  try {
    await setAside(disk);
  } catch (error) {
    const cause = `cannot set the data of a reset node aside: ${(error as Error).message}`;
    throw new MerganserError('BAD_DATA_FOLDER', `${cause}. Repair the disk, or empty the data folder, except objects/`);
  }
}

async function createMark(disk: Disk): Promise<void> {
  const file = await disk.create(MARK);
  await file.close();
  await disk.sync();
}
