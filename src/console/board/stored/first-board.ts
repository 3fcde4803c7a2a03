/** Proposes a board for a prefix or a collection, as a start for the editor. */
import type { Collection, Database, Figure } from '../../../client/index.js';
import { DURATION } from '../../../store/features/totals/fields/reading.js';
import { DAY_MS } from '../../../base/calendar.js';
import { BoardLayout, type Item } from '../board-layout.js';
import { MERGES } from '../folder.js';
import { chooseRange } from '../ranges.js';
import { rolesIn } from './field-roles.js';
import { startOfGroup } from './time-axis.js';
import { IDLE_TYPES } from './key-tile.js';
import { formatDuration } from '../../../base/units.js';

const MAX_TILES = 12;
const SAMPLE = 200;
const MAX_SHARES = 3;
const MAX_AMOUNTS = 2;

export async function boardOfPrefix(db: Database, prefix: string): Promise<object> {
  const { items, windows } = await new BoardLayout(db, prefix).read();
  const span = formatDuration(chooseRange(windows).range.span);
  const tileOf = async ({ name, type }: Item): Promise<object> => {
    const label = name.slice(prefix.length) || name;
    if (type !== 'folder')
      return { label, key: name, ...(type === 'window' && { span }), ...(IDLE_TYPES.includes(type) && { type }) };
    const types = (await db.totals(name, { by: ['type'] }).value()).rows.map(({ key }) => key[0]);
    const total = { prefix: name, ...(types.length === 1 && types[0] === 'window' && { span }) };
    const all = types.length === 1 ? MERGES.get(types[0])?.[0] : undefined;
    return all === undefined ? { label, total, show: 'rows' } : { label, total: { ...total, values: { all } } };
  };
  return { title: prefix || 'All keys', tiles: await Promise.all(items.slice(0, MAX_TILES).map(tileOf)) };
}

export async function boardOfCollection(db: Database, collection: string): Promise<object> {
  const documents = db.collection(collection);
  const sample = await documents.find({ limit: SAMPLE, scan: true });
  const { time, durations, money, outcome, group: by } = rolesIn(sample.map(({ doc }) => doc));
  const values: Record<string, Figure> = {};
  const tiles: object[] = [{ label: 'Count', total: 'all', value: 'count' }];
  const add = (label: string, value: string, figure: Figure, unit: string | undefined): void => {
    values[value] = figure;
    tiles.push({ label: label.replaceAll('_', ' '), total: 'all', value, unit });
  };
  if (outcome !== undefined)
    for (const { key } of (await documents.totals({}, { by: outcome, top: MAX_SHARES }).value()).top) {
      const label = typeof key === 'string' && key.length > 3 ? key : `${outcome}: ${key ?? 'none'}`;
      add(label, `share ${key}`, { share: { [outcome]: key } }, 'percent');
    }
  for (const [i, field] of durations.slice(0, MAX_AMOUNTS).entries()) {
    add(`Average ${field}`, `avg ${field}`, { avg: field }, DURATION);
    if (i === 0) add(`Longest ${field}`, `max ${field}`, { max: field }, DURATION);
  }
  for (const { field, unit } of money.slice(0, MAX_AMOUNTS))
    add(`Total ${field}`, `sum ${field}`, { sum: field }, unit);
  const { period, plot } = time === undefined ? {} : await timesOf(documents, time);
  if (plot !== undefined)
    tiles.push({ label: `Count by ${time}`, total: { collection, ...period, ...plot }, show: 'series' });
  if (by !== undefined) tiles.push({ label: `By ${by}`, total: 'all', show: 'rows' });
  return { title: collection, totals: { all: { collection, ...period, by, values } }, tiles };
}

async function timesOf(documents: Collection, time: string): Promise<{ period?: object; plot?: object }> {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  const period = { time, today: timeZone };
  try {
    // A file of last month's calls would give an empty board.
    if ((await documents.totals({}, period).value()).count > 0) return { period, plot: { by: [`${time}:30m`] } };
    const { rows } = await documents.totals({}, { by: [`${time}:day`], timeZone }).value();
    const starts = rows.flatMap(({ key: [name] }) => (typeof name === 'string' ? [startOfGroup(name)] : []));
    const days = (Math.max(...starts) - Math.min(...starts)) / DAY_MS;
    return {
      plot: { by: [`${time}:${days < 1 ? '15m' : days < 7 ? 'hour' : days < 400 ? 'day' : 'month'}`], timeZone },
    };
  } catch {
    // The plot shows the error, which names the option that ambiguous dates need.
    return { plot: { by: [`${time}:day`], timeZone } };
  }
}
