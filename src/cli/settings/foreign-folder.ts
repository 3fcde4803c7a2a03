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
 * Resolves the path one component at a time, following symbolic links, and checks every folder on the way. Does nothing
 * unless root runs the command. Errors: BAD_CONFIG if one of the folders is foreign.
 * @param user the ID of a user that is trusted in addition to root
 */
export function refuseForeignFolder(path: string, user: number = ROOT): void {
  if (process.getuid?.() !== ROOT) return;
  // Trust the owner of `/` too, because in a user namespace the machine's root has an ID other than 0.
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
      // Continue with the components of the link's target, followed by the rest of the path.
      const target = readlinkSync(next);
      names.unshift(...target.split('/'));
      if (isAbsolute(target)) folder = '/';
      links++;
    } else folder = next;
  }
}

/** Like `lstat`, but returns undefined after any error. The command reports an invalid path later, when it uses it. */
function entryAt(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}

/**
 * Whether only trusted users can create or replace an entry of a folder.
 * @param entry undefined if the entry does not exist yet
 */
function isProtected(entry: Stats | undefined, folder: Stats, trusted: readonly number[]): boolean {
  const { uid, gid, mode } = folder;
  if (!trusted.includes(uid)) return false;
  // Group write permission counts only for folders of root. Many systems give each ordinary user a private group, so a
  // group-writable folder of such a user is not considered shared.
  const isSharedWithGroup = (mode & GROUP_MAY_WRITE) !== 0 && uid === ROOT && gid !== ROOT;
  const isShared = (mode & ALL_MAY_WRITE) !== 0 || isSharedWithGroup;
  if (!isShared) return true;
  // In a shared folder, the sticky bit protects the existing entries of trusted users. Symbolic links are still unsafe:
  // another user can move a root-owned link here from a folder of their own.
  return (mode & STICKY) !== 0 && entry !== undefined && trusted.includes(entry.uid) && !entry.isSymbolicLink();
}
