/** A range in the conditions of a total. Unlike that of a query, it compares amounts, durations and times by value. */
import { DAY_MS } from '../../../../base/calendar.js';
import type { Value } from '../../../../base/value.js';
import { type Filter, isMatch } from '../../collections/query.js';
import type { Range } from '../../collections/value-index.js';
import { NUMBER, STRING } from '../../collections/value-order.js';
import { rounded } from '../figures/amounts.js';
import { emptyTerm, type Term } from '../terms.js';
import type { TextForms } from '../totals-request.js';
import { Ambiguity, type Chosen, FieldReader } from './field-reader.js';
import { dateAt, outsideInUtc, possibleTimes } from './possible-times.js';
import { readAmount } from './text-amounts.js';
import { readTime, type Time } from './text-times.js';
import type { TimeGroups } from './time-groups.js';
import type { TotalFilter } from '../total-filter.js';

type Limit = number | string;
/** A limit or a value, as it is compared. */
type Point = number | Time;
type Kind = 'numbers' | 'amounts' | 'times';

/** Postal codes and the beginnings of telephone numbers are ordered as texts. */
const CODE = /^\+?\d+$/;
const ISO_DATE = /^\d{4}-\d\d-\d\d/;
const SHORT_CLOCK = /^\d+:\d\d$/;
const PADDED_CLOCK = /^\d\d:\d\d/;
const TIME_OF_DAY = /^(?:[01]\d|2[0-4]):\d\d(?::\d\d(?:\.\d+)?)?$/;
/** Unlike `01.02.10`, `1.2.10` is no date unless the option `dates` says so. */
const VERSION = /^(?:\d\.\d\d?|\d\d\.\d)\.\d\d$/;

export class ValueRange {
  readonly filter: TotalFilter;
  readonly #kind: Kind;
  readonly #reader: FieldReader;
  readonly #limits: readonly (Limit | undefined)[];
  readonly #times: () => TimeGroups;
  /** Limits such as `09:00` and `45:00` have the unit of a value that begins alike. */
  readonly #hasPaddedClocks: boolean;
  readonly #hasTimesOfDay: boolean;
  /** Texts in ISO 8601 need parsing only from the first of these dates to the second, and the third to the fourth. */
  readonly #margins: readonly [string, string, string, string] | undefined;
  /** The two limits, unless one cannot be read. An ambiguous limit is read like its field. */
  #points: { readonly forms: TextForms; readonly ends: readonly [Point, Point] | undefined } | undefined;

  /** Undefined for a condition that compares values as they are stored. */
  static of(filter: Filter, chosen: Chosen, times: () => TimeGroups): ValueRange | undefined {
    const { field, range } = filter;
    if (range === undefined || field.isList || range.prefix !== undefined) return undefined;
    const limits = [range.low, range.high].map((bound) => bound && completed(bound.value));
    const given = limits.filter((limit) => limit !== undefined);
    const kind = range.kind === NUMBER ? 'numbers' : kindOfTexts(given as string[], chosen);
    return kind && new ValueRange(filter, kind, limits, chosen, times);
  }

  private constructor(
    filter: Filter,
    kind: Kind,
    limits: (Limit | undefined)[],
    chosen: Chosen,
    times: () => TimeGroups,
  ) {
    const texts = limits.filter((limit) => typeof limit === 'string');
    const isShort = chosen.durations === undefined && texts.some((text) => SHORT_CLOCK.test(text));
    this.#kind = kind;
    this.#limits = limits;
    this.#times = times;
    this.#hasPaddedClocks = isShort && texts.every((text) => PADDED_CLOCK.test(text));
    this.#hasTimesOfDay = kind === 'amounts' && texts.every((text) => TIME_OF_DAY.test(text));
    // A limit such as `00:01:00` is more often a duration, so the field decides.
    const hasHours = this.#hasTimesOfDay && (isShort || texts.some((text) => text >= '01'));
    const durations = chosen.durations ?? (hasHours ? 'h:mm' : isShort ? 'm:ss' : undefined);
    this.#reader = new FieldReader('a condition', filter.field.name, { ...chosen, durations });
    let candidates: Range[] = [kind === 'numbers' ? (filter.range as Range) : { kind: NUMBER }, { kind: STRING }];
    const [from, to] = limits.map((limit, i) => {
      if (limit === undefined) return (i - 0.5) * Infinity;
      const time = this.#evidentTime(limit);
      return time && times().momentOf(time);
    });
    if (kind === 'times' && from !== undefined && to !== undefined) {
      candidates = possibleTimes(from, to);
      this.#margins = [dateAt(from - DAY_MS), dateAt(from + 2 * DAY_MS), dateAt(to - DAY_MS), dateAt(to + 2 * DAY_MS)];
    }
    const excludes = from === undefined || to === undefined ? undefined : outsideInUtc(from, to);
    this.filter = { ...filter, candidates, excludes };
  }

