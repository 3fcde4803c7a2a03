/** Calls `fsync` on a folder, so that the creation, renaming or removal of its files survives a loss of power. */
import { open } from 'node:fs/promises';

/** Does nothing on Windows, which cannot open folders and makes their entries durable by itself. */
export async function syncFolder(folder: string): Promise<void> {
  if (process.platform === 'win32') return;
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } catch (error) {
    // Ignore "not supported": some network drives cannot sync a folder, and leave durability to their server.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EINVAL' && code !== 'ENOTSUP') throw error;
  } finally {
    await handle.close();
  }
}
