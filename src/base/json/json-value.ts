/**
 * Converts stored values to and from JSON, for exports and HTTP. The JSON has two special forms:
 *
 *   {"$bytes": "AQI"}             bytes in base64url, because JSON has no type for bytes
 *   {"$object": {"$bytes": 1}}    an escaped object, which would otherwise be mistaken for a special form
 */
import { isPlainObject, wrongArgument } from '../argument.js';
import { fromBase64url, toBase64url } from '../base64url.js';
import { isBytes } from '../byte-array.js';
import { EncodedValue } from '../encoded-value.js';
import { MAX_VALUE_DEPTH } from '../limits.js';
import { objectWith } from '../numbered-fields.js';

export const BYTES = '$bytes';
export const OBJECT = '$object';

/** Converts a stored value to data that JSON can represent, using the special forms. The result is not yet text. */
export function toJson(value: unknown): unknown {
  // A score can be infinite, which JSON would turn into null.
  if (value === Infinity || value === -Infinity) return `${value}`;
  if (typeof value !== 'object' || value === null) return value;
  // The store may return a value that is still in its binary encoding.
  if (EncodedValue.is(value)) return toJson(value.decode());
  if (isBytes(value)) return { [BYTES]: toBase64url(value) };
  if (Array.isArray(value)) return value.map(toJson);
  // `objectWith` works like `Object.fromEntries`.
  const copy = objectWith(Object.entries(value).map(([name, field]) => [name, toJson(field)]));
  return isAmbiguous(Object.keys(copy)) ? { [OBJECT]: copy } : copy;
}

/**
 * A large value in an export, still in its stored encoding. json-text.ts translates it directly to text. `fromJson`
 * simply unwraps it, so copying a key, which exports and imports it, never decodes the value.
 */
export class EncodedJson {
  readonly value: EncodedValue;

  constructor(value: EncodedValue) {
    this.value = value;
  }

  toJSON(): unknown {
    return toJson(this.value);
  }
}

/** Like `toJson`, but postpones the decoding of an encoded value until it is written as text. */
export function toLazyJson(value: unknown): unknown {
  return EncodedValue.is(value) ? new EncodedJson(value) : toJson(value);
}

/** Whether an object with these field names looks like a special form, and so must be escaped. */
export function isAmbiguous(names: readonly string[]): boolean {
  return names.length === 1 && (names[0] === BYTES || names[0] === OBJECT);
}

/** Reverses `toJson`. Errors: BAD_ARGUMENT for a malformed special form. */
export function fromJson(value: unknown, depth = 0): unknown {
  // The recursion stops at the depth limit. The store refuses such a value later, with a clearer message.
  if (typeof value !== 'object' || value === null || depth > MAX_VALUE_DEPTH) return value;
  if (value instanceof EncodedJson) return value.value;
  if (Array.isArray(value)) return value.map((item) => fromJson(item, depth + 1));
  const fields = Object.entries(value);
  // Only an object with exactly one field can be a special form.
  const [name, content] = fields.length === 1 ? (fields[0] as [string, unknown]) : [];
  if (name === BYTES) return bytesIn(content);
  if (name === OBJECT && !isPlainObject(content)) throw wrongArgument('$object must be an object', content);
  const plainFields = name === OBJECT ? Object.entries(content as object) : fields;
  return objectWith(plainFields.map(([field, item]) => [field, fromJson(item, depth + 1)]));
}

/** Decodes a base64url text. Errors: BAD_ARGUMENT. */
export function bytesIn(value: unknown): Uint8Array {
  const bytes = typeof value === 'string' ? fromBase64url(value) : undefined;
  if (bytes !== undefined) return bytes;
  throw wrongArgument('the value must be bytes in base64url', value);
}
