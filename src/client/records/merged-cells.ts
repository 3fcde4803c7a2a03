/** Repeats what a sheet has merged down over several records. */
import { readAmount } from '../../store/features/totals/fields/text-amounts.js';
import type { MergedCell, RecordOptions } from './record-format.js';
import type { Header } from './table-header.js';

/**
 * A name holds for all its rows, but an amount counts once. A number is a name in the first column, as that of a queue
 * is, or in a column of text.
 * @param onAmount receives the name of a column whose amount is not repeated
 */
export function withMerged(
  cells: readonly string[],
  merged: readonly MergedCell[],
  { line: headerLine, names }: Header,
  { types }: RecordOptions,
  onAmount: (name: string) => void,
): readonly string[] {
  if (merged.length === 0) return cells;
  const filled = [...cells];
  for (const { column, line, text } of merged) {
    const name = names[column] ?? '';
    if (line <= headerLine || name === '' || cells[column]?.trim() !== '') continue;
    const isName =
      names.findIndex((one) => one !== '') === column || types?.get(name) === 'text' || /^[+0]\d+$/.test(text);
    if (isName || readAmount(text.trim(), {}) === undefined) filled[column] = text;
    else onAmount(name);
  }
  return filled;
}
