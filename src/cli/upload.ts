/** Reads a file or standard input while showing the progress, and uploads it to a node. */
import { type FileHandle, open } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { MerganserError } from '../base/error.js';
import { formatBytes } from '../base/units.js';
import { APPEND_ONLY_REMEDY, beginsAppendOnlyLog, beginsRdb, standardInput, STDIO } from './files.js';
import { bar, type ProgressLine } from './progress-line.js';
import { requestStream, requestWhole } from './request.js';
import { withProgress } from './long-request.js';

/** The magic number of a compressed format, in hexadecimal → the program that decompresses it. */
const DECOMPRESSORS: Readonly<Record<string, string>> = {
  '1f8b': 'gunzip',
  '28b52ffd': 'unzstd',
  fd377a58: 'unxz',
  '425a6839': 'bunzip2',
};

/**
 * Sends a file or standard input to a node, and returns the JSON response. Errors: those of `contentOf` and
 * `requestStream`.
 */
export async function upload<T>(
  file: string,
  {
    node,
    path,
    convert = (content) => content,
  }: {
    readonly node: string;
    readonly path: string;
    readonly convert?: (content: AsyncGenerator<Uint8Array>) => AsyncGenerator<Uint8Array>;
  },
  progress: ProgressLine,
): Promise<T> {
  const content = convert(contentOf(file, (done) => progress.show(done)));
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
    withProgress(node, answer, progress).catch(() => undefined);
  };
  const answer: Promise<unknown> = requestStream(node, path, sent()).then((body) => new Response(body).json());
  try {
    return (await answer) as T;
  } catch (error) {
    // A read error also fails the request. Report the read error then, because it is the root cause.
    throw readError ?? error;
  } finally {
    void content.return(undefined);
  }
}

/** Like `upload`, for a text in memory. */
export async function uploadText<T>(node: string, path: string, text: string): Promise<T> {
  const response = await requestWhole(node, path, { method: 'POST', body: Readable.from([Buffer.from(text)]) });
  return (await response.json()) as T;
}

/**
 * Reads a file or standard input. Errors: NOT_FOUND; BAD_ARGUMENT if it cannot be read or is compressed.
 * @param showProgress receives a text that shows the progress
 * @param readsGzip whether the caller decompresses gzip itself
 */
export async function* contentOf(
  file: string,
  showProgress: (text: string) => void,
  readsGzip = false,
): AsyncGenerator<Uint8Array> {
  let source: FileHandle | undefined;
  let readBytes = 0;
  try {
    if (file !== STDIO) source = await open(file, 'r');
    const stats = await source?.stat();
    // Only a regular file has a known length. A named pipe or a device reports the size 0.
    const size = stats?.isFile() === true ? stats.size : undefined;
    const chunks = source?.createReadStream({ highWaterMark: 1 << 18, autoClose: false }) ?? standardInput();
    for await (const chunk of chunks as AsyncIterable<Buffer>) {
      if (readBytes === 0 && !(readsGzip && chunk.toString('hex', 0, 2) === '1f8b'))
        refuseOtherFormats(nameOf(file), chunk);
      readBytes += chunk.length;
      showProgress(size === undefined ? formatBytes(readBytes) : `${bar(readBytes / size)} ${formatBytes(readBytes)}`);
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

/** Errors: BAD_ARGUMENT if the file begins like a compressed one, or like a dump of Redis. */
function refuseOtherFormats(name: string, firstChunk: Buffer): void {
  if (beginsRdb(firstChunk))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${name} is a dump of Redis; load it with merganser import FILE, or from standard input with merganser import -`,
    );
  if (beginsAppendOnlyLog(firstChunk))
    throw new MerganserError('BAD_ARGUMENT', `${name} is part of an append-only log of Redis; ${APPEND_ONLY_REMEDY}`);
  const digits = firstChunk.toString('hex', 0, 4);
  const start = Object.keys(DECOMPRESSORS).find((first) => digits.startsWith(first));
  if (start === undefined) return;
  throw new MerganserError('BAD_ARGUMENT', `${name} is compressed; decompress it first, with ${DECOMPRESSORS[start]}`);
}
