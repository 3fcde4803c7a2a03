/**
 * Implements `cjson.decode`. Like Redis, it accepts more than JSON: every number that C reads, such as the `NaN` and
 * `Infinity` that Python writes, and control characters in strings. It builds the values in Lua, within Lua's limits of
 * memory and time. All positions are in Lua's memory, where a string ends with a zero byte.
 */
import { Writer } from '../../../../base/bytes.js';
import { latin1Of } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import { ARRAY_MARK } from './json-encoder.js';
import type { JsonSettings } from './json-settings.js';
import type { LuaStack } from './lua-stack.js';

const [END, QUOTE, COMMA, COLON, BACKSLASH, LETTER_U] = [0, 0x22, 0x2c, 0x3a, 0x5c, 0x75];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];
const SPACE = bytesMatching(/[ \t\r\n]/);
/** The bytes of numbers, and of words such as `true`. */
const WORD = bytesMatching(/[\w.+-]/);
const NUMBER = /^[+-]?(?:\d+(?:\.\d*)?(?:e[+-]?\d+)?|\.\d+(?:e[+-]?\d+)?|0x[\da-f]+|inf(?:inity)?|nan)$/i;
const INVALID_NUMBER = /^\+|^-?(?:0[\dx]|inf|nan)/i;
const CHARACTER = /^(?:\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|\\u(?!d[89a-f])[\da-f]{4})/i;
const PAIR_BYTES = 12;
/** The byte for each letter after a backslash. */
const UNESCAPED = new Map(
  Array.from('"\\/bfnrt', (letter, i) => [letter.charCodeAt(0), '"\\/\b\f\n\r\t'.charCodeAt(i)]),
);
/** The names of tokens in errors, by their first character. */
const TOKENS: readonly (readonly [first: string, name: string])[] = [
  ['{', 'T_OBJ_BEGIN'],
  ['}', 'T_OBJ_END'],
  ['[', 'T_ARR_BEGIN'],
  [']', 'T_ARR_END'],
  [',', 'T_COMMA'],
  [':', 'T_COLON'],
  ['"', 'T_STRING'],
  ['-0123456789', 'T_NUMBER'],
  ['\0', 'T_END'],
];

const unescaped = new Writer();

/** Pushes the value of the text at index 1. Errors: an error for the script; `ScriptTimeout`. */
export function decodeJson(stack: LuaStack, settings: JsonSettings): void {
  try {
    new JsonDecoder(stack, settings).pushAll();
  } finally {
    unescaped.restart();
  }
}

class JsonDecoder {
  readonly #stack: LuaStack;
  readonly #settings: JsonSettings;
  readonly #start: number;
  #at: number;

  constructor(stack: LuaStack, settings: JsonSettings) {
    this.#stack = stack;
    this.#settings = settings;
    this.#start = this.#at = stack.checkedSpan(1).start;
  }

