/** Reads times: numbers since 1970, ISO 8601, RFC 2822, and the dates of spreadsheets and logs. */
import { DAY_MS, daysSince1970 } from '../../../../base/calendar.js';
import type { TextForms } from '../totals-request.js';
import { MAX_TEXT_LENGTH, type Reading } from './reading.js';

export interface Time {
  /** Since 1970. A local time counts as if it were UTC. */
  readonly ms: number;
  readonly isLocal: boolean;
  /** How far the written clock is ahead of UTC. */
  readonly offsetMs?: number;
}

/**
 * The numbers that are seconds, milliseconds or microseconds from 1973 to 2286, with their units per second. The gap
 * at 2e11 may hold dates such as 202603291430.
 */
export const EPOCH_RANGES: readonly (readonly [from: number, to: number, perSecond: number])[] = [
  [1e8, 1e10, 1],
  [1e11, 2e11, 1000],
  [2.1e11, 1e13, 1000],
  [1e14, 1e16, 1e6],
];

const COMPACT = /^((?:19|20)\d\d)(\d\d)(\d\d)(?:[T _-]?(\d\d)(\d\d)(\d\d(?:\.\d+)?)?(Z|[+-]\d{4})?)?$/;
const CLOCK =
  /(?:T|,? (?:at )?|(?<=\d{4}):)(\d\d?):([0-5]\d)(?::([0-6]\d(?:[.,]\d+)?))? ?(?:([ap])\.?m\.?)? ?(Z|UTC?|GMT|[ECMP][SD]T|CES?T)? ?(?:([+-])(\d\d?):?(\d\d)?)?(?: ?\(.*\)|\[.*\]| UTC)?( \d{4})?$/i;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? /i;
const YEAR_FIRST = /^(\d{4})(?:-(\d\d)-(\d\d)|[/.年] ?(\d\d?)[/.月] ?(\d\d?)[.日]?)$/;
const NUMERIC = /^(\d\d?)([-/.]) ?(\d\d?)\2 ?(\d{4}|\d\d)$/;
const NAMED =
  /^(?:(\d\d?)(?:st|nd|rd|th|\.)?[- /]?([a-z]{3,9})\.?,?[- /]?|([a-z]{3,9})\.?[- ](\d\d?)(?:st|nd|rd|th)?,?[- ])(\d{4}|\d\d)$/i;
const MONTHS = 'january february march april may june july august september october november december'.split(' ');
/** Hours ahead of UTC. The American names are those of RFC 2822. */
const ZONES: Readonly<Record<string, number>> = {
  EST: -5,
  EDT: -4,
  CST: -6,
  CDT: -5,
  MST: -7,
  MDT: -6,
  PST: -8,
  PDT: -7,
  CET: 1,
  CEST: 2,
};
/** The serial number of 1 January 1970 in spreadsheets. */
const SERIAL_1970 = 25_569;

/** Undefined if the value is no time. */
export function readTime(value: string | number, forms: TextForms): Reading<Time> | undefined {
  const n = Number(value);
  for (const range of EPOCH_RANGES)
    if (n >= range[0] && n < range[1])
      return { value: { ms: range[2] === 1 ? 1000 * n : n / (range[2] / 1000), isLocal: false } };
  if (forms.dates === 'serial' && n > 60 && n < 1e6)
    return { value: { ms: 1000 * Math.round((n - SERIAL_1970) * 86_400), isLocal: true } };
  const reading = `${value}`.length > MAX_TEXT_LENGTH ? undefined : readText(`${value}`, forms);
  return reading ?? (n >= 2e11 && n < 2.1e11 ? { value: { ms: n, isLocal: false } } : undefined);
}