  /** Undefined if the value must be read first. */
  includesAsStored(value: Value | undefined): boolean | undefined {
    if (typeof value === 'number' && this.#kind === 'numbers') return isMatch(this.filter, value);
    if (value === '' || (typeof value !== 'string' && typeof value !== 'number')) return false;
    if (typeof value === 'string') {
      if (this.filter.excludes?.(value) === true) return false;
      const margins = this.#margins;
      if (margins !== undefined && ISO_DATE.test(value)) {
        if (value < margins[0] || value >= margins[3]) return false;
        if (value >= margins[1] && value < margins[2]) return true;
      }
      const isTimeOfDay = this.#hasTimesOfDay && TIME_OF_DAY.test(value);
      if (this.#hasPaddedClocks && !isTimeOfDay && PADDED_CLOCK.test(value)) return isMatch(this.filter, value);
    }
    return undefined;
  }

  /** Undefined for a value that cannot be read, which the term then notes. Errors: `Ambiguity`. */
  includes(value: Value | undefined, term: Term): boolean | undefined {
    try {
      const isText = typeof value === 'string' && this.#kind !== 'numbers';
      return (
        this.includesAsStored(value) ??
        (isText ? this.#includesText(value, term) : this.#includesByValue(value as Limit, term))
      );
    } catch (error) {
      if (error instanceof Ambiguity) error.fallback = this.#shownByLimits(error);
      throw error;
    }
  }

  #shownByLimits(ambiguity: Ambiguity): string | undefined {
    if (ambiguity.option === 'durations')
      return this.#hasTimesOfDay && !this.#limits.includes(undefined) ? 'h:mm' : undefined;
    return this.#limits.map((limit) => ambiguity.shownBy(limit)).find((choice) => choice !== undefined);
  }

  /** A text of another kind than the limits, such as the version `2.1.3` beside `2.0`, compares as it is stored. */
  #includesText(text: string, term: Term): boolean | undefined {
    const [{ notes }, value] = [term, completed(text) as string];
    const isIncluded = this.#includesByValue(value, term);
    const read = this.#kind === 'times' ? readTime : readAmount;
    if (isIncluded !== undefined || read(value, this.#reader.forms) !== undefined) return isIncluded;
    term.notes = notes;
    return isMatch(this.filter, text);
  }

  #includesByValue(value: Limit, term: Term): boolean | undefined {
    const ends = this.#ends();
    const isTime =
      this.#kind === 'times' || (this.#kind === 'numbers' && ends !== undefined && this.#reader.isTimeText(value));
    if (this.#kind === 'numbers' && !isTime) {
      const amount = this.#read(value, isTime, term);
      return amount === undefined ? undefined : isMatch(this.filter, amount as number);
    }
    if (ends === undefined) return this.#reader.note(term, 'unread', 'not written like the limits of its range');
    const point = this.#read(value, isTime, term);
    if (point === undefined) return undefined;
    const { low, high } = this.filter.range as Range;
    return this.#precedes(ends[0], point, low?.isIncluded) && this.#precedes(point, ends[1], high?.isIncluded);
  }

  #precedes(a: Point, b: Point, mayBeEqual = true): boolean {
    const [x, y] =
      typeof a === 'object' && typeof b === 'object'
        ? [this.#times().difference(a, b), 0]
        : [typeof a === 'object' ? a.ms : a, typeof b === 'object' ? b.ms : b];
    return mayBeEqual ? x <= y : x < y;
  }

  #read(value: Limit, isTime: boolean, term: Term): Point | undefined {
    if (isTime) return this.#reader.time(value, term, 'missing');
    const amount = this.#reader.amount(value, term);
    return amount === undefined ? undefined : rounded(amount);
  }

  #ends(): readonly [Point, Point] | undefined {
    const { forms } = this.#reader;
    if (this.#points?.forms === forms) return this.#points.ends;
    const [low, high] = this.#limits.map((limit, i) => this.#pointOf(limit ?? (i - 0.5) * Infinity));
    this.#points = { forms, ends: low === undefined || high === undefined ? undefined : [low, high] };
    return this.#points.ends;
  }

  #pointOf(limit: Limit): Point | undefined {
    if (limit === Infinity || limit === -Infinity) return limit;
    return this.#evidentTime(limit) ?? this.#read(limit, this.#kind !== 'amounts', emptyTerm());
  }

  /** One limit can show the order of the other, as in `01/12/2026` to `31/12/2026`. */
  #evidentTime(limit: Limit): Time | undefined {
    if (this.#kind === 'amounts') return undefined;
    const shown = this.#limits.map((one) => readTime(one ?? '', {})).find((one) => one?.choice && !one.isAssumed);
    const dates = this.#reader.forms.dates ?? (shown?.choice as TextForms['dates']);
    const reading = readTime(limit, { dates });
    if (reading === undefined) return undefined;
    // A total accepts a time zone only if something has asked for it.
    this.#times();
    return reading.isAssumed === true && dates === undefined ? undefined : reading.value;
  }
}

function kindOfTexts(limits: readonly string[], forms: TextForms): Kind | undefined {
  if (limits.every((limit) => CODE.test(limit))) return undefined;
  if (forms.dates === undefined && limits.some((limit) => VERSION.test(limit))) return undefined;
  if (limits.every((limit) => readTime(limit, forms))) return 'times';
  return limits.every((limit) => readAmount(limit, forms)) ? 'amounts' : undefined;
}

/** The names of months and hours, as groups have them, stand for their beginnings. */
function completed(limit: Limit): Limit {
  if (typeof limit === 'number') return limit;
  return limit.replace(/^\d{4}-\d\d$/, '$&-01').replace(/^\d{4}-\d\d-\d\d[T ]\d\d$/, '$&:00');
}
