/**
 * The dashboard for the call-centre example, with the data of this region. Most figures are updated by subscriptions.
 * The calls per minute are polled, because they follow the simulated clock.
 */
import { memo, type ReactNode, useState } from 'react';
import type { Totals } from '../../client/index.js';
import type { Series } from '../../store/data-types/handles/window.js';
import { barsOf, Plot } from '../board/plot.js';
import { useSubscription } from '../board/subscription.js';
import { Freshness, Ranking, Tile } from '../board/tiles.js';
import { TYPE_PREFIX } from '../call-centre.js';
import { count, money, weekdayAndTime } from '../format.js';
import { Card } from '../ui/cards.js';
import { useClient, useLive } from '../ui/hooks.js';

const OUTCOME_PREFIX = 'calls/outcome/';
const REVENUE_PREFIX = 'cents/day/';
/** The time series (type `window`) of calls per minute: its key, and its bucket width and retention in milliseconds. */
const MINUTES = { key: 'calls/per_minute', bucket: 60_000, keep: 6 * 3_600_000 } as const;
/** How many minutes, calls and agents the page shows. */
const SHOWN_MINUTES = 60;
const LAST_CALLS = 9;
const BUSIEST_AGENTS = 9;
/** The capacity of the log `calls/last`, as the example sets it. */
const LAST_CALLS_CAP = 100;
/** The settings of the bounded counter `trunk`, which counts the telephone circuits in use. */
const TRUNK = { max: 480 } as const;
/** The quantiles of the waiting time that are shown. */
const WAIT_QUANTILES = [0.5, 0.9, 0.99] as const;
/** Interval of the requests for the calls per minute. */
const SERIES_MS = 500;

/** The labels for the codes of call types, which follow TYPE_PREFIX in the keys. */
const TYPE_NAMES: Readonly<Record<string, string>> = {
  PS: 'regular',
  PE: 'regular, English',
  IN: 'internet',
  NE: 'stock exchange',
  NW: 'new customer',
  TT: 'call back',
};
const OUTCOME_NAMES: Readonly<Record<string, string>> = { AGENT: 'served', HANG: 'hung up' };

/** Memoised, because its parent renders with each status. */
export const CallCentreBoard = memo(function CallCentreBoard(): ReactNode {
  const { value: calls } = useSubscription<readonly { readonly at: number; readonly value: string }[]>((db, listener) =>
    db.log<string>('calls/last', { cap: LAST_CALLS_CAP }).subscribe(listener, LAST_CALLS),
  );
  // The time of the newest call serves as the simulated clock.
  const now = calls?.at(-1)?.at;
  return (
    <div className="board">
      <Freshness noun="calls" />
      <Tiles now={now} />
      <CallsPerMinute now={now} />
      <Card title="Reasons for calls" className="">
        <CounterBars prefix={TYPE_PREFIX} labels={TYPE_NAMES} />
      </Card>
      <Card title="How calls ended" className="">
        <CounterBars prefix={OUTCOME_PREFIX} labels={OUTCOME_NAMES} />
        <h2 className="second">How long callers waited</h2>
        <WaitingTimes />
      </Card>
      <Card title="Last calls" className="">
        <table className="calls" data-list="calls">
          <tbody>
            {calls?.toReversed().map(({ value }, at) => (
              <CallRow key={at} stamp={value} />
            ))}
          </tbody>
        </table>
      </Card>
      <Card title="Agents who talked most" className="">
        <BusiestAgents />
      </Card>
    </div>
  );
});

