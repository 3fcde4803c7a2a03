/**
 * Protects against a merganser.toml of another user. In a folder such as /tmp, everyone can create that file. It could
 * direct commands to another server, or make `merganser start` run a node that sends its data elsewhere. Such a file is
 * refused unless `--config` names it.
 */
import { MerganserError } from '../../base/error.js';
import { DEFAULT_FILE } from './settings-file.js';
import type { Setting } from './settings.js';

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
export function refuseOtherUser(settings: readonly Setting[], otherwise = 'run the command in another folder'): void {
  if (otherUserIn(settings) === undefined) return;
  throw new MerganserError(
    'BAD_CONFIG',
    `${DEFAULT_FILE} in this folder belongs to another user, who may have written it for you; ${TRUST}, or ${otherwise}`,
  );
}
