/** The parts of an index that can hold the times of a period, in any of their forms. */
import { DAY_MS, minuteName } from '../../../../base/calendar.js';
import type { Range } from '../../collections/value-index.js';
import { NUMBER, STRING } from '../../collections/value-order.js';
import { EPOCH_RANGES } from './text-times.js';

/** Dates in ISO 8601 are skipped in this many years around the period. */
const SKIPPED_YEARS = 10;
/** The years 1000 to 9999, whose dates are ordered as texts. */
const [FIRST_MS, LAST_MS] = [-30_610_224_000_000, 253_402_300_799_999];

const HOUR_MS = 3_600_000;
/** No time zone is further from UTC. */
export const MAX_OFFSET_MS: number = 14 * HOUR_MS;
const UTC_TEXT = /^\d{4}-\d\d-\d\dT(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?Z$/;
/** Hours of one digit sort between these. */
const PADDED_HOURS = [
  ['T00', 'T0:'],
  ['T10', 'T1:'],
  ['T20', 'T24'],
] as const;

/** Returns a test, without parsing, whether a value is a text in UTC that surely lies outside the period. */
export function outsideInUtc(from: number, to: number): (value: unknown) => boolean {
  const [first, end] = [secondAt(from), secondAt(to + 1000)];
  return (value) => typeof value === 'string' && (value < first || value >= end) && UTC_TEXT.test(value);
}

function secondAt(at: number): string {
  if (at < FIRST_MS || at > LAST_MS) return dateAt(at);
  const minute = Math.floor(at / 60_000) * 60_000;
  return `${minuteName(minute)}:${String(Math.floor((at - minute) / 1000)).padStart(2, '0')}`;
}

/** The date in ISO 8601, or a text before or after all dates. */
export function dateAt(at: number): string {
  return at < FIRST_MS ? '0' : at > LAST_MS ? '9999-13' : minuteName(Math.floor(at / DAY_MS) * DAY_MS).slice(0, 10);
}

/** All numbers and texts but those that are surely times outside it. Unreadable ones must be counted as skipped. */
export function possibleTimes(from: number, horizon: number): Range[] {
  if (from > horizon) return possibleTimes(from, from);
  const numbers = EPOCH_RANGES.map(([low, high, perSecond]) =>
    without(low, high, (from / 1000 - 1) * perSecond, (horizon / 1000 + 1) * perSecond),
  );
  // A text can have any offset.
  const [earliest, latest] = [from - MAX_OFFSET_MS, horizon + MAX_OFFSET_MS];
  const [first, last] = [dateAt(earliest), dateAt(latest + DAY_MS)];
  // Only the hours after a T are in order: those after a space can have AM and PM.
  const hours = [earliest, latest]
    .filter((at) => at >= FIRST_MS && at <= LAST_MS)
    .map(dateAt)
    .flatMap((day) =>
      PADDED_HOURS.flatMap(([low, high]) =>
        without(day + low, day + high, secondAt(earliest).slice(0, 13), secondAt(latest + HOUR_MS).slice(0, 13)),
      ),
    );
  const texts = Array.from({ length: 2 * SKIPPED_YEARS }, (_, i) => {
    const year =
      Math.min(9000, Math.max(1900, Number.parseInt(Number.isFinite(from) ? first : last, 10))) - SKIPPED_YEARS + i;
    return without(`${year}-01`, `${year}-13`, first, last);
  });
  const gaps = [...texts.flat(), ...hours].sort(([a], [b]) => (a < b ? -1 : 1));
  return [...complement(NUMBER, numbers.flat()), ...complement(STRING, gaps)];
}

/** The parts of [low, high) that lie outside [from, to). */
function without<T extends number | string>(low: T, high: T, from: T, to: T): [T, T][] {
  const parts: [T, T][] = [
    [low, from < high ? from : high],
    [to > low ? to : low, high],
  ];
  return parts.filter(([a, b]) => a < b);
}

/** @param gaps ascending and disjoint */
function complement(kind: Range['kind'], gaps: readonly (readonly [number | string, number | string])[]): Range[] {
  return Array.from({ length: gaps.length + 1 }, (_, i) => {
    const [before, after] = [gaps[i - 1], gaps[i]];
    return {
      kind,
      low: before && { value: before[1], isIncluded: true },
      high: after && { value: after[0], isIncluded: false },
    };
  });
}
