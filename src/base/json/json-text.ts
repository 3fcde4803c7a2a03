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
 * Cost: 1 to 10 ms per megabyte; fractional numbers are the slowest. Decoding to objects would take up to 300 ms.
 */
import { withoutUndefined } from '../argument.js';
import { toBase64url } from '../base64url.js';
import { joinBytes } from '../byte-array.js';
import { ANY_ARRAY, ANY_BYTES, ANY_OBJECT, ANY_STRING, ANY_UNDEFINED, Reader } from '../bytes.js';
import type { EncodedValue } from '../encoded-value.js';
import { charCodeAt, fromUtf8, utf8 } from '../text.js';
import { BYTES, EncodedJson, isAmbiguous, OBJECT, toJson } from './json-value.js';

/** A piece ends once it has this length. */
const STEP_BYTES = 6 << 10;
/** The part of a byte array that is translated at once. A multiple of three, which base64 encodes together. */
const BASE64_BYTES = 3 << 10;
/** The same for a string, which is several times faster. */
const STRING_BYTES = 64 << 10;
/** From this length on, the platform escapes a string faster than a loop, including the conversions. */
const LONG_STRING_BYTES = 1024;
const [QUOTE, BACKSLASH, COMMA, COLON, SPACE, DOLLAR] = [0x22, 0x5c, 0x2c, 0x3a, 0x20, 0x24];
/** The JSON escape sequences by character code. The backslash is the highest character that needs one. */
const ESCAPES = Array.from({ length: BACKSLASH + 1 }, (_, code) =>
  JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);
/** Kinds of open values besides those of the encoding: an array of pairs that becomes an object, and a field's name. */
const [PAIRS, NAME] = [1, 2];
/**
 * The piece that is being written. No piece spans a pause, so all values share it. It has room for the longest part that
 * can end a piece: a string of nearly STEP_BYTES, with six characters for each byte.
 */
const PIECE = /* @__PURE__ */ new Uint8Array(7 * STEP_BYTES);

/**
 * Yields the JSON of a value as pieces of UTF-8. A piece takes about 0.1 ms.
 * @param isMap whether an array consists of pairs of a name and a value, which become one object
 */
export function* jsonPieces({ encoded }: EncodedValue, isMap = false): Generator<Uint8Array, void> {
  const text = new JsonText(encoded, isMap);
  do yield text.nextPiece();
  while (!text.isDone);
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
  /** PAIRS, NAME, or its type byte in the encoding: ANY_ARRAY, ANY_OBJECT, ANY_STRING or ANY_BYTES. */
  readonly kind: number;
  /** The number of items, fields or bytes that are still to be read. */
  left: number;
  /** Whether the next item is the first, which has no comma before it. */
  isFirst: boolean;
  /** The characters that close it. */
  readonly end: string;
  readonly parent: Open | undefined;
}

class JsonText {
  readonly #reader: Reader;
  readonly #isMap: boolean;
  /** The innermost partly written value. Its chain of parents replaces recursion, so that the work can pause. */
  #open: Open | undefined;
  /** The number of bytes in PIECE. */
  #length = 0;

  constructor(encoded: Uint8Array, isMap: boolean) {
    this.#reader = new Reader(encoded);
    this.#isMap = isMap && encoded[0] === ANY_ARRAY;
  }

  get isDone(): boolean {
    return this.#open === undefined;
  }

