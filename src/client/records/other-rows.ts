/** Recognises the rows of an export that are no records: column types below the header, and sums and remarks at the end. */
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

/** The index of a row of sums below which only sums and remarks follow; the length if there is none. */
export function footerStart(rows: readonly Row[], before: Row | undefined): number {
  for (let i = Math.max(0, rows.length - MAX_FOOTER_ROWS); i < rows.length; i++) {
    const record = rows[i - 1] ?? before;
    if (record === undefined || !hasSums(rows[i] as Row, record)) continue;
    if (rows.slice(i + 1).every((row) => hasSums(row, record) || isRemark(row, record))) return i;
  }
  return rows.length;
}

function isRemark(row: Row, record: Row): boolean {
  return widthOf(row) <= Math.max(1, widthOf(record) / 3);
}

/** The label does not suffice, because a customer can be called Total. Sums leave texts out, or stand below times. */
export function hasSums(row: Row, previous: Row): boolean {
  const cells = row.cells.map((cell) => cell.trim());
  const labelled = cells.findIndex((cell) => cell.endsWith(':') && SUM_LABEL.test(cell));
  const at = labelled >= 0 ? labelled : cells.findIndex((cell) => cell !== '');
  const hasOnlyFigures = cells.toSpliced(at, 1).every((cell) => !/\p{L}/u.test(cell) || /\d/.test(cell));
  if (!SUM_LABEL.test(cells[at] ?? '') || !hasOnlyFigures) return false;
  if (labelled >= 0) return true;
  const above = previous.cells[at] ?? '';
  const mayBeName = /\p{L}/u.test(above) && !/s$/i.test(cells[at] ?? '');
  return /\d[:/.-]\d+[:/.-]\d/.test(above) || (widthOf(row) < widthOf(previous) && !mayBeName);
}
