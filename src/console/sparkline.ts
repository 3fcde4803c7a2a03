/** A bar chart that scales with its card. */
import { setAttributes, svg } from './dom.js';

const WIDTH = 600;
const HEIGHT = 96;
const GAP = 2;

export class Sparkline {
  readonly element: SVGSVGElement;
  readonly #bars: SVGRectElement[];

  /**
   * @param bars number of bars
   * @param label describes the chart for screen readers
   */
  constructor(bars: number, label: string) {
    const barWidth = WIDTH / bars;
    this.#bars = Array.from({ length: bars }, (_, at) =>
      svg('rect', { x: at * barWidth + GAP / 2, width: barWidth - GAP, y: HEIGHT, height: 0, rx: 1.5 }),
    );
    this.element = svg(
      'svg',
      {
        viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
        preserveAspectRatio: 'none',
        class: 'sparkline',
        role: 'img',
        'aria-label': label,
      },
      ...this.#bars,
    );
  }

  /** Draws one bar per value, scaled to the highest value. The last bar is highlighted as the current one. */
  show(values: readonly number[]): void {
    const highest = Math.max(1, ...values);
    for (const [at, bar] of this.#bars.entries()) {
      // A small value must be distinguishable from 0.
      const minHeight = values[at] === 0 ? 1 : 3;
      const height = Math.max(minHeight, ((values[at] ?? 0) / highest) * HEIGHT);
      setAttributes(bar, { y: HEIGHT - height, height, class: at === this.#bars.length - 1 ? 'now' : undefined });
    }
  }
}
