/** Decimal numbers as multiples of 10^-17, the precision of Redis. Their sums are exact, and so the same in any order. */

const DECIMALS = 17;
export const FIXED_ONE: bigint = 10n ** BigInt(DECIMALS);
/** Room for every double. */
export const MAX_DECIMAL_CHARACTERS: number = 400;
const DECIMAL = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,3}))?$/i;

/** Rounds to 17 decimals. Undefined if the text is no decimal number. */
export function parseFixed(text: string): bigint | undefined {
  const match = text.length <= MAX_DECIMAL_CHARACTERS ? DECIMAL.exec(text) : null;
  if (match === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = match;
  const digits = BigInt(whole + fraction);
  const shift = DECIMALS + Number(exponent) - fraction.length;
  const factor = 10n ** BigInt(Math.abs(shift));
  const magnitude = shift >= 0 ? digits * factor : (digits + factor / 2n) / factor;
  return sign === '-' ? -magnitude : magnitude;
}

/** Without an exponent or trailing zeros. */
export function formatFixed(n: bigint): string {
  if (n < 0n) return `-${formatFixed(-n)}`;
  const fraction = `${n % FIXED_ONE}`.padStart(DECIMALS, '0').replace(/0+$/, '');
  return fraction === '' ? `${n / FIXED_ONE}` : `${n / FIXED_ONE}.${fraction}`;
}
