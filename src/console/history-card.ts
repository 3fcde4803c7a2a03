/**
 * Shows all regions together: the present lag, memory and traffic of each node in a table, and a chart of the last hour
 * for each of the three. All values come from the node that serves the page, including the values of its peers.
 *
 * `h(tag, attributes, ...children)` creates a DOM element. The charts are drawn by the library uPlot.
 */
import uPlot from 'uplot';
import type { HistoryReport, NodeHistory } from '../node/cluster/history-report.js';
import { setAttributes, card, h } from './dom.js';
import { bytes, lag } from './format.js';
import { hueOf } from './hue.js';
import { Rates } from './rates.js';
import { fetchJson, poll, type Status } from './status.js';

/** The interval at which the data of the charts is polled. */
const HISTORY_MS = 10_000;
const HEIGHT = 130;
/** The time axis spans at least this long, even if the node has just started. */
const MIN_SPAN_MS = 600_000;

/** Fixed colours that are readable on light and dark backgrounds, because a canvas cannot use the style sheet. */
const AXIS = '#7b8a86';
const GRID = 'rgba(123, 138, 134, 0.22)';

/** The present values of a node; undefined if they are unknown. */
interface NodeFigures {
  readonly node: string;
  readonly region: string;
  readonly lagMs?: number | undefined;
  readonly memoryShare?: number | undefined;
  readonly bytesPerSecond?: number | undefined;
}

/** A value that is shown in a column of the table and in a chart. */
interface Measure {
  readonly title: string;
  readonly explanation: string;
  readonly name: 'lagMs' | 'memoryShare' | 'bytesPerSecond';
  readonly format: (value: number) => string;
  /** The upper end of the axis as long as all values are smaller. */
  readonly minAxisMax: number;
}

const MEASURES: readonly Measure[] = [
  {
    title: 'Lag',
    explanation:
      'age of the oldest write of this node that the other one lacks; without a connection, time since its last message',
    name: 'lagMs',
    format: lag,
    minAxisMax: 1000,
  },
  {
    title: 'Memory',
    explanation: 'used share of the limit. From 75 % on, all nodes refuse writes that need memory',
    name: 'memoryShare',
    format: (share) => `${Math.round(100 * share)} %`,
    minAxisMax: 1,
  },
  {
    title: 'Traffic',
    explanation: 'between the node and this one, in both directions',
    name: 'bytesPerSecond',
    format: (rate) => `${bytes(Math.round(rate))}/s`,
    minAxisMax: 1000,
  },
];

export class HistoryCard {
  readonly element: HTMLElement;
  readonly #rows: HTMLElement = h('tbody');
  readonly #charts = MEASURES.map((measure) => new Chart(measure));
  /** Turns each peer's running total of bytes into bytes per second. */
  readonly #rates = new Rates();

  constructor() {
    const titles = ['region and node', 'lag', 'memory', 'traffic'].map((title) => h('th', { scope: 'col' }, title));
    this.element = card(
      'All regions, now and in the last hour',
      { class: 'card wide history' },
      h('table', { class: 'figures', 'data-list': 'history' }, h('thead', {}, h('tr', {}, ...titles)), this.#rows),
      h('div', { class: 'charts' }, ...this.#charts.map(({ element }) => element)),
    );
    poll(
      HISTORY_MS,
      () => fetchJson<HistoryReport>('./history'),
      (report) => {
        if (report !== undefined) for (const chart of this.#charts) chart.show(report);
      },
    );
  }

  /** Updates the table. The charts are updated separately, by the polling that the constructor starts. */
  show({ node, region, memory, peers }: Status): void {
    const others = peers.map((peer): NodeFigures => ({
      node: peer.node,
      region: peer.region,
      // A `remote` peer has no link to this node, so its lag is not measured here.
      lagMs: peer.state === 'remote' ? undefined : peer.lagMs,
      memoryShare: peer.memory?.share,
      bytesPerSecond: this.#rates.addSample(peer.node, peer.sentBytes + peer.receivedBytes, performance.now()),
    }));
    const bytesPerSecond = others.reduce((sum, other) => sum + (other.bytesPerSecond ?? 0), 0);
    const own = { node, region, memoryShare: memory.usedBytes / memory.limitBytes, bytesPerSecond };
    this.#rows.replaceChildren(...[own, ...others].map(rowOf));
  }
}

function rowOf(figures: NodeFigures): HTMLElement {
  const swatch = h('i', { class: 'swatch' });
  swatch.style.setProperty('background', colourOf(figures.region));
  const cells = MEASURES.map(({ name, format }) => {
    const value = figures[name];
    return h('td', {}, value === undefined ? '—' : format(value));
  });
  const title = h('td', {}, swatch, figures.region, ' ', h('small', {}, figures.node));
  return h('tr', { 'data-node': figures.node }, title, ...cells);
}

function colourOf(region: string): string {
  return `hsl(${hueOf(region)} 60% 45%)`;
}

/** One measure of all nodes during the last hour. */
class Chart {
  readonly element: HTMLElement;
  readonly #measure: Measure;
  readonly #container: HTMLElement = h('div');
  #plot: uPlot | undefined;
  /** The names of the nodes in the present plot. The plot is rebuilt when they change. */
  #names = '';

  constructor(measure: Measure) {
    this.#measure = measure;
    const { title, explanation, name } = measure;
    const caption = h('figcaption', {}, h('b', {}, title), `: ${explanation}`);
    this.element = h('figure', { 'data-chart': name }, caption, this.#container);
    setAttributes(this.#container, { role: 'img', 'aria-label': `${title} during the last hour` });
    const fit = (): void => this.#plot?.setSize({ width: this.#container.clientWidth, height: HEIGHT });
    new ResizeObserver(fit).observe(this.#container);
  }

  show({ times, nodes }: HistoryReport): void {
    // uPlot expects one array of x values, followed by one array of y values for each line.
    const data = [[...times], ...nodes.map((node) => [...node[this.#measure.name]])] as uPlot.AlignedData;
    const names = nodes.map(({ node }) => node).join(' ');
    if (this.#plot === undefined || names !== this.#names) {
      this.#plot?.destroy();
      this.#plot = new uPlot(this.#optionsFor(nodes), data, this.#container);
      this.#names = names;
    } else this.#plot.setData(data);
  }

  #optionsFor(nodes: readonly NodeHistory[]): uPlot.Options {
    const { format, minAxisMax } = this.#measure;
    const axis = { stroke: AXIS, grid: { stroke: GRID, width: 1 }, ticks: { show: false } };
    return {
      width: this.#container.clientWidth,
      height: HEIGHT,
      // Timestamps are in milliseconds.
      ms: 1,
      legend: { show: false },
      cursor: { show: false },
      scales: {
        x: { range: (_plot, first, last) => [Math.min(first, last - MIN_SPAN_MS), last] },
        y: { range: (_plot, _low, high) => [0, Math.max(minAxisMax, high * 1.1)] },
      },
      axes: [
        { ...axis, size: 24, values: (_plot, ticks) => ticks.map(timeOfDay) },
        { ...axis, size: 62, values: (_plot, ticks) => ticks.map(format) },
      ],
      // The first series stands for the x values, and needs no options.
      series: [{}, ...nodes.map(({ region }) => ({ stroke: colourOf(region), width: 2, points: { show: false } }))],
    };
  }
}

function timeOfDay(at: number): string {
  return new Date(at).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
}
