/** A folder of many keys: the figure into which their type merges, and the largest of them. */
import type { ReactNode } from 'react';
import type { Figure, Totals, TotalsTable } from '../../client/index.js';
import { count } from '../format.js';
import { Problem } from '../ui/widgets.js';
import { useSubscription } from './subscription.js';
import { Ranking, Skipped, Trend } from './tiles.js';
import { type RangeChoice, RangeMenu } from './window-plot.js';

const ROWS = 10;
const SUM = [{ sum: '*' }, 'in'] as const;

/** How the keys of a type merge, and the words between that figure and the number of keys. */
export const MERGES: ReadonlyMap<unknown, readonly [Figure, string]> = new Map<unknown, readonly [Figure, string]>([
  ...['counter', 'gauge', 'bounded', 'register', 'set', 'sorted', 'presence', 'window'].map(
    (type) => [type, SUM] as const,
  ),
  ['peak', [{ max: '*' }, 'is the highest of']],
  ['unique', [{ distinct: '*' }, 'distinct in']],
  ['quantiles', [{ p90: '*' }, 'is the p90 of']],
]);

interface Props {
  readonly prefix: string;
  readonly choice: RangeChoice;
}

export function Folder({ prefix, choice }: Props): ReactNode {
  const { value: types, error: typesError } = useSubscription<TotalsTable>((db, to, options) =>
    db.totals(prefix, { by: ['type'] }).subscribe(to, options),
  );
  const names = types?.rows.map(({ key }) => key[0]) ?? [];
  const hasPeriod = names.length === 1 && names[0] === 'window';
  const { span, step, name: rangeName } = choice.range;
  const { value: totals, error = typesError } = useSubscription<Totals<string>>(
    (db, to, options) => db.totals(prefix, { top: ROWS, ...(hasPeriod && { span, step }) }).subscribe(to, options),
    hasPeriod ? rangeName : '',
  );
  // The gauges and presences of an idle folder do not exist.
  const merge = names.length === 0 ? SUM : names.length === 1 ? MERGES.get(names[0]) : undefined;
  if (types === undefined) return <Problem error={error} />;
  const keys = `${count(types.count)} ${types.count === 1 ? 'key' : 'keys'}`;
  const hasNoNumber = totals?.count === 0 && types.count > 0;
  return (
    <>
      <div className="headline">
        {merge === undefined && `${keys}: ${names.join(', ')}`}
        {merge === SUM && <Headline prefix={prefix} value={hasNoNumber ? null : totals?.sum} text={`in ${keys}`} />}
        {merge && merge !== SUM && (
          <Merged key={merge[1]} prefix={prefix} figure={merge[0]} text={`${merge[1]} ${keys}`} />
        )}
        {hasPeriod && <RangeMenu name={prefix} choice={choice} />}
      </div>
      <Problem error={error} />
      {merge === SUM && <Skipped {...totals} />}
      <Ranking
        ranks={(totals?.top ?? []).map(({ key, value }) => ({
          name: key,
          label: key.slice(prefix.length) || key,
          value,
        }))}
      />
    </>
  );
}

function Merged({ prefix, figure, text }: { prefix: string; figure: Figure; text: string }): ReactNode {
  const { value: table, error } = useSubscription<TotalsTable<'figure'>>((db, to, options) =>
    db.totals(prefix, { values: { figure } }).subscribe(to, options),
  );
  return error === undefined ? (
    <Headline prefix={prefix} value={table?.values.figure} text={text} />
  ) : (
    <Problem error={error} />
  );
}

function Headline({
  prefix,
  value,
  text,
}: {
  prefix: string;
  value: number | null | undefined;
  text: string;
}): ReactNode {
  return (
    <>
      <strong data-figure={prefix}>{typeof value === 'number' ? count(value) : '–'}</strong> {text}
      {typeof value === 'number' && <Trend value={value} />}
    </>
  );
}
