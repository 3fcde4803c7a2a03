/**
 * Reads JSON-like values in the encoding of messages (`Writer.any`) without decoding them. Checking an encoded value
 * and copying its bytes takes a small part of the time that JavaScript objects would take.
 *
 * Example: the array [1, "a"] is encoded as the kind "array", the length 2, and its two items. The end of each item
 * follows from its kind and length, so the array can be skipped without creating it.
 *
 * A value is *storable* if a key may hold it: it contains no undefined, NaN or infinity, no invalid UTF-8, no field
 * `__proto__`, and is not nested too deeply. The `endOf…` functions check this while they skip. Each returns the offset
 * after the data at `start`, or INVALID. They never read at or beyond `limit`, the end of the input.
 */
import {
  ANY_ARRAY,
  ANY_BYTES,
  ANY_FALSE,
  ANY_FLOAT32,
  ANY_FLOAT64,
  ANY_INTEGER,
  ANY_NULL,
  ANY_OBJECT,
  ANY_STRING,
  ANY_TRUE,
  Reader,
} from './bytes.js';
import { EncodedValue } from './encoded-value.js';
import { MerganserError } from './error.js';
import { readLimited } from './limited-decoding.js';
import { MAX_VALUE_DEPTH } from './limits.js';
import { PROTO } from './storable.js';
import { charCodeAt, fromUtf8, utf8 } from './text.js';
import { isUtf8 } from './is-utf8.js';

/**
 * A longer varint could exceed the safe integers. `Writer.any` writes at most five bytes; other encoders may use more.
 */
const MAX_INTEGER_BYTES = 7;
/** A text or stored value of at least this encoded size stays encoded until a JavaScript value is needed. */
export const LARGE_BYTES = 1024;
/** The bits of the exponent in the first two bytes of a floating-point number. */
const FLOAT32_EXPONENT = 0x7f80;
const FLOAT64_EXPONENT = 0x7ff0;
/** Returned by the `endOf…` functions instead of an offset if the bytes do not encode a storable value. */
const INVALID = -1;
/** Bounds the time of `openValue`, which needs a microsecond per item or field. Any valid document has fewer fields. */
const MAX_OPENED = 10_000;

/** The items of an encoded array, one by one; undefined if the value is not an array. */
export function itemsOf({ encoded }: EncodedValue): Generator<unknown, void> | undefined {
  return encoded[0] === ANY_ARRAY ? readItems(new Reader(encoded)) : undefined;
}

/** The fields of an encoded object, one by one; undefined if the value is not an object. */
export function fieldsOf(value: EncodedValue): Generator<[string, unknown], void> | undefined {
  return value.isObject ? readFields(new Reader(value.encoded)) : undefined;
}

/** Reads one field of an encoded object without decoding the others. If the name occurs twice, the last value wins. */
export function fieldOf({ encoded }: EncodedValue, name: string): unknown {
  const wanted = utf8(name);
  const r = new Reader(encoded);
  r.byte(); // The kind.
  let found: unknown;
  for (let left = r.uint(); left > 0; left--) {
    // Skip the field's name, which then lies between `start` and `r.position`. `r.left`, the number of unread bytes,
    // serves as its maximum length.
    const start = r.skipBytes(r.left);
    let isWanted = r.position - start === wanted.length;
    for (let i = 0; isWanted && i < wanted.length; i++) isWanted = encoded[start + i] === wanted[i];
    if (isWanted) found = readEncoded(r);
    // `skipEncoded` does not advance over a value that is not storable, so decode that value to get past it.
    else if (!skipEncoded(r)) readLimited(r);
  }
  return found;
}

/**
 * Decodes the outermost level of a value. The items of an array or object are read by `readEncoded`, so nested values
 * and long texts stay encoded. Errors: VALUE_TOO_LARGE.
 */
export function openValue(value: unknown): unknown {
  if (!EncodedValue.is(value)) return value;
  if (!value.isNested) return value.decode();
  const r = new Reader(value.encoded);
  r.byte(); // The kind.
  const count = r.uint();
  if (count > MAX_OPENED)
    throw new MerganserError('VALUE_TOO_LARGE', `an argument has more than ${MAX_OPENED} items or fields; divide it`);
  r.position = 0;
  return value.isObject ? readObject(r) : [...readItems(r)];
}

/** Several times as fast as `Object.fromEntries`. */
function readObject(r: Reader): object {
  const object: Record<string, unknown> = {};
  r.byte(); // The kind.
  for (let left = r.uint(); left > 0; left--) {
    const name = readName(r);
    if (name === '__proto__') return Object.fromEntries(readFields(new Reader(r.source)));
    object[name] = readEncoded(r);
  }
  return object;
}

/** Recent names of fields, by their hash. V8 finds a property much faster by a string that it has seen before. */
const RECENT_NAMES: string[] = /* @__PURE__ */ Array.from({ length: 512 }, () => '');
const MAX_RECENT_NAME_BYTES = 32;

function readName(r: Reader): string {
  const { source, position } = r;
  const start = r.skipBytes(r.left);
  const length = r.position - start;
  let hash = 0;
  for (let i = 0; i < length && i < MAX_RECENT_NAME_BYTES; i++) hash = (31 * hash + (source[start + i] as number)) | 0;
  const place = hash & (RECENT_NAMES.length - 1);
  const recent = RECENT_NAMES[place] as string;
  let isSame = recent.length === length;
  for (let i = 0; isSame && i < length; i++) isSame = charCodeAt.call(recent, i) === source[start + i];
  if (isSame) return recent;
  r.position = position;
  const name = r.string(r.left);
  // Only in ASCII is each byte a character.
  if (name.length === length && length <= MAX_RECENT_NAME_BYTES) RECENT_NAMES[place] = name;
  return name;
}

