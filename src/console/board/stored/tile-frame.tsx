/** The frames of the tiles of a stored board: one for a single figure, and a wide one for tables and plots. */
import type { CSSProperties, ReactNode } from 'react';
import { DAY_MS } from '../../../base/calendar.js';
import { formatDuration, parseDurationText } from '../../../base/units.js';
import { brief } from '../../format.js';
import { Problem } from '../../ui/widgets.js';
import { figureText, type Shown, shownValue, type Style, verdictOn } from './figure-style.js';
import { useNodeTime } from '../cluster.js';
import { useCompleteness } from '../completeness.js';

interface Props {
  readonly tile: Style & { readonly label: string };
  readonly period?: string;
  readonly error?: unknown;
  readonly children?: ReactNode;
}

export function periodText({
  today,
  span,
  ago,
}: {
  readonly today?: unknown;
  readonly span?: unknown;
  readonly ago?: unknown;
}): string {
  const days = Number(typeof ago === 'string' ? parseDurationText(ago) : (ago ?? 0)) / DAY_MS;
  if (today !== undefined) return ['today', 'yesterday'][days] ?? `${days} days ago`;
  if (span === undefined) return '';
  return ago === undefined ? `last ${timeText(span)}` : `${timeText(span)}, ${timeText(ago)} ago`;
}

function timeText(time: unknown): string {
  return typeof time === 'number' ? formatDuration(time) : brief(time);
}

/** The node's time, which ticks if a style shows ages, and whether the figures are complete and current. */
export function useSight(styles: readonly Style[]): { readonly now: number | undefined; readonly isWhole: boolean } {
  const { mood } = useCompleteness();
  const now = useNodeTime(styles.some(({ unit }) => unit === 'since'));
  return { now, isWhole: mood === 'good' };
}

interface FigureProps extends Props {
  readonly value?: Shown;
  /**
   * `some` if the figure may lack values, `none` if nothing was counted that could have one, and `idle` if it is that of
   * a missing key.
   */
  readonly data?: 'all' | 'some' | 'none' | 'idle';
}

export function FigureTile({ tile, period, error, children, value, data = 'all' }: FigureProps): ReactNode {
  const { now, isWhole } = useSight([tile]);
  const shown = shownValue(value, tile, now);
  const judged = verdictOn(shown, tile, isWhole && data === 'all');
  // An alarm stays without data: that nobody is logged in may be its very cause.
  const verdict = (data === 'none' || data === 'idle') && judged?.mood === 'unknown' ? undefined : judged;
  const text = data === 'none' ? 'No data' : figureText(shown, tile);
  return (
    <section className="tile" data-tile={tile.label} data-verdict={verdict?.mood}>
      <h2>
        {tile.label} <small>{period}</small>
      </h2>
      {error === undefined && (
        <output aria-live="off" style={{ '--letters': text.length } as CSSProperties}>
          {text}
        </output>
      )}
      <Problem error={error} />
      <p className="target">
        {verdict && (
          <>
            <b>{verdict.sign}</b> {verdict.text}
          </>
        )}
      </p>
      {children}
    </section>
  );
}

export function WideTile({ tile, period, error, children }: Props): ReactNode {
  return (
    <section className="card" data-tile={tile.label}>
      <h2>
        {tile.label} <small>{period}</small>
      </h2>
      <Problem error={error} />
      {children}
    </section>
  );
}
