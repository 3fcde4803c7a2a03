/**
 * The room that a journal needs on its volume. Only a checkpoint frees space, and it is written beside the files that
 * it replaces, so a journal must never fill the volume.
 */
import { statfs } from 'node:fs/promises';
import { constants } from 'node:os';
import { volumeSizeOf } from '../../system/volume-size.js';

/** Appends leave this share of the files' size free, so that data of a third of the volume can always be saved. */
export const RESERVE_SHARE: number = 1 / 2;
/** The recommended size of a volume, as a multiple of the data. */
export const VOLUME_FACTOR: number = 3;

/** Undefined if the file system does not tell. */
export async function freeBytesAt(path: string): Promise<number | undefined> {
  return (await statfs(path).then(volumeSizeOf, () => undefined))?.freeBytes;
}

/** What a volume lacks of the recommended size, if a checkpoint of the journal's size would not fit. Otherwise 0. */
export function missingBytes(journalBytes: number, freeBytes: number): number {
  return freeBytes >= journalBytes ? 0 : Math.ceil((VOLUME_FACTOR - 1) * journalBytes - freeBytes);
}

export function describeMissingRoom(folder: string, bytes: number): string {
  const effect = 'a checkpoint may not fit, and saving then stops when the journal takes two thirds of the room';
  return `the volume of ${folder} is too small: ${effect}. Free or add ${Math.ceil(bytes / 1e6)} MB, or delete keys`;
}

export function isOutOfRoom(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOSPC' || isOverQuota(error);
}

export function isOverQuota(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  // Node.js has no name for this number.
  return code === 'EDQUOT' || errno === -constants.errno.EDQUOT;
}
