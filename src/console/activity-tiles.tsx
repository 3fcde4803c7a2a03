/** The load of this node, now and during the last minute. */
import { type ReactNode, useState } from 'react';
import type { Activity } from '../node/service/activity.js';
import { count } from './format.js';
import { request } from './request.js';
import { useLive } from './ui/hooks.js';
import { Bars } from './ui/widgets.js';

const SAMPLES = 60;

export function ActivityTiles(): ReactNode {
  const [samples] = useState<Activity[]>([]);
  useLive(async () => {
    const sample = (await (await request('./console/activity')).json()) as Activity;
    const last = samples.at(-1) ?? sample;
    const wasReset = sample.at < last.at || sample.operations < last.operations || sample.hits < last.hits;
    if (wasReset) samples.length = 0;
    if (samples.push(sample) > SAMPLES + 1) samples.shift();
  }, []);
  const series = (measure: (now: Activity, before: Activity) => number): number[] =>
    samples.slice(1).map((sample, i) => measure(sample, samples[i] as Activity) || 0);
  const rates = series((a, b) => (1000 * (a.operations - b.operations)) / (a.at - b.at));
  const now = samples.at(-1);
  const { hits = 0, misses = 0, latency } = now ?? {};
  return (
    <>
      {now?.hasDisk === false && (
        <p className="notice wide">
          This node keeps its data only in memory. Unless another node has it, a restart loses it. Start with{' '}
          <code>--data FOLDER</code> to <a href="./docs/operate/durability.html">keep it on disk</a>.
        </p>
      )}
      <div className="tiles wide activity">
        <Tile
          title="operations/s"
          values={rates}
          figure={rates.length === 0 ? undefined : count(Math.round(rates.at(-1) ?? 0))}
          note={`${count(now?.operations ?? 0)} so far`}
        />
        <Tile
          title="median latency"
          values={series((a) => a.latency?.medianMs ?? 0)}
          figure={latency && shortTime(latency.medianMs)}
          note={latency ? `p99 ${shortTime(latency.p99Ms)}` : 'no commands'}
        />
        <Tile
          title="clients"
          values={series((a) => a.clients)}
          figure={now && count(now.clients)}
          note="with this page"
        />
        <Tile
          title="hit rate"
          values={series((a, b) => (a.hits - b.hits) / (a.hits + a.misses - b.hits - b.misses))}
          figure={hits + misses === 0 ? undefined : `${Math.round((100 * hits) / (hits + misses))} %`}
          note={
            hits + misses === 0 ? 'counts only look-ups of values' : `of ${count(hits + misses)} look-ups of values`
          }
        />
      </div>
    </>
  );
}

function shortTime(ms: number): string {
  return ms < 1 ? `${Math.ceil(1000 * ms)} µs` : `${ms.toFixed(1)} ms`;
}

function Tile({
  title,
  figure = '—',
  note,
  values,
}: {
  title: string;
  figure: string | undefined;
  note: string;
  values: number[];
}): ReactNode {
  return (
    <div className="tile">
      <span>{title}</span>
      <output data-figure={title} aria-live="off">
        {figure}
      </output>
      <span>{note}</span>
      <Bars
        values={[...Array.from({ length: SAMPLES - values.length }, () => 0), ...values]}
        label={`${title} in the last minute`}
      />
    </div>
  );
}