function readText(written: string, forms: TextForms): Reading<Time> | undefined {
  const text = expanded(written.replaceAll(/\s+/g, ' ').trim().replace(WEEKDAY, ''), forms);
  const clock = CLOCK.exec(text);
  const [, hour = '0', minute = '0', second = '0', half, zone, sign, hours = '0', minutes = '0', year = ''] =
    clock ?? [];
  const date = readDate(text.slice(0, clock?.index) + year, forms);
  if (date === undefined || Number(hour) > (half === undefined ? 24 : 12)) return undefined;
  if (date.value === undefined) return { ...date, value: undefined };
  const hourOfDay = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const offset =
    sign === undefined
      ? 60 * (ZONES[zone?.toUpperCase() ?? ''] ?? 0)
      : Number(`${sign}1`) * (60 * Number(hours) + Number(minutes));
  // A leap second stays in its minute.
  const ms =
    (60 * hourOfDay + Number(minute) - offset) * 60_000 + Math.min(59_999, 1000 * Number(second.replace(',', '.')));
  const isLocal = zone === undefined && sign === undefined;
  return { ...date, value: { ms: date.value * DAY_MS + ms, isLocal, offsetMs: offset * 60_000 } };
}

/** Inserts the separators into `20260329143000`, and with a chosen order into `260329`. */
function expanded(text: string, { dates }: TextForms): string {
  const [, year, month, day, hour = '0', minute = '00', second = '00', zone = ''] = COMPACT.exec(text) ?? [];
  if (year !== undefined) return `${year}-${month}-${day}T${hour}:${minute}:${second}${zone}`;
  return dates === undefined ? text : text.replace(/^(\d\d)(\d\d)(\d\d)$/, '$1-$2-$3');
}

/** The value is in days since 1970. */
function readDate(text: string, { dates }: TextForms): Reading<number> | undefined {
  const [, a, separator, b, c = ''] = NUMERIC.exec(text) ?? [];
  if (a === undefined) {
    const value = evidentDate(text);
    return value === undefined ? undefined : { value };
  }
  const mayBeYearFirst = a.length === 2 && c.length === 2 && (separator === '-' || dates === 'ymd');
  const byOrder: Readonly<Record<string, number | undefined>> = {
    dmy: dateOf(c, Number(b), Number(a)),
    mdy: dateOf(c, Number(a), Number(b)),
    ymd: mayBeYearFirst ? dateOf(a, Number(b), Number(c)) : undefined,
  };
  const orders = Object.keys(byOrder).filter((order) => byOrder[order] !== undefined);
  const [first] = orders;
  if (first === undefined) return undefined;
  if (orders.length === 1) return { value: byOrder[first], option: 'dates', choice: first };
  if (orders.every((order) => byOrder[order] === byOrder[first])) return { value: byOrder[first] };
  // Countries that write points put the day first.
  const choice = dates ?? (separator === '.' ? 'dmy' : undefined);
  if (choice !== undefined && !orders.includes(choice)) return undefined;
  return { value: choice && byOrder[choice], option: 'dates', choice, isAssumed: true };
}

function evidentDate(text: string): number | undefined {
  const iso = YEAR_FIRST.exec(text);
  if (iso !== null) return dateOf(iso[1] as string, Number(iso[2] ?? iso[4]), Number(iso[3] ?? iso[5]));
  const named = NAMED.exec(text);
  if (named === null) return undefined;
  const name = ((named[2] ?? named[3]) as string).toLowerCase();
  return dateOf(
    named[5] as string,
    1 + MONTHS.findIndex((month) => month.startsWith(name)),
    Number(named[1] ?? named[4]),
  );
}

/** Undefined if there is no such day. Years of two digits lie from 1969 to 2068, as in POSIX. */
function dateOf(digits: string, month: number, day: number): number | undefined {
  const year = Number(digits) + (digits.length > 2 ? 0 : Number(digits) < 69 ? 2000 : 1900);
  if (month < 1 || month > 12 || day < 1) return undefined;
  const date = daysSince1970(year, month, day);
  return date < daysSince1970(year + Math.floor(month / 12), (month % 12) + 1, 1) ? date : undefined;
}
