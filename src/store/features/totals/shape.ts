/** Checks the options that decide the form of a result: `by`, `values` and `sum`. */
import { describeValue, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_TOTAL_FIGURES, MAX_TOTAL_GROUPINGS } from '../../../base/limits.js';
import { FIGURE_KIND } from './figures/aggregates.js';
import type { TotalsOptions } from './totals-request.js';

/** One input of each term. Figures of the same field share it. */
export interface Column {
  readonly kind: 'amount' | 'distinct' | 'share';
  /** A field, or the conditions of a share. */
  readonly operand: unknown;
  /** Whether only `min` and `max` use it, which also read times. */
  readonly takesTimes?: boolean;
}

export interface CheckedFigure {
  readonly name: string;
  readonly kind: string;
  readonly column: number;
}

export interface Shape {
  readonly by: readonly unknown[];
  /** Undefined unless the result is a table. */
  readonly figures: readonly CheckedFigure[] | undefined;
  readonly columns: readonly Column[];
}

/** Errors: BAD_ARGUMENT. */
export function checkShape({ by: given, values, sum, top }: TotalsOptions): Shape {
  const by: unknown[] = given === undefined ? [] : Array.isArray(given) ? given : [given];
  if (values === undefined && !Array.isArray(given))
    return { by, figures: undefined, columns: sum === undefined ? [] : [{ kind: 'amount', operand: sum }] };
  if (by.length > MAX_TOTAL_GROUPINGS) throw wrongArgument(`by has at most ${MAX_TOTAL_GROUPINGS} entries`, given);
  if (top !== undefined)
    throw new MerganserError('BAD_ARGUMENT', 'a table has all its rows, in the order of their keys; omit top');
  if (values !== undefined && !isPlainObject(values))
    throw wrongArgument('values must be like { longest: { max: "wait" } }', values);
  const named = Object.entries({ ...(sum !== undefined && { sum: { sum } }), ...values });
  if (named.length > MAX_TOTAL_FIGURES)
    throw wrongArgument(`a table has at most ${MAX_TOTAL_FIGURES} values`, named.length);
  const columns: Column[] = [];
  const figures = named.map(([name, figure]): CheckedFigure => {
    const entries = isPlainObject(figure) ? Object.entries(figure) : [];
    const [kind = '', operand] = entries[0] ?? [];
    if (name === '__proto__') throw wrongArgument('a value needs another name', name);
    if (entries.length !== 1 || !FIGURE_KIND.test(kind))
      throw wrongArgument(
        `the value ${describeValue(name)} needs exactly one of sum, avg, min, max, distinct, share, or a percentile like p90`,
        entries.length === 1 ? kind : figure,
      );
    if (kind === 'share' ? !isPlainObject(operand) : typeof operand !== 'string')
      throw wrongArgument(
        `${kind} of ${describeValue(name)} takes ${kind === 'share' ? 'conditions' : 'a name'}`,
        operand,
      );
    const input = kind === 'share' || kind === 'distinct' ? kind : 'amount';
    const shared = columns.findIndex((column) => column.kind === input && column.operand === operand);
    return { name, kind, column: shared >= 0 ? shared : columns.push({ kind: input, operand }) - 1 };
  });
  const takesTimes = (i: number): boolean =>
    figures.every(({ kind, column }) => column !== i || kind === 'min' || kind === 'max');
  return { by, figures, columns: columns.map((column, i) => ({ ...column, takesTimes: takesTimes(i) })) };
}
