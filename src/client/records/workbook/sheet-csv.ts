/**
 * Converts one table of an .xlsx file to CSV, so that both have one reader. Dates become ISO 8601, and durations
 * `26:03:04`, whatever their format in the sheet. It is loaded on demand. Cost: the whole workbook is in memory.
 */
import type { CellValue, Sheet } from 'hucre/xlsx';
import papa from 'papaparse';
import { describeValue } from '../../../base/argument.js';
import { DAY_MS } from '../../../base/calendar.js';
import { MerganserError } from '../../../base/error.js';
import { lineEndsIn } from '../csv.js';
import type { MergedCell, RecordOptions, SheetRows } from '../record-format.js';
import { listNames } from '../record-ids.js';
import { describeGaps } from './sheet-gaps.js';
import { sumRowsOf } from './sheet-sums.js';
import { type Area, areaOf, declaredTables, isFilled, isWithin, tablesOf } from './sheet-tables.js';
import { LIBRARY_DAY_ZERO, MAX_DURATION_MS, SheetTime } from './sheet-times.js';
import { readWorkbook, type Workbook } from './workbook-file.js';

type Texts = (row: number) => string[];

/** Larger fractions are times or ids, such as Asterisk's 1700000000.123456, and need all their digits. */
const MAX_ROUNDED = 1e9;
const BATCH_ROWS = 1000;

/** Errors: BAD_ARGUMENT. @param details receives what CSV cannot say of a row, before the row is yielded */
export async function* csvOfWorkbook(
  bytes: AsyncIterable<Uint8Array>,
  options: RecordOptions,
  details: SheetRows,
): AsyncGenerator<string> {
  const workbook = await readWorkbook(bytes);
  const sheet = chooseSheet(workbook.sheets, options);
  const { isRead, firstColumn = 0 } = chooseTable(sheet, options);
  const sums = sumRowsOf(sheet, isRead);
  const textsOf = textsIn(sheet.rows, workbook, options, isRead);
  for (const note of describeGaps(sheet, workbook.needsCalculation, isRead)) options.onNote?.(note);
  const merges = (sheet.merges ?? []).filter(({ startRow, endRow }) => endRow > startRow);
  merges.sort((a, b) => b.startRow - a.startRow);
  const open = new Map<number, MergedCell & { readonly endRow: number }>();
  let [line, batch] = [1, [] as string[][]];
  for (const y of sheet.rows.keys()) {
    const cells = textsOf(y);
    for (const [column, { endRow }] of open) if (endRow < y) open.delete(column);
    const isSum = sums.has(y);
    if (isSum || open.size > 0) details.set(line, { isSum, merged: [...open.values()] });
    while ((merges.at(-1)?.startRow ?? Infinity) <= y) {
      const { startCol: column, endRow } = merges.pop() as Area;
      const text = cells[column] ?? '';
      if (text !== '') open.set(column, { column: column - firstColumn, line, text, endRow });
    }
    line += cells.reduce((lines, cell) => lines + lineEndsIn(cell), 1);
    if (batch.push(firstColumn === 0 ? cells : cells.slice(firstColumn)) < BATCH_ROWS && y < sheet.rows.length - 1)
      continue;
    yield `${papa.unparse(batch)}\r\n`;
    batch = [];
  }
}

function isSame(a: string, b: string): boolean {
  return a.trim().toLowerCase() === b.trim().toLowerCase();
}

function chooseSheet(sheets: readonly Sheet[], { sheet, table, onNote }: RecordOptions): Sheet {
  const names = sheets.map(({ name }) => name);
  if (sheet === undefined && table !== undefined) {
    const owner = sheets.find((one) => declaredTables(one).some(({ name }) => isSame(name, table)));
    if (owner !== undefined) return owner;
  }
  const sizes = sheets.map(({ rows }) => rows.filter((row) => row.some(isFilled)).length);
  const chosen =
    sheet === undefined
      ? sheets[sizes.indexOf(Math.max(...sizes))]
      : (sheets.find(({ name }) => isSame(name, sheet)) ?? sheets[Number(sheet) - 1]);
  if (chosen === undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `there is no sheet ${describeValue(sheet ?? 1)}; choose from ${listNames(names)}`,
    );
  const others = names.filter((one) => one !== chosen.name);
  const choice = others.length === 0 ? '' : `, which has the most rows; --sheet chooses another: ${listNames(others)}`;
  if (sheet === undefined) onNote?.(`the records are those of the sheet ${describeValue(chosen.name)}${choice}`);
  return chosen;
}