  pushAll(): void {
    this.#pushValue(0);
    if (this.#peek() !== END || this.#at - this.#start < this.#stack.length(1)) throw this.#unexpected('the end');
  }

  /** @param depth the number of tables around the value */
  #pushValue(depth: number): void {
    const first = this.#peek();
    if (first === QUOTE) return this.#pushString();
    if (first !== OPEN_ARRAY && first !== OPEN_OBJECT) return this.#pushWord();
    this.#at++;
    if (depth >= this.#settings.decodeDepth || !this.#stack.reserve())
      throw new RedisError(
        `Found too many nested data structures (${depth + 1}) at character ${this.#at - this.#start}`,
      );
    this.#stack.pushTable();
    return first === OPEN_ARRAY ? this.#readItems(depth + 1) : this.#readFields(depth + 1);
  }

  #readItems(depth: number): void {
    if (this.#settings.marksArrays === 'on') this.#stack.setMetafield(ARRAY_MARK);
    if (this.#skip(CLOSE_ARRAY)) return;
    let count = 0;
    do {
      this.#pushValue(depth);
      this.#stack.setItem(++count);
    } while (this.#skip(COMMA));
    if (!this.#skip(CLOSE_ARRAY)) throw this.#unexpected('comma or array end');
  }

  #readFields(depth: number): void {
    if (this.#skip(CLOSE_OBJECT)) return;
    do {
      if (this.#peek() !== QUOTE) throw this.#unexpected('object key string');
      this.#pushString();
      if (!this.#skip(COLON)) throw this.#unexpected('colon');
      this.#pushValue(depth);
      this.#stack.setField();
    } while (this.#skip(COMMA));
    if (!this.#skip(CLOSE_OBJECT)) throw this.#unexpected('comma or object end');
  }

  #pushWord(): void {
    const stack = this.#stack;
    const { memory } = stack;
    let end = this.#at;
    while (WORD[memory[end] as number] === 1) end++;
    const word = latin1Of(memory, this.#at, end);
    if (word === 'true' || word === 'false') stack.pushBoolean(word === 'true');
    else if (word === 'null') stack.pushNull();
    else if (NUMBER.test(word) && (this.#settings.decodesInvalid === 'on' || !INVALID_NUMBER.test(word)))
      stack.pushNumber(numberOf(word));
    else throw this.#unexpected('value', /^[-\d]/.test(word) ? 'invalid number' : undefined);
    this.#at = end;
  }

  #pushString(): void {
    const { memory } = this.#stack;
    const start = this.#at + 1;
    let end = start;
    for (let byte = memory[end]; byte !== QUOTE; byte = memory[++end])
      if (!byte || byte === BACKSLASH) return this.#pushEscapedString(start);
    this.#stack.pushRange(start, end);
    this.#at = end + 1;
  }

  #pushEscapedString(start: number): void {
    const { memory } = this.#stack;
    unescaped.restart();
    this.#at = start;
    for (let byte = memory[start]; byte !== QUOTE; byte = memory[++this.#at]) {
      if (!byte) throw this.#unexpected('value', 'unexpected end of string');
      if (byte !== BACKSLASH) unescaped.byte(byte);
      else if (memory[this.#at + 1] === LETTER_U) this.#readCharacter(memory);
      else {
        const meant = UNESCAPED.get(memory[this.#at + 1] as number);
        if (meant === undefined) throw this.#unexpected('value', 'invalid escape code');
        unescaped.byte(meant);
        this.#at++;
      }
    }
    this.#stack.pushWritten(unescaped);
    this.#at++;
  }

  /** Reads `\uXXXX` or a surrogate pair, and stops at its last byte. */
  #readCharacter(memory: Buffer): void {
    const [escape] = CHARACTER.exec(latin1Of(memory, this.#at, this.#at + PAIR_BYTES)) ?? [];
    if (escape === undefined) throw this.#unexpected('value', 'invalid unicode escape code');
    unescaped.rest(Buffer.from(JSON.parse(`"${escape}"`) as string));
    this.#at += escape.length - 1;
    this.#stack.checkTime();
  }

  /** Moves to the next token, and returns its first byte. */
  #peek(): number {
    const { memory } = this.#stack;
    while (SPACE[memory[this.#at] as number] === 1) this.#at++;
    return memory[this.#at] as number;
  }

  #skip(byte: number): boolean {
    if (this.#peek() !== byte) return false;
    this.#at++;
    return true;
  }

  #unexpected(expected: string, problem?: string): RedisError {
    const character = String.fromCharCode(this.#stack.memory[this.#at] as number);
    const found = problem ?? TOKENS.find(([first]) => first.includes(character))?.[1] ?? 'invalid token';
    return new RedisError(`Expected ${expected} but found ${found} at character ${this.#at - this.#start + 1}`);
  }
}

function numberOf(word: string): number {
  const n = Number(word);
  if (!Number.isNaN(n) || /nan/i.test(word)) return n;
  // JavaScript knows one spelling of infinity, and no sign before hexadecimal digits.
  return (word.startsWith('-') ? -1 : 1) * (/inf/i.test(word) ? Number.POSITIVE_INFINITY : Number(word.slice(1)));
}

function bytesMatching(pattern: RegExp): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => (pattern.test(String.fromCharCode(byte)) ? 1 : 0));
}
