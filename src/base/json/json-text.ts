/**
 * Translates an encoded value (base/encoded-value.ts) to JSON, piece by piece and without creating its arrays and
 * objects: the reverse of json-encoder.ts. Fields keep the order in which they were written.
 *
 * In the encoding, a string, byte array, array or object consists of a type byte, a length, and the content. The JSON
 * has two special forms (json-value.ts):
 *
 *   {"$bytes": "AQI"}            bytes in base64url
 *   {"$object": {"$bytes": 1}}   an escaped object, which would otherwise be mistaken for a special form
 *
 * Cost: 5 to 30 ms per megabyte; fractional numbers are the slowest. Decoding to objects would take up to 300 ms.
 */
import { withoutUndefined } from '../argument.js';
import { toBase64url } from '../base64url.js';
import { joinBytes } from '../byte-array.js';
import { ANY_ARRAY, ANY_BYTES, ANY_OBJECT, ANY_STRING, ANY_UNDEFINED, Reader, Writer } from '../bytes.js';
import type { EncodedValue } from '../encoded-value.js';
import { charCodeAt, fromUtf8 } from '../text.js';
import { BYTES, EncodedJson, isAmbiguous, OBJECT } from './json-value.js';

/** Encoded bytes that are translated to one piece. A multiple of three, because base64 encodes three bytes together. */
const STEP_BYTES = 3 << 10;
/** Strings are several times faster. */
const STRING_STEP_BYTES = 32 << 10;
const [QUOTE, BACKSLASH, COMMA, SPACE, DOLLAR] = [0x22, 0x5c, 0x2c, 0x20, 0x24];
/** The JSON escape sequences by character code. The backslash is the highest character that needs one. */
const ESCAPES = Array.from({ length: BACKSLASH + 1 }, (_, code) =>
  JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);

/** Yields the JSON of a value as pieces of UTF-8. A piece takes about 0.1 ms, and may end within a character. */
export function* jsonPieces({ encoded }: EncodedValue): Generator<Uint8Array, void> {
  const text = new JsonText(encoded);
  while (!text.isDone) yield text.nextPiece();
}

/**
 * Like `JSON.stringify`, but keeps the sign of −0. The data may contain `EncodedJson`, the wrapper for a value that is
 * still encoded.
 */
export function stringify(json: unknown): string {
  // Translate a nested value without decoding it: as objects, it can take a hundred times the memory of its text.
  if (json instanceof EncodedJson)
    return json.value.isNested ? fromUtf8(joinBytes([...jsonPieces(json.value)])) : stringify(json.toJSON());
  if (!needsOwnEncoding(json)) return JSON.stringify(json);
  // The only number that gets here is −0.
  if (typeof json === 'number') return '-0';
  if (Array.isArray(json)) return `[${json.map((item) => stringify(item ?? null)).join(',')}]`;
  const fields = Object.entries(withoutUndefined(json as object));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stringify(field)}`).join(',')}}`;
}

/** Whether the value contains −0 or an encoded value, which `JSON.stringify` would change or decode. */
function needsOwnEncoding(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return Object.is(json, -0);
  return json instanceof EncodedJson || (Array.isArray(json) ? json : Object.values(json)).some(needsOwnEncoding);
}

/** An array, object, string or byte array that is partly written. */
interface Open {
  /** Its type byte in the encoding: ANY_ARRAY, ANY_OBJECT, ANY_STRING or ANY_BYTES. */
  readonly kind: number;
  /** The number of items, fields or bytes that are still to be read. */
  left: number;
  /** Whether the next item is the first, which has no comma before it. */
  isFirst: boolean;
  /** The characters that close it. */
  readonly end: string;
}

class JsonText {
  readonly #reader: Reader;
  readonly #words: DataView;
  readonly #writer = new Writer();
  /** The stack of partly written values, the innermost last. It replaces recursion, so that the work can pause. */
  readonly #open: Open[] = [];

  constructor(encoded: Uint8Array) {
    this.#reader = new Reader(encoded);
    this.#words = new DataView(encoded.buffer, encoded.byteOffset, encoded.length);
    this.#beginValue();
  }

  get isDone(): boolean {
    return this.#open.length === 0 && this.#writer.length === 0;
  }

