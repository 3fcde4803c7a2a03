/**
 * Infers the types of a table's columns. A column has numbers or booleans only if all its cells in the sample do, so
 * one `+` or leading zero keeps a whole column of telephone numbers text.
 */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';

type Mark = 'point' | 'comma';
/** A column of numbers has the type of its decimal mark. Without evidence, it is `either` or `likely point`. */
export type ColumnType = Mark | 'either' | 'likely point' | 'boolean' | 'text';
/** The filled cells of a column. */
type Sample = readonly { readonly line: number; readonly text: string }[];

const NUMBERS: Readonly<Record<Mark, RegExp>> = {
  point: /^-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’\u00A0\u202F]\d{3})+)(?:\.\d+)?(?:[eE][+-]\d\d?)?$/,
  // Three points between digits are an IP address.
  comma: /^(?!\d+(?:\.\d+){3}$)-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[.\u00A0\u202F]\d{3})+)(?:,\d+)?(?:[eE][+-]\d\d?)?$/,
};
const BOOLEANS: ReadonlyMap<string, boolean> = new Map(Object.entries({ true: true, false: false }));
/** A double keeps any number with this many digits. */
const EXACT_DIGITS = 15;

/** Undefined if the text is not of this type. */
export function valueAs(type: ColumnType, text: string): number | boolean | undefined {
  if (type === 'boolean') return BOOLEANS.get(text.toLowerCase());
  if (text.startsWith('−')) return valueAs(type, `-${text.slice(1)}`);
  if (type === 'likely point')
    return text.includes(',') && NUMBERS.comma.test(text) ? undefined : valueAs('point', text);
  if (type === 'either') {
    const [a, b] = [valueAs('point', text), valueAs('comma', text)];
    return a === undefined || b === undefined || a === b ? (a ?? b) : undefined;
  }
  if (type === 'text' || !NUMBERS[type].test(text)) return undefined;
  const plain = (type === 'comma' ? text.replaceAll('.', '').replace(',', '.') : text).replaceAll(/[^\d.e+-]/gi, '');
  const number = Number(plain);
  const isExact = plain.length <= EXACT_DIGITS || (plain.includes('.') && `${number}` === plain.replace(/\.?0+$/, ''));
  return isExact ? number : undefined;
}

/** Errors: BAD_ARGUMENT if nothing shows how to read a number such as 1,234. */
export function columnTypes(columns: readonly Sample[], delimiter: string, decimal: Mark | undefined): ColumnType[] {
  const marks = columns.map(evidentMark);
  const found = [...new Set(marks)].filter((mark) => mark !== undefined);
  return columns.map((cells, i) => {
    if (cells.length > 0 && fits('boolean', cells)) return 'boolean';
    const mark = decimal ?? marks[i] ?? (found.length === 1 ? found[0] : undefined);
    // Between commas, "1,5" can also be a list. Semicolons suggest that a point separates thousands.
    const isDoubtful = mark === undefined ? fits('point', cells) : mark === 'comma' && delimiter === ',';
    const doubt = cells.find(({ text }) => (delimiter === ';' ? /[.,]/ : /,/).test(text));
    if (decimal === undefined && isDoubtful && doubt !== undefined && fits('comma', cells)) {
      const remedy = 'pass --decimal point or --decimal comma, or keep the column as it is with --text COLUMN';
      throw lineError(doubt.line, `${describeValue(doubt.text)} can be read in two ways; ${remedy}`);
    }
    return fits(mark ?? 'point', cells) ? (mark ?? (delimiter === ';' ? 'either' : 'likely point')) : 'text';
  });
}

/** The first cell, such as `n/a`, that keeps a column of mostly numbers text. */
export function strayCell(cells: Sample): Sample[number] | undefined {
  const others = cells.filter(({ text }) => !/^[+−-]?[\d.,]+$/.test(text));
  return others.length < cells.length / 2 ? others[0] : undefined;
}

function fits(type: ColumnType, cells: Sample): boolean {
  return cells.every(({ text }) => valueAs(type, text) !== undefined);
}

function evidentMark(cells: Sample): Mark | undefined {
  const isPoint = fits('point', cells);
  if (isPoint === fits('comma', cells)) return undefined;
  if (!cells.some(({ text }) => text.includes(isPoint ? '.' : ','))) return undefined;
  return isPoint ? 'point' : 'comma';
}
