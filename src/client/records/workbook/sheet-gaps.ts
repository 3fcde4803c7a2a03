/** Describes the formulas of a sheet that have no result. Their cells are read as empty, so a total would be too low. */
import { type Cell, colToLetter, type Sheet } from 'hucre/xlsx';
import { printable } from '../../../base/printable.js';

const REMEDY = 'open the workbook in a spreadsheet, and save it';

export function isError({ type, formulaResultType }: Cell): boolean {
  return type === 'error' || formulaResultType === 'error';
}

/**
 * One note for each column and cause.
 * @param needsCalculation see `Workbook`. XlsxWriter sets it, and stores 0 as the result of every formula
 */
export function describeGaps(
  { cells = new Map() }: Sheet,
  needsCalculation: boolean,
  isRead: (row: number, column: number) => boolean,
): string[] {
  const gaps = new Map<string, { readonly first: string; readonly cause: string; count: number }>();
  const hasPlaceholders =
    needsCalculation && [...cells.values()].every(({ formula, value }) => formula === undefined || (value ?? 0) === 0);
  for (const [address, cell] of cells) {
    const { formula, value } = cell;
    const [row = 0, column = 0] = address.split(',').map(Number);
    let cause: string | undefined;
    // `#N/A` marks a value that is missing on purpose.
    if (isError(cell) && value !== '#N/A') cause = 'has the error of a formula, and is left out';
    else if (formula !== undefined && value === null)
      cause = `has a formula without a stored value, and is left out; ${REMEDY}`;
    else if (formula !== undefined && hasPlaceholders)
      cause = `has a formula whose stored 0 may never have been computed; ${REMEDY}`;
    if (cause === undefined || !isRead(row, column)) continue;
    const first = `${colToLetter(column)}${row + 1}${isError(cell) ? ` (${printable(String(value).slice(0, 20))})` : ''}`;
    const gap = gaps.get(`${column} ${cause}`) ?? { first, cause, count: 0 };
    gaps.set(`${column} ${cause}`, gap);
    gap.count++;
  }
  return Array.from(gaps.values(), ({ first, cause, count }) => {
    return `the cell ${first}${count === 1 ? '' : `, like ${count - 1} more of its column,`} ${cause}`;
  });
}
