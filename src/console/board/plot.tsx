/** Figures over time as bars with axes. The style sheet sets its size, colour and the size of its letters. */
import { type ReactNode, useEffect, useEffectEvent, useRef } from 'react';
import uPlot from 'uplot';
import type { Series } from '../../store/data-types/handles/window.js';

const AXIS = '#7b8a86';
/** Stands out against the bars in both themes. The legend in board.css has it too. */
const EARLIER = '#e08a00';
const GRID = 'rgba(123, 138, 134, 0.22)';
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });

export interface Bars {
  /** The start of each bar, and the end of the last one. */
  readonly edges: readonly number[];
  readonly values: readonly (number | null)[];
  /** Drawn as a line. */
  readonly earlier?: readonly (number | null)[] | undefined;
}

interface Props {
  readonly bars: Bars;
  readonly label: string;
  readonly timeZone?: string | undefined;
  readonly format?: ((n: number) => string) | undefined;
}

export function barsOf({ from, step, sums }: Series): Bars {
  return { edges: Array.from({ length: sums.length + 1 }, (_, i) => from + i * step), values: sums };
}

export function Plot({ bars, label, timeZone, format }: Props): ReactNode {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const draw = useEffectEvent((element: HTMLElement) => {
    plot.current?.destroy();
    plot.current = new uPlot(optionsFor(element, timeZone, format), dataOf(bars), element);
  });
  useEffect(() => {
    const element = container.current as HTMLElement;
    const observer = new ResizeObserver(() => draw(element));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(dataOf(bars)), [bars]);
  return <div className="plot" ref={container} role="img" aria-label={label} />;
}

/** A last point without a value leaves room for the last bar. */
function dataOf({ edges, values, earlier = [] }: Bars): uPlot.AlignedData {
  const line = edges.map((_, i) => earlier[Math.min(i, values.length - 1)] ?? null);
  return [[...edges], edges.map((_, i) => values[i] ?? null), line];
}

function optionsFor(element: HTMLElement, timeZone: string | undefined, format: Props['format']): uPlot.Options {
  const { color, fontSize } = getComputedStyle(element);
  const em = Math.round(Number.parseFloat(fontSize));
  const axis = {
    stroke: AXIS,
    font: `${em}px system-ui, sans-serif`,
    grid: { stroke: GRID, width: 1 },
    ticks: { show: false },
  };
  const timesOf = (ticks: number[], gapMs: number): string[] =>
    ticks.map((at) => new Date(at).toLocaleString('en-GB', { ...formatFor(gapMs), timeZone }));
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    ms: 1,
    ...(timeZone !== undefined && { tzDate: (at: number) => uPlot.tzDate(new Date(at), timeZone) }),
    padding: [em, 2.5 * em, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: { y: { range: (_plot, low, high) => [Math.min(0, 1.1 * low), high > 0 ? 1.1 * high : 1] } },
    axes: [
      { ...axis, size: 2 * em, space: 6.5 * em, values: (_plot, ticks, _axis, _space, gapMs) => timesOf(ticks, gapMs) },
      {
        ...axis,
        size: (format ? 6 : 3.6) * em,
        space: 2.5 * em,
        values: (_plot, ticks) => ticks.map((n) => format?.(n) ?? COMPACT.format(n)),
      },
    ],
    series: [
      {},
      {
        fill: color,
        width: 0,
        points: { show: false },
        paths: uPlot.paths.bars?.({ size: [0.8], align: 1 }) as uPlot.Series.PathBuilder,
      },
      {
        stroke: EARLIER,
        width: 2,
        points: { show: false },
        paths: uPlot.paths.stepped?.({ align: 1 }) as uPlot.Series.PathBuilder,
      },
    ],
  };
}

function formatFor(gapMs: number): Intl.DateTimeFormatOptions {
  if (gapMs >= 28 * 86_400_000) return { month: 'short', year: 'numeric' };
  if (gapMs >= 86_400_000) return { day: 'numeric', month: 'short' };
  if (gapMs >= 4 * 3_600_000) return { weekday: 'short', hour: '2-digit', minute: '2-digit' };
  return { timeStyle: gapMs < 60_000 ? 'medium' : 'short' };
}
