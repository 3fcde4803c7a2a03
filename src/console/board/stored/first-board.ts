/** Proposes a board for a prefix or a collection, as a start for the editor. */
import type { Database, Figure } from '../../../client/index.js';
import { DURATION } from '../../../store/totals/fields/reading.js';
import { readAmount } from '../../../store/totals/fields/text-amounts.js';
import { readTime } from '../../../store/totals/fields/text-times.js';
import { BoardLayout, type Item } from '../board-layout.js';
import { MERGES } from '../folder.js';
import { chooseRange } from '../ranges.js';
import { CURRENCIES } from './figure-style.js';
import { IDLE_TYPES } from './key-tile.js';
import { formatDuration } from '../../../base/units.js';

const MAX_TILES = 12;
const SAMPLE = 200;
const MAX_GROUPS = 12;
const MAX_NUMBERS = 3;
/** Numbers that nobody adds. */
const IDENTIFIER = /id$|phone|caller|number|^(?:from|to|src|dst|no\.?)$/i;
const SECONDS = /sec(?:ond)?s?$|^(?:wait|talk|hold|duration)$/i;

export async function boardOfPrefix(db: Database, prefix: string): Promise<object> {
  const { items, windows } = await new BoardLayout(db, prefix).read();
  const span = formatDuration(chooseRange(windows).range.span);
  const tileOf = async ({ name, type }: Item): Promise<object> => {
    const label = name.slice(prefix.length) || name;
    if (type !== 'folder')
      return { label, key: name, ...(type === 'window' && { span }), ...(IDLE_TYPES.includes(type) && { type }) };
    const types = (await db.totals(name, { by: ['type'] }).value()).rows.map(({ key }) => key[0]);
    const total = { prefix: name, ...(types.includes('window') && { span }) };
    const all = types.length === 1 ? MERGES.get(types[0])?.[0] : undefined;
    return all === undefined ? { label, total, show: 'rows' } : { label, total: { ...total, values: { all } } };
  };
  return { title: prefix || 'All keys', tiles: await Promise.all(items.slice(0, MAX_TILES).map(tileOf)) };
}

export async function boardOfCollection(db: Database, collection: string): Promise<object> {
  const documents = db.collection(collection);
  const samples = new Map<string, unknown[]>();
  for (const { doc } of await documents.find({ limit: SAMPLE, scan: true }))
    for (const [field, value] of Object.entries(doc))
      if (value !== null && value !== '') samples.set(field, [...(samples.get(field) ?? []), value]);
  const fieldsWith = (fits: (value: string | number) => unknown): string[] =>
    [...samples]
      .filter(
        ([field, all]) =>
          !IDENTIFIER.test(field) &&
          all.every((one) => (typeof one === 'string' || typeof one === 'number') && fits(one)),
      )
      .map(([field]) => field);
  const times = fieldsWith((value) => readTime(value, {}));
  const numbers = fieldsWith((value) => readAmount(`${value}`, {})).filter((field) => !times.includes(field));
  const by = fieldsWith(() => true).find((field) => {
    const { size } = new Set(samples.get(field));
    return size > 1 && size <= MAX_GROUPS && ![...times, ...numbers].includes(field);
  });
  const period = { time: times[0], today: new Intl.DateTimeFormat().resolvedOptions().timeZone };
  // A file of last month's calls would give an empty board.
  const isCurrent =
    times.length > 0 &&
    (await documents
      .totals({}, period)
      .value()
      .then(
        ({ count }) => count > 0,
        () => false,
      ));
  const values: Record<string, Figure> = {};
  const tiles: object[] = [{ label: 'Count', total: 'all', value: 'count' }];
  for (const field of numbers.slice(0, MAX_NUMBERS)) {
    const unit = unitOf(field, samples.get(field)?.[0]);
    for (const [kind, word] of Object.entries(
      unit === DURATION ? { avg: 'Average', max: 'Longest' } : { sum: 'Total', avg: 'Average' },
    )) {
      values[`${kind} ${field}`] = { [kind]: field };
      tiles.push({ label: `${word} ${field}`, total: 'all', value: `${kind} ${field}`, unit });
    }
  }
  if (by !== undefined) tiles.push({ label: `By ${by}`, total: 'all', show: 'rows' });
  return { title: collection, totals: { all: { collection, ...(isCurrent && period), by, values } }, tiles };
}

function unitOf(field: string, sample: unknown): string | undefined {
  const unit = readAmount(String(sample), {})?.unit?.replace(/^\$$/, 'USD');
  if (unit === undefined) return SECONDS.test(field) ? DURATION : undefined;
  return unit === DURATION || CURRENCIES.includes(unit) ? unit : undefined;
}
