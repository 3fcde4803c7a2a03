/** Reads records from CSV or TSV. */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';
import { type Column, columnsOf, isFormulaError, isMissing, strayCell, valueAs, valueOf } from './column-types.js';
import { cellText, contentOf, type Row, rowsIn } from './csv.js';
import {
  DEFAULT_ID,
  type FileRecord,
  MAX_JSON_DEPTH,
  MAX_RECORD_CHARACTERS,
  TOO_DEEP,
  type RecordFormat,
  type RecordOptions,
  type SheetRows,
} from './record-format.js';
import { checkTypedNames, numberedIds, ID_REMEDY, ID_SEPARATOR, idNamesIn, listNames } from './record-ids.js';
import { findHeader, type Header, widthOf } from './table-header.js';
import { footerStart, hasSums, hasTypes, hasUnits, SUM_LABEL, type TableShape } from './other-rows.js';
import { isDeeperThan } from './json-values.js';
import { withMerged } from './merged-cells.js';
import { Subtotals } from './subtotals.js';

const WRONG_QUOTES = 'a cell begins with a quote, but does not end with one; within quotes, write a quote as ""';
/** The name of an unnamed first column that is not the id. */
const INDEX = 'index';
const NAMED_SUMS = 10;

/** What the first rows show. */
interface Layout {
  readonly names: readonly string[];
  readonly columns: readonly Column[];
  readonly idColumns: readonly number[];
  readonly nextId: (() => string) | undefined;
}

/** A row as its reader sees it. */
interface SeenRow extends Pick<Row, 'line' | 'cells'> {
  readonly written: readonly string[];
  readonly isSum: boolean;
}

export class TableRecords implements RecordFormat {
  readonly #options: RecordOptions;
  readonly #header: Header;
  /** Whether spaces follow the delimiters, as in `id, name`. */
  readonly #isPadded: boolean;
  readonly #noted = new Set<string>();
  readonly #sheetRows: SheetRows | undefined;
  readonly #subtotals: Subtotals;
  #sums = 0;
  #layout: Layout | undefined;
  /** The incomplete last row, and its line. */
  #rest = '';
  #line = 1;
  /** Texts that follow `#rest`, and are not parsed yet. */
  #held: string[] = [];
  #previous: Row | undefined;
  /** Sums and remarks, which are records only if another record follows them. */
  #footer: readonly Row[] = [];
  #isBelowHeader = true;

