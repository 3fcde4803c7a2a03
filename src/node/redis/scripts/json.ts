/**
 * JSON for scripts, with the results of the library `cjson`. As in plain-values.ts, each character of a string is one
 * byte.
 */
import { RedisError } from '../redis-error.js';
import type { CopyBudget } from './copy-budget.js';
import { ScriptTimeout } from './lua.js';
import { MAX_DEPTH, type Plain } from './plain-values.js';

/** What a script can change through the functions of `cjson`. */
export interface JsonSettings {
  /** The most tables within each other. */
  encodeDepth: number;
  decodeDepth: number;
  /** Numbers are written with this many significant digits. */
  digits: number;
  /** What becomes of a number that JSON lacks, such as infinity. */
  invalidNumbers: 'error' | 'text' | 'null';
}

/** Lua shows numbers with 14 digits. */
export const JSON_DEFAULTS: Readonly<JsonSettings> = {
  encodeDepth: MAX_DEPTH,
  decodeDepth: MAX_DEPTH,
  digits: 14,
  invalidNumbers: 'error',
};

/** Marks a text that is written without quotes. No string of Lua has this character. */
const UNQUOTED = '\u0100';
const UNQUOTED_TEXTS = /"\u0100([a-z-]+)"/g;
/** A table with gaps becomes an array if it has at most one gap per item, plus this many. The gaps become `null`. */
const MAX_GAPS = 10;
/** An escape sequence. For `\uXXXX`, captures the code, and the low half if a surrogate pair follows. */
const ESCAPES = /\\(?:u(?<code>[\da-f]{4})(?:\\u(?<low>d[c-f][\da-f]{2}))?|.)/gis;

/** The length of `\uXXXX`, as which most control characters are written. */
const ESCAPE_BYTES = 6;
const COSTLY_ESCAPE = /[^\t\n\r -.0-~\x80-\xff]/;

/**
 * V8 hashes a longer text by its length alone, and compares it with all other names of that length. So each such name
 * counts as a megabyte, which limits their number.
 */
const MAX_HASHED_CHARACTERS = 16_383;
const LONG_NAME_BYTES = 1 << 20;

/** Errors: ERR; `ScriptTimeout`. */
export function decodeJson(text: string, budget: CopyBudget, { decodeDepth }: JsonSettings = JSON_DEFAULTS): Plain {
  countValues(text, budget, decodeDepth);
  const revive = (_key: string, value: unknown): unknown => {
    budget.countStep();
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject ? new Map(Object.entries(value)) : value;
  };
  const unescape = (escape: string, code?: string, low?: string): string => {
    budget.countStep();
    return inUtf8(escape, code, low);
  };
  try {
    return JSON.parse(text.replaceAll(ESCAPES, unescape), revive) as Plain;
  } catch (error) {
    if (error instanceof ScriptTimeout) throw error;
    throw new RedisError('Expected value but found invalid token');
  }
}

/** Counts the values, escape sequences and levels of a text in advance, because parsing cannot be interrupted. */
function countValues(text: string, budget: CopyBudget, maxDepth: number): void {
  let depth = 0;
  let isInString = false;
  let valueStart = 0;
  for (let i = 0; i < text.length; i++) {
    const sign = text[i];
    if (i % MAX_HASHED_CHARACTERS === 0) budget.countStep(i);
    if (sign === '"') isInString = !isInString;
    else if (sign === '\\') {
      budget.countValue();
      i++;
    } else if (isInString) continue;
    else if (sign === ':' && i - valueStart > MAX_HASHED_CHARACTERS) budget.countValue(LONG_NAME_BYTES);
    else if (sign === ']' || sign === '}') depth--;
    else if (sign === ',' || sign === '[' || sign === '{') {
      if (sign !== ',' && ++depth > maxDepth) throw new RedisError('too many nested tables');
      budget.countValue();
      valueStart = i;
    }
  }
}

/** Replaces an escaped character beyond ASCII by its bytes in UTF-8. Other escapes are left to `JSON.parse`. */
function inUtf8(escape: string, code?: string, low = ''): string {
  if (code === undefined || Number.parseInt(code, 16) < 0x80) return escape;
  const units = [code, low].filter((unit) => unit !== '').map((unit) => Number.parseInt(unit, 16));
  return Buffer.from(String.fromCharCode(...units)).toString('latin1');
}

/** Errors: ERR for a number that JSON lacks, or if the text may become too long. */
export function encodeJson(value: Plain, budget: CopyBudget, settings: JsonSettings = JSON_DEFAULTS): string {
  const text = JSON.stringify(value, (key, item: unknown) => {
    budget.countValue(escapedBytes(key) + escapedBytes(item));
    if (typeof item === 'string') budget.countStep(item.length);
    if (typeof item === 'number') return jsonNumber(item, settings);
    return item instanceof Map ? objectOrArray(item as Map<string | number, Plain>) : item;
  });
  // Scripts find an element by its JSON, which Redis may have written. So the escapes must be those of Redis.
  const escaped = text.replaceAll('/', String.raw`\/`).replaceAll('\x7f', String.raw`\u007f`);
  return settings.invalidNumbers === 'text' ? escaped.replaceAll(UNQUOTED_TEXTS, '$1') : escaped;
}

/** The most bytes that a text with control characters or slashes takes in JSON; 0 for other values. */
function escapedBytes(item: unknown): number {
  return typeof item === 'string' && COSTLY_ESCAPE.test(item) ? ESCAPE_BYTES * item.length : 0;
}

function jsonNumber(n: number, { digits, invalidNumbers }: JsonSettings): number | string | null {
  if (Number.isFinite(n)) return Number(n.toPrecision(digits));
  if (invalidNumbers === 'error') throw new RedisError('Cannot serialise number: must not be NaN or Inf');
  if (invalidNumbers === 'null') return null;
  return UNQUOTED + (Number.isNaN(n) ? 'nan' : `${n < 0 ? '-' : ''}inf`);
}

/** Converts a table that is no plain list: to an array if its keys are positions with few gaps, else to an object. */
function objectOrArray(fields: ReadonlyMap<string | number, Plain>): object {
  const keys = [...fields.keys()];
  const last = keys.every(isPosition) ? Math.max(...keys) : Number.POSITIVE_INFINITY;
  if (fields.size > 0 && last <= 2 * fields.size + MAX_GAPS)
    return Array.from({ length: last }, (_, i) => fields.get(i + 1) ?? null);
  return Object.fromEntries(fields);
}

function isPosition(key: string | number): key is number {
  return Number.isInteger(key) && (key as number) > 0;
}