function* readItems(r: Reader): Generator<unknown, void> {
  r.byte(); // The kind.
  for (let left = r.uint(); left > 0; left--) yield readEncoded(r);
}

function* readFields(r: Reader): Generator<[string, unknown], void> {
  r.byte(); // The kind.
  for (let left = r.uint(); left > 0; left--) yield [r.string(r.left), readEncoded(r)];
}

/**
 * Reads a value, and decodes it only if it is a number, a boolean, null or a short text. Any other value is returned as
 * an `EncodedValue`, which is a view of the message and keeps the message in memory.
 *
 * Exception: a value that is not storable, such as an array containing NaN, is decoded too. The store trusts an
 * `EncodedValue`, but validates a decoded value, and refuses it with an error that explains the fault.
 */
export function readEncoded(r: Reader): unknown {
  const kind = r.source[r.position];
  if (kind === undefined || !hasLength(kind)) return r.any();
  const start = r.position;
  const isStorable = skipEncoded(r);
  const isShortText = kind === ANY_STRING && r.position - start < LARGE_BYTES;
  if (isStorable && !isShortText) return new EncodedValue(r.source.subarray(start, r.position));
  r.position = start;
  return readLimited(r);
}

/** Validates a value and skips it. Returns false, without advancing, if the value is malformed or not storable. */
export function skipEncoded(r: Reader): boolean {
  const end = endOfValue(r.source, r.position, r.position + r.left, 0);
  if (end === INVALID) return false;
  r.position = end;
  return true;
}

/** Whether a length follows the kind of a value. */
function hasLength(kind: number): boolean {
  return kind === ANY_BYTES || kind === ANY_ARRAY || kind === ANY_OBJECT || kind === ANY_STRING;
}

/**
 * The end of the value at `start`. Must accept the same values as `isStorable` (storable.ts).
 * @param depth the number of arrays and objects around the value
 */
export function endOfValue(source: Uint8Array, start: number, limit: number, depth: number): number {
  const at = start + 1;
  const kind = start < limit ? source[start] : undefined;
  if (kind === ANY_NULL || kind === ANY_TRUE || kind === ANY_FALSE) return at;
  if (kind === ANY_INTEGER) return endOfVarint(source, at, limit);
  if (kind === ANY_FLOAT32) return at + 4 <= limit && isFiniteAt(source, at, FLOAT32_EXPONENT) ? at + 4 : INVALID;
  if (kind === ANY_FLOAT64) return at + 8 <= limit && isFiniteAt(source, at, FLOAT64_EXPONENT) ? at + 8 : INVALID;
  if (kind === undefined || !hasLength(kind)) return INVALID;
  // A varint follows the kind: the byte length of a text or byte array, or the number of items or fields.
  const contentStart = endOfVarint(source, at, limit);
  if (contentStart === INVALID) return INVALID;
  const count = decodeVarint(source, at, contentStart);
  if (kind === ANY_STRING) return endOfText(source, contentStart, contentStart + count, limit);
  if (depth > MAX_VALUE_DEPTH) return INVALID;
  if (kind === ANY_BYTES) return contentStart + count <= limit ? contentStart + count : INVALID;
  return endOfItems(source, contentStart, limit, count, kind, depth + 1);
}

/** Whether a floating-point number is finite. Infinite numbers and NaN have all bits of the exponent set. */
function isFiniteAt(source: Uint8Array, at: number, exponentBits: number): boolean {
  const firstTwoBytes = ((source[at] as number) << 8) | (source[at + 1] as number);
  return (firstTwoBytes & exponentBits) !== exponentBits;
}

/** The end of the items of an array, or of the fields of an object. */
function endOfItems(
  source: Uint8Array,
  start: number,
  limit: number,
  count: number,
  kind: number,
  depth: number,
): number {
  let at = start;
  for (let left = count; left > 0 && at !== INVALID; left--) {
    if (kind === ANY_OBJECT) at = endOfName(source, at, limit);
    if (at !== INVALID) at = endOfValue(source, at, limit, depth);
  }
  return at;
}

/** The end of the name of a field; INVALID also for `__proto__`. */
export function endOfName(source: Uint8Array, start: number, limit: number): number {
  const contentStart = endOfVarint(source, start, limit);
  if (contentStart === INVALID) return INVALID;
  const length = decodeVarint(source, start, contentStart);
  const after = endOfText(source, contentStart, contentStart + length, limit);
  const isProto =
    length === PROTO.length && after !== INVALID && fromUtf8(source.subarray(contentStart, after)) === PROTO;
  return isProto ? INVALID : after;
}

/** Returns `after` if the bytes from `start` to `after` are UTF-8 and do not exceed `limit`; otherwise INVALID. */
function endOfText(source: Uint8Array, start: number, after: number, limit: number): number {
  return after <= limit && isUtf8(source, start, after) ? after : INVALID;
}

/** The end of an integer of variable length, whose last byte is below 128. */
function endOfVarint(source: Uint8Array, start: number, limit: number): number {
  const maxEnd = Math.min(limit, start + MAX_INTEGER_BYTES);
  for (let at = start; at < maxEnd; at++) if ((source[at] as number) < 128) return at + 1;
  return INVALID;
}

/** The unsigned integer from `start` to `end`. */
function decodeVarint(source: Uint8Array, start: number, end: number): number {
  let n = 0;
  for (let at = end - 1; at >= start; at--) n = n * 128 + ((source[at] as number) & 127);
  return n;
}
