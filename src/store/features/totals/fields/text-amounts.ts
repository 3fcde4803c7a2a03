/** Reads amounts as people and spreadsheets write them: `$1,250.00`, `1.250,00 €`, `(4.50)`, and durations in seconds. */
import { parseDurationText } from '../../../../base/units.js';
import { type Amount, amountOf, toFixedPoint } from '../figures/amounts.js';
import type { TextForms } from '../totals-request.js';
import { DURATION, MAX_TEXT_LENGTH, type Reading } from './reading.js';

const PARTS = /^(\D*?)((?:\d|(?<!\p{L})[.,]\d)(?:[\d.,'’ ]*\d)?)(?:[.,]--?)?(\D*)$/u;
/** The last group has three digits. In India, the others have two. */
const POINT = /^(?:\d*|[1-9]\d{0,2}(?:[,'’ ]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.\d+)?$/;
const COMMA = /^(?:\d*|[1-9]\d{0,2}(?:[.'’ ]\d{3})+)(?:,\d+)?$/;
/** Without a currency, these are IP addresses and telephone numbers. */
const NO_AMOUNT = /^\d+(?:\.\d+){3}$|^\+?\d+(?: \d+){3,}$|^\+\d+ /;
const SYMBOL = /^(?:[A-Z]{0,3}\p{Sc}|\$[A-Z]{2,3}|kr|zł|Kč|Ft|S?Fr|Rs|Rp|RM|R|lei|TL|руб|грн|円|元|원)$/u;
const CODES: ReadonlySet<string> = new Set(Intl.supportedValuesOf('currency'));
const CODE_OF_SYMBOL: ReadonlyMap<string, string> = new Map(
  Object.entries({
    '€': 'EUR',
    '£': 'GBP',
    '₹': 'INR',
    US$: 'USD',
    $US: 'USD',
    CA$: 'CAD',
    A$: 'AUD',
    R$: 'BRL',
    zł: 'PLN',
  }),
);
/** After these symbols, a comma separates thousands. */
const ENGLISH = /^(?:(?:US|CA|A)?\$|[£¥￥₹₩₪])$/;
const CLOCK = /^(-?)(?:(\d+)(?: ?d(?:ays?)?,? |\.(?=\d+:\d+:)))?(\d+):([0-5]\d)(?::([0-5]\d))?(?:[.,](\d+))?$/;
const DECIMALS_OF_SECONDS = /(?<=\d)\.\d{7,}(?= ?s[a-z]*$)/i;
const ISO_DURATION = /^P(?=.)(\d+D)?(?:T((?:[\d.]+[HMS])+))?$/;

/** The code of a currency, or its symbol if several have that; undefined for other texts. */
export function currencyOf(text: string): string | undefined {
  const code = text.replace(/\p{Sc}/u, '').toUpperCase();
  if (CODES.has(code)) return code;
  return SYMBOL.test(text) ? (CODE_OF_SYMBOL.get(text) ?? text) : undefined;
}

/** Undefined if the text is no amount. */
export function readAmount(written: string, forms: TextForms): Reading<Amount> | undefined {
  const reading = written.length > MAX_TEXT_LENGTH ? undefined : readShort(written, forms);
  // Exponents and very long decimals are left.
  const value = reading === undefined ? amountOf(written) : undefined;
  return value === undefined ? reading : { value };
}

function readShort(written: string, forms: TextForms): Reading<Amount> | undefined {
  const text = written
    .replaceAll(/[\uFF01-\uFF5E]/g, (fullWidth) => fullWidth.normalize('NFKC'))
    .replaceAll(/\p{Cf}/gu, '')
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[−–]/g, '-')
    .trim()
    // The accounting format of spreadsheets shows zero as a dash.
    .replace(/^(\p{Sc}) ?-$|^- ?(\p{Sc})$/u, '0$1$2');
  return readMoney(text, forms) ?? readDuration(text, forms);
}

function readMoney(text: string, { decimal }: TextForms): Reading<Amount> | undefined {
  const [, before = '', digits, after = ''] = PARTS.exec(text) ?? [];
  if (digits === undefined || NO_AMOUNT.test(text)) return undefined;
  const signs = `${before}0${after}`.replaceAll(/[^-+()0]/g, '');
  const symbol = (before + after).replaceAll(/[-+() ]|(?<=\p{L})\./gu, '');
  const unit = currencyOf(symbol);
  if (!['0', '+0', '-0', '0-', '(0)'].includes(signs) || (symbol !== '' && unit === undefined)) return undefined;
  const [isPoint, isComma] = [POINT.test(digits), COMMA.test(digits)];
  if (!isPoint && !isComma) return undefined;
  const valueWith = (mark: string): Amount | undefined =>
    amountOf(
      (/[-(]/.test(signs) ? '-' : '') +
        digits.replaceAll(mark === 'point' ? /[^\d.]/g : /[^\d,]/g, '').replace(',', '.'),
    );
  if (!/[.,]/.test(digits)) return { value: valueWith('point'), unit };
  const isAssumed = isPoint && isComma;
  const isUsual = digits.includes(',') ? ENGLISH.test(symbol) && before.includes(symbol) : symbol === '';
  const choice = isAssumed ? (decimal ?? (isUsual ? 'point' : undefined)) : isPoint ? 'point' : 'comma';
  return { value: choice && valueWith(choice), unit, option: 'decimal', choice, isAssumed };
}

function readDuration(text: string, { durations }: TextForms): Reading<Amount> | undefined {
  const [, sign, days = '0', first, second, third, fraction] = CLOCK.exec(text) ?? [];
  if (first === undefined) {
    // 5M and 5m may be millions or metres.
    if ((durations === undefined ? /^[\d.]+ ?[MWm]$/ : /^[\d.]+ ?[MW]$/).test(text)) return undefined;
    // Seconds can have more decimals than a setting.
    const [decimals] = DECIMALS_OF_SECONDS.exec(text) ?? [];
    const ms = parseDurationText(text.replace(DECIMALS_OF_SECONDS, '').replace(ISO_DURATION, '$1$2'));
    if (ms === undefined) return undefined;
    const seconds = Number(`${ms}e-3`);
    return {
      value: decimals === undefined ? seconds : toFixedPoint(seconds) + toFixedPoint(Number(decimals)),
      unit: DURATION,
    };
  }
  const valueOf = (seconds: number): Amount | undefined =>
    amountOf(`${sign}${86_400 * Number(days) + seconds}.${fraction ?? 0}`);
  const pair = 60 * Number(first) + Number(second);
  if (third === undefined && fraction === undefined)
    return {
      value: durations && valueOf(durations === 'h:mm' ? 60 * pair : pair),
      unit: DURATION,
      option: 'durations',
      choice: durations,
      isAssumed: true,
    };
  const value = valueOf(third === undefined ? pair : 60 * pair + Number(third));
  // A field with seconds omits the hours of its short values.
  return { value, unit: DURATION, ...(durations === undefined && { option: 'durations', choice: 'm:ss' }) };
}
