/**
 * Reads an encoded string, number, boolean or null in place, without a `Reader` or a copy. Indexes compare strings by
 * their bytes, so most of them are never decoded.
 *
 * An encoded value begins with a byte for its kind:
 *
 *   ANY_STRING                      then the length as a varint, and the UTF-8 bytes
 *   ANY_INTEGER                     then a signed varint
 *   ANY_FLOAT32, ANY_FLOAT64        then 4 or 8 bytes, big-endian
 *   ANY_TRUE, ANY_FALSE, ANY_NULL   nothing follows
 *
 * The bytes must be valid, as those in the store are: nothing is checked here. One instance serves many reads, and its
 * fields describe the last one.
 * Cost: some nanoseconds, and the decoding of a string if `value` is read.
 *
 * `writeShortPrimitive` is the counterpart: it encodes a primitive in place, without a `Writer`.
 */
import {
  ANY_FALSE,
  ANY_FLOAT32,
  ANY_FLOAT64,
  ANY_INTEGER,
  ANY_NULL,
  ANY_STRING,
  ANY_TRUE,
  DOUBLE,
  FLOAT,
} from './bytes.js';
import { charCodeAt, fromUtf8 } from './text.js';

/** Views of the one-element float arrays DOUBLE and FLOAT: write the bits here, and read the number there. */
const DOUBLE_WORDS = new Int32Array(DOUBLE.buffer);
const FLOAT_WORDS = new Int32Array(FLOAT.buffer);

export class EncodedPrimitive {
  /** The first byte of the encoding, such as ANY_STRING. */
  kind: number = ANY_NULL;
  /** The value, if `kind` is one of the numeric kinds. */
  number = 0;
  /** If `kind` is ANY_STRING, the string's UTF-8 lies in `bytes`, from `start` to `end`. */
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  end = 0;

  /** Reads the value that begins at `at`. Returns false if it is an object, an array or bytes. */
  read(bytes: Uint8Array, at: number): boolean {
    const kind = bytes[at] as number;
    this.kind = kind;
    if (kind === ANY_STRING) this.#locateString(bytes, at + 1);
    else if (kind === ANY_INTEGER) this.number = integerAt(bytes, at + 1);
    else if (kind === ANY_FLOAT64) this.number = float64At(bytes, at + 1);
    else if (kind === ANY_FLOAT32) this.number = float32At(bytes, at + 1);
    else return kind === ANY_TRUE || kind === ANY_FALSE || kind === ANY_NULL;
    return true;
  }

  #locateString(bytes: Uint8Array, lengthAt: number): void {
    // Read the varint: seven bits per byte, the lowest first. The top bit (128) means that another byte follows.
    let at = lengthAt;
    let byte = bytes[at++] as number;
    let length = byte & 127;
    for (let scale = 128; byte > 127; scale *= 128) {
      byte = bytes[at++] as number;
      length += (byte & 127) * scale;
    }
    this.bytes = bytes;
    this.start = at;
    this.end = at + length;
  }

  /** The value that was read last. */
  get value(): string | number | boolean | null {
    if (this.kind === ANY_STRING) return fromUtf8(this.bytes, this.start, this.end);
    if (this.kind === ANY_NULL) return null;
    return this.kind === ANY_TRUE || this.kind === ANY_FALSE ? this.kind === ANY_TRUE : this.number;
  }
}

/** Reads a 64-bit float. The two words are swapped, because messages are big-endian and memory is little-endian. */
function float64At(bytes: Uint8Array, start: number): number {
  DOUBLE_WORDS[1] = wordAt(bytes, start);
  DOUBLE_WORDS[0] = wordAt(bytes, start + 4);
  return DOUBLE[0] as number;
}

function float32At(bytes: Uint8Array, start: number): number {
  FLOAT_WORDS[0] = wordAt(bytes, start);
  return FLOAT[0] as number;
}

/** Reads a big-endian 32-bit word. */
function wordAt(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 8) | (bytes[at + 1] as number);
  return (high << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
}

/**
 * Reads a signed varint. The first byte holds the sign (64) and six bits, each further byte seven bits. Multiplies
 * instead of shifting, because encoders other than `Writer.any` may write more than the 31 bits that a shift keeps.
 */
function integerAt(bytes: Uint8Array, start: number): number {
  const first = bytes[start] as number;
  let magnitude = first & 63;
  let at = start;
  for (let scale = 64; (bytes[at] as number) > 127; scale *= 128) magnitude += ((bytes[++at] as number) & 127) * scale;
  return (first & 64) === 0 ? magnitude : -magnitude;
}

/** The longest string whose length takes one byte. */
const MAX_SHORT_CHARACTERS = 127;
/**
 * Returned by `writeShortPrimitive` for a value that it cannot encode. Bytes from `at` on may be overwritten anyway.
 */
export const NOT_WRITTEN: number = 0;

/**
 * Writes a finite number, a boolean, null or a short ASCII string, exactly as the general encoder `Writer.any` does.
 * Returns the position after the value, or NOT_WRITTEN for any other value.
 */
export function writeShortPrimitive(view: DataView, at: number, value: unknown): number {
  if (typeof value === 'string') return writeAscii(view, at, value);
  if (typeof value === 'number') return writeNumber(view, at, value);
  if (value !== null && typeof value !== 'boolean') return NOT_WRITTEN;
  view.setUint8(at, value === null ? ANY_NULL : value ? ANY_TRUE : ANY_FALSE);
  return at + 1;
}

function writeAscii(view: DataView, at: number, text: string): number {
  const { length } = text;
  if (length > MAX_SHORT_CHARACTERS) return NOT_WRITTEN;
  // Write the kind and the length together, then four characters at a time. `true` selects little-endian order.
  view.setUint16(at, ANY_STRING | (length << 8), true);
  // The OR of all character codes. It exceeds 127 if any character is not ASCII.
  let bits = 0;
  let i = 0;
  for (; i + 3 < length; i += 4) {
    const a = charCodeAt.call(text, i);
    const b = charCodeAt.call(text, i + 1);
    const c = charCodeAt.call(text, i + 2);
    const d = charCodeAt.call(text, i + 3);
    bits |= a | b | c | d;
    view.setUint32(at + 2 + i, a | (b << 8) | (c << 16) | (d << 24), true);
  }
  for (; i < length; i++) {
    const code = charCodeAt.call(text, i);
    bits |= code;
    view.setUint8(at + 2 + i, code);
  }
  return bits > 127 ? NOT_WRITTEN : at + 2 + length;
}

function writeNumber(view: DataView, at: number, n: number): number {
  const magnitude = Math.abs(n);
  // An integer of at most 31 bits is written as a signed varint (see `integerAt`), any other number as a float.
  if ((magnitude | 0) === magnitude) {
    view.setUint8(at, ANY_INTEGER);
    let end = at + 1;
    // Unlike `n < 0`, `1 / n < 0` also sets the sign bit for −0.
    let byte = (magnitude & 63) | (1 / n < 0 ? 64 : 0);
    for (let rest = magnitude >>> 6; rest > 0; rest >>>= 7) {
      view.setUint8(end++, byte | 128);
      byte = rest & 127;
    }
    view.setUint8(end, byte);
    return end + 1;
  }
  if (!Number.isFinite(n)) return NOT_WRITTEN;
  const isFloat32 = Math.fround(n) === n;
  view.setUint8(at, isFloat32 ? ANY_FLOAT32 : ANY_FLOAT64);
  if (isFloat32) view.setFloat32(at + 1, n);
  else view.setFloat64(at + 1, n);
  return at + (isFloat32 ? 5 : 9);
}
