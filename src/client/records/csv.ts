/**
 * Splits CSV into rows, and writes rows so that a spreadsheet runs none of their texts as a formula. Papa Parse only
 * writes: it reads neither a space before a quoted cell nor mixed line ends.
 */
import papa from 'papaparse';

export interface Row {
  readonly line: number;
  /** The position in the text. */
  readonly start: number;
  readonly cells: readonly string[];
  readonly hasWrongQuotes: boolean;
}

/** Also matches after apostrophes, so that the escape can be reversed. A sign before digits alone is harmless. */
const FORMULA = /^'*(?:[=@\t\r]|[+-](?![\d.]*$))/;
/**
 * Where Excel splits at semicolons, a cell also begins after one, and after a line break. The escape there has a word
 * joiner after its apostrophe, so that ordinary texts such as `x;'=1` are read unchanged.
 */
const INNER_ESCAPE = "'\u2060";
const INNER_START = String.raw`(?=(?:${INNER_ESCAPE})*["\t]*(?:[=@]|[+-](?![\d.]*(?:[;\r\n]|$))))`;
const INNER_FORMULA = new RegExp(`([;\\r\\n])${INNER_START}`, 'g');
const ESCAPED_INNER_FORMULA = new RegExp(`([;\\r\\n])${INNER_ESCAPE}${INNER_START}`, 'g');
/** Switches write `"Ann" <113>` without doubling its quotes, and some put further quotes around it. */
const CALLER_ID = /("?)("[^"\r\n]*" *<[^"<>\r\n]*>(?:;[\w.-]+=[\w.-]+)*)\1/y;
const LINE_END = /\r\n?|\n/g;

/** If more text follows, the last row is incomplete. */
export function rowsIn(text: string, delimiter: string, firstLine: number, limit: number = Infinity): Row[] {
  const rows: Row[] = [];
  const cellEnd = new RegExp(`[${delimiter}\\r\\n]|$`, 'g');
  const endFrom = (from: number): number => ((cellEnd.lastIndex = from), cellEnd.exec(text)?.index ?? text.length);
  for (let [at, line] = [0, firstLine]; at <= text.length && rows.length < limit; line++) {
    const row = { line, start: at, cells: [] as string[], hasWrongQuotes: false };
    // Concatenated files have a byte order mark within.
    if (text[at] === '\uFEFF') at++;
    do {
      let open = at;
      while (text[open] === ' ') open++;
      const close = text[open] === '"' ? closingQuote(text, open) : undefined;
      const end = endFrom(close ?? at);
      const isQuoted = close !== undefined && close < text.length && text.slice(close + 1, end).trim() === '';
      const caller = close === undefined || isQuoted ? null : ((CALLER_ID.lastIndex = open), CALLER_ID.exec(text));
      if (caller !== null && text.slice(CALLER_ID.lastIndex, endFrom(CALLER_ID.lastIndex)).trim() === '') {
        row.cells.push(caller[2] as string);
        at = endFrom(CALLER_ID.lastIndex);
        continue;
      }
      // After a space, quotes can also be a part of the text, as in `1, "Bob" said`.
      if (close === undefined || (!isQuoted && open > at && close < text.length)) {
        row.cells.push(text.slice(at, (at = endFrom(at))));
        continue;
      }
      // A cell without an end is parsed again or refused, so its quotes and lines do not matter.
      const isClosed = close < text.length;
      const cell = isClosed ? unescaped(text.slice(open + 1, close)) : text.slice(open + 1);
      if (isClosed) line += lineEndsIn(cell);
      row.cells.push(cell);
      row.hasWrongQuotes ||= !isQuoted;
      at = end;
    } while (text[at++] === delimiter);
    if (text[at - 1] === '\r' && text[at] === '\n') at++;
    rows.push(row);
  }
  return rows;
}

export function lineEndsIn(cell: string): number {
  return cell.match(LINE_END)?.length ?? 0;
}

/** The text of a row from which its id is generated. */
export function contentOf(cells: readonly string[]): string {
  return cells.map((cell) => cell.trim()).join();
}

/** For a long cell, `replaceAll` is several times slower. */
function unescaped(cell: string): string {
  return cell.includes('""') ? cell.split('""').join('"') : cell;
}

/** The length of the text if there is none. */
function closingQuote(text: string, open: number): number {
  let at = text.indexOf('"', open + 1);
  while (at !== -1 && text[at + 1] === '"') at = text.indexOf('"', at + 2);
  return at === -1 ? text.length : at;
}

/** Objects and arrays become JSON. */
export function csvLine(values: readonly unknown[]): string {
  const cells = values.map((value) => {
    if (value === undefined || value === null) return '';
    // JSON has its own escape, and no line breaks.
    if (typeof value !== 'string') return JSON.stringify(value).replace(INNER_FORMULA, String.raw`\u003b`);
    return (FORMULA.test(value) ? `'${value}` : value).replace(INNER_FORMULA, `$1${INNER_ESCAPE}`);
  });
  return `${papa.unparse([cells])}\r\n`;
}

/** Removes the escapes of `csvLine`, and the `="007"` with which other programs protect leading zeros. */
export function cellText(escaped: string): string {
  const cell = escaped.includes(INNER_ESCAPE) ? escaped.replace(ESCAPED_INNER_FORMULA, '$1') : escaped;
  if (cell.startsWith("'") && FORMULA.test(cell)) return cell.slice(1);
  return /^="[^"]*"$/.test(cell) ? cell.slice(2, -1) : cell;
}
