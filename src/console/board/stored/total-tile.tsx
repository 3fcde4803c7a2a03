/** A tile with one figure of a total, its rows or its series. Tiles of the same total share its view at the node. */
import type { ReactNode } from 'react';
import type { Totals, TotalsRow, TotalsTable } from '../../../client/index.js';
import { brief, count } from '../../format.js';
import { Grid } from '../../ui/widgets.js';
import { Plot } from '../plot.js';
import { useSubscription } from '../subscription.js';
import { Skipped } from '../tiles.js';
import type { BoardTile, TotalTile } from './board-document.js';
import { figureText, type Style, verdictOn } from './figure-style.js';
import { FigureTile, periodText, WideTile } from './tile-frame.js';

const MAX_ROWS = 100;

interface Props {
  readonly tile: TotalTile;
  /** A column takes its label, unit and thresholds from the tile with the same value. */
  readonly tiles: readonly BoardTile[];
}

export function TotalTileView({ tile, tiles }: Props): ReactNode {
  const { total, value, show } = tile;
  const { value: result, error } = useSubscription<Totals | TotalsTable>((db, to, live) => {
    const { collection, prefix, ...rest } = total;
    const { where = {}, ...options } = rest;
    const handle =
      collection === undefined
        ? db.totals(prefix as string, rest)
        : db.collection(collection as string).totals({ where } as never, options);
    return handle.subscribe(to, live);
  }, JSON.stringify(total));
  const frame = { tile, error, period: periodText(total) };
  if (show === 'figure')
    return (
      <FigureTile
        {...frame}
        value={result && figureOf('rows' in result ? result : { ...result, values: { sum: result.sum } }, value)}
      >
        <Skipped {...result} />
      </FigureTile>
    );
  return (
    <WideTile {...frame}>
      {show === 'series' && result?.series && <Plot series={result.series} label={tile.label} />}
      {show === 'rows' && result && <Rows tile={tile} tiles={tiles} result={result} />}
      <Skipped {...result} />
    </WideTile>
  );
}

function figureOf({ count: all, values }: Omit<TotalsRow, 'key'>, name: string): number | null | undefined {
  return Object.hasOwn(values, name) ? values[name] : all;
}

function Rows({ tile, tiles, result }: Props & { readonly result: Totals | TotalsTable }): ReactNode {
  const isTable = 'rows' in result;
  const rows = isTable
    ? result.rows
    : result.top.map(({ key, value }) => ({ key: [key], count: 0, values: { sum: value } }));
  const styled = tiles.filter(
    (other): other is TotalTile => 'total' in other && other.total === tile.total && other.show === 'figure',
  );
  const names = isTable
    ? new Set(['count', ...styled.map(({ value }) => value), ...Object.keys(result.values)])
    : ['sum'];
  const columns = Array.from(
    names,
    (name): Style & { label: string; value: string } =>
      styled.find(({ value }) => value === name) ?? { ...(name === tile.value && tile), label: name, value: name },
  );
  const groupings = [tile.total['by']].flat().map((by) => (typeof by === 'string' ? by : 'key'));
  return (
    <>
      <Grid titles={[groupings.join(', '), ...columns.map(({ label }) => label)]}>
        {rows.slice(0, MAX_ROWS).map((row) => (
          <tr key={JSON.stringify(row.key)}>
            <td>{row.key.map((part) => brief(part ?? undefined)).join(', ')}</td>
            {columns.map((column) => {
              const verdict = verdictOn(figureOf(row, column.value), column);
              return (
                <td key={column.value} data-verdict={verdict?.mood}>
                  {verdict && verdict.mood !== 'good' && `${verdict.sign} `}
                  {figureText(figureOf(row, column.value), column)}
                </td>
              );
            })}
          </tr>
        ))}
      </Grid>
      {rows.length > MAX_ROWS && (
        <p className="note">
          The first {MAX_ROWS} of {count(rows.length)} rows.
        </p>
      )}
    </>
  );
}
