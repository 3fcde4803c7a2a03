/**
 * `rename` with retries. Windows refuses to replace a file that a reader has open, and to move one that a virus scanner
 * or the search index is reading.
 */
import { rename as renameOnce } from 'node:fs/promises';

const IN_USE: ReadonlySet<string | undefined> = new Set(['EPERM', 'EACCES', 'EBUSY']);
const RETRY_MS = 20;
/** A missing permission has the same codes, so the retries must end. */
const MAX_RETRIES = 250;

export async function rename(from: string, to: string): Promise<void> {
  for (let retries = 0; ; retries++) {
    try {
      return await renameOnce(from, to);
    } catch (error) {
      const mayBeInUse = process.platform === 'win32' && IN_USE.has((error as NodeJS.ErrnoException).code);
      if (!mayBeInUse || retries === MAX_RETRIES) throw error;
    }
    await new Promise((resolve) => void setTimeout(resolve, RETRY_MS));
  }
}
