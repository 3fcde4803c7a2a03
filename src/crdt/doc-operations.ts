/**
 * Checks and skips encoded Yjs operations without decoding them, and estimates the memory that decoding would take. So
 * an update can be cut between its operations, refused before it fills the memory (doc-update.ts), and checked in a
 * tenth of the time that Yjs takes (doc-checks.ts).
 *
 * An operation consists of a byte with flags and the kind of its content, its place in the document, and the content.
 * Each `skip…` function advances the reader, and returns the memory of what it has skipped, in bytes.
 *
 * Source: version 1 of the encoding of Yjs 13.
 */
import * as decoding from 'lib0/decoding';
import { ANY_ARRAY, ANY_BYTES, ANY_OBJECT, ANY_STRING } from '../base/bytes.js';
import { BYTE_ARRAY_BYTES, CONTAINER_BYTES, FIELD_BYTES, ITEM_BYTES } from '../base/limited-decoding.js';
import { fromUtf8, isUtf8 } from '../base/text.js';

/** Measured memory of an operation without its content, and of an empty document. */
export const OPERATION_BYTES = 400;
export const DOCUMENT_BYTES = 4000;

/** The flags. The *origins* are the operations beside which this one was inserted. */
const HAS_LEFT_ORIGIN = 128;
const HAS_RIGHT_ORIGIN = 64;
/** The operation sets a named field of its parent. */
const HAS_NAME = 32;
const KIND_MASK = 31;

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
const LAST_TYPE = 6;

/** The memory for what each of these characters begins in a JSON text, at most. */
const JSON_BYTES: Readonly<Record<number, number>> = {
  ['['.charCodeAt(0)]: CONTAINER_BYTES,
  ['{'.charCodeAt(0)]: CONTAINER_BYTES,
  [':'.charCodeAt(0)]: FIELD_BYTES,
  [','.charCodeAt(0)]: ITEM_BYTES,
};

/** The identity of an operation: its client (editor), and its position among the operations of that client. */
export interface Position {
  readonly client: number;
  clock: number;
}

type OnJson = (text: string) => unknown;

/**
 * Skips an operation, and advances `position` to the next one. Throws if the operation is invalid.
 * @param onJson receives the texts in JSON, which are not checked, because parsing takes their memory
 */
export function skipOperation(reader: decoding.Decoder, position: Position, onJson?: OnJson): number {
  const flags = decoding.readUint8(reader);
  const kind = flags & KIND_MASK;
  const hasOnlyLength = flags === Kind.gap || kind === Kind.discarded;
  if (!hasOnlyLength) skipPlace(reader, flags, position);
  const start = reader.pos;
  const bytes = skipContent(reader, hasOnlyLength ? Kind.deleted : kind, onJson);
  const end = reader.pos;
  reader.pos = start;
  position.clock += lengthOfContent(reader, hasOnlyLength ? Kind.deleted : kind, end);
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
  /** The number of bytes of the text, or of values, that are not skipped yet. */
  left: number;
}

/** If the next operation is a text or an array of plain values, advances to its content. Throws if it is invalid. */
export function openSequence(reader: decoding.Decoder, position: Position): Sequence | undefined {
  const start = reader.pos;
  const kind = (reader.arr[start] ?? 0) & KIND_MASK;
  if (kind !== Kind.text && kind !== Kind.plainValues) return undefined;
  skipPlace(reader, decoding.readUint8(reader), position);
  const head = reader.arr.subarray(start, reader.pos);
  const left = decoding.readVarUint(reader);
  if (left > reader.arr.length - reader.pos) throw new Error('unexpected end');
  return { head, isText: kind === Kind.text, left };
}

/** Skips whole characters or values of a sequence, until the reader has reached `end`. */
export function skipPiece(reader: decoding.Decoder, sequence: Sequence, end: number): number {
  const { arr, pos: start } = reader;
  if (sequence.isText) {
    const textEnd = start + sequence.left;
    reader.pos = Math.min(end, textEnd);
    // A character has up to three continuation bytes (10xxxxxx).
    while (reader.pos < Math.min(end + 3, textEnd) && (arr[reader.pos] as number) >> 6 === 2) reader.pos++;
    sequence.left = textEnd - reader.pos;
    return OPERATION_BYTES + reader.pos - start;
  }
  let bytes = OPERATION_BYTES;
  for (; sequence.left > 0 && reader.pos < end; sequence.left--) bytes += ITEM_BYTES + skipValue(reader);
  return bytes;
}

