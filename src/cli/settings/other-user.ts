/**
 * Protects against files of another user. In a folder such as /tmp, everyone can create a merganser.toml. It could
 * direct commands to another server, or make `merganser start` run a node that sends its data elsewhere. Such a file is
 * refused unless `--config` names it. A symbolic link could make a command overwrite any file, so commands never write
 * through that of another user.
 */
import { statSync } from 'node:fs';
import { lstat, realpath } from 'node:fs/promises';
import { MerganserError } from '../../base/error.js';
import { refuseForeignFolder } from './foreign-folder.js';
import { DEFAULT_FILE } from './settings-file.js';
import type { Setting } from './settings.js';

const GROUP_MAY_WRITE = 0o020;
const ALL_MAY_WRITE = 0o002;

/** The remedy, for errors. */
export const TRUST: string = `name it with --config ${DEFAULT_FILE} if you trust this user`;

/**
 * The user ID of the owner of merganser.toml; undefined if that is root or the present user, or if `--config` names the
 * file.
 */
export function otherUserIn(settings: readonly Setting[]): number | undefined {
  const owner = settings.find((setting) => setting.owner !== undefined)?.owner;
  return owner !== undefined && isOtherUser(owner) ? owner : undefined;
}

/** Whether a user ID is neither that of root nor that of the present user. */
export function isOtherUser(uid: number): boolean {
  return uid !== 0 && uid !== process.getuid?.();
}

/** Errors: BAD_CONFIG if merganser.toml belongs to another user. @param otherwise the second remedy in the error */
export function refuseOtherUser(settings: readonly Setting[], otherwise?: string): void {
  if (otherUserIn(settings) !== undefined) throw otherUserError(otherwise);
}

/**
 * For the commands that root may use with the merganser.toml of a service. Errors: BAD_CONFIG if the file belongs to
 * another user, and the working directory is shared: the file may then be that of anyone.
 */
export function refuseSharedFolder(owner: number): void {
  const { mode, uid } = statSync('.');
  const isShared = (mode & ALL_MAY_WRITE) !== 0 || ((mode & GROUP_MAY_WRITE) !== 0 && uid !== owner);
  if (isShared && isOtherUser(owner)) throw otherUserError();
}

/**
 * The path to write in place of `file`: the target if it is a symbolic link. The caller must create that path anew or
 * rename a file to it, because neither follows a link that appears meanwhile. Errors: BAD_ARGUMENT if the link belongs
 * to another user; those of `refuseForeignFolder`.
 */
export async function pathToWrite(file: string): Promise<string> {
  const entry = await lstat(file).catch(() => undefined);
  if (entry?.isSymbolicLink() !== true) return file;
  if (isOtherUser(entry.uid))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${file} is a symbolic link of another user, who would choose which file is written; remove it, or name its target`,
    );
  refuseForeignFolder(file);
  return realpath(file).catch(() => file);
}

function otherUserError(otherwise = 'run the command in another folder'): MerganserError {
  return new MerganserError(
    'BAD_CONFIG',
    `${DEFAULT_FILE} in this folder belongs to another user, who may have written it for you; ${TRUST}, or ${otherwise}`,
  );
}
