/**
 * Checks and skips encoded Yjs operations without decoding them, and estimates the memory that decoding would take. So
 * an update can be cut between its operations, refused before it fills the memory (doc-update.ts), and checked in a
 * tenth of the time that Yjs takes (doc-checks.ts).
 *
 * An operation is identified by its *client* (editor) and its *clock*, a sequence number. It takes one clock for each
 * character or value that it inserts. Its encoding has three parts:
 *
 *   flags     one byte: the `HAS_…` bits, and the `Kind` of the content
 *   place     its *origins*: the client and clock of its left and right neighbour at the time of the insertion.
 *             Without origins: its parent (a text, array or map), and for a map the name of the field
 *   content   depends on the kind (`skipContent`)
 *
 * Each `skip…` function advances the reader, whose bytes are `arr` and whose offset is `pos`. If the function returns a
 * number, that is the memory in bytes that the skipped data would take if decoded.
 *
 * Data that Yjs could decode but not encode again is a *flaw*. It is reported at its first byte, with
 * `reader.onFlaw(description, replacement, skip)`. For a new update, that call throws. For an update that an earlier
 * release has accepted, it calls `skip` to pass the flaw, and records the replacement bytes (doc-flaws.ts).
 *
 * Source: version 1 of the encoding of Yjs 13.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { joinBytes } from '../base/byte-array.js';
import { ANY_ARRAY, ANY_BYTES, ANY_NULL, ANY_OBJECT, ANY_STRING, ANY_UNDEFINED } from '../base/bytes.js';
import { BYTE_ARRAY_BYTES, CONTAINER_BYTES, FIELD_BYTES, ITEM_BYTES } from '../base/limited-decoding.js';
import { MAX_DOC_DEPTH } from '../base/limits.js';
import { PROTO } from '../base/storable.js';
import { fromUtf8, isUtf8, utf8 } from '../base/text.js';
import { LAST_NUMBER, UpdateReader } from './doc-flaws.js';

/** Measured memory of an operation without its content, and of an empty document. */
export const OPERATION_BYTES = 400;
export const DOCUMENT_BYTES = 4000;

/** The bits of the flags. */
const HAS_LEFT_ORIGIN = 128;
const HAS_RIGHT_ORIGIN = 64;
/** The operation sets a named field of its parent. */
const HAS_NAME = 32;
const KIND_MASK = 31;
/** A reference to another operation is encoded as two numbers: its client and its clock. */
const NUMBERS_PER_REFERENCE = 2;

/**
 * The kinds of content. Three have only a length: `deleted` content keeps its place in the document, `discarded`
 * content was garbage-collected together with its place, and a `gap` stands for operations that the update lacks.
 */
const Kind = {
  discarded: 0,
  deleted: 1,
  jsonTexts: 2,
  bytes: 3,
  text: 4,
  embeddedObject: 5,
  format: 6,
  nestedType: 7,
  plainValues: 8,
  subdocument: 9,
  gap: 10,
} as const;

/** The parent is a top-level type of the document, and not another operation. */
export const PARENT_IS_NAMED: number = 1;
/** The codes of the nested types that have a name: elements and hooks of XML. */
const NAMED_TYPES: readonly number[] = [3, 5];
/** The highest code of a nested type. */
const LAST_TYPE = 6;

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

/** The identity of an operation: its client (editor), and its position among the operations of that client. */
export interface Position {
  readonly client: number;
  clock: number;
}

type OnJson = (text: string) => unknown;

/**
 * Skips an operation, and advances `position` to the next one. Throws if the operation is invalid.
 * @param onJson receives each embedded JSON text, so that the caller can validate it. This function does not parse
 *   JSON, because that would allocate the memory that it is only meant to estimate
 */
export function skipOperation(reader: UpdateReader, position: Position, onJson?: OnJson): number {
  const flags = decoding.readUint8(reader);
  const kind = flags & KIND_MASK;
  const hasOnlyLength = flags === Kind.gap || kind === Kind.discarded;
  if (!hasOnlyLength) skipPlace(reader, flags, position);
  // Gaps and discarded operations have no place, and their content is encoded like deleted content: as a length.
  const contentKind = hasOnlyLength ? Kind.deleted : kind;
  const start = reader.pos;
  const bytes = skipContent(reader, contentKind, onJson);
  // Rewind and read the content again, to find how many clocks it takes.
  const end = reader.pos;
  reader.pos = start;
  position.clock += readClockCount(reader, contentKind, end);
  reader.pos = end;
  return OPERATION_BYTES + bytes;
}

export function flagsOf(kind: number, hasLeftOrigin: boolean, hasRightOrigin: boolean, hasName: boolean): number {
  return (
    kind | (hasLeftOrigin ? HAS_LEFT_ORIGIN : 0) | (hasRightOrigin ? HAS_RIGHT_ORIGIN : 0) | (hasName ? HAS_NAME : 0)
  );
}

