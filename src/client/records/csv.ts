/** Splits CSV into rows, and writes rows so that a spreadsheet runs none of their texts as a formula. */
import papa from 'papaparse';
import { lineBreaksIn } from '../../base/file-decoder.js';

export interface Row {
  readonly line: number;
  /** The position in the text. */
  readonly start: number;
  readonly cells: readonly string[];
  readonly hasWrongQuotes: boolean;
}

/** Also matches after apostrophes, so that the escape can be reversed. A sign before digits alone is harmless. */
const FORMULA = /^'*(?:[=@\t\r]|[+-](?![\d.]*$))/;

/** If more text follows, the last row is incomplete. */
export function rowsIn(text: string, delimiter: string, firstLine: number): Row[] {
  const rows: Row[] = [];
  // Papa Parse does not count a byte order mark, as between concatenated files.
  const offset = text.startsWith('\uFEFF') ? 1 : 0;
  let [line, start] = [firstLine, offset];
  papa.parse(text, {
    delimiter,
    newline: '\n',
    step({ data, errors, meta }) {
      rows.push({ line, start, cells: data, hasWrongQuotes: errors.length > 0 });
      line += lineBreaksIn(text.slice(start, offset + meta.cursor));
      start = offset + meta.cursor;
    },
  });
  return rows;
}

/** Objects and arrays become JSON. */
export function csvLine(values: readonly unknown[]): string {
  const cells = values.map((value) => {
    if (typeof value === 'string') return FORMULA.test(value) ? `'${value}` : value;
    return value === undefined || value === null ? '' : JSON.stringify(value);
  });
  return `${papa.unparse([cells])}\r\n`;
}

/** Removes the apostrophe of `csvLine`, and the `="007"` with which other programs protect leading zeros. */
export function cellText(cell: string): string {
  if (cell.startsWith("'") && FORMULA.test(cell)) return cell.slice(1);
  return /^="[^"]*"$/.test(cell) ? cell.slice(2, -1) : cell;
}
