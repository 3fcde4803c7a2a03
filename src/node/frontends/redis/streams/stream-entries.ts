/**
 * Reads the fields of stream entries from requests, and writes entries to replies. The store keeps the fields of an
 * entry as one value, which it may return undecoded, as an `EncodedValue`.
 */
import { isPlainObject } from '../../../../base/argument.js';
import { fieldsOf } from '../../../../base/encoded-items.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import type { StreamEntry } from '../../../../store/handles/stream-cells.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { storedValueOf, type Text, textOf } from '../strings/stored-text.js';

/** An SDK client can add any value to a stream. A value without fields is shown as one field with this name. */
const VALUE_FIELD = 'value';

type Field = readonly [name: string, value: unknown];

/** Reads FIELD VALUE … from argument `from` on, and returns the value that the store keeps for the entry. */
export function fieldsIn(request: Request, from: number): unknown {
  const fields: Field[] = [];
  for (let i = from; i < request.count; i += 2) fields.push(fieldIn(request, i));
  return valueOfFields(fields);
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
  reply.bulks(textsOf(value));
}

/** Writes a list of entries. */
export function writeEntries(reply: ReplyWriter, entries: readonly StreamEntry[]): void {
  reply.array(entries.length);
  for (const { id, value } of entries) replyEntry(reply, id, value);
}