/** A text or an array of plain values, which can be cut into several operations. */
export interface Sequence {
  /** The encoded flags and place of the operation. */
  readonly head: Uint8Array;
  readonly isText: boolean;
  /** How much remains to be skipped: bytes for a text, values for an array. */
  left: number;
}

/**
 * If the next operation is a text or an array of plain values, advances to its content. Otherwise returns undefined
 * without moving the reader. Throws if the operation is invalid.
 */
export function openSequence(reader: UpdateReader, position: Position): Sequence | undefined {
  const start = reader.pos;
  const kind = (reader.arr[start] ?? 0) & KIND_MASK;
  if (kind !== Kind.text && kind !== Kind.plainValues) return undefined;
  skipPlace(reader, decoding.readUint8(reader), position);
  const head = reader.arr.subarray(start, reader.pos);
  const left = decoding.readVarUint(reader);
  if (left > reader.arr.length - reader.pos) throw new Error('unexpected end');
  return { head, isText: kind === Kind.text, left };
}

/**
 * Skips the next piece of a sequence: whole characters or values, until the reader has reached or passed the offset
 * `end`. Lowers `sequence.left`.
 */
export function skipPiece(reader: UpdateReader, sequence: Sequence, end: number): number {
  const { arr, pos: start } = reader;
  if (sequence.isText) {
    const textEnd = start + sequence.left;
    reader.pos = Math.min(end, textEnd);
    // Do not stop inside a UTF-8 character: also skip its up to three continuation bytes (10xxxxxx).
    while (reader.pos < Math.min(end + 3, textEnd) && (arr[reader.pos] as number) >> 6 === 0b10) reader.pos++;
    sequence.left = textEnd - reader.pos;
    return OPERATION_BYTES + reader.pos - start;
  }
  let bytes = OPERATION_BYTES;
  for (; sequence.left > 0 && reader.pos < end; sequence.left--) bytes += ITEM_BYTES + skipValue(reader, 0);
  return bytes;
}

/**
 * Encodes the flags and place for a piece that is split off a sequence at the given position. The piece's left origin
 * is the character or value before it. It keeps the right origin of the sequence.
 */
export function headOfPiece({ head }: Sequence, { client, clock }: Position): Uint8Array {
  const reader = decoding.createDecoder(head);
  const flags = decoding.readUint8(reader);
  if ((flags & HAS_LEFT_ORIGIN) !== 0) skipNumbers(reader, NUMBERS_PER_REFERENCE);
  return encoding.encode((encoder) => {
    encoding.writeUint8(encoder, flags | HAS_LEFT_ORIGIN);
    for (const number of [client, clock - 1]) encoding.writeVarUint(encoder, number);
    if ((flags & HAS_RIGHT_ORIGIN) !== 0) encoding.writeUint8Array(encoder, head.subarray(reader.pos));
  });
}

/** Re-encodes an operation as deleted: it keeps its place and its length, and loses its content. */
export function asDeleted(operation: Uint8Array, position: Position, length: number): Uint8Array {
  const reader = new UpdateReader(operation);
  const flags = decoding.readUint8(reader);
  if (flags === Kind.gap || (flags & KIND_MASK) === Kind.discarded) return operation;
  skipPlace(reader, flags, position);
  return encoding.encode((encoder) => {
    encoding.writeUint8(encoder, (flags & ~KIND_MASK) | Kind.deleted);
    encoding.writeUint8Array(encoder, operation.subarray(1, reader.pos));
    encoding.writeVarUint(encoder, length);
  });
}

/** Whether the next operation only stands for others that the update lacks. */
export function isGap({ arr, pos }: UpdateReader): boolean {
  return arr[pos] === Kind.gap;
}

/** Skips the origins of an operation or, if it has none, its parent. */
function skipPlace(reader: UpdateReader, flags: number, position: Position): void {
  if ((flags & HAS_LEFT_ORIGIN) !== 0) skipReference(reader, position);
  if ((flags & HAS_RIGHT_ORIGIN) !== 0) skipReference(reader, position);
  if ((flags & (HAS_LEFT_ORIGIN | HAS_RIGHT_ORIGIN)) !== 0) return;
  if (decoding.readVarUint(reader) === PARENT_IS_NAMED) skipText(reader);
  else skipReference(reader, position);
  if ((flags & HAS_NAME) !== 0) skipText(reader);
}

