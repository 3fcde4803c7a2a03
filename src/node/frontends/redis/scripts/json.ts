/**
 * Implements `cjson.encode` and `cjson.decode` for scripts, on top of `JSON.stringify` and `JSON.parse`. Lua strings
 * are bytes, so each character of a string here is one byte (Latin-1).
 *
 * A `Plain` is a Lua value in JavaScript: a table is an array if it is a dense list, and otherwise a Map.
 *
 * Lua's own limits do not apply while this code runs, so it reports its work to a `CopyBudget`. `countValue` charges
 * the memory of one value plus the given bytes. `countStep` only checks the script's time limit: now and then, or at
 * once if it is given a large length. Both throw when a limit is exceeded.
 */
import { RedisError } from '../resp/redis-error.js';
import type { CopyBudget } from './copy-budget.js';
import { ScriptTimeout } from './lua.js';
import { MAX_DEPTH, type Plain } from './plain-values.js';

type Fields = ReadonlyMap<string | number, Plain>;

/** The settings that a script can change through the functions of `cjson`. */
export interface JsonSettings {
  /** The maximum nesting depth of tables. */
  encodeDepth: number;
  decodeDepth: number;
  /** Numbers are written with this many significant digits. */
  digits: number;
  /** How NaN and the infinities are encoded: as an error, as the bare words `nan` and `inf`, or as `null`. */
  invalidNumbers: 'error' | 'text' | 'null';
}

/** The settings at the start of each script. 14 digits is the precision with which Lua prints numbers. */
export const JSON_DEFAULTS: Readonly<JsonSettings> = {
  encodeDepth: MAX_DEPTH,
  decodeDepth: MAX_DEPTH,
  digits: 14,
  invalidNumbers: 'error',
};