  nextPiece(): Uint8Array {
    this.#length = 0;
    if (this.#reader.position === 0) this.#beginText();
    for (let open = this.#open; open !== undefined && this.#length < STEP_BYTES; open = this.#open) {
      if (open.left === 0) this.#close(open);
      else if (open.kind === ANY_BYTES) this.#writeBase64(open);
      else if (open.kind !== ANY_STRING && open.kind !== NAME) this.#writeItem(open);
      else if (open.left < STEP_BYTES) this.#writeBytes(this.#partOfString(open));
      // Longer parts of a string are pieces of their own, which saves a copy.
      else if (this.#length === 0) return this.#partOfString(open);
      else break;
    }
    return PIECE.slice(0, this.#length);
  }

  #beginText(): void {
    if (!this.#isMap) return this.#beginValue();
    // Before the name of the only pair: the type and the length of the list and of the pair, and the type of the name.
    return this.#beginObject(PAIRS, /* nameOffset */ 5);
  }

  #close({ kind, end, parent }: Open): void {
    this.#open = parent;
    this.#writeAscii(end);
    if (kind === NAME) this.#beginValue();
  }

  /** Writes the next item or field, or its beginning. */
  #writeItem(open: Open): void {
    const reader = this.#reader;
    open.left--;
    if (open.kind === ANY_ARRAY) {
      this.#separate(open);
      return this.#beginValue();
    }
    // Skip the type and the length of the pair, and the type of its name.
    if (open.kind === PAIRS) reader.position += 3;
    const nameBytes = reader.uint();
    // As in `JSON.stringify`, a field without a value is left out.
    if (reader.source[reader.position + nameBytes] === ANY_UNDEFINED) {
      reader.position += nameBytes + 1;
      return;
    }
    this.#separate(open);
    if (nameBytes >= LONG_STRING_BYTES) return this.#pushOpen(NAME, nameBytes, '"', '":');
    this.#writeShortString(nameBytes);
    PIECE[this.#length++] = COLON;
    return this.#beginValue();
  }

  #separate(open: Open): void {
    if (!open.isFirst) PIECE[this.#length++] = COMMA;
    open.isFirst = false;
  }

  /** Writes a short value, or the beginning of any other. */
  #beginValue(): void {
    const reader = this.#reader;
    const kind = reader.source[reader.position] as number;
    if (kind > ANY_STRING) return this.#writeScalar(reader.any());
    // Before the name of the only field: the type and the length of the object.
    if (kind === ANY_OBJECT) return this.#beginObject(kind, /* nameOffset */ 2);
    reader.position++;
    const length = reader.uint();
    if (kind === ANY_ARRAY) this.#pushOpen(kind, length, '[', ']');
    else if (kind === ANY_BYTES) this.#pushOpen(kind, length, `{"${BYTES}":"`, '"}');
    else if (length < LONG_STRING_BYTES) this.#writeShortString(length);
    else this.#pushOpen(kind, length, '"', '"');
  }

  /** An object must be escaped if its only field is `$bytes` or `$object`. */
  #beginObject(kind: number, nameOffset: number): void {
    const reader = this.#reader;
    const { source } = reader;
    const nameAt = reader.position + nameOffset;
    reader.position++;
    const count = reader.uint();
    // The byte at `nameAt` is the length of the name.
    const isSuspect = count === 1 && source[nameAt + 1] === DOLLAR && (source[nameAt] as number) <= OBJECT.length;
    if (isSuspect && isAmbiguous([fromUtf8(source, nameAt + 1, nameAt + 1 + (source[nameAt] as number))]))
      this.#pushOpen(kind, count, `{"${OBJECT}":{`, '}}');
    else this.#pushOpen(kind, count, '{', '}');
  }

  #pushOpen(kind: number, left: number, start: string, end: string): void {
    this.#writeAscii(start);
    this.#open = { kind, left, isFirst: true, end, parent: this.#open };
  }

  #writeScalar(value: unknown): void {
    if (typeof value === 'boolean') this.#writeAscii(value ? 'true' : 'false');
    else if (Number.isFinite(value)) this.#writeAscii(Object.is(value, -0) ? '-0' : `${value as number}`);
    // A field of a map is a result of its own, and so keeps an infinite number.
    else if (this.#open?.kind === PAIRS) this.#writeAscii(JSON.stringify(toJson(value)));
    else this.#writeAscii('null');
  }

  /** Writes the next bytes of the encoded value as a JSON string. */
  #writeShortString(length: number): void {
    const { source, position } = this.#reader;
    const piece = PIECE;
    const end = position + length;
    let to = this.#length;
    piece[to++] = QUOTE;
    for (let at = position; at < end; at++) {
      const byte = source[at] as number;
      if (byte >= SPACE && byte !== QUOTE && byte !== BACKSLASH) piece[to++] = byte;
      else to = putAscii(ESCAPES[byte] as string, to);
    }
    piece[to] = QUOTE;
    this.#length = to + 1;
    this.#reader.position = end;
  }

  /** The next part of a long string, escaped. */
  #partOfString(open: Open): Uint8Array {
    const { source, position } = this.#reader;
    let length = Math.min(open.left, STRING_BYTES);
    // Include the continuation bytes (10xxxxxx) that follow, so that no character is cut.
    while (length < open.left && ((source[position + length] as number) & 0xc0) === 0x80) length++;
    open.left -= length;
    this.#reader.position += length;
    return utf8(JSON.stringify(fromUtf8(source, position, position + length))).subarray(1, -1);
  }

  #writeBase64(open: Open): void {
    const { source, position } = this.#reader;
    const length = Math.min(open.left, BASE64_BYTES);
    open.left -= length;
    this.#reader.position += length;
    this.#writeAscii(toBase64url(source.subarray(position, position + length)));
  }

  #writeBytes(bytes: Uint8Array): void {
    PIECE.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #writeAscii(text: string): void {
    this.#length = putAscii(text, this.#length);
  }
}

/** Writes a text into PIECE, and returns the position after it. */
function putAscii(text: string, start: number): number {
  const piece = PIECE;
  for (let i = 0; i < text.length; i++) piece[start + i] = charCodeAt.call(text, i);
  return start + text.length;
}
