/**
 * Translates a JSON text to the encoding of stored values (base/encoded-value.ts), in steps and without creating its
 * arrays and objects. So a text of megabytes delays no other client.
 *
 * Two objects have a special meaning (json-value.ts). {"$bytes": "AQI"} stands for bytes, in base64url.
 * {"$object": {…}} escapes an object that would otherwise be mistaken for one of these two forms.
 *
 * The encoding of an array begins with the number of its items. A first pass therefore counts the commas of each array
 * and object; the second one checks the syntax and writes the encoding.
 *
 * Example: [[1, 2], "a"] has one comma in each array. The second pass writes "array of 2", "array of 2", 1, 2, "a".
 *
 * Cost: 10 to 20 ns per byte, and a tenth of that in long strings.
 */
import { ANY_STRING, Writer } from '../bytes.js';
import { EncodedValue } from '../encoded-value.js';
import { PROTO } from '../storable.js';
import { MerganserError } from '../error.js';
import { MAX_VALUE_DEPTH } from '../limits.js';
import type { Steps } from '../steps.js';
import { fromUtf8, isWellFormed } from '../text.js';
import { BYTES, bytesIn, OBJECT } from './json-value.js';

/** Bytes that a pass reads before it may pause. */
const STEP_BYTES = 2 << 10;
/** An integer with fewer digits is always exact as a JavaScript number. */
const LONG_DIGITS = 16;
const LONG_INTEGER = /^-?\d{16,}$/;
/** A quick pre-check for a whole text. It can also match within a string. */
const HAS_LONG_INTEGER = /(?:^|[\s,:[-])\d{16}/;
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/;
const POWERS_OF_TEN = Array.from({ length: LONG_DIGITS }, (_, exponent) => Number(`1e${exponent}`));
/** Up to this length, a loop reads a string faster than a call of the platform. */
const SHORT_BYTES = 256;
/** The same for finding a quote. */
const NEAR_BYTES = 32;
/** How much of the text an error message quotes. */
const SHOWN_CHARACTERS = 20;
/** Character codes. */
const [QUOTE, BACKSLASH, COMMA, COLON, SPACE] = [0x22, 0x5c, 0x2c, 0x3a, 0x20];
const [OPENING_BRACKET, CLOSING_BRACKET, OPENING_BRACE, CLOSING_BRACE] = [0x5b, 0x5d, 0x7b, 0x7d];
const [PLUS, MINUS, POINT, ZERO, NINE, CAPITAL_E] = [0x2b, 0x2d, 0x2e, 0x30, 0x39, 0x45];
const [UNDERSCORE, LETTER_E, LETTER_F, LETTER_N, LETTER_T] = [0x5f, 0x65, 0x66, 0x6e, 0x74];
const END = -1;

/**
 * Encodes a JSON text for storage. Errors: MALFORMED_MESSAGE, with the position, if the text is not JSON; BAD_VALUE or
 * BAD_ARGUMENT if a part of it cannot be stored.
 * @param text valid UTF-8
 */
export function parseJsonInSteps(text: Uint8Array): Steps<EncodedValue> {
  return new JsonEncoder(text).encode();
}

/** An array or object that is open: its closing character has not been read yet. */
interface Container {
  readonly closingCode: number;
  /** The number of items that the parser has not reached yet. */
  itemsLeft: number;
  /** Whether the next item is the first, which has no comma before it. */
  isFirst: boolean;
  readonly parent: Container | undefined;
}

class JsonEncoder {
  readonly #text: Uint8Array;
  readonly #writer = new Writer();
  /** The innermost open container. Its chain of parents replaces recursion, so that `encode` can pause. */
  #open: Container | undefined;
  /** The commas of each array and object, in the order in which they begin. */
  #commas: readonly number[] = [];
  /** The number of arrays and objects opened so far, and so the index of the next one in `#commas`. */
  #openedCount = 0;
  /** Position in the text. */
  #at = 0;

  constructor(text: Uint8Array) {
    this.#text = text;
  }

  *encode(): Steps<EncodedValue> {
    this.#commas = yield* countCommas(this.#text);
    while (this.#encodeSome()) yield;
    if (this.#peek() !== END) throw this.#syntaxError();
    return new EncodedValue(this.#writer.finish());
  }

  /** One step. Returns whether the value continues. */
  #encodeSome(): boolean {
    for (const pauseAt = this.#at + STEP_BYTES; this.#at < pauseAt;) {
      this.#encodeNext();
      for (; this.#open?.itemsLeft === 0; this.#open = this.#open.parent) this.#expect(this.#open.closingCode);
      if (this.#open === undefined) return false;
      this.#beginItem(this.#open);
    }
    return true;
  }

  /** Writes a scalar, or the beginning of an array or object. */
  #encodeNext(): void {
    const code = this.#peek();
    if (code === QUOTE) {
      this.#writer.byte(ANY_STRING);
      this.#encodeString();
    } else if (code === OPENING_BRACKET) this.#writer.array(this.#openContainer(CLOSING_BRACKET));
    else if (code === OPENING_BRACE) this.#beginObject();
    else if (code === LETTER_T) this.#encodeWord('true', true);
    else if (code === LETTER_F) this.#encodeWord('false', false);
    else if (code === LETTER_N) this.#encodeWord('null', null);
    else this.#writer.any(this.#readNumber());
  }

  #encodeWord(word: string, value: boolean | null): void {
    for (let i = 1; i < word.length; i++)
      if (codeAt(this.#text, this.#at + i) !== word.charCodeAt(i)) throw this.#syntaxError();
    this.#at += word.length;
    this.#writer.any(value);
  }

  /** Begins an object. The special forms {"$bytes": …} and {"$object": …} are replaced by their content. */
  #beginObject(): void {
    const count = this.#openContainer(CLOSING_BRACE);
    const start = this.#at;
    // Only an object with exactly one field can be a special form. Read ahead to see the name of that field.
    const name = count === 1 && this.#peek() === QUOTE ? this.#readString() : undefined;
    if (name !== BYTES && name !== OBJECT) {
      // An ordinary object. Rewind, so that `#beginItem` reads its first name again.
      this.#at = start;
      return this.#writer.object(count);
    }
    // The wrapper is not written. Its only field is consumed below, so `encode` must expect just its closing brace.
    (this.#open as Container).itemsLeft = 0;
    this.#expect(COLON);
    const code = this.#peek();
    if (name === BYTES) this.#writer.any(bytesIn(code === QUOTE ? this.#readString() : undefined));
    else if (code === OPENING_BRACE) this.#writer.object(this.#openContainer(CLOSING_BRACE));
    else throw new MerganserError('BAD_ARGUMENT', '$object must be an object');
  }

  /** Begins an array or object. Returns the number of its items. */
  #openContainer(closingCode: number): number {
    this.#at++;
    const commas = this.#commas[this.#openedCount++] as number;
    const isEmpty = commas === 0 && this.#peek() === closingCode;
    const itemsLeft = isEmpty ? 0 : commas + 1;
    this.#open = { closingCode, itemsLeft, isFirst: true, parent: this.#open };
    return itemsLeft;
  }

  /** Consumes the text before an item's value: the comma and, in an object, the name and colon. Writes the name. */
  #beginItem(container: Container): void {
    if (!container.isFirst) this.#expect(COMMA);
    container.isFirst = false;
    container.itemsLeft--;
    if (container.closingCode === CLOSING_BRACKET) return;
    if (this.#peek() !== QUOTE) throw this.#syntaxError();
    // Only an escape or an underscore can begin the forbidden name.
    const first = codeAt(this.#text, this.#at + 1);
    if (first === BACKSLASH || first === UNDERSCORE) this.#writer.string(checkName(this.#readString()));
    else this.#encodeString();
    this.#expect(COLON);
  }

  /** Writes the length and the content of a string. Most are copied as they are. */
  #encodeString(): void {
    const start = this.#at + 1;
    let end = endOfPlainBytes(this.#text, start);
    if (codeAt(this.#text, end) !== QUOTE) {
      const string = this.#readString();
      end = this.#at - 1;
      // Only ASCII without escapes has as many characters as bytes.
      if (string.length !== end - start) return this.#writer.string(string);
    }
    this.#writer.uint(end - start);
    this.#writer.append(this.#text, start, end);
    this.#at = end + 1;
  }

  #readString(): string {
    const end = endOfQuotedBytes(this.#text, this.#at);
    let string: string;
    try {
      string = JSON.parse(fromUtf8(this.#text, this.#at, end)) as string;
    } catch {
      throw this.#syntaxError();
    }
    // Refuse lone surrogates. UTF-8 would replace them, so two different field names could become the same.
    if (!isWellFormed(string))
      throw new MerganserError('BAD_VALUE', `the text at position ${this.#position} must not contain a lone surrogate`);
    this.#at = end;
    return string;
  }

  /**
   * A number of up to 15 digits without an exponent needs no string. Its digits and its power of ten are exact, so their
   * quotient is correctly rounded (Clinger, "How to Read Floating Point Numbers Accurately").
   */
  #readNumber(): number {
    const text = this.#text;
    const isNegative = codeAt(text, this.#at) === MINUS;
    const start = isNegative ? this.#at + 1 : this.#at;
    let digits = 0;
    let pointAt = -1;
    let isDecimal = true;
    let at = start;
    for (let code = codeAt(text, at); ; code = codeAt(text, ++at)) {
      if (code >= ZERO && code <= NINE) digits = 10 * digits + (code - ZERO);
      else if (code === POINT && pointAt === -1) pointAt = at;
      else if (code === LETTER_E || code === CAPITAL_E || code === PLUS || code === MINUS) isDecimal = false;
      else break;
    }
    const wholeDigits = (pointAt === -1 ? at : pointAt) - start;
    const isValid = pointAt !== at - 1 && (wholeDigits === 1 || (wholeDigits > 1 && text[start] !== ZERO));
    if (!isDecimal || !isValid || at - start >= LONG_DIGITS) return this.#readAnyNumber(at);
    this.#at = at;
    const magnitude = pointAt === -1 ? digits : digits / (POWERS_OF_TEN[at - pointAt - 1] as number);
    return isNegative ? -magnitude : magnitude;
  }

  #readAnyNumber(limit: number): number {
    const scalar = NUMBER.exec(fromUtf8(this.#text, this.#at, limit))?.[0];
    if (scalar === undefined) throw this.#syntaxError();
    this.#at += scalar.length;
    return numberOf(scalar);
  }

  /** Skips white space. Returns the code of the next character; END at the end. */
  #peek(): number {
    let code = codeAt(this.#text, this.#at);
    while (code <= SPACE && isSpace(code)) code = codeAt(this.#text, ++this.#at);
    return code;
  }

  #expect(code: number): void {
    if (this.#peek() !== code) throw this.#syntaxError();
    this.#at++;
  }

  /** The position for an error, which counts characters. */
  get #position(): number {
    return fromUtf8(this.#text, 0, this.#at).length;
  }

  #syntaxError(): MerganserError {
    let end = Math.min(this.#text.length, this.#at + 3 * SHOWN_CHARACTERS);
    // Include the continuation bytes (10xxxxxx) that follow, so that no character is cut.
    while ((codeAt(this.#text, end) & 0xc0) === 0x80) end++;
    const found = fromUtf8(this.#text, this.#at, end).slice(0, SHOWN_CHARACTERS);
    const place =
      found === '' ? 'it ends too early' : `unexpected ${JSON.stringify(found)} at position ${this.#position}`;
    return new MerganserError('MALFORMED_MESSAGE', place);
  }
}

function checkName(name: string): string {
  if (name === PROTO) throw new MerganserError('BAD_VALUE', 'a field called __proto__ cannot be stored');
  return name;
}

/**
 * The number of commas of each array and object, in the order in which these begin. Errors: BAD_VALUE if they are
 * nested too deeply.
 */
function* countCommas(text: Uint8Array): Steps<number[]> {
  const commas: number[] = [];
  // The stack of open containers, as indexes into `commas`.
  const open: number[] = [];
  for (let at = 0; (at = countSome(text, at, commas, open)) < text.length;) yield;
  return commas;
}

/** One step of `countCommas`. Returns the position of the next. */
function countSome(text: Uint8Array, start: number, commas: number[], open: number[]): number {
  const end = Math.min(text.length, start + STEP_BYTES);
  let at = start;
  for (; at < end; at++) {
    const code = text[at];
    if (code === QUOTE) at = endOfQuotedBytes(text, at) - 1;
    else if (code === COMMA) commas[open[open.length - 1] as number]!++;
    else if (code === OPENING_BRACKET || code === OPENING_BRACE) {
      open.push(commas.length);
      if (open.length > MAX_VALUE_DEPTH)
        throw new MerganserError('BAD_VALUE', `the value is nested deeper than ${MAX_VALUE_DEPTH} levels`);
      commas.push(0);
    } else if (code === CLOSING_BRACKET || code === CLOSING_BRACE) open.pop();
  }
  return at;
}

/** Reading beyond the end would make V8 discard the compiled code. */
function codeAt(text: Uint8Array, at: number): number {
  return at < text.length ? (text[at] as number) : END;
}

/** A space, a tab, a line feed or a carriage return. */
function isSpace(code: number): boolean {
  return code === SPACE || code === 0x09 || code === 0x0a || code === 0x0d;
}

/** The position of the first quote, backslash or control character. Gives up after SHORT_BYTES. */
function endOfPlainBytes(text: Uint8Array, start: number): number {
  const limit = Math.min(text.length, start + SHORT_BYTES);
  let at = start;
  for (; at < limit; at++) {
    const code = text[at] as number;
    if (code === QUOTE || code === BACKSLASH || code < SPACE) break;
  }
  return at;
}

/** Like `endOfString`, for UTF-8. */
function endOfQuotedBytes(text: Uint8Array, start: number): number {
  let end = start;
  for (let first = start - 1; (end - first) % 2 !== 0;) {
    const near = Math.min(text.length, end + NEAR_BYTES);
    do end++;
    while (end < near && text[end] !== QUOTE);
    if (end >= near) end = text.indexOf(QUOTE, end);
    if (end === -1) return text.length;
    // The quote is escaped if an odd number of backslashes precedes it.
    first = end;
    while (text[first - 1] === BACKSLASH) first--;
  }
  return end + 1;
}

/** Refuses a JSON text in which `JSON.parse` would round an integer. Errors: BAD_VALUE. */
export function checkIntegers(text: string): void {
  if (!HAS_LONG_INTEGER.test(text)) return;
  const tokens = /"|-?\d[\d.eE+-]*/g;
  for (let token = tokens.exec(text); token !== null; token = tokens.exec(text)) {
    // Skip strings. For a number, `numberOf` is called only for its error.
    if (token[0] === '"') tokens.lastIndex = endOfString(text, token.index);
    else numberOf(token[0]);
  }
}

/** The value of a number in JSON. Errors: BAD_VALUE if it is too large, or an integer that would be rounded. */
function numberOf(scalar: string): number {
  const number = Number(scalar);
  if (scalar.length < LONG_DIGITS && Number.isFinite(number)) return number;
  // A long integer is accepted if JavaScript prints it with the same digits, or represents it exactly.
  const isRounded = LONG_INTEGER.test(scalar) && `${number}` !== scalar && !isExact(scalar, number);
  if (!isRounded && Number.isFinite(number)) return number;
  const shown = scalar.slice(0, 2 * SHOWN_CHARACTERS);
  throw new MerganserError(
    'BAD_VALUE',
    isRounded ? `the number ${shown} would be rounded to ${number}; send it as a text` : `${shown} is too large`,
  );
}

function isExact(integer: string, number: number): boolean {
  return Number.isFinite(number) && BigInt(integer) === BigInt(number);
}

/** The position after the string that begins at `start`, or after the text if the string does not end. */
export function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    // The quote is escaped if an odd number of backslashes precedes it.
    let first = end;
    while (text.charCodeAt(first - 1) === BACKSLASH) first--;
    if ((end - first) % 2 === 0) return end + 1;
  }
  return text.length;
}
