/** Converts times to and from a time zone, and names their groups: `2026-03`, `2026-03-29` or `2026-03-29T14:30`. */
import { DAY_MS, minuteName, offsetAt } from '../../../../base/calendar.js';
import type { Time } from './text-times.js';

/** For each unit, a length within which its name is constant, and the characters of the name. */
export const TIME_UNITS: ReadonlyMap<string, readonly [ms: number, characters: number]> = new Map([
  ['15m', [900_000, 16]],
  ['30m', [1_800_000, 16]],
  ['hour', [3_600_000, 13]],
  ['day', [DAY_MS, 10]],
  ['month', [DAY_MS, 7]],
]);
/** Today's time zones change their offsets at multiples of this. */
const QUARTER_MS = 900_000;
const MAX_CACHED = 4096;

export class TimeGroups {
  /** Cached, because `Intl` takes longer than reading a document. */
  readonly #offsetAt: (at: number) => number;
  readonly #hasZone: boolean;
  readonly #nameAt = cached(minuteName);

  /** Errors: BAD_ARGUMENT. */
  constructor(timeZone: string | undefined) {
    this.#hasZone = timeZone !== undefined;
    this.#offsetAt = cached((at) => offsetAt(timeZone ?? 'UTC', at));
    // Refuses an unknown time zone.
    this.#offsetAt(0);
  }

  nameOf({ ms, isLocal }: Time, unit: string): string {
    const [length, characters] = TIME_UNITS.get(unit) as readonly [number, number];
    return this.#nameAt(Math.floor((isLocal ? ms : ms + this.#offset(ms)) / length) * length).slice(0, characters);
  }

  /** Milliseconds since 1970. A local time that occurs twice is its first occurrence. */
  momentOf({ ms, isLocal }: Time): number {
    if (!isLocal) return ms;
    const [before, after] = [this.#offset(ms - DAY_MS), this.#offset(ms + DAY_MS)];
    const isAfterChange = before !== after && this.#offset(ms - before) === after && this.#offset(ms - after) === after;
    return ms - (isAfterChange ? after : before);
  }

  /** How much later `a` is than `b`. Without a zone, a local time has the other's offset, as when texts are compared. */
  difference(a: Time, b: Time): number {
    if (this.#hasZone) return this.momentOf(a) - this.momentOf(b);
    return a.isLocal || b.isLocal ? a.ms + (a.offsetMs ?? 0) - (b.ms + (b.offsetMs ?? 0)) : a.ms - b.ms;
  }

  #offset(at: number): number {
    const midnight = Math.floor(at / DAY_MS) * DAY_MS;
    const offset = this.#offsetAt(midnight);
    return offset === this.#offsetAt(midnight + DAY_MS)
      ? offset
      : this.#offsetAt(Math.floor(at / QUARTER_MS) * QUARTER_MS);
  }
}

function cached<T>(compute: (at: number) => T): (at: number) => T {
  const known = new Map<number, T>();
  return (at) => {
    // A small integer is a faster key.
    const quarter = (at / QUARTER_MS) | 0;
    let result = known.get(quarter);
    if (result === undefined) {
      if (known.size === MAX_CACHED) known.clear();
      known.set(quarter, (result = compute(at)));
    }
    return result;
  };
}
