/**
 * Errors of the file system while a command writes a file. A wrong path needs another remedy than a disk that is full
 * or broken.
 */
import { MerganserError } from '../base/error.js';

/** System error codes that mean that the path is wrong, each with its explanation for the user. */
const WRONG_PATHS: Readonly<Record<string, string>> = {
  EACCES: 'this user may not write there',
  EEXIST: 'another program has created it meanwhile; use a folder that other users cannot change',
  EISDIR: 'it is a folder',
  ELOOP: 'its symbolic links lead in a circle',
  ENAMETOOLONG: 'its name is too long',
  ENOENT: 'its folder does not exist',
  ENOTDIR: 'a part of its path is a file, not a folder',
  EPERM: 'this user may not write there',
  EROFS: 'its file system can only be read',
};

/** BAD_ARGUMENT if the path is wrong, otherwise DISK_FAILED. */
export function writeError(file: string, error: unknown): MerganserError {
  const { code = '', message } = error as NodeJS.ErrnoException;
  const cause = WRONG_PATHS[code];
  if (cause === undefined) return new MerganserError('DISK_FAILED', `cannot write ${file}: ${message}`);
  return new MerganserError('BAD_ARGUMENT', `cannot write ${file}: ${cause}`);
}
