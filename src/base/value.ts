/**
 * The values of registers, logs and presences: JSON-like ones, plus Uint8Array. A value has several forms:
 *
 *   Value         a deeply frozen JavaScript value
 *   EncodedValue  its bytes in messages (encoded-value.ts)
 *   LazyValue     either of the two: large values stay encoded until a reader needs them
 *   Storable      the form that a register stores: most primitives as they are, any other value encoded
 *
 * How a value is read depends on its origin:
 *
 *   from a caller   any JavaScript value; checked, and copied    toValue, toStorable, toOperand
 *   from a peer     bytes; checked                               readValue, skipValue
 *   from the store  bytes that were checked before               readCheckedValue
 *
 * The copy of a caller's value goes through the codec. The writer's replica therefore holds exactly the value that all
 * others decode, and callers cannot change the store through objects that they passed in or received. Lone surrogates
 * in strings, which UTF-8 cannot encode, become U+FFFD. In keys, elements and the names of fields they are refused
 * instead, because different names must stay different.
 */
import { Reader, Writer } from './bytes.js';
import { compareBytes } from './byte-array.js';
import { isWellFormed, ownText } from './text.js';
import { skipEncoded } from './encoded-items.js';
import { EncodedValue } from './encoded-value.js';
import { MerganserError } from './error.js';
import { IN_PAGE } from './in-page.js';
import { MAX_VALUE_BYTES, SMALL_VALUE_BYTES } from './limits.js';
import { checkStorable, isStorable, storablePartOf } from './storable.js';

export type Value =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly Value[]
  | { readonly [key: string]: Value };

export type LazyValue = Value | EncodedValue;

export type Storable = null | boolean | number | string | EncodedValue;

/** Objects and arrays that contain byte arrays. Byte arrays cannot be frozen, so these are copied for each reader. */
const WITH_BYTES = new WeakSet<object>();

/** The writer that `toStorable` reuses; undefined while it is in use. */
let idleWriter: Writer | undefined;

/** Deep-freezes a newly decoded value, except its byte arrays. Records the containers of byte arrays in WITH_BYTES. */
function freeze(value: unknown): Value {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value as Value;
  for (const item of Object.values(value)) {
    if (typeof item !== 'object' || item === null) continue;
    freeze(item);
    if (item instanceof Uint8Array || WITH_BYTES.has(item)) WITH_BYTES.add(value);
  }
  return Object.freeze(value) as Value;
}

/** Returns a stored value in a form through which the caller cannot change the store. */
export function copyForCaller(value: LazyValue | undefined): Value | undefined {
  if (typeof value !== 'object' || value === null) return value;
  if (EncodedValue.is(value)) return freeze(value.decode());
  if (value instanceof Uint8Array) return value.slice();
  if (!WITH_BYTES.has(value)) return value;
  const entries = Object.entries(value).map(([key, item]): [string, Value] => [key, copyForCaller(item) as Value]);
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}

// Values from callers.

/**
 * Returns the copy of a caller's value that a replica keeps. Errors: BAD_VALUE, VALUE_TOO_LARGE.
 * @param name the field or member that has the value; errors begin with it
 */
export function toValue(value: unknown, name?: string): Value {
  return decodeStorable(toStorable(value, name));
}

/**
 * Validates a caller's value, and encodes it if it is an object or array. Errors: BAD_VALUE, VALUE_TOO_LARGE.
 * @param name the field or member that has the value; errors begin with it
 */
export function toStorable(value: unknown, name?: string): Storable {
  // Primitives and encoded values have no getters, so they need no second validation (see below).
  if (typeof value !== 'object' || value === null || EncodedValue.is(value)) return toOperand(value, name);
  // Reuse one writer, because allocating it takes longer than encoding a small object. Clear `idleWriter` meanwhile: a
  // getter of the value may re-enter this function, and the nested call needs a writer of its own.
  const w = idleWriter ?? new Writer();
  idleWriter = undefined;
  try {
    w.any(storablePartOf(value, name));
    checkSize(w.length);
    const storable = new EncodedValue(w.finish());
    // A getter may have given the encoder a different value than it gave the check, so validate the bytes too. If
    // `skipEncoded` finds them invalid, check the decoded value, which throws an error that names the fault.
    if (storable.isNested && !skipEncoded(new Reader(w.buffer))) checkStorable(storable.decode(), name);
    return storable;
  } catch (error) {
    throw asValueError(error);
  } finally {
    w.restart();
    idleWriter = w;
  }
}

