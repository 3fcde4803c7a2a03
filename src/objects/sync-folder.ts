/** Syncs a folder, for all parts of a node that create, rename or remove files. */
import { open } from 'node:fs/promises';

/** Makes the names in a folder durable. Windows does so by itself, and cannot open folders. */
export async function syncFolder(folder: string): Promise<void> {
  if (process.platform === 'win32') return;
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } catch (error) {
    // Some network drives cannot sync a folder. Their server decides when a name is durable.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EINVAL' && code !== 'ENOTSUP') throw error;
  } finally {
    await handle.close();
  }
}
