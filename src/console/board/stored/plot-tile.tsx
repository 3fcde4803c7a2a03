/** A tile that plots the series of windows, or a table by time. A line shows an earlier period on the same axes. */
import type { ReactNode } from 'react';
import { formatDuration, parseDurationText } from '../../../base/units.js';
import type { TotalsOptions } from '../../../store/features/totals/totals-request.js';
import { count } from '../../format.js';
import { useNodeTime } from '../cluster.js';
import { type Bars, barsOf, Plot } from '../plot.js';
import { Skipped } from '../tiles.js';
import { misfitOf, type TotalTile } from './board-document.js';
import { figureText } from './figure-style.js';
import { figureOf, type Result, rowsOf, useTotal } from './live-total.js';
import { periodText, WideTile } from './tile-frame.js';
import { edgesOf, localPeriod, MAX_BARS, startOfGroup, timeUnitOf } from './time-axis.js';

export function PlotTile({ tile }: { readonly tile: TotalTile }): ReactNode {
  const { by, today, span, ago = 0, timeZone = today } = tile.total as TotalsOptions;
  const { compare, label } = tile;
  const unit = timeUnitOf(by);
  // A list in `by` gives all groups.
  const total = unit === undefined ? tile.total : { ...tile.total, by: [by].flat(), top: undefined };
  const hasPeriod = (today ?? span) !== undefined;
  const agoMs = typeof ago === 'string' ? (parseDurationText(ago) ?? 0) : ago;
  const { value: result, error } = useTotal(total);
  const earlier = useTotal(compare !== undefined && hasPeriod ? { ...total, ago: agoMs + compare } : undefined);
  const now = useNodeTime(false);
  const isReady = result !== undefined && now !== undefined;
  const bars =
    unit === undefined
      ? result?.series && { ...barsOf(result.series), earlier: earlier.value?.series?.sums }
      : isReady && barsOfTable(tile, unit, now, result, hasPeriod ? earlier.value : result);
  const isTooLong = unit !== undefined && bars === undefined;
  const problem = isTooLong
    ? `a plot has at most ${count(MAX_BARS)} bars; choose a period or a longer unit`
    : undefined;
  const untimed = unit && result && rowsOf(result).find(({ key }) => key[0] === null)?.count;
  return (
    <WideTile tile={tile} error={error ?? earlier.error ?? problem ?? misfitOf(tile)} period={periodText(total)}>
      {bars && (
        <>
          <Plot
            key={`${unit} ${timeZone} ${tile.unit}`}
            bars={bars}
            label={label}
            timeZone={unit === undefined ? timeZone : 'UTC'}
            format={tile.unit === undefined ? undefined : (n) => figureText(n, tile)}
          />
          <p className="caption">
            {bars.earlier && <span className="earlier">{formatDuration(compare as number)} before</span>}
            {untimed && <span>{count(untimed)} without a time</span>}
            <span>{timeZone ?? (unit && 'UTC')}</span>
          </p>
        </>
      )}
      <Skipped {...result} />
    </WideTile>
  );
}

function barsOfTable(
  { total, value, compare }: TotalTile,
  unit: string,
  now: number,
  result: Result,
  before: Result | undefined,
): Bars | undefined {
  const byTime = (table: Result, shift: number): Map<number, number | null> =>
    new Map(
      rowsOf(table).flatMap((row) =>
        typeof row.key[0] === 'string' ? [[startOfGroup(row.key[0]) + shift, figureOf(row, value)] as const] : [],
      ),
    );
  const figures = byTime(result, 0);
  const period = localPeriod(total, now);
  const edges = edgesOf([...figures.keys(), ...(period ? [period.from, period.to - 1] : [])], unit);
  if (edges === undefined) return undefined;
  // An hour without calls has a count and a sum, but no average.
  const figure = (total['values'] as Record<string, object> | undefined)?.[value];
  const gap = figure === undefined || 'sum' in figure ? 0 : null;
  const starts = edges.slice(0, -1);
  const earlier = before === undefined || compare === undefined ? undefined : byTime(before, compare);
  // Without a period, nothing is known of the time before the first group.
  const knownFrom = period === undefined ? (edges[0] ?? 0) + (compare ?? 0) : -Infinity;
  return {
    edges,
    values: starts.map((at) => figures.get(at) ?? gap),
    earlier: starts.some((at) => earlier?.has(at))
      ? starts.map((at) => earlier?.get(at) ?? (at < knownFrom ? null : gap))
      : undefined,
  };
}
