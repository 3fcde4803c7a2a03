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
 *   content   depends on the kind (`skipContent`); doc-plain-values.ts skips the values in it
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
import { joinBytes } from '../../base/byte-array.js';
import { ITEM_BYTES } from '../../base/limited-decoding.js';
import { LAST_NUMBER, UpdateReader } from './doc-flaws.js';
import {
  characterBoundary,
  isNextText,
  type OnJson,
  skipBytes,
  skipItems,
  skipJson,
  skipOptions,
  skipText,
  skipValue,
  utf16Length,
} from './doc-plain-values.js';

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

/** The identity of an operation: its client (editor), and its position among the operations of that client. */
export interface Position {
  readonly client: number;
  clock: number;
}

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
    reader.pos = characterBoundary(arr, end, textEnd);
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
      return skipItems(reader, () => (isNextText(reader, 'undefined') ? skipText(reader) : skipJson(reader, onJson)));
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
  return utf16Length(reader.arr, reader.pos, end);
}

function skipNumbers(reader: decoding.Decoder, count: number): number {
  for (let left = count; left > 0; left--) decoding.readVarUint(reader);
  return 0;
}
