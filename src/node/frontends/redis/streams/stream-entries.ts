/**
 * Reads the fields of stream entries from requests, and writes entries to replies. The store keeps the fields of an
 * entry as one value, which it may return undecoded, as an `EncodedValue`.
 */
import { isPlainObject } from '../../../../base/argument.js';
import { fieldsOf } from '../../../../base/encoded-items.js';
import { ANY_BYTES, ANY_OBJECT, ANY_STRING, type Writer } from '../../../../base/bytes.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import { compareSpans, prefixedSpan, type Span, spanOf } from '../../../../base/span.js';
import type { ElementReader } from '../../../../store/api/element-cursor.js';
import { encodeFields } from '../../../../store/api/entry-fields.js';
import type { StreamEntry } from '../../../../store/api/handles.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { storedValueOf, type Text, textOf } from '../strings/stored-text.js';
import { type Storable, toStorable } from '../../../../base/value.js';
import { idBytesOf } from '../../../../crdt/containers/stream-id.js';
import { replyName } from '../containers/elements.js';

/** An SDK client can add any value to a stream. A value without fields is shown as one field with this name. */
const VALUE_FIELD = 'value';
/** Up to this many fields, names are compared in pairs, and their count is encoded in one byte. */
const FEW_FIELDS = 64;
const [FIRST_DIGIT, LAST_DIGIT] = [0x30, 0x39];

type Field = readonly [name: string, value: unknown];

/** Reads FIELD VALUE … from argument `from` on. Returns their `valueOfFields`, which is valid until the next call. */
export function fieldsIn(request: Request, from: number): Storable | Writer {
  if (!areObjectFields(request, from)) {
    const fields: Field[] = [];
    for (let i = from; i < request.count; i += 2) fields.push(fieldIn(request, i));
    return toStorable(valueOfFields(fields));
  }
  return encodeFields(request, from);
}

/** A quick, conservative test that an object keeps all these fields in their order. */
function areObjectFields(request: Request, from: number): boolean {
  if (request.count - from > 2 * FEW_FIELDS) return false;
  for (let i = from; i < request.count; i += 2) {
    const first = request.bytes[request.start(i)] as number;
    if (first >= FIRST_DIGIT && first <= LAST_DIGIT) return false;
    for (let other = from; other < i; other += 2)
      if (compareSpans(request.span(other), request.span(i)) === 0) return false;
  }
  return true;
}

function fieldIn(request: Request, i: number): Field {
  return [request.name(i), storedValueOf(request.bytesAt(i + 1))];
}

/**
 * The value that the store keeps for these fields: an object, as SDK clients would write it. It is a list of pairs
 * instead if a name is repeated, or if an object would change the order (numeric names come first).
 */
export function valueOfFields(fields: readonly Field[]): unknown {
  const record = Object.fromEntries(fields);
  const names = Object.keys(record);
  const isLossless = names.length === fields.length && names.every((name, i) => name === fields[i]?.[0]);
  return isLossless ? record : fields;
}

/** The names and values of the fields, one after the other. */
export function textsOf(value: unknown): (Text | undefined)[] {
  const texts: (Text | undefined)[] = [];
  for (const [name, content] of pairsOf(value)) texts.push(bytesOfName(name), textOf(content));
  return texts;
}

/**
 * The fields of a stored entry: the inverse of `valueOfFields`. Any other value becomes the single field `VALUE_FIELD`.
 */
function pairsOf(value: unknown): Iterable<Field> {
  // `fieldsOf` splits an encoded object without decoding the contents, which is faster. It returns undefined for any
  // other value.
  if (EncodedValue.is(value)) return fieldsOf(value) ?? pairsOf(value.decode());
  if (isPlainObject(value)) return Object.entries(value);
  const isList =
    Array.isArray(value) &&
    value.every((pair) => Array.isArray(pair) && pair.length === 2 && typeof pair[0] === 'string');
  return isList ? value : [[VALUE_FIELD, value]];
}

/**
 * Writes an entry.
 * @param value undefined if the entry was removed
 */
export function replyEntry(reply: ReplyWriter, id: string, value: unknown): void {
  reply.array(2);
  reply.bulk(id);
  if (value === undefined) return reply.nullArray();
  if (!EncodedValue.is(value) || !copyFields(reply, spanOf(value.encoded))) reply.bulks(textsOf(value));
}

/** Writes the entry at the cursor. */
export function replyCurrentEntry(reply: ReplyWriter, stream: ElementReader): void {
  reply.array(2);
  replyCurrentId(reply, stream);
  const { encoded } = stream;
  if (encoded === undefined || !copyFields(reply, encoded)) reply.bulks(textsOf(stream.value));
}

export function replyCurrentId(reply: ReplyWriter, stream: ElementReader): void {
  reply.shortBulkSpan(idBytesOf(stream.name));
}

/** Writes the fields of an encoded object of strings and bytes. Returns false, without a reply, for other values. */
function copyFields(reply: ReplyWriter, { bytes, start, view }: Span): boolean {
  const count = bytes[start + 1] as number;
  if (bytes[start] !== ANY_OBJECT || count > FEW_FIELDS) return false;
  const replyStart = reply.size;
  reply.array(2 * count);
  for (let i = 0, at = start + 2; i < count; i++) {
    const name = prefixedSpan(bytes, at, view);
    if (bytes[name.end] !== ANY_STRING && bytes[name.end] !== ANY_BYTES) {
      reply.truncate(replyStart);
      return false;
    }
    const text = prefixedSpan(bytes, name.end + 1, view);
    replyName(reply, name);
    reply.bulkSpan(text);
    at = text.end;
  }
  return true;
}

/** Writes a list of entries. */
export function writeEntries(reply: ReplyWriter, entries: readonly StreamEntry[]): void {
  reply.array(entries.length);
  for (const { id, value } of entries) replyEntry(reply, id, value);
}
