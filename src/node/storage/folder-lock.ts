/**
 * Prevents two processes from using the same data folder. The lock is a local socket in the folder: the kernel releases
 * it when the process ends, also after a crash, and it works between containers that share the folder.
 *
 * A killed process leaves a *stale* socket file behind, which refuses connections but still blocks the path. The next
 * process takes over the lock in three steps:
 *
 * 1. Rename the stale file. If two processes race, only one rename succeeds.
 * 2. Check that the renamed file is really stale, and remove it.
 * 3. Listen on the path.
 *
 * If a process is killed after step 1, the next owner of the lock removes the renamed file.
 */
import { hash, randomBytes } from 'node:crypto';
import { readdir, rename, rm } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { dirname, join, relative, resolve } from 'node:path';
import { MerganserError } from '../../base/error.js';

export const LOCK_NAME = 'lock';
/** A stale lock is renamed to a name like `lock.3fa9`. */
const RENAMED = /^lock\.[\da-f]+$/;
const SUFFIX_BYTES = '.3fa9'.length;
/** Longest path of the lock. With the suffix, it must be within the limit of the system for the path of a socket. */
const MAX_PATH_BYTES = (process.platform === 'linux' ? 107 : 103) - SUFFIX_BYTES;
/** How often `take` tries to listen. Each removal of a stale lock requires another attempt. */
const ATTEMPTS = 5;

export class FolderLock {
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
  }

  /** Errors: BAD_DATA_FOLDER if another process holds the lock. */
  static async take(folder: string): Promise<FolderLock> {
    const path = socketPath(folder);
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const server = await listenOn(path);
      if (server !== undefined) {
        // Leftover renamed locks do no harm, so a failure to remove them must not prevent the start.
        await removeRenamed(folder, path).catch(() => undefined);
        return new FolderLock(server);
      }
      const isHeldByLiveProcess = await isAnswering(path);
      if (isHeldByLiveProcess) break;
      // On Windows the lock is a named pipe, which leaves no file behind.
      if (process.platform !== 'win32') await removeStale(path);
    }
    const message = `another process uses ${resolve(folder)}; each node needs a data folder of its own`;
    throw new MerganserError('BAD_DATA_FOLDER', message);
  }

  /** Releases the lock and removes its file. */
  release(): Promise<void> {
    return new Promise((done) => {
      this.#server.close(() => done());
    });
  }
}

/** The path to listen on: a named pipe on Windows, and a relative path if the absolute one is too long. */
function socketPath(folder: string): string {
  const path = resolve(folder, LOCK_NAME);
  if (process.platform === 'win32') return `\\\\.\\pipe\\merganser-${hash('sha256', path.toLowerCase())}`;
  if (Buffer.byteLength(path) <= MAX_PATH_BYTES) return path;
  const short = relative(process.cwd(), path);
  if (Buffer.byteLength(short) <= MAX_PATH_BYTES) return short;
  throw new MerganserError('BAD_DATA_FOLDER', `the path ${path} is too long; ${MAX_PATH_BYTES} bytes are the limit`);
}

/** Listens on the socket. Resolves with undefined if a live or stale lock exists. Errors: those of the file system. */
function listenOn(path: string): Promise<Server | undefined> {
  return new Promise((done, fail) => {
    const server = createServer((socket) => socket.destroy());
    server.unref();
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? done(undefined) : fail(error),
    );
    // Without `exclusive`, the workers of `node:cluster` would share the socket.
    server.listen({ path, exclusive: true }, () => done(server));
  });
}

/** Whether a live process listens on the socket at `path`. */
function isAnswering(path: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(path);
    socket.once('connect', () => {
      socket.destroy();
      done(true);
    });
    socket.once('error', () => done(false));
  });
}

/** Removes the lock of a process that was killed. Errors: those of the file system. */
async function removeStale(path: string): Promise<void> {
  const newPath = `${path}.${randomBytes(2).toString('hex')}`;
  try {
    await rename(path, newPath);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return; // Another process was faster.
    throw error;
  }
  // Another process may have taken the lock since the caller found it stale. In that case, undo the rename.
  if (await isAnswering(newPath)) await rename(newPath, path);
  else await rm(newPath, { force: true });
}

/** Removes the files of processes that were killed within `removeStale`. Errors: those of the file system. */
async function removeRenamed(folder: string, lockPath: string): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(dirname(lockPath), entry.name);
    if (entry.isSocket() && RENAMED.test(entry.name) && !(await isAnswering(path))) await rm(path, { force: true });
  }
}
