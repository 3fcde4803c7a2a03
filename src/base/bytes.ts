/**
 * Writes and reads messages: integers of variable length, strings and JSON-like values, in the format of the lib0
 * package. Reader reads what the method of the same name in Writer wrote. If a message ends early or announces a length
 * that it does not contain, Reader throws MALFORMED_MESSAGE before it allocates memory.
 *
 * Integers are varints: each byte carries seven bits, the lowest first, and its top bit (128) means that another byte
 * follows. Example: 300 = 44 + 2 × 128 is written as 172 (44 + 128) and 2. The first byte of a signed integer carries
 * only six bits, and the sign (64).
 *
 * The browser build (`IN_PAGE`) omits the fast paths, and the limits that protect a node from hostile senders.
 */
import { assert } from './assert.js';
import { isBytes } from './byte-array.js';
import { MerganserError } from './error.js';
import { IN_PAGE } from './in-page.js';
import { addField } from './numbered-fields.js';
import { charCodeAt, fromUtf8, utf8 } from './text.js';

/** Type tags. An encoded JSON-like value begins with one of these bytes, called its *kind*. */
export const ANY_BYTES = 116;
export const ANY_ARRAY = 117;
export const ANY_OBJECT = 118;
export const ANY_STRING = 119;
export const ANY_TRUE = 120;
export const ANY_FALSE = 121;
export const ANY_FLOAT64 = 123;
export const ANY_FLOAT32 = 124;
export const ANY_INTEGER = 125;
export const ANY_NULL = 126;
export const ANY_UNDEFINED = 127;

/** The range of four bytes with seven bits each. */
const TWO_28 = 2 ** 28;
const MAX_INT32 = 2 ** 31 - 1;
/** The longest encoding of a number. */
const MAX_NUMBER_BYTES = 10;
/**
 * Scratch memory to convert a float to its little-endian bytes and back. Each `_BYTES` view aliases its float array.
 */
export const DOUBLE: Float64Array = new Float64Array(1);
export const DOUBLE_BYTES: Uint8Array = new Uint8Array(DOUBLE.buffer);
export const FLOAT: Float32Array = new Float32Array(1);
export const FLOAT_BYTES: Uint8Array = new Uint8Array(FLOAT.buffer);
/** Strings up to this length are usually encoded here, without a call of the native encoder. */
const SHORT_TEXT = 127;
/** From this length on, `set` is faster than a loop. */
const LONG_COPY_BYTES = 64;
/**
 * `anyUpTo` checks the size after every 256th item, and after each nested value or string of at least 256 characters.
 */
const SIZE_CHECK_INTERVAL = 256;

/** The initial capacity of a writer. */
const FIRST_BYTES = 100;
/** `restart` discards a buffer larger than this, so that a reused writer does not hold on to much memory. */
const KEPT_BYTES = 128 << 10;

export class Writer {
  #buffer: Uint8Array = new Uint8Array(FIRST_BYTES);
  #length = 0;
  /** A view of `#buffer`, created on first use. */
  #view: DataView | undefined;

  get length(): number {
    return this.#length;
  }

  /** The content, followed by unused bytes. Valid until the writer is used again. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** A view of `buffer`. */
  get view(): DataView {
    return (this.#view ??= new DataView(this.#buffer.buffer));
  }

  /** Removes the content, so that the writer can be used again without new memory. */
  restart(keptBytes: number = KEPT_BYTES): void {
    if (!IN_PAGE && this.#buffer.length > keptBytes) {
      this.#buffer = new Uint8Array(FIRST_BYTES);
      this.#view = undefined;
    }
    this.#length = 0;
  }

  /**
   * Like `finish` followed by `restart`, but returns a view of a large buffer instead of a copy. Use it only for
   * short-lived content, because the view keeps the whole buffer in memory.
   */
  take(keptBytes: number = KEPT_BYTES): Uint8Array {
    const content =
      !IN_PAGE && this.#buffer.length > keptBytes ? this.#buffer.subarray(0, this.#length) : this.finish();
    this.restart(keptBytes);
    return content;
  }

  /** Returns the buffer, with room for `count` more bytes. */
  #roomFor(count: number): Uint8Array {
    const buffer = this.#buffer;
    return this.#length + count <= buffer.length ? buffer : this.#grow(count);
  }

