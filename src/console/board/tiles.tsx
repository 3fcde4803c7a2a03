/** The parts of boards: numbers with their trend, rankings, and the line that tells whether they are fresh. */
import { type ReactNode, useEffect, useEffectEvent, useMemo, useState } from 'react';
import { formatSeconds } from '../../base/units.js';
import { count, dateAndTime } from '../format.js';
import { Bar } from '../ui/cards.js';
import { useCompleteness } from './completeness.js';
import { type Subscribe, useSubscription } from './subscription.js';
import type { Totals } from '../../client/index.js';

const SAMPLE_MS = 1000;
const TREND_MS = 300_000;

type Format = (n: number) => string;

/** Says why the figures may be behind. */
export function Freshness({ noun }: { readonly noun: string }): ReactNode {
  const { mood, gaps } = useCompleteness(noun);
  const since = useMemo(() => dateAndTime(Date.now()), [mood === 'bad']);
  const text = {
    good: `Live, with the ${noun} of all regions`,
    unknown: 'These figures may be incomplete: the node has not confirmed them',
    warn: `Live, but ${gaps.join(', and ')}`,
    bad: `Not connected since ${since}: these figures are the last ones known`,
  }[mood];
  return (
    <p className={`wide freshness ${mood}`} role="status" data-figure="freshness">
      {text}
    </p>
  );
}

interface TileProps {
  readonly name: string;
  readonly label: string;
  /** A text has no trend. */
  readonly subscribe: Subscribe<number | string>;
  readonly format?: Format;
}

export function Tile({ name, label, subscribe, format = count }: TileProps): ReactNode {
  const { value, error } = useSubscription(subscribe);
  const text = error?.code ?? (typeof value === 'number' ? format(value) : (value ?? '–'));
  return (
    <div className="tile">
      <span>{label}</span>
      <output data-figure={name} data-long={text.length > 10 || undefined} aria-live="off" title={error?.message}>
        {text}
      </output>
      {typeof value === 'number' && <Trend value={value} format={format} />}
    </div>
  );
}

/** The last minutes of a number, as this page has seen them. */
export function Trend({ value, format = count }: { readonly value: number; readonly format?: Format }): ReactNode {
  const [samples, setSamples] = useState(() => [{ at: Date.now(), value }]);
  const sample = useEffectEvent(() =>
    setSamples([...samples.filter(({ at }) => at >= Date.now() - TREND_MS - SAMPLE_MS), { at: Date.now(), value }]),
  );
  useEffect(() => {
    const timer = setInterval(() => sample(), SAMPLE_MS);
    return () => clearInterval(timer);
  }, []);
  const now = { at: Date.now(), value };
  const [points, first = now] = [[...samples, now], samples[0]];
  const [low, high] = [Math.min(...points.map((one) => one.value)), Math.max(...points.map((one) => one.value))];
  const ms = Math.max(SAMPLE_MS, now.at - first.at);
  const line = points.map(
    (one) => `${(one.at - first.at) / ms},${high === low ? 0.5 : (high - one.value) / (high - low)}`,
  );
  // The subtraction leaves an error in the last digits.
  const change = Number((value - first.value).toFixed(6));
  return (
    <div className="trend">
      <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        <polyline points={line.join(' ')} />
      </svg>
      <small>
        {change === 0 ? '±0' : `${change > 0 ? '▲' : '▼'} ${format(Math.abs(change))}`} in{' '}
        {formatSeconds(Math.round(ms / 1000))}
      </small>
    </div>
  );
}

/** Says what a total has left out or assumed. */
export function Skipped({ skipped, reasons = [] }: Pick<Totals, 'skipped' | 'reasons'>): ReactNode {
  return (
    reasons.length > 0 && (
      <p className="skipped">
        {skipped !== undefined && `${count(skipped)} skipped: `}
        {reasons.join('; ')}
      </p>
    )
  );
}

export interface Rank {
  readonly name: string;
  readonly label?: string | undefined;
  readonly value: number;
}

export function Ranking({ ranks }: { readonly ranks: readonly Rank[] }): ReactNode {
  const highest = Math.max(Number.MIN_VALUE, ...ranks.map(({ value }) => value).filter(Number.isFinite));
  return (
    <ul className="bars ranking">
      {ranks.map(({ name, label = name, value }) => (
        <Bar
          key={name}
          name={name}
          label={label}
          part={Math.min(1, Math.max(0, value / highest))}
          figure={count(value)}
        />
      ))}
    </ul>
  );
}
