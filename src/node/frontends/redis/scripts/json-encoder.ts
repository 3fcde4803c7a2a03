/**
 * Implements `cjson.encode`. The text equals that of Redis byte for byte, because a script may look up an element by
 * its JSON text, which Redis may have written. Each `#write…` method leaves the stack as it was.
 */
import { Writer } from '../../../../base/bytes.js';
import { RedisError } from '../resp/redis-error.js';
import { CopyBudget } from './copy-budget.js';
import type { JsonSettings } from './json-settings.js';
import { BOOLEAN, type LuaStack, NIL, NULL, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';

/** The field of a metatable that makes its table an array, even if it is empty. */
export const ARRAY_MARK = '__is_cjson_array';
const KEY = TOP - 1;
const QUOTE = 0x22;
/** For each byte: its escape sequence, or nothing. */
const ESCAPES: readonly string[] = Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  const escape = { '/': '\\/', '\x7f': '\\u007f' }[character] ?? JSON.stringify(character).slice(1, -1);
  return escape === character ? '' : escape;
});
const ADDED_BYTES = Uint8Array.from(ESCAPES, (escape) => Math.max(0, escape.length - 1));

const text = new Writer();

/** Pushes the text of the value at the top. Errors: an error for the script; `ScriptTimeout`. */
export function encodeJson(stack: LuaStack, settings: JsonSettings): void {
  try {
    new JsonEncoder(stack, settings).writeValue(0);
    stack.pushWritten(text);
  } finally {
    text.restart();
  }
}

class JsonEncoder {
  readonly #stack: LuaStack;
  readonly #settings: JsonSettings;
  readonly #budget: CopyBudget;

  constructor(stack: LuaStack, settings: JsonSettings) {
    this.#stack = stack;
    this.#settings = settings;
    this.#budget = new CopyBudget(stack);
  }

  /** Writes the value at the top. @param depth the number of tables around it */
  writeValue(depth: number): void {
    const stack = this.#stack;
    const type = stack.type(TOP);
    if (type === STRING) return this.#writeString(TOP);
    this.#budget.countValue();
    if (type === NUMBER) writeAscii(this.#textOfNumber(stack.number(TOP)));
    else if (type === BOOLEAN) writeAscii(stack.boolean(TOP) ? 'true' : 'false');
    else if (type === NIL || type === NULL) writeAscii('null');
    else if (type !== TABLE) throw this.#refusal(TOP, 'type not supported');
    else if (depth >= this.#settings.encodeDepth || !stack.reserve())
      throw new RedisError(`Cannot serialise, excessive nesting (${depth + 1})`);
    else {
      const length = this.#arrayLength();
      if (length === undefined) this.#writeObject(depth + 1);
      else this.#writeArray(length, depth + 1);
    }
  }

  /** Undefined if the table at the top is an object. Gaps in an array become `null`. */
  #arrayLength(): number | undefined {
    const stack = this.#stack;
    if (stack.hasMetafield(ARRAY_MARK)) return stack.length(TOP);
    const shape = stack.arrayShape();
    if (shape === undefined || shape.count === 0) return undefined;
    const { convertsSparse, sparseRatio, sparseSafe } = this.#settings;
    if (sparseRatio === 0 || shape.last <= Math.max(sparseSafe, shape.count * sparseRatio)) return shape.last;
    if (convertsSparse === 'off') throw this.#refusal(TOP, 'excessively sparse array');
    return undefined;
  }

  #writeArray(length: number, depth: number): void {
    const stack = this.#stack;
    writeAscii('[');
    for (let i = 1; i <= length; i++) {
      if (i > 1) writeAscii(',');
      stack.pushItem(TOP, i);
      this.writeValue(depth);
      stack.pop();
    }
    writeAscii(']');
  }

  #writeObject(depth: number): void {
    const stack = this.#stack;
    writeAscii('{');
    stack.pushNil();
    for (let isFirst = true; stack.next(); stack.pop(), isFirst = false) {
      if (!isFirst) writeAscii(',');
      const type = stack.type(KEY);
      if (type === STRING) this.#writeString(KEY);
      else if (type === NUMBER) writeAscii(`"${this.#textOfNumber(stack.number(KEY))}"`);
      else throw this.#refusal(KEY, 'table key must be a number or string');
      writeAscii(':');
      this.writeValue(depth);
    }
    writeAscii('}');
  }

  #writeString(index: number): void {
    const { bytes, start, end } = this.#stack.span(index);
    let length = end - start + 2;
    for (let i = start; i < end; i++) length += ADDED_BYTES[bytes[i] as number] as number;
    this.#budget.countValue(length);
    let at = text.extend(length);
    const { buffer } = text;
    buffer[at++] = QUOTE;
    for (let i = start; i < end; i++) {
      const byte = bytes[i] as number;
      if (ADDED_BYTES[byte] === 0) buffer[at++] = byte;
      else for (const character of ESCAPES[byte] as string) buffer[at++] = character.charCodeAt(0);
    }
    buffer[at] = QUOTE;
  }

  #textOfNumber(n: number): string {
    const { digits, encodesInvalid } = this.#settings;
    if (Number.isFinite(n)) return withSignificantDigits(n, digits);
    if (encodesInvalid === 'off') throw new RedisError('Cannot serialise number: must not be NaN or Inf');
    if (encodesInvalid === 'null') return 'null';
    return Number.isNaN(n) ? 'nan' : `${n < 0 ? '-' : ''}inf`;
  }

  #refusal(index: number, reason: string): RedisError {
    return new RedisError(`Cannot serialise ${this.#stack.typeName(index)}: ${reason}`);
  }
}

function writeAscii(characters: string): void {
  for (let i = 0; i < characters.length; i++) text.byte(characters.charCodeAt(i));
}

/** Formats a finite number as `%.14g` does in C, for 14 digits. */
function withSignificantDigits(n: number, digits: number): string {
  if (Number.isInteger(n) && Math.abs(n) < 10 ** digits) return Object.is(n, -0) ? '-0' : `${n}`;
  const [mantissa = '', power] = roundedToEven(n, digits).split('e');
  const exponent = Number(power);
  if (exponent >= -4 && exponent < digits) return `${Number(`${mantissa}e${exponent}`)}`;
  return `${Number(mantissa)}e${exponent < 0 ? '-' : '+'}${`${Math.abs(exponent)}`.padStart(2, '0')}`;
}

/** Returns the number with an exponent. C rounds an exact half to the even digit, and JavaScript away from zero. */
function roundedToEven(n: number, digits: number): string {
  const longer = n.toExponential(digits);
  const isHalf = /[02468]\.?5e/.test(longer) && /50{40}e/.test(n.toExponential(digits + 40));
  return isHalf ? longer.replace('5e', 'e') : n.toExponential(digits - 1);
}
