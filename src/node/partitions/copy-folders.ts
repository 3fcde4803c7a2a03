/**
 * The data folders of a node's copies: `partitions/7` in the node's data folder has the journal of partition 7.
 *
 * The empty file `complete` marks a folder that has received all data of its partition. It is created after the data is
 * on disk, and removed before the data is. So a crash during a move never leaves a partial copy that looks complete.
 * Even an empty partition has a journal, so the mark is void in a folder without one.
 */
import { existsSync } from 'node:fs';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncFolder } from '../../system/sync-folder.js';
import { PARTITIONS_FOLDER } from '../storage/disk.js';
import { numberOf } from '../storage/journal-file.js';
import { PRIVATE_FILE } from '../runtime/file-modes.js';
import { rename } from '../../system/rename.js';

const COMPLETE = 'complete';
/** A folder gets this ending before its files are deleted. */
const DROPPED = '.dropped';

export class CopyFolders {
  readonly #root: string;

  constructor(dataFolder: string) {
    this.#root = join(dataFolder, PARTITIONS_FOLDER);
  }

  pathOf(partition: number): string {
    return join(this.#root, `${partition}`);
  }

  /** Lists the partitions that have a folder, and deletes the remains of dropped ones. */
  async list(count: number): Promise<{ partition: number; isComplete: boolean }[]> {
    const names = existsSync(this.#root) ? await readdir(this.#root) : [];
    for (const name of names) if (name.endsWith(DROPPED)) await rm(join(this.#root, name), { recursive: true });
    const found = Array.from({ length: count }, (_, partition) => partition).filter((one) => names.includes(`${one}`));
    return Promise.all(found.map(async (partition) => ({ partition, isComplete: await this.checkMark(partition) })));
  }

  /** Returns whether a folder is complete. Removes a void mark, which a new journal would make valid again. */
  async checkMark(partition: number): Promise<boolean> {
    const path = this.pathOf(partition);
    if (!existsSync(join(path, COMPLETE))) return false;
    const hasJournal = (await readdir(path)).some((name) => numberOf(name) !== undefined);
    if (!hasJournal) await this.mark(partition, false);
    return hasJournal;
  }

  async mark(partition: number, isComplete: boolean): Promise<void> {
    const path = join(this.pathOf(partition), COMPLETE);
    if (existsSync(path) !== isComplete) await (isComplete ? writeFile(path, '', { mode: PRIVATE_FILE }) : rm(path));
    // The folders above may be new too, and an earlier run may have ended before it synced them.
    await Promise.all([this.pathOf(partition), this.#root, dirname(this.#root)].map(syncFolder));
  }

  async remove(partition: number): Promise<void> {
    const path = this.pathOf(partition);
    await rm(path + DROPPED, { recursive: true, force: true });
    if (!existsSync(path)) return;
    await rename(path, path + DROPPED);
    await syncFolder(this.#root);
    await rm(path + DROPPED, { recursive: true });
  }
}