  #grow(count: number): Uint8Array {
    const buffer = this.#buffer;
    const length = this.#length;
    this.#view = undefined;
    this.#buffer = new Uint8Array(Math.max(2 * buffer.length, length + count));
    this.#buffer.set(buffer.subarray(0, length));
    return this.#buffer;
  }

  /** A non-negative safe integer: 1 byte below 128, at most 8. */
  uint(n: number): void {
    // Short enough to be inlined into every codec.
    if (!IN_PAGE && (n & 127) === n && this.#length < this.#buffer.length) this.#buffer[this.#length++] = n;
    else this.#longUint(n);
  }

  #longUint(n: number): void {
    if (IN_PAGE) {
      this.byte(n < 128 ? n : 128 | n);
      return n > 127 ? this.uint(Math.floor(n / 128)) : undefined;
    }
    const buffer = this.#roomFor(MAX_NUMBER_BYTES);
    let at = this.#length;
    let rest = n & (TWO_28 - 1);
    if (rest !== n) {
      assert(Number.isSafeInteger(n) && n >= 0, 'an unsigned integer is safe and not negative');
      // Splits off the lowest 28 bits, so that both parts fit into the 32 bits of bitwise operators.
      buffer[at] = 128 | rest;
      buffer[at + 1] = 128 | (rest >>> 7);
      buffer[at + 2] = 128 | (rest >>> 14);
      buffer[at + 3] = 128 | (rest >>> 21);
      at += 4;
      rest = (n / TWO_28) | 0;
    }
    for (; rest > 127; rest >>>= 7) buffer[at++] = 128 | (rest & 127);
    buffer[at] = rest;
    this.#length = at + 1;
  }

  /** A safe integer of either sign. The first byte has the sign and six bits. */
  int(n: number): void {
    if (!IN_PAGE && n > 0 && (n | 0) === n) {
      if (n < 64) return this.uint(n);
      this.byte(128 | (n & 63));
      return this.uint(n >>> 6);
    }
    if (!IN_PAGE) assert(Number.isSafeInteger(n), 'a written integer is safe');
    const isNegative = n < 0 || Object.is(n, -0);
    const magnitude = isNegative ? -n : n;
    const first = (magnitude & 63) | (isNegative ? 64 : 0);
    this.byte(magnitude < 64 ? first : first | 128);
    if (magnitude >= 64) this.uint(Math.floor(magnitude / 64));
  }

  byte(n: number): void {
    this.#roomFor(1)[this.#length++] = n;
  }

  float(n: number): void {
    DOUBLE[0] = n;
    this.#writeReversed(DOUBLE_BYTES);
  }

  /** Writes the little-endian scratch bytes of a float in reverse, because the format is big-endian. */
  #writeReversed(bytes: Uint8Array): void {
    const buffer = this.#roomFor(bytes.length);
    for (let i = bytes.length - 1; i >= 0; i--) buffer[this.#length++] = bytes[i] as number;
  }

  /** Writes the length in bytes, followed by the text in UTF-8. */
  string(s: string): void {
    // A page writes little, and its download counts more.
    if (IN_PAGE) return this.bytes(utf8(s));
    assert(typeof s === 'string', 'a written text is a string');
    const { length } = s;
    if (length > SHORT_TEXT) return this.bytes(utf8(s));
    const buffer = this.#roomFor(length + 1);
    const start = this.#length + 1;
    // Optimistically copy the text as ASCII. `bits` is the OR of all character codes, so it exceeds 127 if any
    // character is not ASCII. In that case `#shortUtf8` overwrites the copy with UTF-8.
    let bits = 0;
    for (let i = 0; i < length; i++) {
      const code = charCodeAt.call(s, i);
      buffer[start + i] = code;
      bits |= code;
    }
    if (bits > 127) return this.#shortUtf8(s);
    buffer[start - 1] = length;
    this.#length = start + length;
  }

  /** Writes a short non-ASCII string as UTF-8 by hand. The native encoder is five times slower for a name like José. */
  #shortUtf8(s: string): void {
    if (IN_PAGE) return;
    const buffer = this.#roomFor(3 * s.length + 1);
    const start = this.#length + 1;
    let at = start;
    for (let i = 0; i < s.length; i++) {
      const code = charCodeAt.call(s, i);
      const isSurrogate = code >= 0xd800 && code <= 0xdfff;
      if (isSurrogate) return this.bytes(utf8(s));
      // UTF-8: the lead byte encodes the length of the sequence, and each continuation byte carries six bits.
      if (code < 0x80) buffer[at++] = code;
      else {
        buffer[at++] = code < 0x800 ? 0xc0 | (code >>> 6) : 0xe0 | (code >>> 12);
        if (code >= 0x800) buffer[at++] = 0x80 | ((code >>> 6) & 63);
        buffer[at++] = 0x80 | (code & 63);
      }
    }
    // One byte was reserved for the length. If the length needs two, start over with the general encoder.
    if (at - start > 127) return this.bytes(utf8(s));
    buffer[start - 1] = at - start;
    this.#length = at;
  }

  /** Writes the length, followed by the bytes. */
  bytes(b: Uint8Array): void {
    this.uint(b.length);
    this.rest(b);
  }

  /** Adds `count` bytes, which the caller sets in `buffer`. Returns the position of the first one. */
  extend(count: number): number {
    this.#roomFor(count);
    this.#length += count;
    return this.#length - count;
  }

  /** Appends bytes without a length. They must be the last field of the message. */
  rest(b: Uint8Array): void {
    this.#roomFor(b.length).set(b, this.#length);
    this.#length += b.length;
  }

  /** Like `rest`, for a part of `b`. */
  append(b: Uint8Array, start: number, end: number): void {
    if (IN_PAGE || end - start >= LONG_COPY_BYTES) return this.rest(b.subarray(start, end));
    const buffer = this.#roomFor(end - start);
    let to = this.#length;
    for (let at = start; at < end; at++) buffer[to++] = b[at] as number;
    this.#length = to;
  }

  /** Like `rest`, for `length` bytes in little-endian words from `start` on. It is faster for short content. */
  words(words: Int32Array, start: number, length: number): void {
    if (IN_PAGE) return;
    // The last word is written whole.
    this.#roomFor(length + 3);
    const { view } = this;
    const end = this.#length + length;
    for (let at = this.#length, i = start; at < end; at += 4) view.setUint32(at, words[i++] as number, true);
    this.#length = end;
  }

  /** Appends a JSON-like value (see value.ts). */
  any(v: unknown): void {
    this.anyUpTo(v, Number.POSITIVE_INFINITY);
  }

  /**
   * Writes a JSON-like value, but gives up soon after the writer exceeds `maxBytes`. If `length` is above `maxBytes`
   * afterwards, the value may be incomplete, and the caller must discard the message.
   */
  anyUpTo(v: unknown, maxBytes: number): void {
    if (typeof v === 'string') {
      this.byte(ANY_STRING);
      this.string(v);
    } else if (typeof v === 'number') this.#number(v);
    else if (typeof v === 'boolean') this.byte(v ? ANY_TRUE : ANY_FALSE);
    else if (typeof v !== 'object') this.byte(ANY_UNDEFINED);
    else if (v === null) this.byte(ANY_NULL);
    else if (isBytes(v)) {
      this.byte(ANY_BYTES);
      this.bytes(v);
    } else this.#arrayOrObject(v, maxBytes);
  }

  #number(n: number): void {
    if (Number.isInteger(n) && Math.abs(n) <= MAX_INT32) {
      this.byte(ANY_INTEGER);
      this.int(n);
    } else if (Math.fround(n) === n) {
      this.byte(ANY_FLOAT32);
      FLOAT[0] = n;
      this.#writeReversed(FLOAT_BYTES);
    } else {
      this.byte(ANY_FLOAT64);
      this.float(n);
    }
  }

  /** Writes an array or object. */
  #arrayOrObject(v: object, maxBytes: number): void {
    if (Array.isArray(v)) {
      const count = v.length;
      this.array(count);
      for (let i = 0; i < count; i++) if (!this.#writeItemWithin(v[i], i, maxBytes)) return;
      return;
    }
    const names = Object.keys(v);
    this.object(names.length);
    for (let i = 0; i < names.length; i++) {
      const name = names[i] as string;
      this.string(name);
      if (!this.#writeItemWithin((v as Readonly<Record<string, unknown>>)[name], i, maxBytes)) return;
    }
  }

  /** Writes an item or the value of a field. Returns false if it notices that the writer exceeds `maxBytes`. */
  #writeItemWithin(item: unknown, index: number, maxBytes: number): boolean {
    this.anyUpTo(item, maxBytes);
    if (IN_PAGE) return true;
    const isLarge = typeof item === 'object' || (typeof item === 'string' && item.length >= SIZE_CHECK_INTERVAL);
    const mustCheck = isLarge || index % SIZE_CHECK_INTERVAL === 0;
    return !mustCheck || this.#length <= maxBytes;
  }

  /** Writes the header of an array. The caller then writes each item with `any`. */
  array(count: number): void {
    this.byte(ANY_ARRAY);
    this.uint(count);
  }

  /**
   * Writes the header of an object. The caller then writes each field: its name with `string`, its value with `any`.
   */
  object(count: number): void {
    this.byte(ANY_OBJECT);
    this.uint(count);
  }

  /** A copy of the content. */
  finish(): Uint8Array {
    return this.#buffer.slice(0, this.#length);
  }
}

