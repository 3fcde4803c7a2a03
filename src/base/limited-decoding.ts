/**
 * Decodes values that a client has sent, unless they would fill the heap. An empty array or byte array takes two bytes
 * in a message and up to 200 as a JavaScript value, so a limit for the length of the message is not enough.
 *
 * The *parts* of a value are its arrays, objects, fields and byte arrays. Example: `{ a: [], b: 1 }` has four, the
 * object, its two fields and the array. Cost: one more pass over the encoded value.
 *
 * `decodedBytes` estimates the heap memory of a value that is already decoded.
 */
import { ANY_ARRAY, ANY_BYTES, ANY_OBJECT, ANY_STRING, Reader } from './bytes.js';
import { EncodedValue } from './encoded-value.js';
import { MerganserError } from './error.js';

/** The limit on parts for operands that a node decodes while it parses a message, such as the settings of a key. */
const MAX_OPERAND_PARTS = 256;
/** The default limit on parts for arguments that stay encoded until they are used, such as a query. */
const MAX_ARGUMENT_PARTS = 20_000;

/** Approximate heap overhead of a decoded byte array. */
export const BYTE_ARRAY_BYTES = 200;
/** Approximate heap overhead of an array or object. */
export const CONTAINER_BYTES = 100;
/** The extra cost of an object's field, on top of ITEM_BYTES. */
export const FIELD_BYTES = 32;
/** The base cost of every array item and field value, of any type. */
export const ITEM_BYTES = 16;

/**
 * Approximate memory of the items or fields of a decoded value.
 * @param lengthOf measures each text, name and byte array; by default their content does not count
 */
export function decodedBytes(value: unknown, lengthOf?: (content: string | Uint8Array) => number): number {
  let bytes = 0;
  // Not recursive, because the depth has no limit.
  const unseen = [value];
  while (unseen.length > 0) {
    const next = unseen.pop();
    if (typeof next !== 'object' || next === null || next instanceof Uint8Array) continue;
    const isArray = Array.isArray(next);
    if (!isArray && lengthOf !== undefined) for (const name of Object.keys(next)) bytes += lengthOf(name);
    for (const item of (isArray ? next : Object.values(next)) as unknown[]) {
      bytes += isArray ? ITEM_BYTES : ITEM_BYTES + FIELD_BYTES;
      if (typeof item === 'string' || item instanceof Uint8Array) bytes += lengthOf?.(item) ?? 0;
      if (typeof item !== 'object' || item === null) continue;
      bytes += item instanceof Uint8Array ? BYTE_ARRAY_BYTES : CONTAINER_BYTES;
      unseen.push(item);
    }
  }
  return bytes;
}

/** Decodes the next value. Errors: MALFORMED_MESSAGE, also if it has more than MAX_OPERAND_PARTS parts. */
export function readLimited(r: Reader): unknown {
  const start = r.position;
  const kind = r.source[start];
  if (kind !== ANY_ARRAY && kind !== ANY_OBJECT) return r.any();
  if (countParts(r, MAX_OPERAND_PARTS) > MAX_OPERAND_PARTS)
    throw new MerganserError('MALFORMED_MESSAGE', `an operand has ${tooMany(MAX_OPERAND_PARTS)}`);
  r.position = start;
  return r.any();
}

/** Decodes a value. Errors: VALUE_TOO_LARGE if it has more than `maxParts` parts. */
export function decodeLimited(value: EncodedValue, maxParts: number = MAX_ARGUMENT_PARTS): unknown {
  if (countParts(new Reader(value.encoded), maxParts) <= maxParts) return value.decode();
  throw new MerganserError('VALUE_TOO_LARGE', `an argument has ${tooMany(maxParts)}; divide the request`);
}

/**
 * Decodes `item` if it is still encoded. Meant for the results of `openValue` (encoded-items.ts), which leaves long and
 * nested items encoded. Errors: VALUE_TOO_LARGE.
 */
export function decoded(item: unknown): unknown {
  return EncodedValue.is(item) ? decodeLimited(item) : item;
}

/**
 * Skips a value, and returns the number of its parts. Stops as soon as there are more than `max`. An encoded value
 * begins with its type byte. `skipBytes(r.left)` skips one length-prefixed string; the argument is only a length limit.
 *
 * The recursion is shallow: `readLimited` passes a small `max`, and an `EncodedValue` was already checked against
 * MAX_VALUE_DEPTH.
 */
function countParts(r: Reader, max: number): number {
  const kind = r.source[r.position];
  if (kind === ANY_STRING || kind === ANY_BYTES) {
    r.byte();
    r.skipBytes(r.left);
    return kind === ANY_BYTES ? 1 : 0;
  }
  if (kind !== ANY_ARRAY && kind !== ANY_OBJECT) {
    r.any();
    return 0;
  }
  r.byte();
  let parts = 1;
  // `count(1)` reads the number of items, and checks that the message has at least one byte for each.
  for (let left = r.count(1); left > 0 && parts <= max; left--) {
    if (kind === ANY_OBJECT) {
      r.skipBytes(r.left); // The name of the field.
      parts++;
    }
    parts += countParts(r, max - parts);
  }
  return parts;
}

function tooMany(max: number): string {
  return `more than ${max} arrays, objects, fields and byte arrays`;
}
