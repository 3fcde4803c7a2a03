/**
 * Protects against files of another user. In a folder such as /tmp, everyone can create a merganser.toml. It could
 * direct commands to another server, or make `merganser start` run a node that sends its data elsewhere. Such a file is
 * refused unless `--config` names it. A symbolic link could make a command overwrite any file, so commands never write
 * through a link that another user owns.
 */
import { statSync } from 'node:fs';
import { lstat, realpath } from 'node:fs/promises';
import { MerganserError } from '../../base/error.js';
import { refuseForeignFolder } from './foreign-folder.js';
import { DEFAULT_FILE } from './settings-file.js';
import type { Setting } from './settings.js';

const GROUP_MAY_WRITE = 0o020;
const ALL_MAY_WRITE = 0o002;

/** The advice that error messages give about another user's merganser.toml. */
export const TRUST: string = `name it with --config ${DEFAULT_FILE} if you trust this user`;

/**
 * If the settings come from another user's merganser.toml, returns the ID of that user. Returns undefined if the file
 * belongs to root or the current user, or if `--config` names it, which marks it as trusted.
 */
export function otherUserIn(settings: readonly Setting[]): number | undefined {
  // Only settings from a file that `--config` does not name have an `owner`.
  const owner = settings.find((setting) => setting.owner !== undefined)?.owner;
  return owner !== undefined && isOtherUser(owner) ? owner : undefined;
}

/** Whether the user is neither root nor the current user. */
export function isOtherUser(uid: number): boolean {
  return uid !== 0 && uid !== process.getuid?.();
}

/**
 * Throws BAD_CONFIG if merganser.toml belongs to another user.
 * @param otherwise advice that the error message offers as an alternative to `TRUST`
 */
export function refuseOtherUser(settings: readonly Setting[], otherwise?: string): void {
  if (otherUserIn(settings) !== undefined) throw otherUserError(otherwise);
}

/**
 * A weaker check than `refuseOtherUser`, for commands that root may run with the merganser.toml of a service account.
 * It refuses another user's file only if further users can write to the working directory, because any of them could
 * have planted the file. Errors: BAD_CONFIG.
 * @param owner the user ID of the file's owner
 */
export function refuseSharedFolder(owner: number): void {
  const { mode, uid: folderOwner } = statSync('.');
  const isWorldWritable = (mode & ALL_MAY_WRITE) !== 0;
  const isGroupWritable = (mode & GROUP_MAY_WRITE) !== 0;
  // A group-writable folder is accepted if the file belongs to the folder's owner, and not to another group member.
  const isShared = isWorldWritable || (isGroupWritable && folderOwner !== owner);
  if (isShared && isOtherUser(owner)) throw otherUserError();
}

/**
 * Returns the target of `file` if it is a symbolic link, and otherwise `file` itself. The caller must write the result
 * by exclusive creation or by a rename, because neither follows a link that is planted after this check.
 * Errors: BAD_ARGUMENT if the link belongs to another user; those of `refuseForeignFolder`.
 */
export async function pathToWrite(file: string): Promise<string> {
  const entry = await lstat(file).catch(() => undefined);
  if (entry?.isSymbolicLink() !== true) return file;
  if (isOtherUser(entry.uid))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${file} is a symbolic link of another user, who would choose which file is written; remove it, or name its target`,
    );
  // If root runs the command, also refuse a link that leads through a folder under another user's control.
  refuseForeignFolder(file);
  return realpath(file).catch(() => file);
}

function otherUserError(otherwise = 'run the command in another folder'): MerganserError {
  return new MerganserError(
    'BAD_CONFIG',
    `${DEFAULT_FILE} in this folder belongs to another user, who may have written it for you; ${TRUST}, or ${otherwise}`,
  );
}
