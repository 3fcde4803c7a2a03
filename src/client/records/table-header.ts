/** Finds the delimiter and the header of a table, below any title. */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';
import { MAX_DOCUMENT_FIELDS } from '../../base/limits.js';
import { valueAs } from './column-types.js';
import { cellText, type Row, rowsIn } from './csv.js';
import type { RecordOptions } from './record-format.js';
import { idNamesIn, listNames } from './record-ids.js';

export const DELIMITERS: readonly string[] = [',', ';', '\t', '|'];
/** The header is among the first rows. */
const HEAD_ROWS = 100;
const NAME_COLUMNS = 'if the table has no header, name its columns with --columns A,B';

export interface Header {
  readonly delimiter: string;
  /** 0 if the file has none. */
  readonly line: number;
  readonly start: number;
  /** The first name is empty for the row names of R and the index of pandas. */
  readonly names: readonly string[];
}

export function widthOf({ cells }: Row): number {
  return cells.filter((cell) => cell.trim() !== '').length;
}

/** Errors: BAD_ARGUMENT. */
export function findHeader(sample: string, options: RecordOptions, delimiters: readonly string[] = DELIMITERS): Header {
  const tables = delimiters.map((delimiter) => tableOf(sample, delimiter));
  // Decimal commas split the rows of a table with semicolons evenly too, so the comma loses a tie.
  const best = tables.toSorted(
    (a, b) => b.score - a.score || Number(a.delimiter === ',') - Number(b.delimiter === ','),
  )[0] as Table;
  const { delimiter, rows, length } = best;
  if (options.columns !== undefined) return { delimiter, line: 0, start: 0, names: options.columns };
  const named = tables
    .flatMap((table) => candidatesIn(table.rows).map((row) => ({ table, row })))
    .sort((a, b) => extentOf(b.row) - extentOf(a.row))
    .find(
      ({ row }) =>
        (idNamesIn(namesIn(row), { id: options.id }) ?? []).length > 0 && (extentOf(row) > 1 || length === 1),
    );
  const row = named?.row ?? likelyHeader(rows, length);
  if (row === undefined) throw lineError(1, 'the file is empty');
  const table = named?.table ?? best;
  const below = table.rows.filter((other) => other.line > row.line && widthOf(other) > 0).slice(0, HEAD_ROWS - 2);
  // Empty cells become no fields, so a wide table with few values in each row is fine.
  const isTooWide = (one: Row): boolean => widthOf(one) > MAX_DOCUMENT_FIELDS;
  if (isTooWide(row) && (below.length === 0 || below.some(isTooWide)))
    throw lineError(
      row.line,
      `the header has more than ${MAX_DOCUMENT_FIELDS} columns, the most fields of a document; remove some, or split the file`,
    );
  // R's write.table gives its row names no cell in the header.
  const hasRowNames =
    below.length > 0 &&
    below.every(({ cells }) => cells.length === row.cells.length + 1) &&
    below.some(({ cells }) => cells.at(-1)?.trim() !== '') &&
    named === undefined;
  const names = hasRowNames ? ['', ...namesIn(row)] : namesIn(row);
  if (idNamesIn(names, options) === undefined)
    throw lineError(
      row.line,
      `the header has no column "${options.id}"; name one of its columns with --id: ${listNames(names)}`,
    );
  if (named === undefined) checkIsHeader(row, options);
  const repeated = names.find((name, i) => name !== '' && names.indexOf(name) < i);
  if (repeated !== undefined)
    throw lineError(row.line, `two columns are called ${describeValue(repeated)}; rename one, or, ${NAME_COLUMNS}`);
  return { delimiter: table.delimiter, line: row.line, start: row.start, names };
}

interface Table {
  readonly delimiter: string;
  readonly rows: readonly Row[];
  /** The most frequent number of cells in a row. */
  readonly length: number;
  /** The number of rows that have it, if most rows have a delimiter. */
  readonly score: number;
}

function tableOf(sample: string, delimiter: string): Table {
  const rows = rowsIn(sample, delimiter, 1, HEAD_ROWS);
  const filled = rows.filter((row) => widthOf(row) > 0 && !/^(?:#|sep=)/.test(row.cells[0] ?? ''));
  const counts = new Map<number, number>();
  for (const { cells, hasWrongQuotes } of filled)
    if (cells.length > 1 && !hasWrongQuotes) counts.set(cells.length, (counts.get(cells.length) ?? 0) + 1);
  const [[length, count] = [1, 0]] = [...counts].sort((a, b) => b[1] - a[1] || b[0] - a[0]);
  // Below a title, every row of a table has a delimiter. In a single column, only some texts have one.
  const first = filled.findIndex(({ cells }) => cells.length > 1);
  const rest = filled.slice(first);
  const isTable =
    count > 0 && (first === 0 || rest.filter(({ cells }) => cells.length > 1).length > Math.max(1, rest.length / 2));
  return isTable
    ? { delimiter, rows, length, score: count }
    : { delimiter, rows, length: 1, score: delimiter === '\t' ? 0 : -1 };
}

function namesIn({ cells }: Row): string[] {
  return cells.map((cell) => cellText(cell.trim()));
}

/** Like `widthOf`, but counts an unnamed first column. */
function extentOf(row: Row): number {
  const width = widthOf(row);
  return width > 0 && row.cells[0]?.trim() === '' ? width + 1 : width;
}

/**
 * A row can be the header if it is wider than the rows above it, or the first after a title and an empty row.
 * Otherwise, a record with the value "ID" could pass for it.
 */
function candidatesIn(rows: readonly Row[]): Row[] {
  let widest = 0;
  return rows.filter((row) => {
    const [width, before] = [extentOf(row), widest];
    widest = width === 0 && widest <= 2 ? 0 : Math.max(widest, width);
    return width > before && (before <= 2 || width > before + 1);
  });
}

/** The first row that is no title, comment or instruction for Excel. */
function likelyHeader(rows: readonly Row[], length: number): Row | undefined {
  const widest = Math.max(...rows.filter(({ cells }) => cells.length === length).map(extentOf), 1);
  const isTitle = (row: Row, i: number): boolean => {
    const [first = '', next, afterNext] = [row.cells[0], rows[i + 1], rows[i + 2]];
    if (first.startsWith('sep=') || (first.startsWith('#') && row.cells.length !== length)) return true;
    const isSetOff = next !== undefined && widthOf(next) === 0 && afterNext !== undefined;
    return extentOf(row) * 2 <= widest || (isSetOff && extentOf(row) < widest);
  };
  return rows.find((row, i) => !isTitle(row, i)) ?? rows.find((row) => widthOf(row) > 0);
}

/** Years and other integers can name columns, but fractions hardly do. Errors: BAD_ARGUMENT. */
function checkIsHeader(row: Row, { onNote }: RecordOptions): void {
  const numbers = namesIn(row).filter((name) => valueAs('either', name) !== undefined);
  const [fraction] = numbers.filter((name) => /[.,]/.test(name));
  const isRising = numbers.length > 1 && numbers.every((name, i) => i === 0 || Number(name) > Number(numbers[i - 1]));
  if (fraction !== undefined || (numbers.length > 0 && numbers.length * 2 >= widthOf(row) && !isRising))
    throw lineError(
      row.line,
      `the header has the number ${describeValue(fraction ?? numbers[0])}; ${NAME_COLUMNS}, or else use --id`,
    );
  if (numbers.length > 0)
    onNote?.(`line ${row.line}: this is read as the header, although it has numbers; ${NAME_COLUMNS}`);
}