type IsRead = (row: number, column: number) => boolean;

interface Choice {
  readonly isRead: IsRead;
  /** The column that `--columns` names first. */
  readonly firstColumn?: number;
}

/** The cells of other tables are read as empty, so that lines and columns keep their numbers. */
function chooseTable(sheet: Sheet, { table, columns, onNote }: RecordOptions): Choice {
  const tables = tablesOf(sheet);
  const [largest, ...others] = tables;
  const names = tables.map(({ name }) => name);
  if (table !== undefined) {
    const area = declaredTables(sheet).find(({ name }) => isSame(name, table)) ?? areaOf(table.trim());
    if (area === undefined)
      throw new MerganserError(
        'BAD_ARGUMENT',
        `there is no table ${describeValue(table)}; name a range, or choose from ${listNames(names)}`,
      );
    return {
      isRead: (y, x) => isWithin(area, y, x),
      firstColumn: columns === undefined ? 0 : area.startCol,
    };
  }
  if (largest === undefined || others.length === 0 || columns !== undefined) return { isRead: () => true };
  onNote?.(
    `the sheet has several tables, and the records are those of ${describeValue(largest.name)}, which has the most rows; --table chooses a range or another: ${listNames(names.slice(1))}`,
  );
  const isOther = Array.from(sheet.rows[0] ?? [], (_, x) => others.some((one) => isWithin(one, one.startRow, x)));
  const isBeside = (x: number): boolean => !isWithin(largest, largest.startRow, x);
  return {
    isRead: (y, x) => (isBeside(x) ? isOther[x] !== true && y >= largest.startRow : isWithin(largest, y, x)),
  };
}

function textsIn(rows: Sheet['rows'], { dayZero }: Workbook, { decimal }: RecordOptions, isRead: IsRead): Texts {
  const withClock = new Set<number>();
  let width = 0;
  for (const [y, row] of rows.entries())
    for (const [x, cell] of row.entries()) {
      if (cell !== null) width = Math.max(width, x + 1);
      if (cell instanceof Date && !isDuration(cell) && cell.getTime() % DAY_MS !== 0 && isRead(y, x)) withClock.add(x);
    }
  const textOf = (cell: CellValue, column: number): string => {
    if (cell instanceof Date) return timeText(cell, dayZero, withClock.has(column));
    if (typeof cell !== 'number' || Number.isInteger(cell)) return `${cell ?? ''}`;
    // Spreadsheets show 15 digits, which hides the errors of their formulas.
    const text = `${Math.abs(cell) < MAX_ROUNDED ? Number(cell.toPrecision(15)) : cell}`;
    return decimal === 'comma' ? text.replace('.', ',') : text;
  };
  return (y) => (rows[y] ?? []).slice(0, width).map((cell, x) => (isRead(y, x) ? textOf(cell, x) : ''));
}

function isDuration(time: Date): boolean {
  return time instanceof SheetTime && time.isDuration;
}

function timeText(time: Date, dayZero: number, hasClock: boolean): string {
  const sinceDayZero = time.getTime() - LIBRARY_DAY_ZERO;
  const length = Math.abs(sinceDayZero);
  const isDate = length >= MAX_DURATION_MS && !isDuration(time);
  const date = new Date(isDate ? dayZero + sinceDayZero : length % DAY_MS);
  if (Number.isNaN(date.getTime())) return '#NUM!';
  const iso = date.toISOString().replace(/(?:\.000)?Z$/, '');
  if (isDate) return hasClock ? iso.replace('T', ' ') : iso.replace(/T.*/, '');
  return `${sinceDayZero < 0 ? '-' : ''}${`${Math.floor(length / 3_600_000)}`.padStart(2, '0')}${iso.slice(13)}`;
}