/** Matches a character that needs an escape. */
const ESCAPED = /[^ !#-.0-[\]-~\x80-\xff]/;
/** A table with gaps becomes an array if it has at most one gap per item, plus this many. The gaps become `null`. */
const MAX_GAPS = 10;
const NINE = 0x39;
/** An escape sequence. For `\uXXXX`, captures the code, and the low half if a surrogate pair follows. */
const ESCAPES = /\\(?:u(?<code>[\da-f]{4})(?:\\u(?<low>d[c-f][\da-f]{2}))?|.)/gis;

/** The length of `\uXXXX`, the longest escape sequence for one byte. */
const ESCAPE_BYTES = 6;
/** Matches a slash, or a control character other than tab, line feed and carriage return. */
const COSTLY_ESCAPE = /[^\t\n\r -.0-~\x80-\xff]/;

/**
 * V8 hashes longer strings only by their length, so long object keys of equal length all collide and make parsing slow.
 * To limit their number, each such key is charged `LONG_NAME_BYTES` in the budget.
 */
const MAX_HASHED_CHARACTERS = 16_383;
const LONG_NAME_BYTES = 1 << 20;

/** Errors: ERR; `ScriptTimeout`. */
export function decodeJson(text: string, budget: CopyBudget, { decodeDepth }: JsonSettings = JSON_DEFAULTS): Plain {
  chargeBeforeParsing(text, budget, decodeDepth);
  const unescape = (escape: string, code?: string, low?: string): string => {
    budget.countStep();
    return escapeToUtf8(escape, code, low);
  };
  try {
    return withMaps(JSON.parse(text.includes('\\') ? text.replaceAll(ESCAPES, unescape) : text), budget);
  } catch (error) {
    if (error instanceof ScriptTimeout) throw error;
    throw new RedisError('Expected value but found invalid token');
  }
}

/** Replaces objects by maps. A reviver would make `JSON.parse` several times slower. */
function withMaps(value: unknown, budget: CopyBudget): Plain {
  budget.countStep();
  if (typeof value !== 'object' || value === null) return value as Plain;
  if (Array.isArray(value)) return value.map((item) => withMaps(item, budget));
  const fields = new Map<string, Plain>();
  for (const key of Object.keys(value)) fields.set(key, withMaps((value as Record<string, unknown>)[key], budget));
  return fields;
}

/**
 * Charges the values and escape sequences of a JSON text to the budget, and checks its nesting depth. This is a
 * separate pass before `JSON.parse`, which cannot be interrupted.
 */
function chargeBeforeParsing(text: string, budget: CopyBudget, maxDepth: number): void {
  let depth = 0;
  let isInString = false;
  // The position of the comma or opening bracket before the current item.
  let valueStart = 0;
  for (let i = 0; i < text.length; i++) {
    const character = text[i];
    // Check the time limit regularly, even within one long string.
    if (i % MAX_HASHED_CHARACTERS === 0) budget.countStep(i);
    if (character === '"') isInString = !isInString;
    else if (character === '\\') {
      budget.countValue();
      // Skip the escaped character, which may be a quote.
      i++;
    } else if (isInString) continue;
    else if (character === ':') {
      const keyLength = i - valueStart;
      if (keyLength > MAX_HASHED_CHARACTERS) budget.countValue(LONG_NAME_BYTES);
    } else if (character === ']' || character === '}') depth--;
    else if (character === ',' || character === '[' || character === '{') {
      if (character !== ',') {
        depth++;
        if (depth > maxDepth) throw new RedisError('too many nested tables');
      }
      budget.countValue();
      valueStart = i;
    }
  }
}

/** Replaces an escaped character beyond ASCII by its bytes in UTF-8. Other escapes are left to `JSON.parse`. */
function escapeToUtf8(escape: string, code?: string, low = ''): string {
  if (code === undefined || Number.parseInt(code, 16) < 0x80) return escape;
  const units = [code, low].filter((unit) => unit !== '').map((unit) => Number.parseInt(unit, 16));
  return Buffer.from(String.fromCharCode(...units)).toString('latin1');
}

/** Errors: ERR for a number that JSON lacks, or if the text may become too long. */
export function encodeJson(value: Plain, budget: CopyBudget, settings: JsonSettings = JSON_DEFAULTS): string {
  budget.countValue();
  if (typeof value === 'string') return quoted(value, budget);
  if (typeof value === 'number') return jsonNumber(value, settings);
  if (typeof value !== 'object' || value === null) return `${value ?? null}`;
  const table = value instanceof Map ? fieldsOrItems(value as Fields) : (value as readonly Plain[]);
  let text = '';
  let comma = '';
  if (Array.isArray(table)) {
    for (const item of table as readonly Plain[]) {
      text += comma + encodeJson(item, budget, settings);
      comma = ',';
    }
    return `[${text}]`;
  }
  for (const [key, item] of table as Fields) {
    text += `${comma}${quoted(`${key}`, budget)}:${encodeJson(item, budget, settings)}`;
    comma = ',';
  }
  return `{${text}}`;
}

function quoted(text: string, budget: CopyBudget): string {
  budget.countStep(text.length);
  if (!ESCAPED.test(text)) return `"${text}"`;
  if (COSTLY_ESCAPE.test(text)) budget.countValue(ESCAPE_BYTES * text.length);
  // Escape exactly as Redis does. A script may look up an element by its JSON text, which Redis may have written.
  return JSON.stringify(text).replaceAll('/', '\\/').replaceAll('\x7f', '\\u007f');
}

function jsonNumber(n: number, { digits, invalidNumbers }: JsonSettings): string {
  if (digits === JSON_DEFAULTS.digits && Number.isInteger(n) && Math.abs(n) < 1e14) return `${n}`;
  if (Number.isFinite(n)) return JSON.stringify(Number(n.toPrecision(digits)));
  if (invalidNumbers === 'error') throw new RedisError('Cannot serialise number: must not be NaN or Inf');
  if (invalidNumbers === 'null') return 'null';
  return Number.isNaN(n) ? 'nan' : `${n < 0 ? '-' : ''}inf`;
}

/** Converts a table that is not a dense list. Positive integer keys with few gaps give an array, others an object. */
function fieldsOrItems(fields: Fields): Fields | readonly Plain[] {
  const keys = [...fields.keys()];
  if (keys.every((key) => typeof key === 'string' && key.charCodeAt(0) > NINE)) return fields;
  const last = keys.every(isArrayIndex) ? keys.reduce((a, b) => Math.max(a, b), 0) : Number.POSITIVE_INFINITY;
  const isNearlyDense = fields.size > 0 && last <= 2 * fields.size + MAX_GAPS;
  if (isNearlyDense) return Array.from({ length: last }, (_, i) => fields.get(i + 1) ?? null);
  // Integer keys come first, in their order.
  return new Map(Object.entries(Object.fromEntries(fields)));
}

function isArrayIndex(key: string | number): key is number {
  return Number.isInteger(key) && (key as number) > 0;
}
