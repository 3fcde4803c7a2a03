/** Checks the JSON document of a stored board. Anyone may have written it, so a mistake stays within its tile. */
import { checkString, describeValue, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { checkKnown } from '../../../base/known-options.js';
import { reasonOf } from '../../format.js';
import { checkStyle, type Style } from './figure-style.js';
import { timeUnitOf } from './time-axis.js';
import { DAY_MS } from '../../../base/calendar.js';
import { parseDuration } from '../../../base/units.js';

/** The console lists the boards under this prefix. */
export const BOARDS = 'boards/';
const MAX_TILES = 64;
const COMMON = { label: true, unit: true, warn: true, alert: true };

/** The `collection` with its conditions in `where`, or the `prefix`; and the options of the total. */
export type TotalSpec = Readonly<Record<string, unknown>>;

export interface TotalTile extends Style {
  readonly label: string;
  readonly total: TotalSpec;
  /** The name of a figure, `count` or `sum`. */
  readonly value: string;
  readonly show: 'figure' | 'rows' | 'series';
  /** For a plot: how long before it the period of its line lies, in milliseconds. */
  readonly compare?: number | undefined;
}

export interface KeyTile extends Style {
  readonly label: string;
  readonly key: string;
  /** The type of a key that does not exist while it is idle. */
  readonly type: string | undefined;
  /** The period of a window. */
  readonly today: string | undefined;
  readonly span: string | undefined;
}

export type BoardTile = TotalTile | KeyTile | { readonly label: string; readonly mistake: string };

export interface Board {
  readonly title: string | undefined;
  readonly tiles: readonly BoardTile[];
}

/** @param stored an object, or its JSON as Redis clients write it */
export function readBoard(stored: unknown): Board {
  try {
    const document: unknown = typeof stored === 'string' ? JSON.parse(stored) : stored;
    if (!isPlainObject(document)) throw wrongArgument('a board is an object like { "tiles": [] }', document);
    const { title, tiles, totals = {} } = checkKnown(document, { title: true, totals: true, tiles: true }, 'field');
    if (!Array.isArray(tiles) || tiles.length > MAX_TILES)
      throw wrongArgument(`tiles must be a list of up to ${MAX_TILES}`, tiles);
    if (!isPlainObject(totals)) throw wrongArgument('totals must be an object', totals);
    return { title: optionalText('title', title), tiles: tiles.map((tile, i) => readTile(tile, i, totals)) };
  } catch (error) {
    return { title: undefined, tiles: [{ label: 'This is no board', mistake: reasonOf(error) }] };
  }
}

function readTile(tile: unknown, index: number, totals: TotalSpec): BoardTile {
  const fields = isPlainObject(tile) ? tile : {};
  const label =
    [fields['label'], fields['key'], fields['value']].find((text) => typeof text === 'string') ?? `Tile ${index + 1}`;
  try {
    if ('key' in fields === 'total' in fields) throw new Error('a tile needs either "key" or "total"');
    if ('total' in fields) return { label, ...readTotalTile(fields, totals), ...checkStyle(fields) };
    checkKnown(fields, { ...COMMON, key: true, type: true, today: true, span: true }, 'field');
    const [type, today, span] = ['type', 'today', 'span'].map((name) => optionalText(name, fields[name]));
    return { label, key: checkString('key', fields['key']), type, today, span, ...checkStyle(fields) };
  } catch (error) {
    return { label, mistake: reasonOf(error) };
  }
}

function readTotalTile(fields: TotalSpec, totals: TotalSpec): Pick<TotalTile, 'total' | 'value' | 'show' | 'compare'> {
  const {
    total: given,
    value: wanted,
    show = 'figure',
  } = checkKnown(fields, { ...COMMON, total: true, value: true, show: true, compare: true }, 'field');
  if (typeof given === 'string') checkKnown({ [given]: true }, totals, 'total');
  const total = typeof given === 'string' ? totals[given] : given;
  if (!isPlainObject(total) || 'collection' in total === 'prefix' in total)
    throw new Error('a total needs either "collection" or "prefix"');
  if (show !== 'figure' && show !== 'rows' && show !== 'series')
    throw wrongArgument('show must be figure, rows or series', show);
  if (show === 'series' && !('step' in total) && timeUnitOf(total['by']) === undefined)
    throw new Error('a series needs a total with "step", or with one time in "by", such as "start:hour"');
  const { values, by } = total;
  const isTable = values !== undefined || Array.isArray(by);
  if (show === 'rows' && by === undefined && (isTable || 'collection' in total))
    throw new Error('rows need a total with "by"');
  const names = [...(isTable && !('sum' in total) ? [] : ['sum']), ...Object.keys(values ?? {}), 'count'];
  const value = optionalText('value', wanted) ?? names[0] ?? 'count';
  if (!names.includes(value))
    throw new Error(`the total has no value ${describeValue(value)}, but ${names.join(', ')}`);
  if (show === 'series' && fields['unit'] === 'since') throw new Error('a series cannot show ages; omit its unit');
  if (show !== 'series' && 'compare' in fields) throw new Error('"compare" needs "show": "series"');
  return { total, value, show, compare: show === 'series' ? comparisonOf(fields['compare'], total) : undefined };
}

/** Windows may not keep a week, so only tables compare by default. */
function comparisonOf(given: unknown, { by }: TotalSpec): number | undefined {
  const unit = timeUnitOf(by);
  if (given === false || (given === undefined && (unit === undefined || unit === 'month'))) return undefined;
  if (unit === 'month') throw new Error('months differ in length; omit "compare", or plot by day');
  const ms = parseDuration(checkString('compare', given ?? '7d')) ?? 0;
  if (ms === 0 || ms % DAY_MS !== 0) throw wrongArgument('compare must be whole days, like 7d, or false', given);
  return ms;
}

/** The types whose tiles show one number. */
const NUMBER_TYPES: readonly string[] = [
  'counter',
  'gauge',
  'bounded',
  'peak',
  'unique',
  'set',
  'register',
  'presence',
  'window',
];

/**
 * Why a part of a tile cannot apply to what the tile shows; undefined if all do.
 * @param type of the tile's key, if it is known
 */
export function misfitOf(tile: TotalTile | KeyTile, type?: string): string | undefined {
  const hasThreshold = (tile.warn ?? tile.alert) !== undefined;
  if ('total' in tile) {
    const isRanking = tile.total['values'] === undefined && !Array.isArray(tile.total['by']);
    if (hasThreshold && tile.show === 'series') return 'a chart has no thresholds; give them to a tile with one figure';
    if (hasThreshold && tile.show === 'rows' && isRanking && tile.value !== 'sum')
      return 'these rows have only the value "sum" for a threshold; give "by" as a list to get a count too';
    return undefined;
  }
  if (type === undefined) return undefined;
  if ([tile.today, tile.span].filter((period) => period !== undefined).length !== (type === 'window' ? 1 : 0))
    return 'a window needs either "today" or "span", and other keys take neither';
  if ((hasThreshold || tile.unit !== undefined) && !NUMBER_TYPES.includes(type))
    return `a unit or a threshold needs a single number, but "${tile.key}" is a ${type}`;
  return undefined;
}

function optionalText(name: string, value: unknown): string | undefined {
  return value === undefined ? undefined : checkString(name, value);
}