function Tiles({ now = 0 }: { readonly now: number | undefined }): ReactNode {
  // The keys of the revenue have the day as YYMMDD, and then the queue.
  const revenue = REVENUE_PREFIX + new Date(now).toISOString().slice(2, 10).replaceAll('-', '');
  return (
    <div className="tiles wide">
      <Tile name="calls" label="calls" subscribe={(db, to, options) => db.counter('calls').subscribe(to, options)} />
      <Tile
        name="queue"
        label="in queue"
        subscribe={(db, to, options) => db.gauge('queue/now').subscribe(to, options)}
      />
      <Tile
        name="busy"
        label="agents busy"
        subscribe={(db, to, options) => db.gauge('agents/busy').subscribe(to, options)}
      />
      <Tile
        name="money"
        label="revenue today"
        key={revenue}
        format={money}
        subscribe={(db, to, options) => db.totals(revenue).subscribe(({ sum }) => to(sum), options)}
      />
      <Tile
        name="customers"
        label="customers"
        subscribe={(db, to, options) => db.set('customers').subscribeSize(to, options)}
      />
      <Tile
        name="there"
        label="agents logged in"
        subscribe={(db, to, options) => db.presence('agents/present').subscribeCount(to, options)}
      />
      <Tile
        name="circuits"
        label={`circuits in use, of ${TRUNK.max}`}
        subscribe={(db, to, options) => db.bounded('trunk', TRUNK).subscribe(to, options)}
      />
      <Tile
        name="free"
        label="circuits left for this region"
        subscribe={(db, to, options) => db.bounded('trunk', TRUNK).subscribeAvailableUp(to, options)}
      />
    </div>
  );
}

function CallsPerMinute({ now }: { readonly now: number | undefined }): ReactNode {
  const { db } = useClient();
  const { key, bucket, keep } = MINUTES;
  const to = now && Math.floor(now / bucket + 1) * bucket;
  // The series stays while the next one is read.
  const [series, setSeries] = useState<Series>();
  const read = async (end: number): Promise<void> => {
    const from = end - SHOWN_MINUTES * bucket;
    setSeries({ from, step: bucket, sums: await db.window(key, { bucket, keep }).series(from, end, bucket) });
  };
  useLive(async () => to && read(to), [to], SERIES_MS);
  return (
    <Card title="Calls per minute">
      <p className="rate">
        <strong>{count(series?.sums.at(-1) ?? 0)}</strong> this minute
        <span className="clock">{now && weekdayAndTime(now)}</span>
      </p>
      {series && <Plot bars={barsOf(series)} label="calls per minute" timeZone="UTC" />}
    </Card>
  );
}

/** The largest sums of counters, by the segment after a prefix. `labels` has the texts for these segments. */
function CounterBars({ prefix, labels }: { prefix: string; labels: Readonly<Record<string, string>> }): ReactNode {
  const { value: totals } = useSubscription<Totals<string>>((db, to, options) =>
    db.totals(prefix, { by: 1 }).subscribe(to, options),
  );
  const ranks = (totals?.top ?? []).map(({ key, value }) => {
    const name = key.replaceAll(/[{}]/g, '');
    return { name, label: new Map(Object.entries(labels)).get(name), value };
  });
  return <Ranking ranks={ranks} />;
}

function WaitingTimes(): ReactNode {
  const { value: waits } = useSubscription<readonly number[] | undefined>((db, listener) =>
    db.quantiles('queue/waits').subscribe(listener, WAIT_QUANTILES),
  );
  return (
    <table className="figures">
      <tbody>
        {WAIT_QUANTILES.map((share, at) => (
          <tr key={share}>
            <td>{100 * share} % waited at most</td>
            <td>
              <output data-figure={`wait-${100 * share}`} aria-live="off">
                {waits?.[at] === undefined ? '–' : `${count(Math.round(waits[at]))} s`}
              </output>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function BusiestAgents(): ReactNode {
  const { value: items } = useSubscription<readonly { readonly item: string; readonly count: number }[]>(
    (db, listener) => db.top('agents/busiest').subscribe(listener, BUSIEST_AGENTS),
  );
  return (
    <table className="figures" data-list="talkers">
      <tbody>
        {items?.map(({ item, count: seconds }) => (
          <tr key={item}>
            <td>{item}</td>
            <td>{count(Math.round(seconds / 60))} min</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** @param stamp an entry of the log, of the form `YYMMDD HH:MM:SS id` */
function CallRow({ stamp }: { readonly stamp: string }): ReactNode {
  const [, time = stamp, id = ''] = stamp.split(' ');
  return (
    <tr>
      <td>{time}</td>
      <td>{id === '' ? '' : `call ${id}`}</td>
    </tr>
  );
}
