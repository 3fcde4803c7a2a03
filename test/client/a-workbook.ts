/** Writes small .xlsx files. A cell is null, a text, a number, or a number with the id of a format or with a formula. */
import { strToU8, zipSync } from 'fflate';

export const [DATE, TIME, DATE_TIME, ELAPSED] = [14, 21, 22, 46];
/** Numbers counts its own formats from 59. */
export const [OWN_DATE, OWN_DURATION, EUROS] = [59, 60, 164];
const CODES = {
  [OWN_DATE]: 'yyyy-mm-dd',
  [OWN_DURATION]: '[m]&quot;m&quot; s&quot;s&quot;',
  [EUROS]: '0.00 [$€-de-DE]',
};
const FORMATS = [0, DATE, TIME, DATE_TIME, ELAPSED, OWN_DATE, OWN_DURATION, EUROS];
const RELATION = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships';

function cellOf(cell, address) {
  if (cell === null) return `<c r="${address}"/>`;
  if (typeof cell === 'string') return `<c r="${address}" t="inlineStr"><is><t>${cell}</t></is></c>`;
  const [value, format = 0] = [cell].flat();
  if (typeof format === 'string') return `<c r="${address}"><f>${format}</f><v>${value}</v></c>`;
  return `<c r="${address}" s="${FORMATS.indexOf(format)}"><v>${value}</v></c>`;
}

/** A time as Excel's Strict format writes it. */
export function isoCell(address, text, format) {
  return `<c r="${address}" s="${FORMATS.indexOf(format)}" t="d"><v>${text}</v></c>`;
}

export function rowOf(row, i) {
  return `<row r="${i + 1}">${row.map((cell, j) => cellOf(cell, String.fromCodePoint(65 + j) + (i + 1))).join('')}</row>`;
}

function relationships(links) {
  const all = links.map(([type, to], i) => `<Relationship Id="r${i}" Type="${RELATION}/${type}" Target="${to}"/>`);
  return `<Relationships>${all.join('')}</Relationships>`;
}

/** A sheet is a list of rows, or their XML, or `{ rows, merges, tables }`. */
export function aWorkbook(sheets, settings = '') {
  const names = Object.keys(sheets);
  const codes = Object.entries(CODES).map(([id, code]) => `<numFmt numFmtId="${id}" formatCode="${code}"/>`);
  const files = {
    'workbook.xml': `<workbook xmlns:r="${RELATION}"><workbookPr ${settings}/><sheets>${names.map((name, i) => `<sheet name="${name}" sheetId="${i + 1}" r:id="r${i}"/>`).join('')}</sheets></workbook>`,
    '_rels/workbook.xml.rels': relationships([
      ...names.map((_, i) => ['worksheet', `worksheets/${i}.xml`]),
      ['styles', 'styles.xml'],
      ['sharedStrings', 'sharedStrings.xml'],
    ]),
    'styles.xml': `<styleSheet><numFmts>${codes.join('')}</numFmts><cellXfs>${FORMATS.map((id) => `<xf numFmtId="${id}"/>`).join('')}</cellXfs></styleSheet>`,
    'sharedStrings.xml': '<sst><si><t>shared</t></si></sst>',
  };
  for (const [i, sheet] of Object.values(sheets).entries()) {
    const { rows = sheet, merges = [], tables = [] } = sheet;
    files[`worksheets/${i}.xml`] =
      `<worksheet><sheetData>${Array.isArray(rows) ? rows.map(rowOf).join('') : String(rows)}</sheetData><mergeCells>${merges.map((ref) => `<mergeCell ref="${ref}"/>`).join('')}</mergeCells></worksheet>`;
    files[`worksheets/_rels/${i}.xml.rels`] = relationships(
      tables.map(({ name }) => ['table', `../tables/${name}.xml`]),
    );
    for (const { name, ref, columns, totals = 0 } of tables)
      files[`tables/${name}.xml`] =
        `<table name="${name}" ref="${ref}" totalsRowCount="${totals}"><tableColumns>${columns.map((column) => `<tableColumn name="${column}"/>`).join('')}</tableColumns></table>`;
  }
  return Buffer.from(
    zipSync(Object.fromEntries(Object.entries(files).map(([name, text]) => [`xl/${name}`, strToU8(text)]))),
  );
}
