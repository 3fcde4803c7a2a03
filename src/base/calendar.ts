/**
 * Computes the days of a time zone, which can have 23 or 25 hours. The platform's `Intl` provides the local time of a
 * given moment; the start of a day is found from that.
 *
 * Example: in Berlin, 29 March 2026 begins at 23:00 UTC on the previous day, and has 23 hours.
 *
 * A day begins with the first moment of its date: at midnight or, if the clocks are set forward at midnight, right
 * after it.
 * Cost: none for the last requested day, some tens of microseconds for another one, a millisecond for the first day of
 * a zone.
 */
import { wrongArgument } from './argument.js';
import { checkElement } from './element.js';

/** A period in milliseconds since 1970; `to` is exclusive. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

const HOUR_MS = 3_600_000;
export const DAY_MS: number = 24 * HOUR_MS;
/**
 * Size limit of the cache ZONES. Zone names are case-insensitive, so callers could otherwise fill the memory with
 * different spellings of one name.
 */
const MAX_ZONES = 1000;

/** The clock of one time zone. */
class Zone {
  readonly #format: Intl.DateTimeFormat;
  /** The last result of `day`, cached. */
  #last: Span = { from: 0, to: 0 };

  constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en-US', {
      timeZone: name,
      calendar: 'gregory',
      numberingSystem: 'latn',
      hourCycle: 'h23',
      year: 'numeric',
      month: 'numeric',
      day: 'numeric',
      hour: 'numeric',
      minute: 'numeric',
      second: 'numeric',
    });
  }

  /** The day that contains a moment. */
  day(at: number): Span {
    if (at >= this.#last.from && at < this.#last.to) return this.#last;
    const date = dateOf(this.#localTime(at));
    this.#last = { from: this.#startOf(date), to: this.#startOf(date + 1) };
    return this.#last;
  }

  /**
   * The date and time that the zone's clocks show at `at`, converted to milliseconds since 1970 as if they were UTC.
   */
  #localTime(at: number): number {
    const parts: Record<string, number> = {};
    for (const { type, value } of this.#format.formatToParts(at)) parts[type] = Number(value);
    const { year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0 } = parts;
    return daysSince1970(year, month, day) * DAY_MS + hour * HOUR_MS + minute * 60_000 + second * 1000;
  }

  offsetAt(at: number): number {
    return this.#localTime(at) - Math.floor(at / 1000) * 1000;
  }

  /** The first moment of a date, given in days since 1970. */
  #startOf(date: number): number {
    const midnight = date * DAY_MS;
    // The offsets from UTC on the day before and the day after. If they are equal, the offset at midnight is the same;
    // otherwise the clocks change in between.
    const offsetBefore = this.#localTime(midnight - DAY_MS) - (midnight - DAY_MS);
    const offsetAfter = this.#localTime(midnight + DAY_MS) - (midnight + DAY_MS);
    if (offsetBefore === offsetAfter) return midnight - offsetBefore;
    // The clocks change, so use a binary search. `low` is always before the date, and `high` never is.
    let low = midnight - Math.max(offsetBefore, offsetAfter) - HOUR_MS;
    let high = midnight - Math.min(offsetBefore, offsetAfter) + HOUR_MS;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (dateOf(this.#localTime(middle)) < date) low = middle;
      else high = middle;
    }
    return high;
  }
}

/** The date of a local time, in days since 1970. */
function dateOf(localTime: number): number {
  return Math.floor(localTime / DAY_MS);
}

/** The days since 1970 of a date in the Gregorian calendar. @param month 1 to 12 */
export function daysSince1970(year: number, month: number, day: number): number {
  // Years are counted from March, so that a leap day is the last day of a year.
  const y = month > 2 ? year : year - 1;
  const m = (month + 9) % 12;
  const leaps = Math.floor(y / 4) - Math.floor(y / 100) + Math.floor(y / 400);
  // From March on, every five months have 153 days.
  const daysBeforeMonth = Math.floor((153 * m + 2) / 5);
  // Subtract 719,469, the value of this sum for 1 January 1970.
  return 365 * y + leaps + daysBeforeMonth + day - 719_469;
}

const ZONES = new Map<string, Zone>();

/** Returns a zone from the cache, or creates it. Errors: BAD_ARGUMENT for an unknown name. */
function zoneNamed(name: string): Zone {
  const existing = ZONES.get(name);
  if (existing !== undefined) return existing;
  checkElement(name, 'timeZone');
  let zone: Zone;
  try {
    zone = new Zone(name);
  } catch {
    throw wrongArgument('timeZone must be a name such as "Europe/Berlin"', name);
  }
  if (ZONES.size >= MAX_ZONES) ZONES.clear();
  ZONES.set(name, zone);
  return zone;
}

/**
 * The day that contains a moment in a time zone, and the `count − 1` days before it, oldest first. Errors:
 * BAD_ARGUMENT.
 * @param timeZone name in the IANA database, such as "Europe/Berlin"
 */
export function days(timeZone: string, at: number, count: number): Span[] {
  const zone = zoneNamed(timeZone);
  const newestFirst = [zone.day(at)];
  while (newestFirst.length < count) newestFirst.push(zone.day((newestFirst.at(-1) as Span).from - 1));
  return newestFirst.reverse();
}

/** By how many milliseconds the clocks of a zone are ahead of UTC at a moment. Errors: BAD_ARGUMENT. */
export function offsetAt(timeZone: string, at: number): number {
  return zoneNamed(timeZone).offsetAt(at);
}

/** A moment in UTC, as in `2026-03-29T14:30`. */
export function minuteName(at: number): string {
  const date = dateOf(at);
  let year = 1971 + Math.floor(date / 365.2425);
  while (daysSince1970(year, 1, 1) > date) year--;
  let month = 12;
  while (daysSince1970(year, month, 1) > date) month--;
  const minutes = Math.floor((at - date * DAY_MS) / 60_000);
  const parts = [month, date - daysSince1970(year, month, 1) + 1, Math.floor(minutes / 60), minutes % 60];
  const [mm, dd, hh, min] = parts.map((n) => `${n}`.padStart(2, '0'));
  return `${`${year}`.padStart(4, '0')}-${mm}-${dd}T${hh}:${min}`;
}
