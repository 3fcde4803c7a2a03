/** Draws horizontal bars as SVG: panels side by side, in which each group has one bar per series. Scales begin at zero. */
import { svg, text } from './plot.js';

interface Panel {
  readonly title: string;
  /** By series, then by group. */
  readonly values: readonly (readonly number[])[];
  /** The value of a bar of full length; the largest value by default. */
  readonly max?: number;
}

interface Chart {
  readonly title: string;
  readonly series: readonly [string, string];
  readonly groups: readonly string[];
  readonly panels: readonly Panel[];
}

const COLOURS = ['#1d4ed8', '#d97706'];
const LEFT = 48;
const TOP = 102;
const PANEL_WIDTH = 270;
const GROUP_HEIGHT = 52;
const BAR_LENGTH = 200;
const BAR_HEIGHT = 18;

export function barChart({ title, series, groups, panels }: Chart): string {
  return svg(LEFT + panels.length * PANEL_WIDTH + 20, TOP + groups.length * GROUP_HEIGHT, [
    text(LEFT, 28, title, 'font-size="16" font-weight="600"'),
    ...series.flatMap((name, i) => [
      bar(LEFT + i * PANEL_WIDTH, 42, 16, i),
      text(LEFT + i * PANEL_WIDTH + 22, 55, name, 'font-size="13"'),
    ]),
    ...groups.map((name, i) => text(16, TOP + i * GROUP_HEIGHT + BAR_HEIGHT + 3, name, 'font-size="14"')),
    ...panels.flatMap((panel, i) => draw(panel, LEFT + i * PANEL_WIDTH)),
  ]);
}

function draw({ title, values, max = Math.max(...values.flat()) }: Panel, x: number): string[] {
  const bars = values.flatMap((ofSeries, series) =>
    ofSeries.flatMap((value, group) => {
      const y = TOP + group * GROUP_HEIGHT + series * BAR_HEIGHT;
      const length = Math.max(2, (BAR_LENGTH * value) / max);
      const label = value.toLocaleString('en', { maximumSignificantDigits: 2 });
      return [bar(x, y, length, series), text(x + length + 6, y + 12, label, 'font-size="12"')];
    }),
  );
  return [text(x, TOP - 12, title, 'font-size="12" font-weight="600"'), ...bars];
}

function bar(x: number, y: number, length: number, series: number): string {
  return `<rect x="${x}" y="${y}" width="${length.toFixed(1)}" height="${BAR_HEIGHT - 2}" fill="${COLOURS[series]}"/>`;
}
