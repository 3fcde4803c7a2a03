/**
 * Infers the types of a table's columns. A column has numbers or booleans only if all its cells in the sample do, apart
 * from marks of missing values. So one `+` or leading zero keeps a whole column of telephone numbers text.
 */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';
import type { FieldType } from './record-format.js';

type Mark = 'point' | 'comma';
/** A column of numbers has the type of its decimal mark. Without evidence, it is `either` or `likely point`. */
type ColumnType = Mark | 'either' | 'likely point' | 'boolean' | 'text' | 'json';
/** The filled cells of a column. */
type Cells = readonly { readonly line: number; readonly text: string }[];

interface Sample {
  readonly name: string;
  /** The type that the user has chosen. */
  readonly type: FieldType | undefined;
  /** The type of the field in the collection. Cells that do not have its form stay text. */
  readonly storedType: FieldType | undefined;
  /** Whether the first filled cell is in quotes. */
  readonly isQuoted: boolean;
  readonly cells: Cells;
}

export interface Column {
  readonly type: ColumnType;
  /** Whether NA and its like stand for missing values. In a column of texts, NA can be Namibia. */
  readonly hasMarks: boolean;
  /** Prepares a cell for `valueAs`. */
  readonly plain?: (text: string) => string;
}

/** `2310009E13` and `15E3` are codes, so an exponent without a sign needs a mantissa as in `1.5E3`, `1E5` or `15e3`. */
const EXPONENT = String.raw`(?:[eE][+-]\d{1,3}|(?<=[.,]\d*|^-?\d)[eE]\d{1,3}|(?<=^-?\d{2,3})e\d{1,2})?`;
const NUMBERS: Readonly<Record<Mark, RegExp>> = {
  point: new RegExp(
    String.raw`^-?(?:(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’ \u00A0\u202F]\d{3})+(?=\.\d)|[1-9]\d{0,2}(?:[,'’\u00A0\u202F]\d{3})+)(?:\.\d*)?|\.\d+)${EXPONENT}$`,
  ),
  // Three points between digits are an IP address.
  comma: new RegExp(
    String.raw`^(?!\d+(?:\.\d+){3}$)-?(?:(?:0|[1-9]\d*|[1-9]\d{0,2}(?: \d{3})+(?=,)|[1-9]\d{0,2}(?:[.\u00A0\u202F]\d{3})+)(?:,\d+)?|,\d+)${EXPONENT}$`,
  ),
};
const MISSING = /^(?:#?n\/?a|n\.a\.|<na>|\(?null\)?|nan|none|nil|\\N|\?|\.{1,3}|-{1,3}|[–—])$/i;
/** Without `#N/A`, which spreadsheets use for a value that is missing on purpose. */
const FORMULA_ERROR = /^#(?:DIV\/0!|VALUE!|NUM!|NULL!|REF!)$/i;
/** JSON has no infinity, so such a cell stays text among the numbers. */
const INFINITE = /^[+-]?inf(?:inity)?$/i;
const TELEPHONE =
  /(?<![a-z])(?:(?:tele|cell)?phone|tel|telefon|mobile|fax|msisdn)(?:[ _.-]?(?:number|num|no|nr))?(?:[ _.-]?\d)?\.?$/i;
const BOOLEANS: ReadonlyMap<string, boolean> = new Map(Object.entries({ true: true, false: false }));
/** A double keeps any integer with this many digits. */
const EXACT_DIGITS = 15;

export function isMissing(text: string): boolean {
  return MISSING.test(text) || isFormulaError(text);
}

export function isFormulaError(text: string): boolean {
  return FORMULA_ERROR.test(text);
}

/** Undefined if the text is not of the type of the column. */
export function valueOf({ type, plain }: Column, text: string): unknown {
  if (type !== 'json') return valueAs(type, plain?.(text) ?? text);
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Undefined if the text is not of this type. */
export function valueAs(type: ColumnType, text: string): number | boolean | undefined {
  if (type === 'text' || type === 'json') return undefined;
  if (type === 'boolean') return BOOLEANS.get(text.toLowerCase());
  if (text.startsWith('−')) return valueAs(type, `-${text.slice(1)}`);
  if (type === 'likely point')
    return text.includes(',') && NUMBERS.comma.test(text) ? undefined : valueAs('point', text);
  if (type === 'either') {
    const [a, b] = [valueAs('point', text), valueAs('comma', text)];
    return a === undefined || b === undefined || a === b ? (a ?? b) : undefined;
  }
  if (!NUMBERS[type].test(text)) return undefined;
  const plain = (type === 'comma' ? text.replaceAll('.', '').replace(',', '.') : text).replaceAll(/[^\d.e+-]/gi, '');
  const number = Number(plain);
  // Programs print fractions with more digits than a double has. A long integer is an id, and needs them all.
  const isExact = /e/i.test(plain) || (/\d*/.exec(plain.replace('-', ''))?.[0].length ?? 0) <= EXACT_DIGITS;
  return isExact && Number.isFinite(number) ? number + 0 : undefined;
}

/** Errors: BAD_ARGUMENT if nothing shows how to read a number such as 1,234. */
export function columnsOf(samples: readonly Sample[], delimiter: string, decimal: Mark | undefined): Column[] {
  const prepared = samples.map(prepare);
  const marks = prepared.map(({ values }) => evidentMark(values));
  const found = [...new Set(marks)].filter((mark) => mark !== undefined);
  return prepared.map(({ values, plain, type: chosen, cells }, i): Column => {
    if (chosen !== undefined && chosen !== 'number') return { type: chosen, hasMarks: chosen !== 'text', plain };
    const hasMarks = values.length > 0 || cells.length === 0 || chosen !== undefined;
    if (values.length > 0 && fits('boolean', values)) return { type: 'boolean', hasMarks };
    const mark = decimal ?? marks[i] ?? (found.length === 1 ? found[0] : undefined);
    // Between commas, "1,5" can also be a list. Semicolons suggest that a point separates thousands.
    const isDoubtful = mark === undefined ? fits('point', values) : mark === 'comma' && delimiter === ',';
    const doubt = values.find(({ text }) => (delimiter === ';' ? /[.,]/ : /,/).test(text));
    if (decimal === undefined && isDoubtful && doubt !== undefined && fits('comma', values)) {
      const remedy = 'pass --decimal point or --decimal comma, or keep the column as it is with --text COLUMN';
      throw lineError(doubt.line, `${describeValue(doubt.text)} can be read in two ways; ${remedy}`);
    }
    if (!fits(mark ?? 'point', values) && chosen === undefined) return { type: 'text', hasMarks: false };
    return { type: mark ?? (delimiter === ';' ? 'either' : 'likely point'), hasMarks, plain };
  });
}

/** `values` are the cells that decide the type. */
function prepare({
  name,
  type,
  storedType,
  isQuoted,
  cells,
}: Sample): Pick<Sample, 'type' | 'cells'> & { values: Cells; plain: (text: string) => string } {
  const filled = cells.filter(({ text }) => !isMissing(text) && !INFINITE.test(text));
  const isText =
    hasDottedIds(name, filled, isQuoted && storedType !== 'number') ||
    (storedType === undefined && hasTelephoneNumbers(name, filled));
  const chosen = type ?? (isText ? 'text' : storedType);
  // A plus is a sign beside negative numbers or in short fractions, and otherwise begins a telephone number.
  const hasSigns =
    filled.some(({ text }) => /^[−-]/.test(text)) ||
    filled.every(({ text }) => !text.startsWith('+') || /^\+\d{0,3}[.,]\d{1,4}$/.test(text));
  const signs = hasSigns && filled.some(({ text }) => /^[−+-]/.test(text)) ? /^\+(?=[\d.,])/ : /$^/;
  const plain =
    type === 'number' ? bareNumber : type === 'boolean' ? booleanWord : (text: string) => text.replace(signs, '');
  const values = (chosen === undefined || chosen === 'number' ? filled : []).map(({ line, text }) => ({
    line,
    text: plain(text),
  }));
  const isNumber = ({ text }: Cells[number]): boolean =>
    (valueAs('point', text) ?? valueAs('comma', text)) !== undefined;
  return { type: chosen, cells, plain, values: chosen === 'number' ? values.filter(isNumber) : values };
}

/**
 * The name does not suffice, because `mobile` can count visits. Long numbers outweigh short ones such as 112. pandas
 * appends `.0` in a column with gaps.
 */
function hasTelephoneNumbers(name: string, cells: Cells): boolean {
  if (!TELEPHONE.test(name.replaceAll(/(?<=[a-z])(?=[A-Z])/g, ' '))) return false;
  const long = cells.filter(({ text }) => /^\d{7,}(?:\.0)?$/.test(text));
  return long.length >= cells.length / 2 || cells.every(({ text }) => /^\d{5,}$/.test(text));
}

/** Asterisk's id `1700000000.10` is a time and a sequence number. As a fraction, it would equal `1700000000.1`. */
function hasDottedIds(name: string, cells: Cells, isQuoted: boolean): boolean {
  const isNamedId = /(?:^|[^a-z]|unique|linked|call|session)id$/i.test(name.replaceAll(/(?<=[a-z])(?=[A-Z])/g, ' '));
  const losesDigits = cells.some(({ text }) => /^\d+\.\d*[1-9]0+$/.test(text));
  if (cells.length === 0 || !cells.every(({ text }) => /^\d{10}\.\d+$/.test(text))) return isNamedId && losesDigits;
  // A fraction is printed either with a fixed number of digits, or without zeros at its end.
  return isNamedId || isQuoted || (losesDigits && new Set(cells.map(({ text }) => text.length)).size > 1);
}

/** Drops what keeps a number text unless the user asks for numbers: units, a plus, leading zeros and spaces. */
export function bareNumber(text: string): string {
  return text
    .replaceAll(/[\s\p{Sc}%]/gu, '')
    .replace(/^\((.*)\)$/, '-$1')
    .replace(/^(?:\+|(-))?0*(?=\d)/, '$1');
}

export function booleanWord(text: string): string {
  return /^(?:1|t|y|yes|on)$/i.test(text) ? 'true' : /^(?:0|f|n|no|off)$/i.test(text) ? 'false' : text;
}

/** The first cell, such as `unknown` or `$5`, that keeps a column of mostly numbers text. */
export function strayCell(cells: Cells): Cells[number] | undefined {
  const filled = cells.filter(({ text }) => !isMissing(text));
  const others = filled.filter(({ text }) => !/^[+−-]?[\d.,]+(?:e[+-]?\d+)?$/i.test(text));
  const hasUnits = others.every(({ text }) => /[\p{Sc}%]/u.test(text) && /^-?[\d.,]+$/.test(bareNumber(text)));
  return others.length < filled.length / 2 || hasUnits ? others[0] : undefined;
}

function fits(type: ColumnType, cells: Cells): boolean {
  return cells.every(({ text }) => valueAs(type, text) !== undefined);
}

function evidentMark(cells: Cells): Mark | undefined {
  const isPoint = fits('point', cells);
  if (isPoint === fits('comma', cells)) return undefined;
  if (!cells.some(({ text }) => text.includes(isPoint ? '.' : ','))) return undefined;
  return isPoint ? 'point' : 'comma';
}