  nextPiece(): Uint8Array {
    const pauseAt = this.#reader.position + STEP_BYTES;
    while (this.#open.length > 0 && this.#reader.position < pauseAt) this.#writeNextPart(this.#open.at(-1) as Open);
    const piece = this.#writer.finish();
    this.#writer.restart();
    return piece;
  }

  /** Writes the next item, field or some bytes of a value, or its end. */
  #writeNextPart(open: Open): void {
    const reader = this.#reader;
    if (open.left === 0) {
      this.#open.pop();
      return this.#writeAscii(open.end);
    }
    if (open.kind === ANY_STRING || open.kind === ANY_BYTES) {
      const start = reader.position;
      reader.position += Math.min(open.left, open.kind === ANY_STRING ? STRING_STEP_BYTES : STEP_BYTES);
      open.left -= reader.position - start;
      if (open.kind === ANY_STRING) return this.#writeEscaped(start, reader.position);
      return this.#writeAscii(toBase64url(reader.source.subarray(start, reader.position)));
    }
    open.left--;
    // In an object, a name precedes each value. After `skipBytes`, the name lies between `nameStart` and the position.
    const nameStart = open.kind === ANY_OBJECT ? reader.skipBytes(reader.left) : undefined;
    // As in `JSON.stringify`, a field without a value is left out.
    if (nameStart !== undefined && reader.source[reader.position] === ANY_UNDEFINED) return void reader.byte();
    if (!open.isFirst) this.#writer.byte(COMMA);
    open.isFirst = false;
    if (nameStart !== undefined) {
      this.#writer.byte(QUOTE);
      this.#writeEscaped(nameStart, reader.position);
      this.#writeAscii('":');
    }
    return this.#beginValue();
  }

  /** Writes a scalar, or the beginning of any other value. */
  #beginValue(): void {
    const kind = this.#reader.source[this.#reader.position] as number;
    if (kind === ANY_STRING) this.#pushOpen('"', '"');
    else if (kind === ANY_ARRAY) this.#pushOpen('[', ']');
    else if (kind === ANY_BYTES) this.#pushOpen(`{"${BYTES}":"`, '"}');
    else if (kind !== ANY_OBJECT) this.#writeAscii(scalarText(this.#reader.any()));
    else if (this.#isAmbiguous()) this.#pushOpen(`{"${OBJECT}":{`, '}}');
    else this.#pushOpen('{', '}');
  }

  /** Writes the opening characters of a value, and consumes its header: the type byte and the length. */
  #pushOpen(start: string, end: string): void {
    this.#writeAscii(start);
    this.#open.push({ kind: this.#reader.byte(), left: this.#reader.uint(), isFirst: true, end });
  }

  /** Whether the next value, an object, must be escaped because its only field is `$bytes` or `$object`. Only peeks. */
  #isAmbiguous(): boolean {
    const { source, position } = this.#reader;
    // A quick test on the bytes: type (+0), number of fields (+1), length of the first name (+2), and that name (+3).
    if (source[position + 1] !== 1 || source[position + 3] !== DOLLAR) return false;
    this.#reader.position += 2;
    const name = this.#reader.string(this.#reader.left);
    this.#reader.position = position;
    return isAmbiguous([name]);
  }

  /** Writes a part of the encoded value as the content of a JSON string. */
  #writeEscaped(start: number, end: number): void {
    const { source } = this.#reader;
    let plainFrom = start;
    for (let at = start; at < end; at++) {
      while (at + 4 < end && isPlainWord(this.#words.getInt32(at, true))) at += 4;
      const byte = source[at] as number;
      if (byte >= SPACE && byte !== QUOTE && byte !== BACKSLASH) continue;
      this.#writer.append(source, plainFrom, at);
      this.#writeAscii(ESCAPES[byte] as string);
      plainFrom = at + 1;
    }
    this.#writer.append(source, plainFrom, end);
  }

  #writeAscii(text: string): void {
    const start = this.#writer.extend(text.length);
    const { buffer } = this.#writer;
    for (let i = 0; i < text.length; i++) buffer[start + i] = charCodeAt.call(text, i);
  }
}

/** Whether none of four bytes needs an escape. Subtracting n sets the top bit of a byte below n. */
function isPlainWord(word: number): boolean {
  const below = ((word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & ~word;
  return (below & 0x80808080) === 0;
}

function scalarText(value: unknown): string {
  if (Object.is(value, -0)) return '-0';
  return typeof value === 'boolean' || Number.isFinite(value) ? `${value as boolean | number}` : 'null';
}
