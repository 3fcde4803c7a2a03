/** Unpacks an .xlsx file within limits, and hands the parts with cells to the library that parses them. */
import { strToU8, zipSync } from 'fflate';
import { parseCellRef, readXlsx, type Sheet } from 'hucre/xlsx';
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { type Parts, ROOT_RELATIONSHIPS, unpackParts, withPlainTargets } from './archive-parts.js';
import { isError } from './sheet-gaps.js';
import { elapsedStylesIn, isMarked, LIBRARY_DAY_ZERO, markTimes, timeOf } from './sheet-times.js';

export interface Workbook {
  /** Their dates count from `LIBRARY_DAY_ZERO`. */
  readonly sheets: readonly Sheet[];
  readonly dayZero: number;
  /** Whether the program that wrote it asks the reader to compute all formulas. */
  readonly needsCalculation: boolean;
}

const MAX_BYTES = 200e6;
/** The library also allocates the empty cells above and left of the last one. */
const MAX_CELLS = 20e6;
const STYLES = /(?:^|\/)styles\d*\.xml$/;
const ROW_OR_CELL = /<(?:[^\s<>:]*:)?(row|c)(?=[\s/>])((?:[^<>"']+|"[^<"]*"|'[^<']*')*)(>?)/g;
const ADDRESS_ATTRIBUTE = /\br\s*=\s*(?:"([^"]*)"|'([^']*)')?/g;
const ADDRESS = /^([A-Z]{0,3})(\d{1,7})$/;
/** The library would read such a cell as the first shared text, or as false. */
const TYPE_WITHOUT_VALUE = / t="[sb]"(?=[^<>]{0,200}(?:\/>|>\s{0,200}(?:<v ?\/>|<v><\/v>|<\/c>)))/g;
/** Without its type, the library reads the missing text of such a formula as no value, unlike an empty text. */
const TEXT_FORMULA_WITHOUT_VALUE = / t="str"(?=[^<>]{0,200}><f[^<>]{0,200}>(?:[^<]{0,9000}<\/f>)?<\/c>)/g;

/** Errors: BAD_ARGUMENT. */
export async function readWorkbook(bytes: AsyncIterable<Uint8Array>): Promise<Workbook> {
  const packed = await contentOf(bytes);
  try {
    const parts = partsOf(packed);
    const settings = new TextDecoder().decode(parts.files[parts.workbook]);
    const dayZero = /date1904="(?:1|true)"/.test(settings) ? LIBRARY_DAY_ZERO : Date.UTC(1899, 11, 30);
    return {
      sheets: await parse(parts, dayZero),
      dayZero,
      needsCalculation: /fullCalcOnLoad="(?:1|true)"/.test(settings),
    };
  } catch (error) {
    if (error instanceof MerganserError) throw error;
    throw refusal(`the workbook is damaged or incomplete (${(error as Error).message})`);
  }
}

async function parse({ files, workbook }: Parts, dayZero: number): Promise<Sheet[]> {
  // The library requires these parts, but needs only the way to the workbook.
  const root = {
    '[Content_Types].xml': strToU8('<Types/>'),
    [ROOT_RELATIONSHIPS]: strToU8(
      `<Relationships><Relationship Id="1" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/officeDocument" Target="${workbook}"/></Relationships>`,
    ),
  };
  // The library would unpack ten times as much.
  const archive = zipSync({ ...files, ...root }, { level: 0 });
  const { sheets } = await readXlsx(archive, { dateSystem: '1904' });
  for (const { cells = [], rows } of sheets) {
    // The error of a formula is no value.
    for (const [address, cell] of cells) {
      const [row = 0, column = 0] = isError(cell) ? address.split(',').map(Number) : [-1];
      rows[row]?.fill(null, column, column + 1);
    }
    for (const row of rows) for (const [x, cell] of row.entries()) if (isMarked(cell)) row[x] = timeOf(cell, dayZero);
  }
  return sheets;
}

function refusal(cause: string): MerganserError {
  return new MerganserError('BAD_ARGUMENT', `${cause}; save the table as CSV`);
}

function checkSize(bytes: number): void {
  if (bytes > MAX_BYTES) throw refusal(`the workbook has more than ${MAX_BYTES / 1e6} MB when it is unpacked`);
}

async function contentOf(bytes: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let size = 0;
  for await (const chunk of bytes) {
    checkSize((size += chunk.length));
    chunks.push(new Uint8Array(chunk));
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

function partsOf(packed: Uint8Array): Parts {
  const parts = unpackParts(packed, checkSize);
  if (parts === undefined) throw refusal('the file is an archive, or a workbook that is not .xlsx');
  const { files } = parts;
  const [, styles] = Object.entries(files).find(([name]) => STYLES.test(name)) ?? [];
  const elapsedStyles = elapsedStylesIn(new TextDecoder().decode(styles));
  let cells = 0;
  for (const [name, file] of Object.entries(files)) {
    const xml = new TextDecoder().decode(file);
    const measured = measure(xml);
    if ((cells += measured.cells) > MAX_CELLS)
      throw refusal(`the sheets span more than ${MAX_CELLS / 1e6} million cells`);
    const plain = name.endsWith('.rels')
      ? withAllSheets(withPlainTargets(xml))
      : markTimes(withoutCurrencies(name, measured.xml), elapsedStyles)
          .replaceAll(TYPE_WITHOUT_VALUE, '')
          .replaceAll(TEXT_FORMULA_WITHOUT_VALUE, '');
    if (plain !== xml) files[name] = new TextEncoder().encode(plain);
  }
  return parts;
}

/** The library fails at a sheet of another kind. As a worksheet, it is empty. */
function withAllSheets(relationships: string): string {
  return relationships.replaceAll(/\/(?:chartsheet|dialogsheet|xl(?:Intl)?Macrosheet)"/g, '/worksheet"');
}

/** The library would take the letters in `[$€-de-DE]` for those of a date. */
function withoutCurrencies(name: string, xml: string): string {
  return STYLES.test(name) ? xml.replaceAll(/\[\$[^[\]"<>]*\]/g, '') : xml;
}

/** Counts the cells that the library will allocate, and removes those that only have a style. */
function measure(whole: string): { xml: string; cells: number } {
  let [row, column, rows, kept] = [0, 0, 0, 0];
  let hasAddresses = true;
  const pieces: string[] = [];
  const all = { height: 0, width: 0 };
  const filled = { ...all };
  for (const match of whole.matchAll(ROW_OR_CELL)) {
    const [tag, name, attributes = '', end] = match;
    if (end === '') throw refusal('the workbook is damaged (a row or a cell has a malformed tag)');
    const address = addressIn(attributes);
    if (name === 'row') {
      [row, column] = [Math.max(address?.row ?? 0, row + Number(address === undefined)), 0];
      rows = Math.max(rows, row);
      continue;
    }
    hasAddresses &&= address !== undefined;
    column = address?.column ?? column + 1;
    const isEmpty = attributes.endsWith('/');
    for (const extent of isEmpty ? [all] : [all, filled]) {
      extent.height = Math.max(extent.height, address?.row ?? row);
      extent.width = Math.max(extent.width, column);
    }
    if (!isEmpty) continue;
    if (match.index > kept) pieces.push(whole.slice(kept, match.index));
    kept = match.index + tag.length;
  }
  // Without addresses, an empty cell moves the next one.
  const { height, width } = hasAddresses ? filled : all;
  const xml = hasAddresses && kept > 0 ? pieces.join('') + whole.slice(kept) : whole;
  return { xml, cells: Math.max(rows, height) + height * width };
}

/** Rows and columns count from 1. */
function addressIn(attributes: string): { row: number; column: number } | undefined {
  let found: { row: number; column: number } | undefined;
  // `matchAll` would copy the pattern for each cell.
  ADDRESS_ATTRIBUTE.lastIndex = 0;
  for (let match; (match = ADDRESS_ATTRIBUTE.exec(attributes)) !== null;) {
    const address = match[1] ?? match[2] ?? '';
    const [, letters, digits] = ADDRESS.exec(address) ?? [];
    if (letters === undefined) throw refusal(`the workbook is damaged (${describeValue(address)} is no address)`);
    const column = letters === '' ? 0 : parseCellRef(address).col + 1;
    found = { row: Math.max(found?.row ?? 0, Number(digits)), column: Math.max(found?.column ?? 0, column) };
  }
  return found;
}
