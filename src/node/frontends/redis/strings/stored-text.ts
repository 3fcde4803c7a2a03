/**
 * Converts between the strings of Redis (`Text`) and the values in the store, for keys, fields and items alike.
 *
 * A stored value (`unknown`) has one of two forms:
 *
 *   a plain value       a string, bytes, or another JSON value
 *   an `EncodedValue`   not decoded yet, as `lazyGet` may return it. Only arrays and objects (`isNested`) are slow
 *                       to convert
 */
import { isUtf8 } from 'node:buffer';
import { Reader } from '../../../../base/bytes.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { decodeShort } from '../../../../base/text.js';
import { checkSize as checkEncodedSize } from '../../../../base/value.js';
import { jsonPieces } from '../../../../base/json/json-text.js';
import { toJson } from '../../../../base/json/json-value.js';
import { isStringKind } from '../../../../crdt/register/revision.js';
import type { Request } from '../resp/request.js';

/** A value up to this length needs no exact size check: even when encoded, it stays well below the limit. */
const ALWAYS_FITTING_BYTES = MAX_VALUE_BYTES / 2;

/** The kind and the length of a value near the limit. */
const HEADER_BYTES = 5;

/** A string of Redis: any bytes. A JavaScript string stands for its UTF-8. */
export type Text = string | Uint8Array;

/** The value to store for these bytes: a string if they are valid UTF-8. `decodeShort` is a fast path for ASCII. */
export function storedValueOf(bytes: Uint8Array): Text {
  return decodeShort(bytes, 0, bytes.length) ?? (isUtf8(bytes) ? bytesOf(bytes).toString() : bytes);
}

/**
 * Checks all values of a request such as HSET, before the first is written. Errors: VALUE_TOO_LARGE.
 * @param step the distance between two values in the request
 */
export function checkValues(request: Request, first: number, step = 1): void {
  for (let i = first; i < request.count; i += step)
    if (request.length(i) > ALWAYS_FITTING_BYTES) checkSize(request.bytesAt(i));
}

/** Throws VALUE_TOO_LARGE if the store would refuse these bytes. */
export function checkSize(bytes: Uint8Array): void {
  checkEncodedSize(bytes.length + HEADER_BYTES);
}

/** Converts the value of a register or field to the string that Redis clients receive. */
export function textOf(value: unknown): Text | undefined {
  if (value === undefined || typeof value === 'string' || value instanceof Uint8Array) return value;
  if (EncodedValue.is(value))
    return value.isNested ? Buffer.concat([...jsonPieces(value)]).toString() : textOf(value.decode());
  return JSON.stringify(toJson(value));
}

/** The content of an encoded text or byte array, not copied; undefined for any other value. */
export function contentOf(value: unknown): Uint8Array | undefined {
  if (!EncodedValue.is(value)) return undefined;
  const r = new Reader(value.encoded);
  return isStringKind(r.byte()) ? r.view(r.left) : undefined;
}

export function bytesOf(text: Text): Buffer {
  return typeof text === 'string' ? Buffer.from(text) : Buffer.from(text.buffer, text.byteOffset, text.length);
}