function throwTruncated(): never {
  throw new MerganserError('MALFORMED_MESSAGE', 'the message ends in the middle of a field');
}

function throwUnsafeInteger(): never {
  throw new MerganserError('MALFORMED_MESSAGE', 'an integer is longer than 53 bits');
}

export class Reader {
  /** The whole message. */
  readonly source: Uint8Array;
  /** Where the next field begins in `source`. It can be set to an earlier position. */
  position = 0;

  constructor(bytes: Uint8Array) {
    // Wrap the bytes in a plain Uint8Array. The methods below rely on `slice` to copy, and a Buffer's `slice` does not.
    const isPlain = !IN_PAGE && bytes.constructor === Uint8Array;
    this.source = isPlain ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get done(): boolean {
    return this.position >= this.source.length;
  }

  /** Number of bytes that were not read yet. */
  get left(): number {
    return this.source.length - this.position;
  }

  /** A non-negative safe integer. */
  uint(): number {
    const byte = this.byte();
    return byte < 128 ? byte : this.#longUint(byte);
  }

  #longUint(first: number): number {
    if (IN_PAGE) return (first & 127) + 128 * this.uint();
    const { source } = this;
    const end = source.length;
    let { position } = this;
    let byte = first;
    let n = byte & 127;
    // Read the first four bytes (28 bits) with integer operators, because V8 would allocate floats on the heap.
    for (let shift = 7; shift < 28; shift += 7) {
      byte = position < end ? (source[position++] as number) : throwTruncated();
      n |= (byte & 127) << shift;
      if (byte < 128) {
        this.position = position;
        return n;
      }
    }
    // Further bytes would overflow a 32-bit shift, so multiply instead. The eighth and last byte has the scale 2^49.
    for (let scale = TWO_28; ; scale *= 128) {
      if (scale > 2 ** 49) throwUnsafeInteger();
      byte = position < end ? (source[position++] as number) : throwTruncated();
      n += (byte & 127) * scale;
      if (byte < 128) break;
    }
    if (n > Number.MAX_SAFE_INTEGER) throwUnsafeInteger();
    this.position = position;
    return n;
  }

