/**
 * Shows all regions together: the present lag, memory and traffic of each node in a table, and a chart of the last hour
 * for each of the three. All values come from the node that serves the page, including the values of its peers.
 *
 * The charts are drawn by the library uPlot.
 */
import { type ReactNode, useEffect, useMemo, useRef, useState } from 'react';
import uPlot from 'uplot';
import { formatBytes } from '../../base/units.js';
import type { HistoryReport, NodeHistory } from '../../node/cluster/history-report.js';
import { lag } from '../format.js';
import { hueOf } from '../hue.js';
import { Rates } from '../rates.js';
import { fetchJson, type Status } from '../status.js';
import { Card } from '../ui/cards.js';
import { useLive } from '../ui/hooks.js';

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
    format: (rate) => `${formatBytes(Math.round(rate))}/s`,
    minAxisMax: 1000,
  },
];

export function HistoryCard({ status }: { readonly status: Status | undefined }): ReactNode {
  const [rates] = useState(() => new Rates());
  const figures = useMemo(() => (status === undefined ? [] : figuresOf(status, rates)), [status, rates]);
  const { value: report } = useLive(() => fetchJson<HistoryReport>('./history'), [], HISTORY_MS);
  return (
    <Card title="All regions, now and in the last hour" className="wide history">
      <table className="figures" data-list="history">
        <thead>
          <tr>
            {['region and node', 'lag', 'memory', 'traffic'].map((title) => (
              <th key={title} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {figures.map((one) => (
            <Row key={one.node} figures={one} />
          ))}
        </tbody>
      </table>
      <div className="charts">
        {MEASURES.map((measure) => (
          <Chart key={measure.name} measure={measure} report={report} />
        ))}
      </div>
    </Card>
  );
}

/** @param rates turns each peer's running total of bytes into bytes per second */
function figuresOf({ node, region, memory, peers }: Status, rates: Rates): NodeFigures[] {
  const others = peers.map((peer): NodeFigures => ({
    node: peer.node,
    region: peer.region,
    // A `remote` peer has no link to this node, so its lag is not measured here.
    lagMs: peer.state === 'remote' ? undefined : peer.lagMs,
    memoryShare: peer.memory?.share,
    bytesPerSecond: rates.addSample(peer.node, peer.sentBytes + peer.receivedBytes, performance.now()),
  }));
  const bytesPerSecond = others.reduce((sum, other) => sum + (other.bytesPerSecond ?? 0), 0);
  const own = { node, region, memoryShare: memory.usedBytes / memory.limitBytes, bytesPerSecond };
  return [own, ...others];
}

function Row({ figures }: { readonly figures: NodeFigures }): ReactNode {
  return (
    <tr data-node={figures.node}>
      <td>
        <i className="swatch" style={{ background: colourOf(figures.region) }} />
        {figures.region} <small>{figures.node}</small>
      </td>
      {MEASURES.map(({ name, format }) => (
        <td key={name}>{figures[name] === undefined ? '—' : format(figures[name])}</td>
      ))}
    </tr>
  );
}

function colourOf(region: string): string {
  return `hsl(${hueOf(region)} 60% 45%)`;
}

/** One measure of all nodes during the last hour. It keeps its picture while the node does not answer. */
function Chart({
  measure,
  report,
}: {
  readonly measure: Measure;
  readonly report: HistoryReport | undefined;
}): ReactNode {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const element = container.current as HTMLElement;
    const observer = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => {
    if (report === undefined || container.current === null) return;
    // uPlot expects one array of x values, followed by one array of y values for each line.
    const data = [[...report.times], ...report.nodes.map((node) => [...node[measure.name]])] as uPlot.AlignedData;
    plot.current?.destroy();
    plot.current = new uPlot(optionsFor(measure, report.nodes, container.current.clientWidth), data, container.current);
  }, [measure, report]);
  return (
    <figure data-chart={measure.name}>
      <figcaption>
        <b>{measure.title}</b>: {measure.explanation}
      </figcaption>
      <div ref={container} role="img" aria-label={`${measure.title} during the last hour`} />
    </figure>
  );
}

function optionsFor({ format, minAxisMax }: Measure, nodes: readonly NodeHistory[], width: number): uPlot.Options {
  const axis = { stroke: AXIS, grid: { stroke: GRID, width: 1 }, ticks: { show: false } };
  return {
    width,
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

function timeOfDay(at: number): string {
  return new Date(at).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
}
