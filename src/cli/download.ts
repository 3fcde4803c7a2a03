/**
 * Downloads a file from a node. The data goes to a temporary file, which is synced and then renamed, so a broken
 * transfer leaves nothing that looks like a result. Standard output (`-`), pipes and devices are written directly.
 */
import { rmSync } from 'node:fs';
import { lstat, open, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { MerganserError } from '../base/error.js';
import { syncFolder } from '../system/sync-folder.js';
import { isStream, statOf, STDIO } from './files.js';
import { requestStream, readStatus } from './request.js';
import { refuseForeignFolder } from './settings/foreign-folder.js';
import { isOtherUser, pathToWrite } from './settings/other-user.js';
import { onStopSignals } from './shutdown.js';
import { writeError } from './write-error.js';
import { PRIVATE_FILE } from '../node/runtime/file-modes.js';
import { rename } from '../system/rename.js';

interface Source {
  /** The address of the node. */
  readonly node: string;
  /** The HTTP path to request, with its query. */
  readonly path: string;
  /** Converts the response before it is written. */
  readonly convert?: (content: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
}

export interface Download extends Source {
  /** Whether to replace an existing file. */
  readonly force: boolean;
}

/** Must read `content` to the end, because that drives the download. Receives each chunk after it was written. */
type Inspect<T> = (content: AsyncIterable<Uint8Array>, writtenBytes: () => number) => Promise<T>;

interface Downloaded<T> {
  readonly size: number;
  /** What `inspect` has returned. */
  readonly result: T;
}

/**
 * Writes a node's response to a new file or to a stream. Errors: BAD_ARGUMENT if the file exists or its path is
 * invalid; DISK_FAILED; those of `readStatus`, `requestStream` and `inspect`.
 */
export async function download<T>(
  file: string,
  { force, ...source }: Download,
  inspect: Inspect<T>,
): Promise<Downloaded<T>> {
  // If `file` is a symbolic link, write to its target. `pathToWrite` refuses a link that another user owns.
  const target = file === STDIO ? file : await pathToWrite(file);
  if (await isStream(file)) {
    if (file !== STDIO) await checkStreamOwner(file);
    return downloadToStream(file, source, inspect);
  }
  const existing = await statOf(file);
  if (existing?.isDirectory() === true) throw new MerganserError('BAD_ARGUMENT', `${file} is a folder; name a file`);
  if (existing !== undefined && !force)
    throw new MerganserError('BAD_ARGUMENT', `${file} exists; choose another name, or replace it with --force`);
  // Contacts the node first, so that a wrong address leaves nothing behind.
  await readStatus(source.node);
  const partial = join(dirname(target), `.${basename(target)}.${process.pid}.partial`);
  const removeHandler = deleteOnStopSignal(partial);
  try {
    // Always creates a new file (`x`), because an existing one could belong to another user.
    await withWriteErrors(file, () => rm(partial, { force: true }));
    const out = await withWriteErrors(file, () => open(partial, 'wx', PRIVATE_FILE));
    try {
      const result = await streamResponse(
        source,
        (chunk) => withWriteErrors(file, () => out.writeFile(chunk)),
        inspect,
      );
      await withWriteErrors(file, () => out.sync());
      await withWriteErrors(file, () => rename(partial, target));
      // Make the rename durable, but ignore a failure: some file systems cannot sync a folder, and the user may lack
      // the permission to read it.
      await syncFolder(dirname(target)).catch(() => undefined);
      return result;
    } finally {
      await out.close();
    }
  } catch (error) {
    // Removing the partial file fails if the path is wrong, but then the file was never created.
    await rm(partial, { force: true }).catch(() => undefined);
    throw error;
  } finally {
    removeHandler();
  }
}

/** On a signal such as Ctrl-C, deletes the file, and raises the signal again to end the process. */
function deleteOnStopSignal(file: string): () => void {
  const removeHandler = onStopSignals((signal) => {
    rmSync(file, { force: true });
    removeHandler();
    process.kill(process.pid, signal);
  });
  return removeHandler;
}

/**
 * Refuses a pipe or device that another user owns, because that user may have planted it to receive the data. If root
 * runs the command, `refuseForeignFolder` also refuses a path on which another user could replace the file. Errors:
 * BAD_ARGUMENT, BAD_CONFIG.
 */
async function checkStreamOwner(file: string): Promise<void> {
  const { uid } = await withWriteErrors(file, () => lstat(file));
  if (!isOtherUser(uid)) return refuseForeignFolder(file);
  const remedy = 'choose another name, or write to standard output with -';
  throw new MerganserError('BAD_ARGUMENT', `${file} belongs to another user, who would receive the data; ${remedy}`);
}

async function downloadToStream<T>(file: string, source: Source, inspect: Inspect<T>): Promise<Downloaded<T>> {
  await readStatus(source.node);
  if (file === STDIO)
    return streamResponse(source, (chunk) => withWriteErrors('standard output', () => print(chunk)), inspect);
  const out = await withWriteErrors(file, () => open(file, 'w'));
  try {
    return await streamResponse(source, (chunk) => withWriteErrors(file, () => out.writeFile(chunk)), inspect);
  } finally {
    await out.close();
  }
}

/** Requests the path, and passes each chunk of the response first to `write` and then to `inspect`. */
async function streamResponse<T>(
  { node, path, convert }: Source,
  write: (chunk: Uint8Array) => Promise<void>,
  inspect: Inspect<T>,
): Promise<Downloaded<T>> {
  let size = 0;
  const body = await requestStream(node, path);
  const writtenChunks = async function* (): AsyncGenerator<Uint8Array> {
    for await (const chunk of convert?.(body) ?? body) {
      await write(chunk);
      size += chunk.length;
      yield chunk;
    }
  };
  const result = await inspect(writtenChunks(), () => size);
  return { size, result };
}

function print(chunk: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(chunk, (error) => (error ? reject(error) : resolve()));
  });
}

/** Runs a file operation. Errors: BAD_ARGUMENT if the path is wrong, otherwise DISK_FAILED. */
async function withWriteErrors<T>(file: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw writeError(file, error);
  }
}