  /** A safe integer of either sign. */
  int(): number {
    const byte = this.byte();
    const magnitude = byte < 128 ? byte & 63 : (byte & 63) + this.uint() * 64;
    if (!IN_PAGE && magnitude > Number.MAX_SAFE_INTEGER) throwUnsafeInteger();
    return byte & 64 ? -magnitude : magnitude;
  }

  byte(): number {
    return this.position < this.source.length ? (this.source[this.position++] as number) : throwTruncated();
  }

  float(): number {
    this.#readReversedInto(DOUBLE_BYTES);
    return DOUBLE[0] as number;
  }

  /** Reads a big-endian float into the little-endian scratch array `bytes`. */
  #readReversedInto(bytes: Uint8Array): void {
    if (this.left < bytes.length) throwTruncated();
    for (let i = bytes.length - 1; i >= 0; i--) bytes[i] = this.source[this.position++] as number;
  }

  /** A string of at most `max` bytes. */
  string(max: number): string {
    const start = this.skipBytes(max);
    try {
      return fromUtf8(this.source, start, this.position);
    } catch {
      throw new MerganserError('MALFORMED_MESSAGE', 'a text is not encoded in UTF-8');
    }
  }

  /** Reads a byte array of at most `max` bytes. Returns a copy, which the caller may keep. */
  bytes(max: number): Uint8Array {
    return this.view(max).slice();
  }

  /** Reads a byte array without a copy. Do not keep the result: it keeps the whole message in memory. */
  view(max: number): Uint8Array {
    return this.source.subarray(this.skipBytes(max), this.position);
  }

  /**
   * Skips a length-prefixed byte array or string, and returns the offset of its content in `source`. The content ends
   * at the new `position`. Faster than `view`, because it allocates nothing.
   */
  skipBytes(max: number): number {
    const length = this.uint();
    if (!IN_PAGE && length > max)
      throw new MerganserError('MALFORMED_MESSAGE', `a field of ${length} bytes is over its limit of ${max}`);
    if (length > this.left) throwTruncated();
    this.position += length;
    return this.position - length;
  }

  /** All that follows, as a view. */
  rest(): Uint8Array {
    const { position } = this;
    this.position = this.source.length;
    return this.source.subarray(position);
  }

  /** A JSON-like value. Its byte arrays are copies, so that a stored value does not keep the message in memory. */
  any(): unknown {
    if (IN_PAGE) return this.#any();
    try {
      return this.#any();
    } catch (error) {
      // Any other error is a stack overflow.
      if (error instanceof MerganserError) throw error;
      throw new MerganserError('MALFORMED_MESSAGE', 'a value is nested too deeply');
    }
  }

  #any(): unknown {
    const kind = this.byte();
    switch (kind) {
      case ANY_STRING:
        return this.string(this.left);
      case ANY_INTEGER:
        return this.int();
      case ANY_FLOAT64:
        return this.float();
      case ANY_FLOAT32:
        this.#readReversedInto(FLOAT_BYTES);
        return FLOAT[0];
      case ANY_NULL:
        return null;
      case ANY_TRUE:
      case ANY_FALSE:
        return kind === ANY_TRUE;
      case ANY_BYTES:
        return this.bytes(this.left);
      case ANY_ARRAY: {
        const items: unknown[] = [];
        for (let left = this.count(1); left > 0; left--) items.push(this.#any());
        return items;
      }
      case ANY_OBJECT: {
        const fields: Record<string, unknown> = {};
        // A field takes at least two bytes: the length of its name and the kind of its value.
        const count = this.count(2);
        // `addField` assigns the field, but keeps V8 from allocating a large array for a numeric name such as "1000".
        for (let i = 0; i < count; i++) addField(fields, this.string(this.left), this.#any(), count);
        return fields;
      }
      case ANY_UNDEFINED:
        return undefined;
      default:
        throw new MerganserError('MALFORMED_MESSAGE', `a value cannot begin with ${kind}`);
    }
  }

  /**
   * Reads the number of items that follow. Each item takes at least `bytesEach`, so a count that cannot fit into the
   * rest of the message is refused at once.
   */
  count(bytesEach: number): number {
    const n = this.uint();
    if (!IN_PAGE && n * bytesEach > this.left)
      throw new MerganserError('MALFORMED_MESSAGE', `${n} items announced, ${this.left} bytes left`);
    return n;
  }
}
