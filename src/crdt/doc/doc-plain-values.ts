/**
 * Checks and skips the plain values within encoded Yjs operations (doc-operations.ts): texts, bytes, JSON, arrays and
 * objects.
 *
 * Each `skip…` function advances the reader, whose bytes are `arr` and whose offset is `pos`. If the function returns a
 * number, that is the memory in bytes that the skipped data would take if decoded.
 *
 * Data that Yjs could decode but not encode again is a *flaw*. `reader.onFlaw(description, replacement, skip)` either
 * throws, or calls `skip` to pass the flaw and records the replacement bytes (doc-flaws.ts).
 */
import * as decoding from 'lib0/decoding';
import { ANY_ARRAY, ANY_BYTES, ANY_NULL, ANY_OBJECT, ANY_STRING, ANY_UNDEFINED } from '../../base/bytes.js';
import { BYTE_ARRAY_BYTES, CONTAINER_BYTES, FIELD_BYTES, ITEM_BYTES } from '../../base/limited-decoding.js';
import { MAX_DOC_DEPTH } from '../../base/limits.js';
import { PROTO } from '../../base/storable.js';
import { fromUtf8, utf8 } from '../../base/text.js';
import type { UpdateReader } from './doc-flaws.js';
import { checkJsonSyntax } from './doc-json-syntax.js';
import { isUtf8 } from '../../base/is-utf8.js';

/** Estimates the memory of parsed JSON: each of these characters begins an array, object, field or item. */
const JSON_BYTES: Readonly<Record<number, number>> = {
  ['['.charCodeAt(0)]: CONTAINER_BYTES,
  ['{'.charCodeAt(0)]: CONTAINER_BYTES,
  [':'.charCodeAt(0)]: FIELD_BYTES,
  [','.charCodeAt(0)]: ITEM_BYTES,
};

const [QUOTE, BACKSLASH] = [0x22, 0x5c];
/** How each bracket changes the nesting depth of a JSON text. */
const JSON_LEVELS: Readonly<Record<number, number>> = {
  ['['.charCodeAt(0)]: 1,
  ['{'.charCodeAt(0)]: 1,
  [']'.charCodeAt(0)]: -1,
  ['}'.charCodeAt(0)]: -1,
};

const TOO_DEEP = `a value that is nested deeper than ${MAX_DOC_DEPTH} levels`;
/** Yjs overflows the stack long before this depth, so no node has accepted such a value. */
const UNDECODABLE_DEPTH = 100_000;

/** The replacements of flaws. A field `__proto__` that is undefined has no effect. */
const UNDEFINED = Uint8Array.of(ANY_UNDEFINED);
const NULL = Uint8Array.of(ANY_NULL);
const JSON_NULL = Uint8Array.of('null'.length, ...utf8('null'));
const EMPTY_OBJECT = Uint8Array.of(ANY_OBJECT, 0);
const EMPTY_TEXT = Uint8Array.of(0);

/** A longer text is decoded in pieces, because it may not fit into the heap as one string. */
const TEXT_PIECE_BYTES = 1 << 16;

export type OnJson = (json: Uint8Array) => void;

/** Throws unless the bytes are JSON in UTF-8. An `OnJson` for `skipJson`, which has limited the nesting. */
export function checkJson(json: Uint8Array): void {
  utf16Length(json, 0, json.length);
  checkJsonSyntax(json);
}

/** The length in UTF-16 of the text from `start` to `end`. Throws unless the bytes are UTF-8. */
export function utf16Length(bytes: Uint8Array, start: number, end: number): number {
  let length = 0;
  for (let from = start; from < end;) {
    const to = characterBoundary(bytes, from + TEXT_PIECE_BYTES, end);
    length += fromUtf8(bytes, from, to).length;
    from = to;
  }
  return length;
}

/** The first offset from `at` on that is not inside a UTF-8 character, but at most `end`. */
export function characterBoundary(bytes: Uint8Array, at: number, end: number): number {
  let boundary = Math.min(at, end);
  // A character has up to three continuation bytes (10xxxxxx).
  while (boundary < Math.min(at + 3, end) && (bytes[boundary] as number) >> 6 === 0b10) boundary++;
  return boundary;
}

/** Skips a count, followed by that many items. `depth` is the number of arrays and objects around the items. */
export function skipItems(
  reader: UpdateReader,
  skipItem: (reader: UpdateReader, depth: number) => number,
  depth = 0,
): number {
  let bytes = 0;
  for (let left = decoding.readVarUint(reader); left > 0; left--) bytes += ITEM_BYTES + skipItem(reader, depth);
  return bytes;
}

/** @param depth the number of arrays and objects around the value */
export function skipValue(reader: UpdateReader, depth: number): number {
  if (depth >= MAX_DOC_DEPTH && isContainer(reader)) {
    reader.onFlaw(TOO_DEEP, NULL, () => skipWithoutRecursion(reader));
    return 0;
  }
  switch (decoding.readUint8(reader)) {
    case ANY_ARRAY:
      return CONTAINER_BYTES + skipItems(reader, skipValue, depth + 1);
    case ANY_OBJECT:
      return CONTAINER_BYTES + skipItems(reader, skipField, depth + 1);
    case ANY_BYTES:
      return BYTE_ARRAY_BYTES + skipBytes(reader);
    case ANY_STRING:
      return skipText(reader);
    default:
      // A number or constant. `readAny` must read its first byte again.
      reader.pos--;
      decoding.readAny(reader);
      return 0;
  }
}

