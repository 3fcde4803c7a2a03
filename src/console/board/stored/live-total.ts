/** The subscription to a total of a board. Tiles of the same total share its view at the node. */
import type { Database, Totals, TotalsHandle, TotalsRow, TotalsTable } from '../../../client/index.js';
import { useSubscription } from '../subscription.js';
import type { TotalSpec } from './board-document.js';

export type Result = Totals | TotalsTable;

export function totalOf(db: Database, { collection, prefix, ...rest }: TotalSpec): TotalsHandle<never, Result> {
  const { where = {}, ...options } = rest;
  const handle =
    collection === undefined
      ? db.totals(prefix as string, rest)
      : db.collection(collection as string).totals({ where } as never, options);
  return handle;
}

export function useTotal(total: TotalSpec | undefined): { readonly value?: Result; readonly error?: unknown } {
  return useSubscription<Result>(
    (db, to, live) => (total === undefined ? () => undefined : totalOf(db, total).subscribe(to, live)),
    JSON.stringify(total),
  );
}

export function rowsOf(result: Result): TotalsRow[] {
  return 'rows' in result
    ? result.rows
    : result.top.map(({ key, value }) => ({ key: [key], count: 0, values: { sum: value } }));
}

export function figureOf({ count, values }: Omit<TotalsRow, 'key'>, name: string): number | null {
  return Object.hasOwn(values, name) ? (values[name] ?? null) : count;
}