/** Like `toStorable`, but does not validate the encoded bytes. For values sent to a node, which validates them. */
export function toOperand(value: unknown, name?: string): Storable {
  if (EncodedValue.is(value)) {
    checkSize(value.encoded.length);
    return value;
  }
  try {
    const storable = storablePartOf(value, name);
    // Encoding a string checks its exact size and replaces lone surrogates. A plain text needs neither, but the browser
    // build (`IN_PAGE`) omits that fast path.
    const needsEncoding =
      typeof value === 'string' ? IN_PAGE || !isPlainText(value) : typeof value === 'object' && value !== null;
    return needsEncoding ? new EncodedValue(encode(storable)) : (value as Storable);
  } catch (error) {
    throw asValueError(error);
  }
}

/** Converts an exception from a getter or proxy in the caller's value to BAD_VALUE. */
function asValueError(error: unknown): MerganserError {
  return error instanceof MerganserError
    ? error
    : new MerganserError('BAD_VALUE', 'the value cannot be read: it throws');
}

function decodeStorable(value: Storable): Value {
  if (EncodedValue.is(value)) return freeze(value.decode());
  // `ownText` copies the string, because a slice of a longer string would keep all of that string in memory.
  return typeof value === 'string' ? ownText(value) : value;
}

/** Whether a text can be stored as it is: it has no lone surrogates, and is small even at three bytes per unit. */
function isPlainText(text: string): boolean {
  return text.length < SMALL_VALUE_BYTES / 3 && isWellFormed(text);
}

/** Errors: VALUE_TOO_LARGE. */
function encode(value: unknown): Uint8Array {
  const w = new Writer();
  w.any(value);
  checkSize(w.length);
  return w.finish();
}

/** Errors: VALUE_TOO_LARGE. */
export function checkSize(bytes: number): void {
  if (bytes > MAX_VALUE_BYTES)
    throw new MerganserError('VALUE_TOO_LARGE', `${bytes} bytes encoded; the limit is ${MAX_VALUE_BYTES}`);
}

/**
 * Whether two values are equal as JSON, including the order of fields. If only one of them is encoded, the other is
 * encoded for the comparison.
 */
export function sameValue(a: LazyValue, b: Storable): boolean {
  if (!EncodedValue.is(a) && !EncodedValue.is(b)) return Object.is(a, b);
  return compareBytes(EncodedValue.is(a) ? a.encoded : encode(a), EncodedValue.is(b) ? b.encoded : encode(b)) === 0;
}

// Values in messages and in the store.

export function writeValue(w: Writer, value: LazyValue): void {
  if (EncodedValue.is(value)) w.rest(value.encoded);
  else w.any(value);
}

/** Reads a value from a peer. Errors: MALFORMED_MESSAGE. */
export function readValue(r: Reader): Value {
  const start = r.position;
  const value = r.any();
  checkSizeFrom(start, r);
  if (!isStorable(value)) throw new MerganserError('MALFORMED_MESSAGE', 'a value is not JSON-like');
  return freeze(value);
}

/**
 * Skips a value from a peer without decoding it. Errors: MALFORMED_MESSAGE if it could not be decoded, or must not be
 * stored.
 */
export function skipValue(r: Reader): void {
  const start = r.position;
  if (!skipEncoded(r)) throw new MerganserError('MALFORMED_MESSAGE', 'a value is not JSON-like');
  checkSizeFrom(start, r);
}

function checkSizeFrom(start: number, r: Reader): void {
  if (r.position - start > MAX_VALUE_BYTES) throw new MerganserError('MALFORMED_MESSAGE', 'a value is over its limit');
}

/** Decodes a value that was validated earlier. Pass the result through `copyForCaller` before handing it to a user. */
export function readCheckedValue(r: Reader): Value {
  return freeze(r.any());
}
