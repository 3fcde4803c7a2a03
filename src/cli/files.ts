/** Examines the files that are named on the command line. */
import type { Stats } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { type Decoding, FileDecoder } from '../base/file-decoder.js';

/** Stands for standard input or output. */
export const STDIO = '-';
const RDB_HEADER_BYTES = 9;

/** What was read from standard input to find out its format. */
let startOfInput: Promise<Buffer> | undefined;

/** All bytes of standard input. */
export async function* standardInput(): AsyncGenerator<Buffer> {
  const start = await startOfInput;
  if (start !== undefined && start.length > 0) yield start;
  yield* process.stdin as AsyncIterable<Buffer>;
}

/** Whether a file can be read or written only once and in order: standard input and output, pipes and devices. */
export async function isStream(file: string): Promise<boolean> {
  if (file === STDIO) return true;
  const found = await statOf(file);
  return found !== undefined && !found.isFile() && !found.isDirectory();
}

/** Converts the text of a file or of standard input. Errors: those of `FileDecoder`. */
export async function* inUtf8(content: AsyncIterable<Uint8Array>, decoding?: Decoding): AsyncGenerator<Uint8Array> {
  const decoder = new FileDecoder(decoding);
  for await (const chunk of content) yield Buffer.from(decoder.decode(chunk, false));
  yield Buffer.from(decoder.decode(new Uint8Array(), true));
}

/** Whether these are the first bytes of a dump.rdb. */
export function beginsRdb(bytes: Buffer): boolean {
  return /^(?:REDIS\d|VALKEY)\d{3}/.test(bytes.toString('latin1', 0, RDB_HEADER_BYTES));
}

export const APPEND_ONLY_REMEDY =
  'import from the running server with redis://HOST:PORT, or run SAVE there and import its dump.rdb';

/** Whether these are the first bytes of the commands or of the manifest of an append-only log. */
export function beginsAppendOnlyLog(bytes: Buffer): boolean {
  return /^(?:(?:#TS:\d+\r\n)?\*\d+\r\n\$\d|file .+ seq \d+ type [bhi]\b)/.test(bytes.toString('latin1', 0, 300));
}

async function peekInput(length: number): Promise<Buffer> {
  const { stdin } = process;
  let start = Buffer.alloc(0);
  for await (const chunk of stdin.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    start = Buffer.concat([start, chunk]);
    if (start.length >= length) break;
  }
  return start;
}

/** False also for a pipe other than standard input, and for a file that cannot be read. */
export async function isRdbFile(name: string): Promise<boolean> {
  if (name === STDIO) return beginsRdb(await (startOfInput ??= peekInput(RDB_HEADER_BYTES)));
  if ((await statOf(name))?.isFile() !== true) return false;
  const file = await open(name).catch(() => undefined);
  if (file === undefined) return false;
  try {
    return beginsRdb((await file.read()).buffer);
  } finally {
    await file.close();
  }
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
