/** The period of a total, which moves with the clock: `span` or `today`, shifted by `ago`, and divided by `step`. */
import { wrongArgument } from '../../../base/argument.js';
import { DAY_MS, days, type Span } from '../../../base/calendar.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_TOTAL_STEPS } from '../../../base/limits.js';
import { type Duration, parseDuration } from '../../../base/units.js';
import type { TotalsOptions } from './totals-request.js';

const MAX_AGO_MS = 36_525 * DAY_MS;

export class Period {
  /** Undefined for a span. */
  readonly timeZone: string | undefined;
  /** A day counts as 24 hours. */
  readonly length: number;
  readonly ago: number;
  readonly step: number | undefined;
  #day: { readonly today: Span; readonly shifted: Span } | undefined;

  /** Undefined if the options name none. Errors: BAD_ARGUMENT. */
  static of(options: TotalsOptions, now: number): Period | undefined {
    const { span, today, ago, step } = options;
    if (span !== undefined || today !== undefined) return new Period(options, now);
    if (ago === undefined && step === undefined) return undefined;
    throw new MerganserError('BAD_ARGUMENT', `${ago === undefined ? 'step' : 'ago'} needs a period; add span or today`);
  }

  private constructor({ span, today, ago = 0, step }: TotalsOptions, now: number) {
    if (span !== undefined && today !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'span and today exclude each other; omit one');
    if (today !== undefined && typeof today !== 'string')
      throw wrongArgument('today must be a time zone such as "Europe/Berlin"', today);
    this.timeZone = today;
    this.length = span === undefined ? DAY_MS : checkLength('span', span);
    this.ago = msOf(ago) === 0 ? 0 : checkLength('ago', ago);
    this.step = step === undefined ? undefined : checkLength('step', step);
    if (this.ago > MAX_AGO_MS) throw wrongArgument('ago must be at most 100 years', ago);
    if (today !== undefined && this.ago % DAY_MS !== 0)
      throw wrongArgument('with today, ago must be whole days, like 7d', ago);
    if (this.step !== undefined && (this.length % this.step !== 0 || this.length / this.step > MAX_TOTAL_STEPS))
      throw wrongArgument(`step must divide the period into at most ${MAX_TOTAL_STEPS} equal parts`, step);
    // Refuses an unknown time zone.
    this.at(now);
  }

  at(now: number): Span {
    const { timeZone, length, ago } = this;
    if (timeZone === undefined) {
      // Each move reads all windows again, so a longer span moves less often.
      const step = this.step ?? (length >= 3_600_000 ? 60_000 : length >= 600_000 ? 10_000 : 1000);
      const to = Math.floor((now - ago) / step) * step + step;
      return { from: to - length, to };
    }
    if (this.#day === undefined || now < this.#day.today.from || now >= this.#day.today.to) {
      const today = days(timeZone, now, 1)[0] as Span;
      // From noon, a change of the clocks cannot lead to another date.
      this.#day = { today, shifted: days(timeZone, today.from + DAY_MS / 2 - ago, 1)[0] as Span };
    }
    return this.#day.shifted;
  }
}

function msOf(time: Duration): number | undefined {
  return typeof time === 'string' ? parseDuration(time) : time;
}

function checkLength(option: string, time: Duration): number {
  const ms = msOf(time);
  if (ms !== undefined && Number.isSafeInteger(ms) && ms >= 1000) return ms;
  throw wrongArgument(`${option} must be a second or more, in milliseconds or as a time like 15m`, time);
}
