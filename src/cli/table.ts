/** Formats a table with fitted columns and right-aligned numbers. */
import { stripVTControlCharacters, styleText } from 'node:util';
import { printable } from '../base/printable.js';

/** The escape sequences with which `styleText` begins and ends bold or coloured text. */
// oxlint-disable-next-line no-control-regex
const STYLE = /(\u001b\[(?:1|22|3[1-6]|39|90)m)/;

/** Returns the lines of a table. Cells can have colours. Other control characters come from data, and are replaced. */
export function table(head: readonly string[], cells: readonly (readonly string[])[]): string {
  const rows = cells.map((row) => row.map(printableCell));
  const columnWidths = head.map((title, i) =>
    rows.reduce((widest, row) => Math.max(widest, visibleWidth(row[i] ?? '')), visibleWidth(title)),
  );
  const line = (row: readonly string[]): string =>
    columnWidths
      .map((width, i) => pad(row[i] ?? '', width))
      .join('  ')
      .trimEnd();
  return [styleText('bold', line(head)), ...rows.map(line)].map((text) => `  ${text}\n`).join('');
}

/** The length of a text without its colour codes. */
function visibleWidth(text: string): number {
  return stripVTControlCharacters(text).length;
}

/** Replaces unsafe characters, but keeps the colour codes: `split` returns them too, because STYLE captures them. */
function printableCell(cell: string): string {
  return cell
    .split(STYLE)
    .map((part) => (STYLE.test(part) ? part : printable(part)))
    .join('');
}

/** Aligns a cell: numbers, also with a unit, to the right, and all others to the left. */
function pad(cell: string, width: number): string {
  const space = ' '.repeat(width - visibleWidth(cell));
  return /^[\d.,]+( \w+)?$/.test(stripVTControlCharacters(cell)) ? space + cell : cell + space;
}
