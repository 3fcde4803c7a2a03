/** A tile with the rows of a total. It says which rows it does not show, and how many of them miss a target. */
import type { ReactNode } from 'react';
import { MAX_TOTAL_TOP } from '../../../base/limits.js';
import { brief, count } from '../../format.js';
import { Grid } from '../../ui/widgets.js';
import { useTablePage } from '../page-turns.js';
import { Skipped } from '../tiles.js';
import { type BoardTile, misfitOf, type TotalTile } from './board-document.js';
import { figureText, shownValue, type Style, verdictOn } from './figure-style.js';
import { figureOf, hasGaps, type Result, rowsOf, useTotal } from './live-total.js';
import { periodText, useSight, WideTile } from './tile-frame.js';

interface Props {
  readonly tile: TotalTile;
  /** A column takes its label, unit and thresholds from the tile with the same value. */
  readonly tiles: readonly BoardTile[];
}

type Column = Style & Pick<TotalTile, 'label' | 'value'>;

export function RowsTile({ tile, tiles }: Props): ReactNode {
  const { by, values } = tile.total;
  const ranksGroups = by !== undefined && !Array.isArray(by) && values === undefined;
  const {
    value: result,
    error,
    isOld = false,
  } = useTotal(ranksGroups ? { top: MAX_TOTAL_TOP, ...tile.total } : tile.total);
  return (
    <WideTile tile={tile} error={error ?? misfitOf(tile)} period={periodText(tile.total)}>
      {result?.count === 0 && <p className="note">No data</p>}
      {result && <Rows tile={tile} tiles={tiles} result={result} isOld={isOld} />}
      <Skipped {...result} />
    </WideTile>
  );
}

function columnsOf({ tile, tiles }: Props, result: Result): Column[] {
  const styled = tiles.filter(
    (other): other is TotalTile => 'total' in other && other.total === tile.total && other.show === 'figure',
  );
  const names =
    'rows' in result ? new Set(['count', ...styled.map(({ value }) => value), ...Object.keys(result.values)]) : ['sum'];
  const { unit, warn, alert } = tile;
  return Array.from(names, (name) => {
    const column: Column = styled.find(({ value }) => value === name) ?? { label: name, value: name };
    if (name !== tile.value) return column;
    return { ...column, unit: unit ?? column.unit, warn: warn ?? column.warn, alert: alert ?? column.alert };
  });
}

function Rows({ tile, tiles, result, isOld }: Props & { readonly result: Result; readonly isOld: boolean }): ReactNode {
  const columns = columnsOf({ tile, tiles }, result);
  const { now, isWhole } = useSight(columns);
  const rows = rowsOf(result).map((row) => ({
    key: row.key,
    cells: columns.map((column) => {
      const value = shownValue(figureOf(row, column.value), column, now);
      return { column, value, verdict: verdictOn(value, column, isWhole && !isOld && !hasGaps(result)) };
    }),
  }));
  const { room, from, to } = useTablePage(rows.length);
  const { by } = tile.total;
  const all = 'rows' in result ? rows.length : by === undefined ? result.count : rows.length + (result.omitted ?? 0);
  const hidden = rows.toSpliced(from, to - from);
  const groupings = [by].flat().map((one) => (typeof one === 'string' ? one : 'key'));
  return (
    <>
      <div className="table-room" ref={room}>
        <Grid titles={[groupings.join(', '), ...columns.map(({ label }) => label)]}>
          {rows.slice(from, to).map(({ key, cells }) => (
            <tr key={JSON.stringify(key)}>
              <td>{key.map((part) => brief(part ?? undefined)).join(', ')}</td>
              {cells.map(({ column, value, verdict }) => (
                <td key={column.value} data-verdict={verdict?.mood}>
                  {verdict && verdict.mood !== 'good' && `${verdict.sign} `}
                  {figureText(value, column)}
                </td>
              ))}
            </tr>
          ))}
        </Grid>
      </div>
      {to - from < all && (
        <p className="caption">
          Rows {count(from + 1)} to {count(to)} of {count(all)}
          {['bad', 'warn'].map((mood) => {
            const missed = hidden.flatMap(
              ({ cells }) => cells.find(({ verdict }) => verdict?.mood === mood)?.verdict ?? [],
            );
            return (
              missed[0] && (
                <b key={mood} data-verdict={mood}>
                  {missed[0].sign} in {count(missed.length)} more
                </b>
              )
            );
          })}
        </p>
      )}
    </>
  );
}
