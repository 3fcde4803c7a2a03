/**
 * Keeps root from working in a *foreign* folder: one in which another user can replace entries. No check of a file
 * helps there, because that user can exchange the file, or a folder above it, between the check and the use.
 *
 * Invariant: after the check, no other user can change where the path leads.
 */
import { lstatSync, readlinkSync, type Stats } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { MerganserError } from '../../base/error.js';

const ROOT = 0;
const [GROUP_MAY_WRITE, ALL_MAY_WRITE] = [0o020, 0o002];
/** In a folder with this bit, such as /tmp, users can replace only their own entries. */
const STICKY = 0o1000;
/** The system follows no more links than this in one path. */
const MAX_LINKS = 40;

/**
 * Errors: BAD_CONFIG if root runs the command, and the path leads through a foreign folder, also by symbolic links.
 * @param user is trusted besides root
 */
export function refuseForeignFolder(path: string, user: number = ROOT): void {
  if (process.getuid?.() !== ROOT) return;
  // In a user namespace, the root of the machine has another ID.
  const trusted = [ROOT, lstatSync('/').uid, user];
  const names = (isAbsolute(path) ? path : `${process.cwd()}/${path}`).split('/');
  let [folder, links] = ['/', 0];
  for (let name = names.shift(); name !== undefined && links <= MAX_LINKS; name = names.shift()) {
    if (name === '' || name === '.') continue;
    const next = join(folder, name);
    const entry = entryAt(next);
    if (!isProtected(entry, lstatSync(folder), trusted))
      throw new MerganserError(
        'BAD_CONFIG',
        `another user can change ${folder}, and so replace ${path} while root uses it; choose a folder that only root can change, such as /srv/merganser, or let that user create the file`,
      );
    if (entry === undefined) return;
    if (entry.isSymbolicLink()) {
      const target = readlinkSync(next);
      names.unshift(...target.split('/'));
      if (isAbsolute(target)) folder = '/';
      links++;
    } else folder = next;
  }
}

/** Undefined for a wrong path too: the command reports that when it uses the path. */
function entryAt(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}

/** Whether only trusted users can create or replace an entry of a folder. */
function isProtected(entry: Stats | undefined, { uid, gid, mode }: Stats, trusted: readonly number[]): boolean {
  if (!trusted.includes(uid)) return false;
  // Many systems give each user a group of their own, which may write to their folders.
  const isShared = (mode & ALL_MAY_WRITE) !== 0 || ((mode & GROUP_MAY_WRITE) !== 0 && uid === ROOT && gid !== ROOT);
  if (!isShared) return true;
  // Another user can move a link of root here from a folder of their own.
  return (mode & STICKY) !== 0 && entry !== undefined && trusted.includes(entry.uid) && !entry.isSymbolicLink();
}
