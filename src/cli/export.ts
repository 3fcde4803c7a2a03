/** `merganser export` and `merganser import`: keys as JSON lines. */
import { pipeline } from 'node:stream/promises';
import { MerganserError } from '../base/error.js';
import { formatBytes } from '../base/units.js';
import type { ImportSummary } from '../store/api/export/key-import.js';
import type { CopyOptions } from '../node/storage/copy-options.js';
import type { CopySummary } from '../node/storage/key-copy.js';
import { concludeCopy, copyQuery } from './copy-flags.js';
import { download } from './download.js';
import { inUtf8, isStream, STDIO } from './files.js';
import { ProgressLine } from './progress-line.js';
import { DEFAULT_ADDRESS, requestStream } from './request.js';
import { upload } from './upload.js';

export interface ExportFlags {
  /** The address of the node. */
  readonly at?: string;
  readonly prefix?: string;
  /** Whether to overwrite an existing file. */
  readonly force?: boolean;
}

export interface ImportFlags extends CopyOptions {
  /** The address of the node. */
  readonly at?: string;
  readonly json?: boolean;
  readonly encoding?: string | undefined;
}

const NEWLINE = 0x0a;

/** Writes the keys of a node to a file or to standard output. Errors: those of `download`. */
export async function exportKeys(
  file: string,
  { at = DEFAULT_ADDRESS, prefix = '', force = false }: ExportFlags,
  format = (lines: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> => lines,
): Promise<void> {
  if (file === STDIO) return print(format(await readExport(at, prefix)));
  const convert: typeof format = (content) => format(failOnDisconnect(content));
  const source = { node: at, path: exportPath(prefix), force, convert };
  const progress = new ProgressLine(process.stderr);
  // A stream (a pipe or a device) may be stdout, so print the summary to stderr to keep it out of the export.
  const summaryOutput = (await isStream(file)) ? process.stderr : process.stdout;
  try {
    // `download` writes the file itself. The callback sees each chunk after it was written, and only counts lines.
    const { size, result: lineCount } = await download(file, source, async (content, written) => {
      let lines = 0;
      for await (const chunk of content) {
        for (const byte of chunk) if (byte === NEWLINE) lines++;
        progress.show(`${lines} lines, ${formatBytes(written())}`);
      }
      return lines;
    });
    progress.clear();
    summaryOutput.write(`${file}: ${lineCount} lines, ${formatBytes(size)}\n`);
  } finally {
    progress.clear();
  }
}

export async function readExport(node: string, prefix: string): Promise<AsyncIterable<Uint8Array>> {
  return failOnDisconnect(await requestStream(node, exportPath(prefix)));
}

function exportPath(prefix: string): string {
  return `/v1/export?prefix=${encodeURIComponent(prefix)}`;
}

export function importPath(options: CopyOptions): string {
  return `/v1/import?${copyQuery(options).join('&')}`;
}

/** Copies the content to standard output. Errors: DISK_FAILED. */
async function print(content: AsyncIterable<Uint8Array>): Promise<void> {
  try {
    await pipeline(content, process.stdout, { end: false });
  } catch (error) {
    if (error instanceof MerganserError) throw error;
    if ((error as NodeJS.ErrnoException).code === 'EPIPE') return; // The next command of the pipe has ended.
    throw new MerganserError('DISK_FAILED', `cannot write the output: ${(error as Error).message}`);
  }
}

/** Sends the lines of a file to a node. Errors: BAD_ARGUMENT, which names the line; DISK_FAILED; those of `upload`. */
export async function importKeys(file: string, flags: ImportFlags): Promise<void> {
  const { at = DEFAULT_ADDRESS, dryRun = false, json = false, encoding } = flags;
  const progress = new ProgressLine(process.stderr);
  try {
    const convert = (content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> =>
      inUtf8(content, { encoding, hasOption: true });
    const summary = await upload<CopySummary>(file, { node: at, path: importPath(flags), convert }, progress);
    progress.clear();
    const { existing, differing = 0, imported, replaced = 0 } = summary;
    const unchanged = existing > differing ? `, ${existing - differing} unchanged` : '';
    const counts = summaryOf({ ...summary, imported: imported - replaced, existing: 0 }, dryRun);
    const lines = [counts + unchanged, ...concludeCopy(summary, flags)];
    process.stdout.write(`${json ? JSON.stringify(summary, null, 2) : lines.join('\n')}\n`);
  } catch (error) {
    if (!(error instanceof MerganserError) || !/^line 1: .*line must be/s.test(error.message)) throw error;
    throw new MerganserError(
      error.code,
      `${error.message}. For your own records in CSV or JSON, add --collection NAME`,
    );
  } finally {
    progress.clear();
  }
}

export function summaryOf(
  { imported, existing, expired, omitted }: ImportSummary,
  isDryRun: boolean,
  noun = 'keys',
): string {
  const parts = [
    isDryRun ? `nothing changed; an import would create ${imported} ${noun}` : `${imported} ${noun} imported`,
  ];
  if (existing > 0) parts.push(`${existing} left as they are, because they exist (--replace replaces them)`);
  if (expired > 0) parts.push(`${expired} expired`);
  if (omitted > 0) parts.push(`${omitted} gauges, presences, bounded counters or custom types omitted`);
  return parts.join(', ');
}

/** Passes the content on. Errors: CONNECT_FAILED if the connection breaks before the end. */
export async function* failOnDisconnect(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* content;
  } catch (error) {
    if (error instanceof MerganserError) throw error;
    throw new MerganserError(
      'CONNECT_FAILED',
      'the connection broke before the end of the export; the log of the node may name the cause',
    );
  }
}
