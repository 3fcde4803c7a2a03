/** The subscription to a total of a board. Tiles of the same total share its view at the node. */
import type { Database, Totals, TotalsHandle, TotalsRow, TotalsTable } from '../../../client/index.js';
import { NO_VALUE } from '../../../store/features/totals/notes.js';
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

export function useTotal(total: TotalSpec | undefined): ReturnType<typeof useSubscription<Result>> {
  return useSubscription<Result>(
    (db, to, live) => (total === undefined ? () => undefined : totalOf(db, total).subscribe(to, live)),
    JSON.stringify(total),
  );
}

/** Whether a total has skipped values, or names a field that no document has. Its other remarks leave it complete. */
export function hasGaps({ skipped = 0, reasons = [] }: Result): boolean {
  return skipped > 0 || reasons.some((reason) => reason.startsWith(NO_VALUE));
}

export function rowsOf(result: Result): TotalsRow[] {
  return 'rows' in result
    ? result.rows
    : result.top.map(({ key, value }) => ({ key: [key], count: 0, values: { sum: value } }));
}

export function figureOf({ count, values }: Omit<TotalsRow, 'key'>, name: string): number | null {
  return Object.hasOwn(values, name) ? (values[name] ?? null) : count;
}
