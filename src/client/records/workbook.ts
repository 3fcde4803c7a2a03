/**
 * Converts one sheet of an .xlsx file to CSV, so that both have one reader. Dates become ISO 8601, and durations
 * `26:03:04`, whatever their format in the sheet. It is loaded on demand. Cost: the whole workbook is in memory.
 */
import { unzipSync, zipSync } from 'fflate';
import papa from 'papaparse';
import readSheets from 'read-excel-file/universal';
import { describeValue } from '../../base/argument.js';
import { DAY_MS } from '../../base/calendar.js';
import { MerganserError } from '../../base/error.js';
import type { RecordOptions } from './record-format.js';
import { listNames } from './record-ids.js';

type Rows = readonly (readonly unknown[])[];

const MAX_BYTES = 200e6;
/** The library also allocates the empty cells above and left of the last one. */
const MAX_CELLS = 20e6;
/** A sheet stores a duration as a date shortly after its day 0. */
const MAX_DURATION_MS = 1000 * DAY_MS;
const WORKBOOK = 'xl/workbook.xml';
const ROW_OR_CELL = /<(?:[^\s<>:]*:)?(?:row|c)(\s(?:[^<>"']+|"[^<"]*"|'[^<']*')*)(>?)/g;
const ADDRESS_ATTRIBUTE = /\br\s*=\s*(?:"([^"]*)"|'([^']*)')?/g;
const ADDRESS = /^([A-Z]{0,3})(\d{1,7})$/;
/** Larger fractions are times or ids, such as Asterisk's 1700000000.123456, and need all their digits. */
const MAX_ROUNDED = 1e9;
const BATCH_ROWS = 1000;

/** Errors: BAD_ARGUMENT. */
export async function* csvOfWorkbook(bytes: AsyncIterable<Uint8Array>, options: RecordOptions): AsyncGenerator<string> {
  const { sheets, dayZero } = await readWorkbook(await contentOf(bytes)).catch((error: unknown) => {
    throw error instanceof MerganserError
      ? error
      : refusal(`the workbook is damaged or incomplete (${(error as Error).message})`);
  });
  const rows = chooseSheet(sheets, options);
  const withClock = new Set<number>();
  for (const row of rows)
    for (const [i, cell] of row.entries()) if (cell instanceof Date && msOf(cell) % DAY_MS !== 0) withClock.add(i);
  const textOf = (cell: unknown, column: number): unknown => {
    if (cell instanceof Date) return timeText(msOf(cell), dayZero, withClock.has(column));
    if (typeof cell !== 'number' || Number.isInteger(cell)) return cell;
    // Spreadsheets show 15 digits, which hides the errors of their formulas.
    return `${Math.abs(cell) < MAX_ROUNDED ? Number(cell.toPrecision(15)) : cell}`.replace(
      '.',
      options.decimal === 'comma' ? ',' : '.',
    );
  };
  for (let i = 0; i < rows.length; i += BATCH_ROWS)
    yield `${papa.unparse(rows.slice(i, i + BATCH_ROWS).map((row) => row.map(textOf)))}\r\n`;
}

function refusal(cause: string): MerganserError {
  return new MerganserError('BAD_ARGUMENT', `${cause}; save the table as CSV`);
}

function checkSize(bytes: number): void {
  if (bytes > MAX_BYTES) throw refusal(`the workbook has more than ${MAX_BYTES / 1e6} MB when it is unpacked`);
}

async function contentOf(bytes: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let size = 0;
  for await (const chunk of bytes) {
    checkSize((size += chunk.length));
    chunks.push(new Uint8Array(chunk));
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

async function readWorkbook(packed: Uint8Array): Promise<{ sheets: Map<string, Rows>; dayZero: number }> {
  let unpacked = 0;
  // fflate keeps no more of a file than its declared size.
  const files = unzipSync(packed, {
    filter({ name, size, originalSize }) {
      const isNeeded = /^xl\/(?!pivotCache|calcChain).*\.(?:xml|rels)$/.test(name);
      if (isNeeded) checkSize((unpacked += Math.max(size, originalSize)));
      return isNeeded;
    },
  });
  if (files[WORKBOOK] === undefined) throw refusal('the file is an archive, or a workbook that is not .xlsx');
  let cells = 0;
  for (const [name, file] of Object.entries(files)) {
    const xml = new TextDecoder().decode(file);
    if ((cells += cellsIn(xml)) > MAX_CELLS)
      throw refusal(`the sheets span more than ${MAX_CELLS / 1e6} million cells`);
    // The library knows only the digit, and would read dates in ISO 8601 in the zone of this machine.
    const plain = xml.replace('date1904="true"', 'date1904="1"').replaceAll(/ t="d"(?=[^<>]*>)/g, ' t="str"');
    if (plain !== xml) files[name] = new TextEncoder().encode(plain);
  }
  const settings = new TextDecoder().decode(files[WORKBOOK]);
  // The library would unpack without a limit, and in workers, which the console's security policy forbids.
  const sheets = await readSheets(zipSync(files, { level: 0 }).buffer, { trim: false });
  return {
    sheets: new Map(sheets.filter(({ data }) => data !== undefined).map(({ sheet, data }) => [sheet, data])),
    dayZero: settings.includes('date1904="1"') ? Date.UTC(1904, 0, 1) : Date.UTC(1899, 11, 30),
  };
}

function cellsIn(xml: string): number {
  let [rows, height, last] = [0, 0, ''];
  for (const [, attributes = '', end] of xml.matchAll(ROW_OR_CELL)) {
    if (end === '') throw refusal('the workbook is damaged (a row or a cell has a malformed tag)');
    for (const [, quoted, address = quoted ?? ''] of attributes.matchAll(ADDRESS_ATTRIBUTE)) {
      const [, column, row] = ADDRESS.exec(address) ?? [];
      if (column === undefined) throw refusal(`the workbook is damaged (${describeValue(address)} is no address)`);
      rows = Math.max(rows, Number(row));
      if (column === '' || attributes.endsWith('/')) continue;
      height = rows;
      if (column.length > last.length || (column.length === last.length && column > last)) last = column;
    }
  }
  return rows + height * Array.from(last).reduce((n, letter) => 26 * n + Number.parseInt(letter, 36) - 9, 0);
}

function chooseSheet(sheets: ReadonlyMap<string, Rows>, { sheet, onNote }: RecordOptions): Rows {
  const names = [...sheets.keys()];
  const sizes = Array.from(sheets.values(), (rows) => rows.filter((row) => row.some((cell) => cell !== null)).length);
  const name =
    sheet === undefined
      ? names[sizes.indexOf(Math.max(...sizes))]
      : (names.find((one) => one.trim().toLowerCase() === sheet.trim().toLowerCase()) ?? names[Number(sheet) - 1]);
  if (name === undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `there is no sheet ${describeValue(sheet ?? 1)}; choose from ${listNames(names)}`,
    );
  const others = names.filter((one) => one !== name);
  const choice = others.length === 0 ? '' : `, which has the most rows; --sheet chooses another: ${listNames(others)}`;
  if (sheet === undefined) onNote?.(`the records are those of the sheet ${describeValue(name)}${choice}`);
  return sheets.get(name) as Rows;
}

/** The library rounds a fraction of a day down, so a round time can lack one millisecond. */
function msOf(date: Date): number {
  const ms = date.getTime();
  return (ms + 1) % 10 === 0 ? ms + 1 : ms;
}

function timeText(ms: number, dayZero: number, hasClock: boolean): string {
  if (Number.isNaN(ms)) return '#NUM!';
  const length = Math.abs(ms - dayZero);
  const iso = new Date(length < MAX_DURATION_MS ? length : ms).toISOString().replace(/(?:\.000)?Z$/, '');
  if (length >= MAX_DURATION_MS) return hasClock ? iso.replace('T', ' ') : iso.replace(/T.*/, '');
  return `${ms < dayZero ? '-' : ''}${`${Math.floor(length / 3_600_000)}`.padStart(2, '0')}${iso.slice(13)}`;
}