/** Skips the identity of another operation, which must be an earlier one if it is of the same client. */
function skipReference(reader: UpdateReader, { client, clock }: Position): void {
  const start = reader.pos;
  const other = decoding.readVarUint(reader);
  const referred = decoding.readVarUint(reader);
  if (other === client && referred >= clock)
    throw new Error(`operation ${clock} refers to the later operation ${referred}`);
  if (Number.isSafeInteger(other) && Number.isSafeInteger(referred)) return;
  reader.pos = start;
  // The replacement refers to the highest clock of another client, an operation that will never arrive.
  const neverArriving = joinBytes([Uint8Array.of(client === 0 ? 1 : 0), LAST_NUMBER]);
  reader.onFlaw(`a reference to operation ${referred} of client ${other}`, neverArriving, () =>
    skipNumbers(reader, NUMBERS_PER_REFERENCE),
  );
}

function skipContent(reader: UpdateReader, kind: number, onJson: OnJson | undefined): number {
  switch (kind) {
    case Kind.deleted:
      return skipNumbers(reader, 1);
    case Kind.jsonTexts:
      // Yjs writes an undefined item as the text 'undefined', which is not JSON.
      return skipItems(reader, () => (isNext(reader, 'undefined') ? skipText(reader) : skipJson(reader, onJson)));
    case Kind.bytes:
    case Kind.text:
      return skipBytes(reader);
    case Kind.embeddedObject:
      return skipJson(reader, onJson);
    case Kind.format:
      // Its name and value.
      return skipText(reader) + skipJson(reader, onJson);
    case Kind.nestedType: {
      const type = decoding.readVarUint(reader);
      if (Number.isNaN(type) || type > LAST_TYPE) throw new Error(`unknown type ${type}`);
      return NAMED_TYPES.includes(type) ? skipText(reader) : 0;
    }
    case Kind.plainValues:
      return skipItems(reader, skipValue);
    case Kind.subdocument:
      return DOCUMENT_BYTES + skipText(reader) + skipOptions(reader);
    default:
      throw new Error(`unknown content ${kind}`);
  }
}

/** The number of clocks that the content up to `end` takes. For a text, that is its length in UTF-16. */
function readClockCount(reader: UpdateReader, kind: number, end: number): number {
  if (kind === Kind.deleted || kind === Kind.jsonTexts || kind === Kind.plainValues)
    return decoding.readVarUint(reader);
  if (kind !== Kind.text) return 1;
  // Skip the length prefix, which counts bytes of UTF-8.
  skipNumbers(reader, 1);
  return fromUtf8(reader.arr, reader.pos, end).length;
}

/** Skips a count, followed by that many items. `depth` is the number of arrays and objects around the items. */
function skipItems(reader: UpdateReader, skipItem: (reader: UpdateReader, depth: number) => number, depth = 0): number {
  let bytes = 0;
  for (let left = decoding.readVarUint(reader); left > 0; left--) bytes += ITEM_BYTES + skipItem(reader, depth);
  return bytes;
}

/** @param depth the number of arrays and objects around the value */
function skipValue(reader: UpdateReader, depth: number): number {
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
  const isProto = isNext(reader, PROTO);
  const bytes = FIELD_BYTES + skipText(reader);
  if (!isProto || reader.arr[reader.pos] === ANY_UNDEFINED) return bytes + skipValue(reader, depth);
  reader.onFlaw(`a value with a field called ${PROTO}`, UNDEFINED, () => skipWithoutRecursion(reader));
  return bytes;
}

/** Skips the options of a subdocument. */
function skipOptions(reader: UpdateReader): number {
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
  if (!isNext(reader, 'guid')) return skipField(reader, depth);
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
function isNext(reader: UpdateReader, text: string): boolean {
  const start = reader.pos;
  let isEqual = decoding.readVarUint(reader) === text.length;
  for (let i = 0; isEqual && i < text.length; i++) isEqual = reader.arr[reader.pos + i] === text.charCodeAt(i);
  reader.pos = start;
  return isEqual;
}

function skipJson(reader: UpdateReader, onJson: OnJson | undefined): number {
  const from = reader.pos;
  const length = skipBytes(reader);
  // Each level takes at least one byte, so a short text needs no check.
  if (length > MAX_DOC_DEPTH && isJsonTooDeep(reader.arr.subarray(reader.pos - length, reader.pos))) {
    reader.pos = from;
    reader.onFlaw(TOO_DEEP, JSON_NULL, () => skipBytes(reader));
    return 0;
  }
  onJson?.(fromUtf8(reader.arr, reader.pos - length, reader.pos));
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

function skipNumbers(reader: decoding.Decoder, count: number): number {
  for (let left = count; left > 0; left--) decoding.readVarUint(reader);
  return 0;
}

function skipText(reader: UpdateReader): number {
  const length = skipBytes(reader);
  if (!isUtf8(reader.arr, reader.pos - length, reader.pos)) throw new Error('a text is not encoded in UTF-8');
  return length;
}

/** Skips a text or byte array. */
function skipBytes(reader: UpdateReader): number {
  const length = decoding.readVarUint(reader);
  if (length > reader.arr.length - reader.pos) throw new Error('unexpected end');
  reader.pos += length;
  return length;
}
