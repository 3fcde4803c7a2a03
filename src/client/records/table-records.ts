/** Reads records from CSV or TSV. The name of the id column identifies the header, and with it the delimiter. */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';
import { type ColumnType, columnTypes, strayCell, valueAs } from './column-types.js';
import { cellText, type Row, rowsIn } from './csv.js';
import {
  DEFAULT_ID,
  type FileRecord,
  MAX_RECORD_CHARACTERS,
  type RecordFormat,
  type RecordOptions,
} from './record-format.js';

const DELIMITERS: readonly string[] = [',', ';', '\t', '|'];
/** The header is among the first lines. */
const HEAD_LINES = 100;
const WRONG_QUOTES = 'a cell begins with a quote, but does not end with one; within quotes, write a quote as ""';

interface Header extends Row {
  readonly delimiter: string;
  readonly names: readonly string[];
  readonly idColumn: number;
}

export class TableRecords implements RecordFormat {
  readonly #options: RecordOptions;
  readonly #header: Header;
  /** Whether spaces follow the delimiters, as in `id, name`. */
  readonly #isPadded: boolean;
  readonly #noted = new Set<string>();
  #types: readonly ColumnType[] | undefined;
  /** The incomplete last row, and its line. */
  #rest = '';
  #line = 1;

  constructor(sample: string, options: RecordOptions) {
    this.#options = options;
    this.#header = findHeader(sample, options.id ?? DEFAULT_ID);
    const { names, cells, line, start } = this.#header;
    this.#isPadded = cells.slice(1).every((cell) => cell !== cell.trim());
    const repeated = names.find((name, i) => name !== '' && names.indexOf(name) < i);
    if (repeated !== undefined) throw lineError(line, `two columns are called ${describeValue(repeated)}; rename one`);
    const unknown = options.text?.find((name) => !names.includes(name));
    if (unknown !== undefined) throw lineError(line, `there is no column "${unknown}", which --text names`);
    if (sample.slice(0, start).trim() !== '') this.#note(line, 'this is the header; the lines above it are skipped');
  }

  read(text: string, isLast: boolean): FileRecord[] {
    const whole = this.#rest + text;
    const rows = rowsIn(whole, this.#header.delimiter, this.#line);
    const open = isLast ? undefined : rows.pop();
    if (open !== undefined) [this.#rest, this.#line] = [whole.slice(open.start), open.line];
    if (this.#rest.length > MAX_RECORD_CHARACTERS)
      throw lineError(this.#line, `the row is longer than ${MAX_RECORD_CHARACTERS >> 20} MB; is a quote missing?`);
    const data = rows.filter((row) => this.#isData(row));
    return data.map((row) => this.#recordOf(row, (this.#types ??= this.#inferTypes(data))));
  }

  #isData(row: Row): boolean {
    const { line, names } = this.#header;
    if (row.line >= line && row.hasWrongQuotes) throw lineError(row.line, WRONG_QUOTES);
    if (row.line <= line || widthOf(row) === 0) return false;
    const isHeader = names.length > 1 && names.every((name, i) => name === row.cells[i]?.trim());
    if (isHeader) this.#note(row.line, 'the header is repeated, and skipped');
    return !isHeader;
  }

  #inferTypes(rows: readonly Row[]): ColumnType[] {
    const { names, idColumn, delimiter } = this.#header;
    const isText = names.map((name, i) => i === idColumn || this.#options.text?.includes(name) === true);
    const columns = names.map((_, i) =>
      (isText[i] ? [] : rows)
        .map(({ line, cells }) => ({ line, text: cells[i]?.trim() ?? '' }))
        .filter(({ text }) => text !== ''),
    );
    return columnTypes(columns, delimiter, this.#options.decimal).map((type, i) => {
      const stray = type === 'text' ? strayCell(columns[i] ?? []) : undefined;
      if (stray !== undefined)
        this.#note(
          stray.line,
          `${describeValue(stray.text)} is no number, so the column ${describeValue(names[i])} is text`,
        );
      return isText[i] ? 'text' : type;
    });
  }

  #recordOf({ line, cells }: Row, types: readonly ColumnType[]): FileRecord {
    const { names, idColumn, delimiter } = this.#header;
    if (cells.length === 1 && names.length > 1)
      throw lineError(
        line,
        `the row has no ${JSON.stringify(delimiter)}, unlike the header; remove it if it is a remark`,
      );
    if (cells.length < names.length)
      this.#note(line, 'the row is shorter than the header; its last fields are left out');
    const id = cellText(cells[idColumn]?.trim() ?? '');
    if (id === '')
      throw lineError(line, `the column "${names[idColumn]}" is empty; fill it, or name another with --id`);
    if (/^(?:(?:grand |sub)?total|sum):?$/i.test(id))
      this.#note(line, 'this looks like a sum, but is read as a record');
    const fields: [string, unknown][] = [];
    for (const [i, cell] of cells.entries()) {
      const [name = '', type = 'text', trimmed] = [names[i], types[i], cell.trim()];
      if (trimmed === '') continue;
      if (name === '') {
        const remedy = `name it in the header, or put quotes around a cell with ${JSON.stringify(delimiter)}`;
        throw lineError(line, `${describeValue(cell)} is in column ${i + 1}, which has no name; ${remedy}`);
      }
      const value = i === idColumn ? id : valueAs(type, trimmed);
      if (value === undefined && type !== 'text')
        this.#note(line, `the column ${describeValue(name)} has its first text; --text keeps all its cells as text`);
      fields.push([name, value ?? cellText(this.#isPadded ? trimmed : cell)]);
    }
    return { line, id, doc: Object.fromEntries(fields) };
  }

  /** Reports only the first line to which a note applies. */
  #note(line: number, text: string): void {
    if (!this.#noted.has(text)) this.#options.onNote?.(`line ${line}: ${text}`);
    this.#noted.add(text);
  }
}

function widthOf({ cells }: Row): number {
  return cells.filter((cell) => cell.trim() !== '').length;
}

/**
 * A row can be the header if it is wider than the rows above it, or the first after a title and an empty row.
 * Otherwise, a record with the value "ID" could pass for it. Errors: BAD_ARGUMENT.
 */
function findHeader(sample: string, id: string): Header {
  const head = sample.split('\n', HEAD_LINES).join('\n');
  const candidates: Header[] = [];
  for (const delimiter of DELIMITERS) {
    let widest = 0;
    for (const row of rowsIn(head, delimiter, 1)) {
      const width = widthOf(row);
      const names = row.cells.map((cell) => cellText(cell.trim()));
      const alike = names.findIndex((name) => name.toLowerCase() === id.toLowerCase());
      const idColumn = names.includes(id) ? names.indexOf(id) : alike;
      if (width > widest) candidates.push({ ...row, delimiter, names, idColumn });
      widest = width === 0 && widest <= 2 ? 0 : Math.max(widest, width);
    }
  }
  candidates.sort((a, b) => widthOf(b) - widthOf(a));
  const header = candidates.find(({ idColumn }) => idColumn >= 0);
  if (header !== undefined) return header;
  const [likely] = candidates;
  if (likely === undefined) throw lineError(1, 'the file is empty');
  const columns = likely.names.slice(0, 20).map(describeValue).join(', ');
  throw lineError(likely.line, `the header has no column "${id}"; name one of its columns with --id: ${columns}`);
}
