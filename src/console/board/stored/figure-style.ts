/** The unit and the thresholds of a figure on a stored board. */
import { isPlainObject, wrongArgument } from '../../../base/argument.js';
import { checkKnown } from '../../../base/known-options.js';
import { readTime } from '../../../store/features/totals/fields/text-times.js';

/** In the unit that is shown: 80 for 80 %. */
interface Threshold {
  readonly above?: number;
  readonly below?: number;
}

export interface Style {
  /** `seconds`, `since` for the age of a time, `percent` for a share from 0 to 1, or the code of a currency. */
  readonly unit?: string | undefined;
  readonly warn?: Threshold | undefined;
  readonly alert?: Threshold | undefined;
}

export interface Verdict {
  readonly mood: 'good' | 'warn' | 'bad' | 'unknown';
  /** Tells the mood without colour. */
  readonly sign: string;
  readonly text: string;
}

/** A writer's clock may be this far ahead. A later time is shown as such, because its zone may be wrong. */
const MAX_SKEW_SECONDS = 60;

export const CURRENCIES: readonly string[] = Intl.supportedValuesOf('currency');

export function checkStyle({ unit, warn, alert }: Readonly<Record<string, unknown>>): Style {
  if (unit !== undefined && !['seconds', 'since', 'percent', ...CURRENCIES].includes(unit as string))
    throw wrongArgument('unit must be seconds, since, percent, or a currency such as EUR', unit);
  for (const threshold of [warn, alert].filter((one) => one !== undefined)) {
    const limits = isPlainObject(threshold)
      ? Object.values(checkKnown(threshold, { above: true, below: true }, 'limit'))
      : [];
    if (limits.length === 0 || !limits.every(Number.isFinite))
      throw wrongArgument('warn and alert must be like { "above": 20 }', threshold);
  }
  return { unit, warn, alert } as Style;
}

/** A text is shown as it is. */
export type Shown = number | string | null | undefined;

/** Converts a time to its age in seconds, if the unit asks for that. */
export function shownValue(value: Shown, { unit }: Style, now: number | undefined): Shown {
  if (unit !== 'since' || value === null || value === undefined || value === '–') return value;
  const time = readTime(value, {})?.value;
  if (time === undefined || time.isLocal) return `${value} ${time === undefined ? 'is no time' : 'has no time zone'}`;
  if (now === undefined) return undefined;
  const age = Math.floor((now - time.ms) / 1000);
  return age < -MAX_SKEW_SECONDS ? `in ${clockText(-age)}` : Math.max(0, age);
}

export function figureText(value: Shown, { unit }: Style): string {
  if (value === null || value === undefined) return '–';
  if (typeof value === 'string') return value;
  if (unit === 'since' && value >= 2 * 86_400) return `${Math.floor(value / 86_400)} days`;
  if (unit === 'percent') return `${(100 * value).toLocaleString('en-US', { maximumFractionDigits: 1 })} %`;
  if (unit === 'seconds' || unit === 'since') return value < 0 ? `-${clockText(-value)}` : clockText(value);
  if (unit !== undefined) return value.toLocaleString('en-US', { style: 'currency', currency: unit });
  return value.toLocaleString(
    'en-US',
    Math.abs(value) < 1 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 2 },
  );
}

/** `4.5 s`, `2:23 min` or `1:02:23 h`. */
function clockText(exact: number): string {
  const seconds = Math.round(exact);
  if (seconds < 60) return `${Number(exact.toPrecision(2))} s`;
  const [mm, ss] = [Math.floor(seconds / 60) % 60, seconds % 60].map((n) => `${n}`.padStart(2, '0'));
  return seconds < 3600 ? `${Number(mm)}:${ss} min` : `${Math.floor(seconds / 3600)}:${mm}:${ss} h`;
}

/** Undefined without a value or thresholds. @param isWhole whether the value has the latest writes of all regions */
export function verdictOn(value: Shown, style: Style, isWhole: boolean): Verdict | undefined {
  const { unit, warn, alert } = style;
  if (typeof value !== 'number' || (warn ?? alert) === undefined) return undefined;
  const divisor = unit === 'percent' ? 100 : 1;
  for (const [{ above = Infinity, below = -Infinity } = {}, mood, sign] of [
    [alert, 'bad', '✕'],
    [warn, 'warn', '!'],
  ] as const) {
    if (value > above / divisor) return { mood, sign, text: `above ${figureText(above / divisor, style)}` };
    if (value < below / divisor) return { mood, sign, text: `below ${figureText(below / divisor, style)}` };
  }
  if (!isWhole) return { mood: 'unknown', sign: '?', text: 'may be incomplete' };
  return { mood: 'good', sign: '✓', text: 'on target' };
}
