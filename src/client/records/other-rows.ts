/** Recognises the rows of an export that are no records: column types and units below the header, and sums and remarks at the end. */
import { isMissing } from './column-types.js';
import type { Row } from './csv.js';
import { widthOf } from './table-header.js';

export const SUM_LABEL: RegExp = /^(?:(?:grand |sub)?totals?|sum):?$/i;
const SQL_TYPE =
  /^(?:(?:BIG|SMALL|TINY)?INT|INTEGER|N?(?:VAR)?CHAR|TEXT|FLOAT|REAL|DOUBLE|DECIMAL|NUMERIC|BOOLEAN|BIT|DATE|TIME|DATETIME|TIMESTAMP|UNIQUEIDENTIFIER|UUID)(?: ?\([\d, ]+\))?$/;
const MAX_FOOTER_ROWS = 10;

export function hasTypes(row: Row): boolean {
  const types = row.cells.filter((cell) => SQL_TYPE.test(cell.trim()));
  // Beside a type with a length, a few unknown ones leave no doubt.
  return types.length > 1 && types.length >= (types.some((type) => type.includes('(')) ? 0.75 : 1) * widthOf(row);
}

/** Words in brackets, a pattern such as `hh:mm:ss`, or a common unit. */
const UNIT =
  /^(?:[([]\D+\d?[)\]]|[ymdhs]{1,4}(?:[ :./-][ymdhs]{1,4})+|(?:in )?(?:[%#]|\p{Sc}|°[CF]|m?s|secs?|seconds|mins?|minutes|h|hrs?|hours|days|cents?|EUR|USD|GBP|CHF|[kmg]b|bytes|kg|km|count|pcs|percent|UTC)(?:\/\p{L}+)?|units?:?|text)$/iu;
const MAX_UNIT_CHARACTERS = 16;
const COMPARED_ROWS = 20;

/** Whether the first row has units: words above the columns of numbers or times. In doubt, no other column has a value. */
export function hasUnits(rows: readonly Pick<Row, 'cells'>[]): boolean {
  const [first, ...below] = rows.slice(0, COMPARED_ROWS);
  const isValue = (text: string): boolean => text !== '' && !isMissing(text);
  const cells = (first?.cells ?? []).map((cell, i) => {
    const others = below.map((row) => row.cells[i]?.trim() ?? '').filter(isValue);
    return { text: cell.trim(), isAboveNumbers: others.length > 0 && others.every(isNumberOrTime) };
  });
  const filled = cells.filter(({ text }) => isValue(text));
  const units = filled.filter(({ isAboveNumbers }) => isAboveNumbers).map(({ text }) => text);
  const known = units.filter((text) => UNIT.test(text));
  if (known.length > 1 && known.length === units.length) return true;
  const mayBeUnit = (text: string): boolean => !isNumberOrTime(text) && text.length <= MAX_UNIT_CHARACTERS;
  if (!filled.every(({ text, isAboveNumbers }) => UNIT.test(text) || (isAboveNumbers && mayBeUnit(text)))) return false;
  // One unknown word, such as `anonymous`, can be a value, and so can one that is repeated.
  return known.length > 0 || (units.length > 1 && new Set(units).size === units.length);
}

export interface TableShape {
  readonly width: number;
  readonly idColumns: readonly number[];
}

/** The index of a row of sums below which only sums and remarks follow; the length if there is none. */
export function footerStart(rows: readonly Row[], before: Row | undefined, table: TableShape): number {
  for (let i = Math.max(0, rows.length - (table.width > 1 ? MAX_FOOTER_ROWS : 1)); i < rows.length; i++) {
    const record = rows[i - 1] ?? before;
    if (record === undefined || !hasSums(rows[i] as Row, record, table)) continue;
    const isFooter = rows
      .slice(i + 1)
      .every(
        (row, j) => hasSums(row, record, table) || (!isSubtotal(rows[i + j] as Row) && isRemark(row, record, table)),
      );
    if (isFooter) return i;
  }
  return rows.length;
}

function isSubtotal({ cells }: Row): boolean {
  return cells.some((cell) => /^subtotal/i.test(cell.trim()));
}

function isRemark(row: Row, record: Row, table: TableShape): boolean {
  // A line without a delimiter cannot be a record.
  if (row.cells.length > 1 && hasId(row, table)) return false;
  return widthOf(row) <= Math.max(1, widthOf(record) / 3) && !row.cells.some(isNumberOrTime);
}

function isNumberOrTime(cell: string): boolean {
  return /\d/.test(cell) && !/\p{L}{2}/u.test(cell.replaceAll(/[ap]m|utc|gmt/gi, ''));
}

function hasId({ cells }: Row, { idColumns }: TableShape): boolean {
  return idColumns.map((i) => cells[i]?.trim() ?? '').some((cell) => cell !== '' && !SUM_LABEL.test(cell));
}

/** The label does not suffice, because a customer can be called Total. Sums leave texts out, or stand below times. */
export function hasSums(row: Row, previous: Row, table: TableShape): boolean {
  const cells = row.cells.map((cell) => cell.trim());
  const at = cells.findIndex((cell) => SUM_LABEL.test(cell));
  if (at < 0 || cells.toSpliced(at, 1).some((cell) => /\p{L}/u.test(cell) && !/\d/.test(cell))) return false;
  const [label, above] = [cells[at] as string, previous.cells[at]?.trim() ?? ''];
  const isFirst = cells.slice(0, at).every((cell) => cell === '');
  const mayBeName = /\p{L}/u.test(above) && !/[s:]$/i.test(label);
  if (isFirst && (/\d[:/.-]\d+[:/.-]\d/.test(above) || (widthOf(row) < widthOf(previous) && !mayBeName))) return true;
  // A colon marks a label, unless the row continues the records, as the last item of an invoice does.
  if (!label.endsWith(':') || above.endsWith(':') || table.width === 1 || hasId(row, table)) return false;
  return isFirst || formOf(cells[0]) !== formOf(previous.cells[0]);
}

function formOf(cell = ''): string {
  return cell.trim().replaceAll(/[\p{L}\d]+/gu, '0');
}
