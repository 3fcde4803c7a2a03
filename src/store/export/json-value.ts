/**
 * Converts stored values to and from JSON, for exports and HTTP. JSON has no bytes, so bytes become {"$bytes":
 * base64url}. A user's object whose only field is `$bytes` or `$object` would be misread, so it is wrapped in
 * {"$object": …}.
 */
import { isPlainObject, withoutUndefined, wrongArgument } from '../../base/argument.js';
import { fromBase64url, toBase64url } from '../../base/base64url.js';
import { isBytes } from '../../base/byte-array.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { MAX_VALUE_DEPTH } from '../../base/limits.js';

export const BYTES = '$bytes';
export const OBJECT = '$object';

export function toJson(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (EncodedValue.is(value)) return toJson(value.decode());
  if (isBytes(value)) return { [BYTES]: toBase64url(value) };
  if (Array.isArray(value)) return value.map(toJson);
  const copy = Object.fromEntries(Object.entries(value).map(([name, field]) => [name, toJson(field)]));
  return isAmbiguous(Object.keys(copy)) ? { [OBJECT]: copy } : copy;
}

/** A large value in exported data. It stays encoded if the data are only imported again, as when a key is copied. */
export class EncodedJson {
  readonly value: EncodedValue;

  constructor(value: EncodedValue) {
    this.value = value;
  }

  toJSON(): unknown {
    return toJson(this.value);
  }
}

/** Like `toJson`, but converts an encoded value only when `JSON.stringify` reaches it. */
export function toLazyJson(value: unknown): unknown {
  return EncodedValue.is(value) ? new EncodedJson(value) : toJson(value);
}

/** Like `JSON.stringify`, for a result of `toJson` or `toLazyJson`, but keeps the sign of −0. */
export function stringify(json: unknown): string {
  if (json instanceof EncodedJson) return stringify(json.toJSON());
  if (!mayHaveNegativeZero(json)) return JSON.stringify(json);
  if (typeof json === 'number') return '-0';
  if (Array.isArray(json)) return `[${json.map((item) => stringify(item ?? null)).join(',')}]`;
  const fields = Object.entries(withoutUndefined(json as object));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stringify(field)}`).join(',')}}`;
}

function mayHaveNegativeZero(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return Object.is(json, -0);
  return json instanceof EncodedJson || (Array.isArray(json) ? json : Object.values(json)).some(mayHaveNegativeZero);
}

/** Whether an object with these fields would be misread as a special form. */
export function isAmbiguous(names: readonly string[]): boolean {
  return names.length === 1 && (names[0] === BYTES || names[0] === OBJECT);
}

/** Errors: BAD_ARGUMENT. */
export function fromJson(value: unknown, depth = 0): unknown {
  // A value that is too deep is left as it is: the store refuses it later, with a better message.
  if (typeof value !== 'object' || value === null || depth > MAX_VALUE_DEPTH) return value;
  if (value instanceof EncodedJson) return value.value;
  if (Array.isArray(value)) return value.map((item) => fromJson(item, depth + 1));
  const fields = Object.entries(value);
  const [name, content] = fields.length === 1 ? (fields[0] as [string, unknown]) : [];
  if (name === BYTES) return bytesIn(content);
  if (name === OBJECT && !isPlainObject(content)) throw wrongArgument('$object must be an object', content);
  const plainFields = name === OBJECT ? Object.entries(content as object) : fields;
  return Object.fromEntries(plainFields.map(([field, item]) => [field, fromJson(item, depth + 1)]));
}

/** Errors: BAD_ARGUMENT. */
export function bytesIn(value: unknown): Uint8Array {
  const bytes = typeof value === 'string' ? fromBase64url(value) : undefined;
  if (bytes !== undefined) return bytes;
  throw wrongArgument('the value must be bytes in base64url', value);
}
