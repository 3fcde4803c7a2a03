/** How a board shows each type of key, and a folder. */
import type { ReactNode } from 'react';
import { isPlainObject } from '../../base/argument.js';
import type { Member } from '../../client/index.js';
import { fieldOf } from '../collections/document-forms.js';
import { readLine } from '../data/key-values.js';
import { brief, count, dateAndTime } from '../format.js';
import { useClient, useLive } from '../ui/hooks.js';
import { Grid, Problem } from '../ui/widgets.js';
import type { Item } from './board-layout.js';
import { type Subscribe, useSubscription } from './subscription.js';
import { momentIn } from './stored/field-roles.js';
import { type Rank, Ranking } from './tiles.js';
import { Folder } from './folder.js';
import { type RangeChoice, WindowPlot } from './window-plot.js';

const ROWS = 10;
const COLUMNS = 6;
const SHARES = [0.5, 0.9, 0.99];

/** Undefined unless the key is a single figure. */
export function figureOf({ name, type, scale = 0 }: Item): Subscribe<number | string> | undefined {
  const figures: Readonly<Record<string, Subscribe<number | string>>> = {
    counter: (db, to, options) => db.counter(name, scale === 0 ? {} : { scale }).subscribe(to, options),
    gauge: (db, to, options) => db.gauge(name).subscribe(to, options),
    bounded: (db, to, options) => db.bounded(name).subscribe(to, options),
    peak: (db, to, options) => db.peak(name).subscribe((n) => to(n ?? '–'), options),
    unique: (db, to, options) => db.unique(name).subscribe(to, options),
    set: (db, to, options) => db.set(name).subscribeSize(to, options),
    flag: (db, to, options) => db.flag(name).subscribe((isOn) => to(isOn ? 'on' : 'off'), options),
    register: (db, to, options) => db.register(name).subscribe((value) => to(numberOrText(brief(value))), options),
  };
  return figures[type];
}

function numberOrText(text: string): number | string {
  return String(Number(text)) === text && Number.isFinite(Number(text)) ? Number(text) : text;
}

export function CardContent({ item, choice }: { readonly item: Item; readonly choice: RangeChoice }): ReactNode {
  const { name, type } = item;
  switch (type) {
    case 'folder':
      return <Folder prefix={name} choice={choice} />;
    case 'window':
      return <WindowPlot item={item} choice={choice} />;
    case 'presence':
      return <Members name={name} />;
    case 'log':
      return <Entries subscribe={(db, to, options) => db.log(name).subscribe(to, ROWS, options)} />;
    case 'stream':
      return (
        <Entries
          subscribe={(db, to, options) =>
            db
              .stream(name)
              .subscribe(
                (all) => to(all.map(({ id, value }) => ({ at: Number.parseInt(id, 10), value }))),
                ROWS,
                options,
              )
          }
        />
      );
    case 'sorted':
      return (
        <Ranks
          subscribe={(db, to, options) =>
            db
              .sorted(name)
              .subscribe((all) => to(all.map(({ member, score }) => ({ name: member, value: score }))), ROWS, options)
          }
        />
      );
    case 'top':
      return (
        <Ranks
          subscribe={(db, to, options) =>
            db.top(name).subscribe((all) => to(all.map((one) => ({ name: one.item, value: one.count }))), ROWS, options)
          }
        />
      );
    case 'quantiles':
      return (
        <Ranks
          subscribe={(db, to, options) =>
            db.quantiles(name).subscribe((all) => to((all ?? []).map(percentile)), SHARES, options)
          }
        />
      );
    default:
      return <Summary name={name} />;
  }
}

function percentile(value: number, i: number): Rank {
  return { name: `p${100 * (SHARES[i] as number)}`, value: Number(value.toPrecision(3)) };
}

function Ranks({ subscribe }: { readonly subscribe: Subscribe<readonly Rank[]> }): ReactNode {
  const { value = [], error } = useSubscription(subscribe);
  return error === undefined ? <Ranking ranks={value} /> : <Problem error={error} />;
}

function Entries({
  subscribe,
}: {
  readonly subscribe: Subscribe<readonly { at: number; value: unknown }[]>;
}): ReactNode {
  const { value: entries = [], error } = useSubscription(subscribe);
  const rows = entries.toReversed().map(({ at, value }) => [timeText(at), value] as const);
  return error === undefined ? <Table title="time" rows={rows} /> : <Problem error={error} />;
}

function timeText(at: number): string {
  return dateAndTime(at).replace(dateAndTime(Date.now()).slice(0, 'YYYY-MM-DD '.length), '');
}

function cellText(column: string, value: unknown): string {
  const at = momentIn(column, value);
  return at === undefined ? brief(value) : timeText(at);
}

function Members({ name }: { readonly name: string }): ReactNode {
  const { value: all } = useSubscription<number>((db, to, options) => db.presence(name).subscribeCount(to, options));
  const { value: members = [], error } = useSubscription<Member[]>((db, to, options) =>
    db.presence(name).subscribe(to, { ...options, limit: ROWS }),
  );
  return (
    <>
      <p className="headline">
        <strong data-figure={name}>{all === undefined ? '–' : count(all)}</strong> present
      </p>
      <Problem error={error} />
      <Table title="member" rows={members.map(({ member, meta }) => [member, meta])} />
    </>
  );
}

/** The fields of objects become columns. */
function Table({
  title,
  rows,
}: {
  readonly title: string;
  readonly rows: readonly (readonly [string, unknown])[];
}): ReactNode {
  const records = rows.map(([head, value]) => ({ head, fields: isPlainObject(value) ? value : { value } }));
  const columns = [...new Set(records.flatMap(({ fields }) => Object.keys(fields)))].slice(0, COLUMNS);
  return (
    <Grid titles={[title, ...columns]}>
      {records.map(({ head, fields }, i) => (
        <tr key={i}>
          <td>{brief(head)}</td>
          {columns.map((column) => (
            <td key={column}>{cellText(column, fieldOf(fields, column))}</td>
          ))}
        </tr>
      ))}
    </Grid>
  );
}

/** Maps, lists and docs can be large, and a subscription would deliver them whole. */
function Summary({ name }: { readonly name: string }): ReactNode {
  const { db } = useClient();
  return <p>{useLive(() => readLine(db, name), [name]).value?.[1]}</p>;
}
