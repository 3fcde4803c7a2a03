/**
 * Reads the fields of stream entries from requests, and writes entries to replies. The store keeps the fields of an
 * entry as one value, which it may return undecoded, as an `EncodedValue`.
 *
 * Steps that pause in the middle of a reply must run within `writeInParts`, which sets the unfinished reply aside while
 * other clients are served.
 */
import { isPlainObject } from '../../../../base/argument.js';
import { fieldsOf, itemsOf } from '../../../../base/encoded-items.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import { joinBytes } from '../../../../base/byte-array.js';
import { collectInSteps, ITEMS_PER_STEP, type Steps } from '../../../../base/steps.js';
import { ValueEncoder } from '../../../../protocol/value-encoder.js';
import type { StreamEntry } from '../../../../store/handles/stream-cells.js';
import { BYTES_AT_ONCE, writeItems } from '../execution/long-replies.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { type Text, textInSteps, textOf, storedValueOf } from '../strings/stored-text.js';

/** An SDK client can add any value to a stream. A value without fields is shown as one field with this name. */
const VALUE_FIELD = 'value';

type Field = readonly [name: string, value: unknown];

/** Reads FIELD VALUE … from argument `from` on, and returns the value that the store keeps for the entry. */
export function fieldsIn(request: Request, from: number): unknown {
  const fields: Field[] = [];
  for (let i = from; i < request.count; i += 2) fields.push(fieldIn(request, i));
  return valueOfFields(fields);
}

/** Like `fieldsIn`, for very many fields: reads them and encodes the value in steps. */
export function* encodedFieldsIn(request: Request, from: number): Steps<EncodedValue> {
  const value = valueOfFields(yield* collectInSteps(eachFieldIn(request, from)));
  yield;
  return new EncodedValue(joinBytes(yield* new ValueEncoder().encode(value)));
}

function* eachFieldIn(request: Request, from: number): Generator<Field> {
  for (let i = from; i < request.count; i += 2) yield fieldIn(request, i);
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
 * Writes an entry, or returns the steps that write a long one. They must run within `writeInParts`.
 * @param value undefined if the entry was removed
 */
export function replyEntry(reply: ReplyWriter, id: string, value: unknown): Steps<void> | void {
  reply.array(2);
  reply.bulk(id);
  if (value === undefined) return reply.nullArray();
  const isLong = EncodedValue.is(value) && value.encoded.length > BYTES_AT_ONCE;
  return isLong ? writeLongFields(reply, value) : reply.bulks(textsOf(value));
}

function* writeLongFields(reply: ReplyWriter, value: EncodedValue): Steps<void> {
  const texts: (Text | undefined)[] = [];
  for (const [name, content] of fieldsOf(value) ?? (yield* pairsOfEncodedList(value))) {
    texts.push(bytesOfName(name), yield* textInSteps(content));
    if (texts.length % ITEMS_PER_STEP === 0) yield;
  }
  yield* writeItems(
    reply,
    texts,
    () => reply.array(texts.length),
    (text) => reply.bulk(text),
  );
}

/** Like `pairsOf`, in steps, for a value that is not an object. The contents of the fields stay encoded. */
function* pairsOfEncodedList(value: EncodedValue): Steps<Field[]> {
  const pairs: Field[] = [];
  const items = itemsOf(value);
  if (items === undefined) return [[VALUE_FIELD, value]];
  for (const item of items) {
    // Each item must be an array `[name, content]`. Decode only the name, and only if it is no array or object.
    const parts = EncodedValue.is(item) ? itemsOf(item) : undefined;
    const [first, content, third] = parts ?? [];
    const name = EncodedValue.is(first) && !first.isNested ? first.decode() : first;
    const isPair = content !== undefined && third === undefined;
    if (typeof name !== 'string' || !isPair) return [[VALUE_FIELD, value]];
    pairs.push([name, content]);
    if (pairs.length % ITEMS_PER_STEP === 0) yield;
  }
  return pairs;
}

/** Writes a list of entries. Must run within `writeInParts`. */
export function writeEntries(reply: ReplyWriter, entries: readonly StreamEntry[]): Steps<void> {
  return writeItems(
    reply,
    entries,
    () => reply.array(entries.length),
    ({ id, value }) => replyEntry(reply, id, value),
  );
}
