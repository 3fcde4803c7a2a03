/**
 * Reads IDs and fields of stream entries from requests, and writes entries to replies. An ID is a time in milliseconds
 * and a sequence number, such as `1700000000000-3`.
 *
 * The file has four sections: IDs and ranges; the fields of an entry; the arguments of XREAD and XREADGROUP; and the
 * replies to these two commands.
 *
 * Long work returns `Steps`: a generator that yields so that other clients can be served. Steps that pause in the
 * middle of a reply must run within `writeInParts`, which sets the unfinished reply aside during each pause.
 */
import { isPlainObject } from '../../base/argument.js';
import { fieldsOf, itemsOf } from '../../base/encoded-items.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { joinBytes } from '../../base/byte-array.js';
import { MAX_OPENED_KEYS } from '../../base/limits.js';
import { collectInSteps, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import { FIRST_ID, isId, LAST_ID } from '../../crdt/stream-id.js';
import type { StreamEntry } from '../../store/handles/stream-cells.js';
import type { Stream } from '../../store/handles/stream.js';
import type { Context } from './command.js';
import { finishWithinMemory } from './large-reads.js';
import { BYTES_AT_ONCE, withoutLimit, writeInParts, writeItems } from './long-replies.js';
import { checkKeyCount, checkOpenedKeys } from './long-requests.js';
import { bytesOfName } from './names.js';
import { RedisError, syntaxError } from './redis-error.js';
import type { ReplyWriter } from './reply-writer.js';
import type { Request } from './request.js';
import { type Text, textInSteps, textOf, storedValueOf } from './strings.js';

const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument';
const LAST_SEQUENCE = LAST_ID.split('-')[1] as string;
const LEADING_ZEROS = /\b0+(?=\d)/g;

/** An SDK client can add any value to a stream. A value without fields is shown as one field with this name. */
const VALUE_FIELD = 'value';

/** A blocking read cannot pause while it collects entries, so their number is limited. The next read gets the rest. */
const MAX_BLOCKING_ENTRIES = 1000;
/** The most repeated keys in one read. Each repetition keeps the entries of its stream in memory once more. */
const MAX_REPEATED_KEYS = 10;

type Field = readonly [name: string, value: unknown];

// IDs and ranges.

/** Like `parseId`, but `-` and `+` stand for the smallest and the largest ID. */
export function parseIdOrEnd(text: string, defaultSequence?: string): string {
  if (text === '-') return FIRST_ID;
  return text === '+' ? LAST_ID : parseId(text, defaultSequence);
}

/**
 * Parses an ID. Errors: ERR.
 * @param defaultSequence completes an ID that has only a time
 */
export function parseId(text: string, defaultSequence = '0'): string {
  const plain = text.replaceAll(LEADING_ZEROS, '');
  const id = plain.includes('-') ? plain : `${plain}-${defaultSequence}`;
  if (!isId(id)) throw new RedisError(INVALID_ID);
  return id;
}

/** The arguments in [from, to) as IDs. Errors: ERR. */
export function idsIn(request: Request, from: number, to: number = request.count): string[] {
  return Array.from({ length: to - from }, (_, i) => parseId(request.text(from + i)));
}

/** One end of a range of IDs. The range includes `id`, unless the argument begins with `(`. */
export interface Bound {
  readonly id: string;
  readonly isExcluded: boolean;
}

/** Parses the start of a range. A time without a sequence number stands for the first ID of that time. Errors: ERR. */
export function lowerBound(text: string): Bound {
  const bound = parseBound(text, '0');
  if (bound.isExcluded && bound.id === LAST_ID) throw new RedisError('ERR invalid start ID for the interval');
  return bound;
}

/** Parses the end of a range. A time without a sequence number stands for the last ID of that time. Errors: ERR. */
export function upperBound(text: string): Bound {
  const bound = parseBound(text, LAST_SEQUENCE);
  if (bound.isExcluded && bound.id === FIRST_ID) throw new RedisError('ERR invalid end ID for the interval');
  return bound;
}

function parseBound(text: string, defaultSequence: string): Bound {
  const isExcluded = text.startsWith('(');
  return { id: isExcluded ? parseId(text.slice(1), defaultSequence) : parseIdOrEnd(text, defaultSequence), isExcluded };
}

/** Number of entries with a smaller ID. */
export function countBefore(stream: Stream, id: string): number {
  return stream.rankOf(id, /* orEqual */ false);
}

/** Number of entries with a smaller or the same ID. */
export function countUpTo(stream: Stream, id: string): number {
  return stream.rankOf(id, /* orEqual */ true);
}

// The fields of an entry. The store keeps them as one value, which it may return undecoded, as an `EncodedValue`.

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

// The arguments of XREAD and XREADGROUP.

/** The keys of XREAD and XREADGROUP, and how they are read. */
export interface ReadOptions {
  readonly keys: readonly string[];
  /** For each key an ID, or a special ID such as `$` or `>`. */
  readonly ids: readonly string[];
  /** The most entries of each key. */
  readonly limit: number;
  /** The argument of BLOCK, in milliseconds; undefined if the read does not block. */
  readonly timeoutMs: number | undefined;
  readonly needsNoAcknowledgement: boolean;
}

/**
 * Reads [COUNT n] [BLOCK ms] [NOACK] STREAMS KEY … ID …. Errors: ERR.
 * @param newEntriesSign `$` or `>`, which requests new entries in this command. Only an error text uses it
 */
export function readOptions(request: Request, from: number, newEntriesSign: string): ReadOptions {
  const name = request.word(0);
  let limit = Number.MAX_SAFE_INTEGER;
  let timeoutMs: number | undefined;
  let needsNoAcknowledgement = false;
  let i = from;
  for (; i < request.count && request.word(i) !== 'streams'; i++) {
    const word = request.word(i);
    const lacksValue = i + 1 === request.count;
    if (word === 'noack' && name === 'xreadgroup') needsNoAcknowledgement = true;
    else if (lacksValue) throw syntaxError();
    else if (word === 'count') {
      const count = request.clamped(++i);
      limit = count > 0 ? count : Number.MAX_SAFE_INTEGER;
    } else if (word === 'block') {
      timeoutMs = request.integer(++i, 'ERR timeout is not an integer or out of range');
      if (timeoutMs < 0) throw new RedisError('ERR timeout is negative');
    } else throw syntaxError();
  }
  const { keys, ids } = keysAndIdsIn(request, i + 1, newEntriesSign);
  if (timeoutMs !== undefined) limit = Math.min(limit, Math.ceil(MAX_BLOCKING_ENTRIES / keys.length));
  return { keys, ids, limit, timeoutMs, needsNoAcknowledgement };
}

/** Reads KEY … ID …, the arguments after STREAMS. Errors: ERR. */
function keysAndIdsIn(request: Request, from: number, newEntriesSign: string): Pick<ReadOptions, 'keys' | 'ids'> {
  const lacksStreams = from > request.count;
  if (lacksStreams) throw syntaxError();
  const keyCount = (request.count - from) / 2;
  if (keyCount === 0 || !Number.isInteger(keyCount)) {
    const message = `for each stream key an ID or '${newEntriesSign}' must be specified.`;
    throw new RedisError(`ERR Unbalanced '${request.word(0)}' list of streams: ${message}`);
  }
  checkKeyCount('this command', keyCount, MAX_OPENED_KEYS);
  const firstId = from + keyCount;
  const ids = Array.from({ length: keyCount }, (_, i) => request.text(firstId + i));
  const keys = request.keys(from, firstId);
  checkOpenedKeys(keys);
  if (keys.length - new Set(keys).size > MAX_REPEATED_KEYS)
    throw new RedisError(`ERR the request names streams more than ${MAX_REPEATED_KEYS} times again; name each once`);
  return { keys, ids };
}

// The replies to XREAD and XREADGROUP.

/** The entries of one key in the reply to XREAD or XREADGROUP. */
export interface Found {
  readonly key: string;
  /** The value is undefined for an entry that was removed. */
  readonly entries: readonly StreamEntry[];
  /** Whether a group has recorded these entries as delivered. The reply must then reach the client. */
  readonly isDelivered?: true;
  /** Is called when the reply is complete, and can no longer fail. */
  readonly noteSent?: () => void;
}

/** Reads entries and replies with them, or with null if there are none. For reads that do not block. */
export function* replyFound(context: Context, read: Steps<Found[]>): Steps<void> {
  yield* sendFound(context, yield* read);
}

/**
 * One attempt of a blocking read. It finds the entries without a pause, because other clients may compete for them.
 * Returns false if there are none, true if the reply is complete, or else the steps that write the rest of the reply.
 */
export function replyIfFound(context: Context, read: Steps<Found[]>): boolean | Steps<void> {
  const found = finishWithinMemory(context, read);
  if (found.length === 0) return false;
  const steps = sendFound(context, found);
  // Run the first step now. It completes a short reply.
  const isComplete = steps.next().done === true;
  return isComplete ? true : steps;
}

function* sendFound(context: Context, found: readonly Found[]): Steps<void> {
  yield* writeInParts(context.reply, writeFound(context, found));
  for (const { noteSent } of found) noteSent?.();
}

/** Writes the reply to a read. Must run within `writeInParts`. */
export function writeFound({ reply }: Context, found: readonly Found[]): Steps<void> {
  const writing = writeStreams(reply, found);
  // Entries that a group has recorded as delivered must reach the client, so turn off the size limit for replies.
  return found.some(({ isDelivered }) => isDelivered) ? withoutLimit(reply, writing) : writing;
}

function* writeStreams(reply: ReplyWriter, found: readonly Found[]): Steps<void> {
  if (found.length === 0) return reply.nullArray();
  // RESP3 has a map, RESP2 a list of pairs.
  if (reply.respVersion === 3) reply.map(found.length);
  else reply.array(found.length);
  for (const { key, entries } of found) {
    if (reply.respVersion === 2) reply.array(2);
    reply.bulk(bytesOfName(key));
    yield* writeEntries(reply, entries);
  }
}
