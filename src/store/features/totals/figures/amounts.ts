/** Exact decimal amounts and their sums. Usual ones stay numbers, which need no allocation. */
import { FIXED_ONE, formatFixed, parseFixed } from '../../../../base/fixed-point.js';

/** A number counts as the decimal that it prints as. A bigint is in fixed point (base/fixed-point.ts). */
export type Amount = number | bigint;

const MICRO = FIXED_ONE / 1_000_000n;
/** A double keeps every decimal with this many digits. */
const EXACT_DIGITS = 15;
const MAX_UNITS = 1e15;

/** A number, or a plain decimal in a text, as Redis clients write it. */
export function amountOf(value: unknown): Amount | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? value : undefined;
  if (typeof value !== 'string' || !Number.isFinite(Number(value))) return undefined;
  const fixed = parseFixed(value);
  return fixed !== undefined && value.length <= EXACT_DIGITS ? Number(value) + 0 : fixed;
}

export function scaledAmount(units: number | bigint, places: number): Amount {
  if (typeof units === 'number' && Math.abs(units) < MAX_UNITS) return units / 10 ** places;
  return BigInt(units) * (FIXED_ONE / BigInt(10 ** places));
}

/** NaN unless the number is a whole number of millionths with at most 15 digits. */
function microsOf(n: number): number {
  const micros = Math.round(n * 1e6);
  return Math.abs(micros) < MAX_UNITS && micros / 1e6 === n ? micros : Number.NaN;
}

export function toFixedPoint(amount: Amount): bigint {
  if (typeof amount === 'bigint') return amount;
  const micros = microsOf(amount);
  return Number.isNaN(micros) ? (parseFixed(String(amount)) as bigint) : BigInt(micros) * MICRO;
}

/** The nearest finite number. */
export function rounded(amount: Amount): number {
  if (typeof amount === 'number') return amount;
  return Math.max(-Number.MAX_VALUE, Math.min(Number.MAX_VALUE, Number(formatFixed(amount))));
}

export class AmountSum {
  #micros = 0;
  #rest = 0n;

  add(amount: Amount, sign: number): void {
    const micros = this.#micros + sign * (typeof amount === 'number' ? microsOf(amount) : Number.NaN);
    if (Math.abs(micros) < MAX_UNITS) this.#micros = micros;
    else this.#rest += BigInt(sign) * toFixedPoint(amount);
  }

  addText(text: string, sign = 1): void {
    const fixed = parseFixed(text) as bigint;
    this.#rest += sign < 0 ? -fixed : fixed;
  }

  get value(): number {
    return this.#rest === 0n ? this.#micros / 1e6 : rounded(this.#fixed);
  }

  get text(): string {
    return formatFixed(this.#fixed);
  }

  get #fixed(): bigint {
    return BigInt(this.#micros) * MICRO + this.#rest;
  }
}
