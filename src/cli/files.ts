/** Examines the files that are named on the command line. */
import type { Stats } from 'node:fs';
import { stat } from 'node:fs/promises';

/** Stands for standard input or output. */
export const STDIO = '-';

/** Whether a file can be read or written only once and in order: standard input and output, pipes and devices. */
export async function isStream(file: string): Promise<boolean> {
  if (file === STDIO) return true;
  const found = await statOf(file);
  return found !== undefined && !found.isFile() && !found.isDirectory();
}

export async function exists(file: string): Promise<boolean> {
  return (await statOf(file)) !== undefined;
}

/** Returns undefined if the file does not exist or cannot be reached. */
export async function statOf(file: string): Promise<Stats | undefined> {
  try {
    return await stat(file);
  } catch {
    return undefined;
  }
}
