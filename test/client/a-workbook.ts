/** Writes small .xlsx files. A cell is a text, a number, or a number with the id of a built-in format. */
import { strToU8, zipSync } from 'fflate';

export const [DATE, TIME, DATE_TIME, ELAPSED] = [14, 21, 22, 46];
const FORMATS = [0, DATE, TIME, DATE_TIME, ELAPSED];
const RELATION = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships';

function cellOf(cell, address) {
  if (typeof cell === 'string') return `<c r="${address}" t="inlineStr"><is><t>${cell}</t></is></c>`;
  const [value, format = 0] = [cell].flat();
  return `<c r="${address}" s="${FORMATS.indexOf(format)}"><v>${value}</v></c>`;
}

function rowOf(row, i) {
  return `<row r="${i + 1}">${row.map((cell, j) => cellOf(cell, String.fromCodePoint(65 + j) + (i + 1))).join('')}</row>`;
}

/** A sheet is a list of rows, or their XML. */
export function aWorkbook(sheets, settings = '') {
  const each = (text) => Object.keys(sheets).map(text).join('');
  const files = {
    'workbook.xml': `<workbook xmlns:r="${RELATION}"><workbookPr ${settings}/><sheets>${each((name, i) => `<sheet name="${name}" sheetId="${i + 1}" r:id="r${i}"/>`)}</sheets></workbook>`,
    '_rels/workbook.xml.rels': `<Relationships>${each((_, i) => `<Relationship Id="r${i}" Type="${RELATION}/worksheet" Target="worksheets/${i}.xml"/>`)}</Relationships>`,
    'styles.xml': `<styleSheet><cellXfs>${FORMATS.map((id) => `<xf numFmtId="${id}"/>`).join('')}</cellXfs></styleSheet>`,
  };
  for (const [i, rows] of Object.values(sheets).entries())
    files[`worksheets/${i}.xml`] =
      `<worksheet><sheetData>${Array.isArray(rows) ? rows.map(rowOf).join('') : String(rows)}</sheetData></worksheet>`;
  return Buffer.from(
    zipSync(Object.fromEntries(Object.entries(files).map(([name, text]) => [`xl/${name}`, strToU8(text)]))),
  );
}