  constructor(sample: string, options: RecordOptions, sheetRows?: SheetRows) {
    this.#options = options;
    this.#header = findHeader(sample, options, sheetRows && [',']);
    this.#sheetRows = sheetRows;
    const { delimiter, line, start } = this.#header;
    this.#subtotals = new Subtotals(
      options.decimal ?? (delimiter === ';' ? 'comma' : 'point'),
      this.#shape().idColumns,
    );
    const [, ...later] = (/.*/.exec(sample.slice(start))?.[0] ?? '').split(delimiter);
    this.#isPadded = later.every((cell) => cell !== cell.trim());
    const [only = '', other] = this.#header.names.filter((name) => name !== '');
    if (other === undefined && /[,;\t|]/.test(only))
      this.#note(
        line,
        `the table has one column, ${describeValue(only)}; if these are several, split them in the file`,
      );
    if (sample.slice(0, start).trim() !== '') this.#note(line, 'this is the header; the lines above it are skipped');
  }

  /**
   * An incomplete row is parsed again only once its length has doubled, so that a long one takes linear time. The result
   * is that of parsing each text at once, because the rows of the first text decide the types and the ids.
   */
  read(text: string, isLast: boolean): FileRecord[] {
    this.#held.push(text);
    const heldLength = this.#held.reduce((sum, { length }) => sum + length, 0);
    const { length } = this.#rest;
    if (!isLast && heldLength < length && length + heldLength <= MAX_RECORD_CHARACTERS) return [];
    const texts = this.#held.splice(0);
    if (texts.length > 1) {
      const [, next] = rowsIn(this.#rest + texts.join(''), this.#header.delimiter, this.#line, 2);
      while (texts.length > 1 && this.#rest.length + (texts[0] as string).length < (next?.start ?? Infinity))
        this.#rest += texts.shift() as string;
    }
    const [first = '', ...later] = texts;
    const records = this.#parse(first, isLast && later.length === 0);
    return records.concat(...later.map((one, i) => this.read(one, isLast && i === later.length - 1)));
  }

  #parse(text: string, isLast: boolean): FileRecord[] {
    const whole = this.#rest + text;
    const rows = rowsIn(whole, this.#header.delimiter, this.#line);
    const open = isLast ? undefined : rows.pop();
    if (open !== undefined) [this.#rest, this.#line] = [whole.slice(open.start), open.line];
    if (this.#rest.length > MAX_RECORD_CHARACTERS)
      throw lineError(this.#line, `the row is longer than ${MAX_RECORD_CHARACTERS >> 20} MB; is a quote missing?`);
    const data = this.#withoutFooter(
      rows.filter((row, i) => this.#isData(row, rows[i + 1])),
      isLast,
    ).map((row) => this.#seen(row));
    const [first] = data;
    if (first !== undefined && this.#layout === undefined && this.#options.keepSums !== true && hasUnits(data)) {
      this.#noteSkipped(first, 'the row has the units of the columns, and is skipped; --keep-sums imports it');
      data[0] = { ...first, isSum: true };
    }
    if (isLast && this.#sums > NAMED_SUMS)
      this.#options.onNote?.(`${this.#sums - NAMED_SUMS} further rows have sums, and are skipped`);
    return data.map((row) => {
      const layout = (this.#layout ??= this.#layoutOf(data, whole));
      const { line, isSum, written } = row;
      const { id, doc } = isSum ? { id: layout.nextId?.() ?? '', doc: {} } : this.#recordOf(row, layout);
      if (layout.nextId === undefined) return isSum ? { line, id, doc, isSum } : { line, id, doc };
      return { line, id, doc, isSum, content: contentOf(written) };
    });
  }

  #seen(row: Row): SeenRow {
    const { isSum: isKnownSum = false, merged = [] } = this.#sheetRows?.get(row.line) ?? {};
    this.#sheetRows?.delete(row.line);
    const cells = withMerged(row.cells, merged, this.#header, this.#options, (name) =>
      this.#note(
        row.line,
        `merged amounts in ${describeValue(name)} count once; --type COLUMN=text repeats them in each row`,
      ),
    );
    const isSum = this.#options.keepSums !== true && this.#subtotals.take(cells, isKnownSum);
    if (isSum && ++this.#sums <= NAMED_SUMS)
      this.#noteSkipped(
        row,
        `the row has sums, and is skipped${this.#sums === 1 ? '; --keep-sums imports such rows' : ''}`,
      );
    return { line: row.line, cells, written: row.cells, isSum };
  }

  #isData(row: Row, next: Row | undefined): boolean {
    const { line, names } = this.#header;
    if (row.line >= line && row.hasWrongQuotes) throw lineError(row.line, WRONG_QUOTES);
    if (row.line <= line || widthOf(row) === 0) return false;
    const isHeader = names.length > 1 && names.every((name, i) => name === row.cells[i]?.trim());
    // A table can also be about types.
    const isTypes = this.#isBelowHeader && hasTypes(row) && !(next !== undefined && hasTypes(next));
    this.#isBelowHeader = isHeader;
    if (isHeader) this.#noteSkipped(row, 'the header is repeated, and skipped');
    else if (isTypes) this.#noteSkipped(row, 'the row has the types of the columns, and is skipped');
    return !isHeader && !isTypes;
  }

  #withoutFooter(next: readonly Row[], isLast: boolean): Row[] {
    const rows = [...this.#footer, ...next];
    if (this.#options.keepSums === true) return rows;
    const shape = this.#shape();
    this.#footer = rows.splice(footerStart(rows, this.#previous, shape));
    this.#previous = rows.at(-1) ?? this.#previous;
    for (const row of isLast ? this.#footer : []) {
      const kind = hasSums(row, this.#previous as Row, shape)
        ? 'sums'
        : `the remark ${describeValue(row.cells.join(' ').trim())}`;
      this.#noteSkipped(row, `the ${row === this.#footer.at(-1) ? 'last ' : ''}row has ${kind}, and is skipped`);
    }
    return rows;
  }

  #shape(): TableShape {
    const { names } = this.#header;
    const idColumns = (idNamesIn(names, this.#options) ?? []).map((name) => names.indexOf(name));
    return { width: names.length, idColumns: idColumns.length === 0 && names[0] === '' ? [0] : idColumns };
  }

  #layoutOf(all: readonly SeenRow[], sample: string): Layout {
    const rows = all.filter(({ isSum }) => !isSum);
    const { line, delimiter } = this.#header;
    const options = this.#options;
    const names = this.#namesFor(all);
    const idNames = idNamesIn(names, options);
    if (idNames === undefined)
      throw lineError(line, `there is no column "${options.id}"; choose from ${listNames(names)}`);
    checkTypedNames(names, line, options);
    options.onHeader?.(names.filter((name) => name !== ''));
    const samples = names.map((name, i) => ({
      name,
      // Only an id of its own is text. The parts of a combined one keep their types.
      type: options.types?.get(name) ?? (idNames.length === 1 && idNames[0] === name ? 'text' : undefined),
      storedType: options.target?.types.get(name),
      isQuoted: sample.includes(`"${rows.find(({ cells }) => cells[i]?.trim())?.cells[i]}"`),
      cells: rows
        .map((row) => ({ line: row.line, text: row.cells[i]?.trim() ?? '' }))
        .filter(({ text }) => text !== ''),
    }));
    const columns = columnsOf(samples, delimiter, options.decimal);
    for (const [i, { name, type, storedType, cells }] of samples.entries()) {
      if (type === undefined && storedType === 'text') {
        if (
          cells.length > 0 &&
          cells.every(({ text }) => (valueAs('point', text) ?? valueAs('comma', text)) !== undefined)
        )
          options.onNote?.(
            `the column ${describeValue(name)} is text, as in the collection; --type COLUMN=number reads its numbers`,
          );
        continue;
      }
      const stray = type === undefined && columns[i]?.type === 'text' ? strayCell(cells) : undefined;
      const effect = `so the column ${describeValue(name)} is text; --type COLUMN=number reads its numbers`;
      if (stray !== undefined) this.#note(stray.line, `${describeValue(stray.text)} is no number, ${effect}`);
    }
    const nextId =
      idNames.length === 0
        ? numberedIds(
            [...all.map(({ written }) => written), ...this.#footer.map(({ cells }) => cells)].map(contentOf).join(),
          )
        : undefined;
    return { names, columns, idColumns: idNames.map((name) => names.indexOf(name)), nextId };
  }

  /** Names an unnamed first column. It is the id if the table has no other, and it is unique. */
  #namesFor(rows: readonly SeenRow[]): readonly string[] {
    const { names, line } = this.#header;
    const values = new Set(rows.map(({ cells }) => cells[0]?.trim()));
    if (names[0] !== '' || (values.size === 1 && values.has(''))) return names;
    const { id, generateIds } = this.#options;
    const mayBeId = id === undefined && generateIds !== true && idNamesIn(names, {})?.length === 0;
    let name = mayBeId && values.size === rows.length && !values.has('') ? DEFAULT_ID : INDEX;
    while (names.includes(name)) name = `_${name}`;
    this.#note(line, `the first column has no name, and becomes ${describeValue(name)}`);
    return names.with(0, name);
  }

  #recordOf({ line, cells }: SeenRow, { names, columns, idColumns, nextId }: Layout): FileRecord {
    const { delimiter } = this.#header;
    if (cells.length === 1 && names.length > 1)
      throw lineError(
        line,
        `the row has no ${JSON.stringify(delimiter)}, unlike the header; remove it if it is a remark`,
      );
    if (cells.length < names.length)
      this.#note(line, 'the row is shorter than the header; its last fields are left out');
    const parts = idColumns.map((i) => cellText(cells[i]?.trim() ?? ''));
    if (nextId === undefined && parts.every((part) => part === ''))
      throw lineError(line, `the column "${names[idColumns[0] ?? 0]}" is empty; fill it, or ${ID_REMEDY}`);
    const id = nextId?.() ?? parts.join(ID_SEPARATOR);
    if (this.#options.keepSums !== true && SUM_LABEL.test(parts[0] ?? cells[0]?.trim() ?? ''))
      this.#note(line, 'this looks like a sum, but is read as a record');
    const fields: [string, unknown][] = [];
    for (const [i, cell] of cells.entries()) {
      const [name = '', column, trimmed] = [names[i], columns[i], cell.trim()];
      if (trimmed === '') continue;
      if (name === '' || column === undefined) {
        const remedy = `name it in the header, or put quotes around a cell with ${JSON.stringify(delimiter)}`;
        throw lineError(line, `${describeValue(cell)} is in column ${i + 1}, which has no name; ${remedy}`);
      }
      const value = valueOf(column, trimmed);
      if (column.type === 'json' && isDeeperThan(MAX_JSON_DEPTH, value)) throw lineError(line, TOO_DEEP);
      if (value === undefined && column.hasMarks && isMissing(trimmed)) {
        if (isFormulaError(trimmed))
          this.#note(
            line,
            `the column ${describeValue(name)} has the error of a formula, ${trimmed}; such cells are left out`,
          );
        continue;
      }
      if (value === undefined && column.type !== 'text' && !isMissing(trimmed))
        this.#note(
          line,
          `the column ${describeValue(name)} has its first text; --type COLUMN=text keeps all its cells as text`,
        );
      const isTrimmed = this.#isPadded || (idColumns.length === 1 && idColumns[0] === i);
      fields.push([name, value === undefined ? cellText(isTrimmed ? trimmed : cell) : value]);
    }
    // A document needs a field.
    if (fields.length === 0) {
      this.#note(line, 'all values of this record are missing');
      fields.push([names.find((name) => name !== '') ?? '', null]);
    }
    return { line, id, doc: Object.fromEntries(fields) };
  }

  #noteSkipped({ line }: Pick<Row, 'line'>, text: string): void {
    this.#options.onNote?.(`line ${line}: ${text}`);
  }

  /** Reports only the first line to which a note applies. */
  #note(line: number, text: string): void {
    if (!this.#noted.has(text)) this.#options.onNote?.(`line ${line}: ${text}`);
    this.#noted.add(text);
  }
}