/**
 * Skips the name and value of an object's field. `__proto__` is a flaw, because it would set the object's prototype.
 */
function skipField(reader: UpdateReader, depth: number): number {
  const isProto = isNextText(reader, PROTO);
  const bytes = FIELD_BYTES + skipText(reader);
  if (!isProto || reader.arr[reader.pos] === ANY_UNDEFINED) return bytes + skipValue(reader, depth);
  reader.onFlaw(`a value with a field called ${PROTO}`, UNDEFINED, () => skipWithoutRecursion(reader));
  return bytes;
}

/** Skips the options of a subdocument. */
export function skipOptions(reader: UpdateReader): number {
  const kind = reader.arr[reader.pos];
  if (kind === ANY_NULL || kind === ANY_UNDEFINED) throw new Error('a subdocument has no options');
  if (kind === ANY_OBJECT) {
    reader.pos++;
    return CONTAINER_BYTES + skipItems(reader, skipOption, 1);
  }
  reader.onFlaw('a subdocument whose options are no object', EMPTY_OBJECT, () => skipWithoutRecursion(reader));
  return 0;
}

/** Skips one option of a subdocument. The option 'guid' is a flaw, because it would replace the subdocument's id. */
function skipOption(reader: UpdateReader, depth: number): number {
  if (!isNextText(reader, 'guid')) return skipField(reader, depth);
  // The repair renames the option to the empty string, because Yjs ignores unknown options.
  reader.onFlaw('a subdocument with the option guid', EMPTY_TEXT, () => skipText(reader));
  return skipValue(reader, depth);
}

/** Skips a value of any depth, and ignores its flaws. */
function skipWithoutRecursion(reader: UpdateReader): void {
  // A stack of the open arrays and objects, each with its number of remaining items. Only objects have names.
  const open = [{ left: 1, hasNames: false }];
  for (let inner = open.at(-1); inner !== undefined; inner = open.at(-1)) {
    if (open.length > UNDECODABLE_DEPTH) throw new Error(TOO_DEEP);
    if (inner.left > 0) {
      inner.left--;
      if (inner.hasNames) skipText(reader);
      if (isContainer(reader)) {
        const hasNames = decoding.readUint8(reader) === ANY_OBJECT;
        open.push({ left: decoding.readVarUint(reader), hasNames });
      } else skipValue(reader, 0);
    } else open.pop();
  }
}

/** Whether the next value is an array or an object. */
function isContainer({ arr, pos }: UpdateReader): boolean {
  return arr[pos] === ANY_ARRAY || arr[pos] === ANY_OBJECT;
}

/** Whether the next encoded string equals `text`, which must be ASCII. Does not move the reader. */
export function isNextText(reader: UpdateReader, text: string): boolean {
  const start = reader.pos;
  let isEqual = decoding.readVarUint(reader) === text.length;
  for (let i = 0; isEqual && i < text.length; i++) isEqual = reader.arr[reader.pos + i] === text.charCodeAt(i);
  reader.pos = start;
  return isEqual;
}

export function skipJson(reader: UpdateReader, onJson: OnJson | undefined): number {
  const from = reader.pos;
  const length = skipBytes(reader);
  // Each level takes at least one byte, so a short text needs no check.
  if (length > MAX_DOC_DEPTH && isJsonTooDeep(reader.arr.subarray(reader.pos - length, reader.pos))) {
    reader.pos = from;
    reader.onFlaw(TOO_DEEP, JSON_NULL, () => skipBytes(reader));
    return 0;
  }
  onJson?.(reader.arr.subarray(reader.pos - length, reader.pos));
  let bytes = length;
  for (let at = from; at < reader.pos; at++) bytes += JSON_BYTES[reader.arr[at] as number] ?? 0;
  return bytes;
}

/** Whether the nesting exceeds the limit. `JSON.parse` accepts any depth, but `JSON.stringify` would overflow later. */
function isJsonTooDeep(json: Uint8Array): boolean {
  let [depth, isInString] = [0, false];
  for (let at = 0; at < json.length && depth <= MAX_DOC_DEPTH; at++) {
    const byte = json[at] as number;
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) at++;
    else if (!isInString) depth += JSON_LEVELS[byte] ?? 0;
  }
  return depth > MAX_DOC_DEPTH;
}

export function skipText(reader: UpdateReader): number {
  const length = skipBytes(reader);
  if (length > TEXT_PIECE_BYTES) utf16Length(reader.arr, reader.pos - length, reader.pos);
  else if (!isUtf8(reader.arr, reader.pos - length, reader.pos)) throw new Error('a text is not encoded in UTF-8');
  return length;
}

/** Skips a text or byte array. */
export function skipBytes(reader: UpdateReader): number {
  const length = decoding.readVarUint(reader);
  if (length > reader.arr.length - reader.pos) throw new Error('unexpected end');
  reader.pos += length;
  return length;
}
