/**
 * Downloads files from a node and uploads files to it; `-` stands for standard output or input. A download goes to a
 * temporary file, which is synced and then renamed, so a broken transfer leaves nothing that looks like a result. Pipes
 * and devices, such as `/dev/stdout`, are written directly.
 */
import { rmSync, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { MerganserError } from '../base/error.js';
import { PRIVATE_FILE } from '../node/storage/disk.js';
import { syncFolder } from '../objects/sync-folder.js';
import { bar, type ProgressLine } from './progress-line.js';
import { requestStream, readStatus } from './request.js';
import { refuseForeignFolder } from './settings/foreign-folder.js';
import { isOtherUser, pathToWrite } from './settings/other-user.js';
import { onStopSignals } from './shutdown.js';
import { writeError } from './write-error.js';
import { bytes } from './table.js';

/** Stands for standard input or output. */
export const STDIO = '-';

/** The magic number of a compressed format, in hexadecimal → the program that decompresses it. */
const DECOMPRESSORS: Readonly<Record<string, string>> = { '1f8b': 'gunzip', '28b52ffd': 'unzstd', fd377a58: 'unxz' };

export interface Download {
  /** The address of the node. */
  readonly node: string;
  /** The HTTP path to request, with its query. */
  readonly path: string;
  /** Whether to replace an existing file. */
  readonly force: boolean;
}

/** Whether a file can be read or written only once and in order: standard input and output, pipes and devices. */
export async function isStream(file: string): Promise<boolean> {
  if (file === STDIO) return true;
  const found = await statOf(file);
  return found !== undefined && !found.isFile() && !found.isDirectory();
}

/**
 * Writes a node's response to a new file or to a stream. Errors: BAD_ARGUMENT if the file exists or its path is
 * invalid; DISK_FAILED; those of `readStatus`, `requestStream` and `inspect`.
 * @param inspect drives the download, so it must read `content` to the end. It receives each chunk after that chunk was
 *   written, and `written()` gives the bytes so far. Its return value becomes `result`
 */
export async function download<T>(
  file: string,
  { node, path, force }: Download,
  inspect: (content: AsyncIterable<Uint8Array>, written: () => number) => Promise<T>,
): Promise<{ readonly size: number; readonly result: T }> {
  // If `file` is a symbolic link, write to its target. `pathToWrite` refuses a link that another user owns.
  const target = file === STDIO ? file : await pathToWrite(file);
  if (await isStream(file)) {
    if (file !== STDIO) await checkStreamOwner(file);
    return downloadToStream(file, { node, path }, inspect);
  }
  const existing = await statOf(file);
  if (existing?.isDirectory() === true) throw new MerganserError('BAD_ARGUMENT', `${file} is a folder; name a file`);
  if (existing !== undefined && !force)
    throw new MerganserError('BAD_ARGUMENT', `${file} exists; choose another name, or replace it with --force`);
  // Contacts the node first, so that a wrong address leaves nothing behind.
  await readStatus(node);
  const partial = join(dirname(target), `.${basename(target)}.${process.pid}.partial`);
  // On Ctrl-C or another stop signal, delete the temporary file, then raise the signal again to end the process.
  const removeHandler = onStopSignals((signal) => {
    rmSync(partial, { force: true });
    removeHandler();
    process.kill(process.pid, signal);
  });
  try {
    // Always creates a new file (`x`), because an existing one could belong to another user.
    await withWriteErrors(file, () => rm(partial, { force: true }));
    const out = await withWriteErrors(file, () => open(partial, 'wx', PRIVATE_FILE));
    try {
      const result = await streamResponse(
        { node, path },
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

async function downloadToStream<T>(
  file: string,
  source: Pick<Download, 'node' | 'path'>,
  inspect: (content: AsyncIterable<Uint8Array>, written: () => number) => Promise<T>,
): Promise<{ readonly size: number; readonly result: T }> {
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
  { node, path }: Pick<Download, 'node' | 'path'>,
  write: (chunk: Uint8Array) => Promise<void>,
  inspect: (content: AsyncIterable<Uint8Array>, written: () => number) => Promise<T>,
): Promise<{ readonly size: number; readonly result: T }> {
  let size = 0;
  const body = await requestStream(node, path);
  const writtenChunks = async function* (): AsyncGenerator<Uint8Array> {
    for await (const chunk of body) {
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

/**
 * Sends a file or standard input to a node, and returns the JSON response. Errors: those of `contentOf` and
 * `requestStream`.
 */
export async function upload<T>(
  file: string,
  { node, path }: Pick<Download, 'node' | 'path'>,
  progress: ProgressLine,
): Promise<T> {
  const content = contentOf(file, (done) => progress.show(done));
  // Reads the first chunk now, so that an unreadable file is reported before the node is contacted.
  const first = await content.next();
  let readError: unknown;
  const sent = async function* (): AsyncGenerator<Uint8Array> {
    if (first.done !== true) yield first.value;
    try {
      yield* content;
    } catch (error) {
      readError = error;
      throw error;
    }
    progress.show('all data is sent; waiting until the node has stored it');
  };
  try {
    return (await new Response(await requestStream(node, path, sent())).json()) as T;
  } catch (error) {
    // A read error also fails the request. Report the read error then, because it is the root cause.
    throw readError ?? error;
  } finally {
    void content.return(undefined);
  }
}

/**
 * Reads a file or standard input. Errors: NOT_FOUND; BAD_ARGUMENT if it cannot be read or is compressed.
 * @param showProgress receives a text that shows the progress
 */
export async function* contentOf(file: string, showProgress: (text: string) => void): AsyncGenerator<Uint8Array> {
  let source: FileHandle | undefined;
  let readBytes = 0;
  try {
    if (file !== STDIO) source = await open(file, 'r');
    const stats = await source?.stat();
    // Only a regular file has a known length. A named pipe or a device reports the size 0.
    const size = stats?.isFile() === true ? stats.size : undefined;
    const chunks = source?.createReadStream({ highWaterMark: 1 << 18, autoClose: false }) ?? process.stdin;
    for await (const chunk of chunks as AsyncIterable<Buffer>) {
      if (readBytes === 0) refuseCompressed(nameOf(file), chunk);
      readBytes += chunk.length;
      showProgress(size === undefined ? bytes(readBytes) : `${bar(readBytes / size)} ${bytes(readBytes)}`);
      yield chunk;
    }
  } catch (error) {
    if (error instanceof MerganserError) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') throw new MerganserError('NOT_FOUND', `there is no file ${file}`);
    throw new MerganserError('BAD_ARGUMENT', `cannot read ${nameOf(file)}: ${message}`);
  } finally {
    await source?.close();
  }
}

/** The name of an input in messages. */
export function nameOf(file: string): string {
  return file === STDIO ? 'standard input' : file;
}

/** Errors: BAD_ARGUMENT if the file begins like a compressed one. */
function refuseCompressed(name: string, firstChunk: Buffer): void {
  const digits = firstChunk.toString('hex', 0, 4);
  const start = Object.keys(DECOMPRESSORS).find((first) => digits.startsWith(first));
  if (start === undefined) return;
  throw new MerganserError('BAD_ARGUMENT', `${name} is compressed; decompress it first, with ${DECOMPRESSORS[start]}`);
}

export async function exists(file: string): Promise<boolean> {
  return (await statOf(file)) !== undefined;
}

/** Returns undefined if the file does not exist or cannot be reached. */
async function statOf(file: string): Promise<Stats | undefined> {
  try {
    return await stat(file);
  } catch {
    return undefined;
  }
}

/** Runs a file operation. Errors: BAD_ARGUMENT if the path is wrong, otherwise DISK_FAILED. */
async function withWriteErrors<T>(file: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw writeError(file, error);
  }
}
