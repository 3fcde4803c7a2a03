/** The unit and the thresholds of a figure on a stored board. */
import { isPlainObject, wrongArgument } from '../../../base/argument.js';
import { checkKnown } from '../../../base/known-options.js';

/** In the unit that is shown: 80 for 80 %. */
interface Threshold {
  readonly above?: number;
  readonly below?: number;
}

export interface Style {
  /** `seconds`, `percent` for a share from 0 to 1, or the code of a currency. */
  readonly unit?: string | undefined;
  readonly warn?: Threshold | undefined;
  readonly alert?: Threshold | undefined;
}

export interface Verdict {
  readonly mood: 'good' | 'warn' | 'bad';
  /** Tells the mood without colour. */
  readonly sign: string;
  readonly text: string;
}

export const CURRENCIES: readonly string[] = Intl.supportedValuesOf('currency');

export function checkStyle({ unit, warn, alert }: Readonly<Record<string, unknown>>): Style {
  if (unit !== undefined && !['seconds', 'percent', ...CURRENCIES].includes(unit as string))
    throw wrongArgument('unit must be seconds, percent, or a currency such as EUR', unit);
  for (const threshold of [warn, alert].filter((one) => one !== undefined)) {
    const limits = isPlainObject(threshold)
      ? Object.values(checkKnown(threshold, { above: true, below: true }, 'limit'))
      : [];
    if (limits.length === 0 || !limits.every(Number.isFinite))
      throw wrongArgument('warn and alert must be like { "above": 20 }', threshold);
  }
  return { unit, warn, alert } as Style;
}

export function figureText(value: number | null | undefined, { unit }: Style): string {
  if (value === null || value === undefined) return '–';
  if (unit === 'percent') return `${(100 * value).toLocaleString('en-US', { maximumFractionDigits: 1 })} %`;
  if (unit === 'seconds') return value < 0 ? `-${clockText(-value)}` : clockText(value);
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

/** Undefined without a value or thresholds. */
export function verdictOn(value: number | null | undefined, style: Style): Verdict | undefined {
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
  return { mood: 'good', sign: '✓', text: 'on target' };
}
