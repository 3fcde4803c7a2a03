/** A window as a live plot, with its sum in a named period. */
import { type ReactNode, useState } from 'react';
import type { Series } from '../../store/data-types/handles/window.js';
import { count } from '../format.js';
import { Problem } from '../ui/widgets.js';
import type { Item } from './board-layout.js';
import { barsOf, Plot } from './plot.js';
import { chooseRange, misfitOf, type Range } from './ranges.js';
import { useSubscription } from './subscription.js';

/** The period of a board. Each of its windows has a menu that changes it for all. */
export interface RangeChoice {
  readonly range: Range;
  readonly ranges: readonly Range[];
  readonly choose: (name: string) => void;
}

export function RangeMenu({ name, choice }: { readonly name: string; readonly choice: RangeChoice }): ReactNode {
  return (
    <select
      aria-label={`range of ${name}`}
      value={choice.range.name}
      onChange={({ target }) => choice.choose(target.value)}
    >
      {choice.ranges.map((one, i) => (
        <option key={i}>{one.name}</option>
      ))}
    </select>
  );
}

export function SingleWindow(item: Item): ReactNode {
  const [wanted, choose] = useState<string>();
  return <WindowPlot item={item} choice={{ ...chooseRange([item], wanted), choose }} />;
}

export function WindowPlot({ item, choice }: { readonly item: Item; readonly choice: RangeChoice }): ReactNode {
  const [{ name, scale = 0 }, { range }] = [item, choice];
  const { value: series, error } = useSubscription<Series>(
    (db, listener, options) =>
      db.window(name, scale === 0 ? {} : { scale }).subscribe(listener, range.span, range.step, options),
    `${scale} ${range.name}`,
  );
  const misfit = misfitOf(item, range);
  const sum = misfit === undefined ? series?.sums.reduce((a, b) => a + b, 0).toFixed(scale) : undefined;
  return (
    <>
      <p className="headline">
        <strong data-figure={name}>{sum === undefined ? '–' : count(Number(sum))}</strong> in
        <RangeMenu name={name} choice={choice} />
      </p>
      {misfit === undefined ? <Problem error={error} /> : <p className="note">{misfit}</p>}
      {series && misfit === undefined && <Plot bars={barsOf(series)} label={`${name}: ${range.name}`} />}
    </>
  );
}
