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

/** The most decimal places that `Intl` formats. */
const MAX_DIGITS = 20;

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

/** Redis clients store numbers as texts. */
const DECIMAL = /^\s*[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?\s*$/i;

/** Converts a time to its age in seconds, and the text of a number to that number, if the style asks for it. */
export function shownValue(value: Shown, { unit, warn, alert }: Style, now: number | undefined): Shown {
  if (value === null || value === undefined || value === '–' || value === '—') return value;
  if (unit !== 'since')
    return (unit ?? warn ?? alert) !== undefined && DECIMAL.test(`${value}`) ? Number(value) : value;
  const time = readTime(value, {})?.value;
  if (time === undefined || time.isLocal) return `${value} ${time === undefined ? 'is no time' : 'has no time zone'}`;
  if (now === undefined) return undefined;
  const age = Math.floor((now - time.ms) / 1000);
  return age < -MAX_SKEW_SECONDS ? `in ${clockText(-age)}` : Math.max(0, age);
}

/** A number gets so many digits that it lies on the same side of each threshold as its exact value. */
export function figureText(value: Shown, style: Style): string {
  if (value === null || value === undefined) return '–';
  if (typeof value === 'string') return value;
  const exact = inUnit(value, style);
  const limits = [style.warn, style.alert].flatMap((threshold) => Object.values(threshold ?? {}) as number[]);
  return numberText(exact, style, (rounded) =>
    limits.every((limit) => Math.sign(rounded - limit) === Math.sign(exact - limit)),
  );
}

/** In the unit of the thresholds, and without the error that arithmetic leaves in the last digits. */
function inUnit(value: number, { unit }: Style): number {
  const n = unit === 'percent' ? 100 * value : value;
  return Number.isInteger(n) ? n : Number(n.toPrecision(15));
}

/** @param isFaithful whether a rounded number may stand for the exact one */
function numberText(exact: number, { unit }: Style, isFaithful: (rounded: number) => boolean): string {
  const days = Math.floor(exact / 86_400);
  if (unit === 'since' && days >= 2 && isFaithful(86_400 * days)) return `${days} days`;
  let digits = usualDigits(exact, unit);
  while (digits < MAX_DIGITS && !isFaithful(Number(exact.toFixed(digits)))) digits++;
  const rounded = Number(exact.toFixed(digits));
  if (unit === 'seconds' || unit === 'since') return `${rounded < 0 ? '-' : ''}${clockText(Math.abs(rounded), digits)}`;
  const currency = unit !== undefined && unit !== 'percent' && ({ style: 'currency', currency: unit } as const);
  return (
    rounded.toLocaleString('en-US', { ...currency, maximumFractionDigits: digits }) + (unit === 'percent' ? ' %' : '')
  );
}

/** The decimal places that a figure has unless it is close to a threshold. */
function usualDigits(n: number, unit: string | undefined): number {
  const forSignificant = (digits: number): number =>
    n === 0 ? 0 : Math.min(MAX_DIGITS, Math.max(0, digits - 1 - Math.floor(Math.log10(Math.abs(n)))));
  if (unit === undefined) return Math.abs(n) < 1 ? forSignificant(3) : 2;
  if (unit === 'percent') return 1;
  if (unit === 'seconds' || unit === 'since') return forSignificant(2);
  return (
    new Intl.NumberFormat('en-US', { style: 'currency', currency: unit }).resolvedOptions().maximumFractionDigits ?? 2
  );
}

/** `4.5 s`, `2:23 min` or `1:02:23 h`. @param digits the decimal places of the seconds */
function clockText(seconds: number, digits = 0): string {
  if (seconds < 60) return `${seconds} s`;
  const [mm, ss] = [Math.floor(seconds / 60) % 60, Number((seconds % 60).toFixed(digits))].map(
    (n) => `${n < 10 ? '0' : ''}${n}`,
  );
  return seconds < 3600 ? `${Number(mm)}:${ss} min` : `${Math.floor(seconds / 3600)}:${mm}:${ss} h`;
}

/** Undefined without a value or thresholds. @param isWhole whether the value is complete and current */
export function verdictOn(value: Shown, style: Style, isWhole: boolean): Verdict | undefined {
  const { warn, alert } = style;
  if (value === null || value === undefined || value === '–' || value === '—' || (warn ?? alert) === undefined)
    return undefined;
  if (typeof value === 'string') return { mood: 'unknown', sign: '?', text: 'no number to compare' };
  const limitText = (limit: number): string => numberText(limit, style, (rounded) => rounded === limit);
  for (const [{ above = Infinity, below = -Infinity } = {}, mood, sign] of [
    [alert, 'bad', '✕'],
    [warn, 'warn', '!'],
  ] as const) {
    if (inUnit(value, style) > above) return { mood, sign, text: `above ${limitText(above)}` };
    if (inUnit(value, style) < below) return { mood, sign, text: `below ${limitText(below)}` };
  }
  if (!isWhole) return { mood: 'unknown', sign: '?', text: 'may be incomplete' };
  return { mood: 'good', sign: '✓', text: 'on target' };
}
