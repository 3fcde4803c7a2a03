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
 * Cost: about 50 ns per character.
 */
import { Writer } from '../bytes.js';
import { EncodedValue } from '../encoded-value.js';
import { PROTO } from '../storable.js';
import { MerganserError } from '../error.js';
import { MAX_VALUE_DEPTH } from '../limits.js';
import { ITEMS_PER_STEP, type Steps } from '../steps.js';
import { isWellFormed } from '../text.js';
import { BYTES, bytesIn, OBJECT } from './json-value.js';

/** Characters that the first pass reads before it may pause. */
const STEP_CHARACTERS = 2 << 10;
/** An integer with fewer digits is always exact as a JavaScript number. */
const LONG_DIGITS = 16;
const LONG_INTEGER = /^-?\d{16,}$/;
/** A quick pre-check for a whole text. It can also match within a string. */
const HAS_LONG_INTEGER = /(?:^|[\s,:[-])\d{16}/;
const SCALAR = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
/** How much of the text an error message quotes. */
const SHOWN_CHARACTERS = 20;
/** Character codes. */
const [QUOTE, BACKSLASH, COMMA, COLON, SPACE] = [0x22, 0x5c, 0x2c, 0x3a, 0x20];
const [OPENING_BRACKET, CLOSING_BRACKET, OPENING_BRACE, CLOSING_BRACE] = [0x5b, 0x5d, 0x7b, 0x7d];

/**
 * Encodes a JSON text for storage. Errors: MALFORMED_MESSAGE, with the position, if the text is not JSON; BAD_VALUE or
 * BAD_ARGUMENT if a part of it cannot be stored.
 */
export function parseJsonInSteps(text: string): Steps<EncodedValue> {
  return new JsonEncoder(text).encode();
}

/** An array or object that is open: its closing character has not been read yet. */
interface Container {
  readonly closingCode: number;
  /** The number of items that the parser has not reached yet. */
  itemsLeft: number;
  /** Whether the next item is the first, which has no comma before it. */
  isFirst: boolean;
}

class JsonEncoder {
  readonly #text: string;
  readonly #writer = new Writer();
  /** The stack of open containers, the innermost last. It replaces recursion, so that `encode` can pause. */
  readonly #open: Container[] = [];
  /** The commas of each array and object, in the order in which they begin. */
  #commas: readonly number[] = [];
  /** The number of arrays and objects opened so far, and so the index of the next one in `#commas`. */
  #openedCount = 0;
  /** Position in the text. */
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  *encode(): Steps<EncodedValue> {
    this.#commas = yield* countCommas(this.#text);
    for (let count = 1; ; count++) {
      this.#encodeNext();
      this.#closeCompletedContainers();
      const container = this.#open.at(-1);
      if (container === undefined) break;
      this.#beginItem(container);
      if (count % ITEMS_PER_STEP === 0) yield;
    }
    if (this.#peek() !== undefined) throw this.#syntaxError();
    return new EncodedValue(this.#writer.finish());
  }

  #closeCompletedContainers(): void {
    while (this.#open.at(-1)?.itemsLeft === 0) this.#expect((this.#open.pop() as Container).closingCode);
  }

  /** Writes a scalar, or the beginning of an array or object. */
  #encodeNext(): void {
    const code = this.#peek();
    if (code === OPENING_BRACKET) this.#writer.array(this.#openContainer(CLOSING_BRACKET));
    else if (code === OPENING_BRACE) this.#beginObject();
    else this.#writer.any(code === QUOTE ? this.#readString() : this.#readScalar());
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
    (this.#open.at(-1) as Container).itemsLeft = 0;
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
    this.#open.push({ closingCode, itemsLeft, isFirst: true });
    return itemsLeft;
  }

  /** Consumes the text before an item's value: the comma and, in an object, the name and colon. Writes the name. */
  #beginItem(container: Container): void {
    if (!container.isFirst) this.#expect(COMMA);
    container.isFirst = false;
    container.itemsLeft--;
    if (container.closingCode === CLOSING_BRACKET) return;
    if (this.#peek() !== QUOTE) throw this.#syntaxError();
    const name = this.#readString();
    if (name === PROTO) throw new MerganserError('BAD_VALUE', 'a field called __proto__ cannot be stored');
    this.#writer.string(name);
    this.#expect(COLON);
  }

  #readString(): string {
    const end = endOfString(this.#text, this.#at);
    let string: string;
    try {
      string = JSON.parse(this.#text.slice(this.#at, end)) as string;
    } catch {
      throw this.#syntaxError();
    }
    // Refuse lone surrogates. UTF-8 would replace them, so two different field names could become the same.
    if (!isWellFormed(string))
      throw new MerganserError('BAD_VALUE', `the text at position ${this.#at} must not contain a lone surrogate`);
    this.#at = end;
    return string;
  }

  #readScalar(): boolean | number | null {
    SCALAR.lastIndex = this.#at;
    if (!SCALAR.test(this.#text)) throw this.#syntaxError();
    const scalar = this.#text.slice(this.#at, SCALAR.lastIndex);
    this.#at = SCALAR.lastIndex;
    if (scalar === 'null') return null;
    if (scalar === 'true' || scalar === 'false') return scalar === 'true';
    return numberOf(scalar);
  }

  /** Skips white space. Returns the code of the next character; undefined at the end. */
  #peek(): number | undefined {
    for (; this.#at < this.#text.length; this.#at++) {
      const code = this.#text.charCodeAt(this.#at);
      if (code > SPACE || !' \t\n\r'.includes(String.fromCharCode(code))) return code;
    }
    return undefined;
  }

  #expect(code: number): void {
    if (this.#peek() !== code) throw this.#syntaxError();
    this.#at++;
  }

  #syntaxError(): MerganserError {
    const found = this.#text.slice(this.#at, this.#at + SHOWN_CHARACTERS);
    const place = found === '' ? 'it ends too early' : `unexpected ${JSON.stringify(found)} at position ${this.#at}`;
    return new MerganserError('MALFORMED_MESSAGE', place);
  }
}

/**
 * The number of commas of each array and object, in the order in which these begin. Errors: BAD_VALUE if they are
 * nested too deeply.
 */
function* countCommas(text: string): Steps<number[]> {
  const commas: number[] = [];
  // The stack of open containers, as indexes into `commas`.
  const open: number[] = [];
  let pauseAt = STEP_CHARACTERS;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at) - 1;
    else if (code === COMMA) commas[open.at(-1) as number]!++;
    else if (code === OPENING_BRACKET || code === OPENING_BRACE) {
      open.push(commas.length);
      if (open.length > MAX_VALUE_DEPTH)
        throw new MerganserError('BAD_VALUE', `the value is nested deeper than ${MAX_VALUE_DEPTH} levels`);
      commas.push(0);
    } else if (code === CLOSING_BRACKET || code === CLOSING_BRACE) open.pop();
    if (at < pauseAt) continue;
    pauseAt = at + STEP_CHARACTERS;
    yield;
  }
  return commas;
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
