/**
 * Reads the records of a file: CSV, TSV, .xlsx, a JSON array or JSON lines, also with gzip. The content decides the format, not the name.
 * Cost: the memory does not depend on the length of the file, except for a workbook, and a JSON object from a pipe.
 */
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { FileDecoder, lineError } from '../../base/file-decoder.js';
import { JsonRecords } from './json-records.js';
import { hasQuotedLines, QuotedLines } from './quoted-lines.js';
import type { FileRecord, RecordFormat, RecordOptions, SheetRows } from './record-format.js';
import { ID_REMEDY } from './record-ids.js';
import { TableRecords } from './table-records.js';
import { GeneratedIds } from './generated-ids.js';

/** The format, the header and the types of the columns are inferred from this much text. */
const SAMPLE_CHARACTERS = 1 << 19;
/** It would be read as a table of one column. */
const JSON_BELOW_REMARK = /^(?:(?:\/\/|\/\*|#|```).*(?:\r?\n|\r(?!\n))){1,20}\s*(?:\[\s*)?\{\s*"/;
/** Another reading of the same file has other ids, and would make a second copy. */
const IMPORTED_BEFORE = 'the collection already has this file as';
const BATCH_RECORDS = 1000;
/** A repeated id is found within each run of this many records. */
const REMEMBERED_IDS = 20_000;
/** The first bytes of .xlsx, and of .xls or an encrypted workbook. */
const [ZIP, OLD_WORKBOOK] = ['80,75,3,4', '208,207,17,224'];

/** Yields the records in batches. Errors: BAD_ARGUMENT, with the line and the cause. */
export async function* readRecords(
  bytes: AsyncIterable<Uint8Array>,
  options: RecordOptions = {},
): AsyncGenerator<readonly FileRecord[], void, undefined> {
  let format: RecordFormat | undefined;
  const lineOfId = new Map<string, number>();
  const ids = new GeneratedIds(options);
  const sheetRows: SheetRows = new Map();
  async function* readings(): ReturnType<typeof textsIn> {
    yield* textsIn(decompressed(bytes), options, sheetRows);
    if (format?.secondReading === undefined) return;
    const { texts = [] } = format.secondReading;
    if (options.reread !== undefined) yield* textsIn(decompressed(options.reread()), options, sheetRows);
    for (const [i, text] of texts.entries()) yield [text, i === texts.length - 1, false];
  }
  for await (const [text, isLast, isSheet] of readings()) {
    if (isSheet) format ??= new TableRecords(text, options, sheetRows);
    format ??= await formatOf(text, isLast, options, ids);
    const found = format.read(text, isLast);
    const { asOneRecord } = format;
    if (asOneRecord !== undefined && (await ids.hasAsFirst(asOneRecord)))
      throw new MerganserError(
        'BAD_ARGUMENT',
        `${IMPORTED_BEFORE} one record; import its records into a new collection, or pass --path none`,
      );
    const records = (await ids.assign(found, isSheet)).filter(({ isSum }) => isSum !== true);
    for (const { id, line } of records) {
      const first = lineOfId.get(id);
      if (first !== undefined)
        throw lineError(line, `the id ${describeValue(id)} is also in line ${first}; ${ID_REMEDY}`);
      if (lineOfId.size === REMEMBERED_IDS) lineOfId.clear();
      lineOfId.set(id, line);
    }
    for (let i = 0; i < records.length; i += BATCH_RECORDS) yield records.slice(i, i + BATCH_RECORDS);
  }
}

/** Errors: BAD_ARGUMENT. */
async function formatOf(
  sample: string,
  isLast: boolean,
  options: RecordOptions,
  ids: GeneratedIds,
): Promise<RecordFormat> {
  if (JSON_BELOW_REMARK.test(sample))
    throw lineError(1, 'this line is no JSON, unlike those below it; remove comments and fences from the file');
  if (options.columns === undefined) refuseLogPrefix(sample);
  if (/^\s*(?:\{|\[\s*(?:[[\]{"\d]|$))/.test(sample)) return new JsonRecords(sample, options);
  refusePath(options);
  if (!hasQuotedLines(sample, options)) return new TableRecords(sample, options);
  const first = firstOfOneColumn(sample, isLast);
  if (first === undefined || !(await ids.hasAsFirst(first))) return new QuotedLines(sample, options);
  throw new MerganserError('BAD_ARGUMENT', `${IMPORTED_BEFORE} one column; import it into a new collection`);
}

/** The first record of quoted lines if they keep their quotes; undefined if they are no table then. */
function firstOfOneColumn(sample: string, isLast: boolean): FileRecord | undefined {
  try {
    return new TableRecords(sample, {}).read(sample, isLast)[0];
  } catch (error) {
    if (error instanceof MerganserError) return undefined;
    throw error;
  }
}

/** Errors: BAD_ARGUMENT. */
function refusePath({ path }: RecordOptions): void {
  if (path !== undefined) throw new MerganserError('BAD_ARGUMENT', 'the file is not JSON; omit --path');
}

/** JSON lines behind the time and the name that a logger adds would be read as a table. Errors: BAD_ARGUMENT. */
function refuseLogPrefix(sample: string): void {
  if (/^\s*(?:\{|\[\s*[[{"])/.test(sample)) return;
  const lines = sample.trimEnd().split(/\r\n?|\n/, 20);
  const [header = ''] = lines;
  const prefixes = lines.map((line) => /^([^{"]+)\{\s*"[^"]+"\s*:.*\}$/.exec(line.trim())?.[1] ?? '');
  const first = prefixes.findIndex((prefix) => prefix !== '');
  const prefix = prefixes[first];
  if (prefix === undefined || 2 * prefixes.filter((one) => one !== '').length < lines.length) return;
  // The last column of a table can have JSON.
  if (first > 0 && [',', ';', '\t', '|'].some((delimiter) => header.includes(delimiter) && prefix.includes(delimiter)))
    return;
  throw lineError(
    first + 1,
    `the JSON follows the prefix of a log, ${describeValue(prefix)}; remove it from each line, as grep -o '{.*' does`,
  );
}

/** Yields pieces of a fixed length, so that the sample does not depend on the encoding or on the size of chunks. */
async function* textsIn(
  source: AsyncGenerator<Uint8Array>,
  options: RecordOptions,
  sheetRows: SheetRows,
): AsyncGenerator<[text: string, isLast: boolean, isSheet: boolean]> {
  try {
    const first = ((await source.next()).value as Uint8Array | undefined) ?? new Uint8Array();
    const isSheet = isWorkbook(first, options);
    const read = isSheet ? (await import('./workbook/sheet-csv.js')).csvOfWorkbook : decoded;
    let [text, length] = ['', SAMPLE_CHARACTERS];
    for await (const part of read(prepended(first, source), options, sheetRows)) {
      text += part;
      for (; text.length > length; length = SAMPLE_CHARACTERS / 8) {
        // A piece does not end within CRLF.
        const end = text.startsWith('\r\n', length - 1) ? length + 1 : length;
        yield [text.slice(0, end), false, isSheet];
        text = text.slice(end);
      }
    }
    yield [text, true, isSheet];
  } finally {
    await source.return(undefined);
  }
}

/** Errors: BAD_ARGUMENT. */
function isWorkbook(first: Uint8Array, options: RecordOptions): boolean {
  const { sheet, table } = options;
  const signature = first.subarray(0, 4).join();
  if (signature === OLD_WORKBOOK)
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the file is a workbook in .xls, or has a password; save the table as CSV, or as .xlsx without one',
    );
  if (signature !== ZIP && (sheet ?? table) !== undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `the file is not .xlsx, so it has one table; omit --${sheet === undefined ? 'table' : 'sheet'}`,
    );
  if (signature === ZIP) refusePath(options);
  return signature === ZIP;
}

async function* prepended(first: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first;
  yield* rest;
}

async function* decoded(bytes: AsyncIterable<Uint8Array>, { encoding }: RecordOptions): AsyncGenerator<string> {
  const decoder = new FileDecoder({ encoding, hasOption: true });
  for await (const chunk of bytes) yield decoder.decode(chunk, false);
  yield decoder.decode(new Uint8Array(), true);
}

interface NodeModules {
  (name: 'zlib'): { createGunzip(): object };
  (name: 'stream'): { Duplex: { toWeb(stream: object): DecompressionStream } };
}

/** Prefers zlib: the web's class refuses a file of several members, such as `cat a.gz b.gz`, also in Node.js 26. */
function gunzip(): DecompressionStream {
  const load = (globalThis as { process?: { getBuiltinModule?: NodeModules } }).process?.getBuiltinModule;
  return load?.('stream').Duplex.toWeb(load('zlib').createGunzip()) ?? new DecompressionStream('gzip');
}

async function* decompressed(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const source = bytes[Symbol.asyncIterator]();
  try {
    let next = await source.next();
    if (next.done === true || next.value[0] !== 0x1f || next.value[1] !== 0x8b) {
      for (; next.done !== true; next = await source.next()) yield next.value;
      return;
    }
    const { writable, readable } = gunzip();
    const [writer, reader] = [writable.getWriter(), readable.getReader()];
    const feed = async (): Promise<void> => {
      for (; next.done !== true; next = await source.next()) await writer.write(next.value.slice());
      await writer.close();
    };
    let readError: MerganserError | undefined;
    // The reader learns of other errors by itself.
    feed().catch(async (error: unknown) => {
      if (!(error instanceof MerganserError)) return;
      readError = error;
      await reader.cancel().catch(() => undefined);
    });
    const damaged = (): never => {
      throw readError ?? new MerganserError('BAD_ARGUMENT', 'the gzip file is damaged or incomplete; fetch it again');
    };
    try {
      for (let part; !(part = await reader.read().catch(damaged)).done;) yield part.value;
      if (readError !== undefined) damaged();
    } finally {
      await reader.cancel().catch(() => undefined);
    }
  } finally {
    await source.return?.();
  }
}