/** Whether the next operation only stands for others that the update lacks. */
export function isGap({ arr, pos }: decoding.Decoder): boolean {
  return arr[pos] === Kind.gap;
}

/** Skips the origins of an operation or, if it has none, its parent. */
function skipPlace(reader: decoding.Decoder, flags: number, position: Position): void {
  if ((flags & HAS_LEFT_ORIGIN) !== 0) skipReference(reader, position);
  if ((flags & HAS_RIGHT_ORIGIN) !== 0) skipReference(reader, position);
  if ((flags & (HAS_LEFT_ORIGIN | HAS_RIGHT_ORIGIN)) !== 0) return;
  if (decoding.readVarUint(reader) === PARENT_IS_NAMED) skipText(reader);
  else skipReference(reader, position);
  if ((flags & HAS_NAME) !== 0) skipText(reader);
}

/** Skips the identity of another operation, which must be an earlier one if it is of the same client. */
function skipReference(reader: decoding.Decoder, { client, clock }: Position): void {
  const isOwn = decoding.readVarUint(reader) === client;
  const referred = decoding.readVarUint(reader);
  if (isOwn && referred >= clock) throw new Error(`operation ${clock} refers to the later operation ${referred}`);
}

function skipContent(reader: decoding.Decoder, kind: number, onJson: OnJson | undefined): number {
  switch (kind) {
    case Kind.deleted:
      return skipNumbers(reader, 1);
    case Kind.jsonTexts:
      return skipItems(reader, () => skipJson(reader, onJson));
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
      if (type > LAST_TYPE) throw new Error(`unknown type ${type}`);
      return NAMED_TYPES.includes(type) ? skipText(reader) : 0;
    }
    case Kind.plainValues:
      return skipItems(reader, skipValue);
    case Kind.subdocument: {
      const idBytes = skipText(reader);
      if (reader.arr[reader.pos] !== ANY_OBJECT) throw new Error('the options of a subdocument are no object');
      return DOCUMENT_BYTES + idBytes + skipValue(reader);
    }
    default:
      throw new Error(`unknown content ${kind}`);
  }
}

/** The number of clocks that the content up to `end` takes. For a text, that is its length in UTF-16. */
function lengthOfContent(reader: decoding.Decoder, kind: number, end: number): number {
  if (kind === Kind.deleted || kind === Kind.jsonTexts || kind === Kind.plainValues)
    return decoding.readVarUint(reader);
  if (kind !== Kind.text) return 1;
  skipNumbers(reader, 1);
  return fromUtf8(reader.arr, reader.pos, end).length;
}

/** Skips a count, and as many items. */
function skipItems(reader: decoding.Decoder, skipItem: (reader: decoding.Decoder) => number): number {
  let bytes = 0;
  for (let left = decoding.readVarUint(reader); left > 0; left--) bytes += ITEM_BYTES + skipItem(reader);
  return bytes;
}

function skipValue(reader: decoding.Decoder): number {
  switch (decoding.readUint8(reader)) {
    case ANY_ARRAY:
      return CONTAINER_BYTES + skipItems(reader, skipValue);
    case ANY_OBJECT:
      return CONTAINER_BYTES + skipItems(reader, skipField);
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

function skipField(reader: decoding.Decoder): number {
  return FIELD_BYTES + skipText(reader) + skipValue(reader);
}

function skipJson(reader: decoding.Decoder, onJson: OnJson | undefined): number {
  const from = reader.pos;
  let bytes = skipBytes(reader);
  onJson?.(fromUtf8(reader.arr, reader.pos - bytes, reader.pos));
  for (let at = from; at < reader.pos; at++) bytes += JSON_BYTES[reader.arr[at] as number] ?? 0;
  return bytes;
}

function skipNumbers(reader: decoding.Decoder, count: number): number {
  for (let left = count; left > 0; left--) decoding.readVarUint(reader);
  return 0;
}

function skipText(reader: decoding.Decoder): number {
  const length = skipBytes(reader);
  if (!isUtf8(reader.arr, reader.pos - length, reader.pos)) throw new Error('a text is not encoded in UTF-8');
  return length;
}

/** Skips a text or byte array. */
function skipBytes(reader: decoding.Decoder): number {
  const length = decoding.readVarUint(reader);
  if (length > reader.arr.length - reader.pos) throw new Error('unexpected end');
  reader.pos += length;
  return length;
}
