/**
 * Reads and writes *payloads*: values in the format of DUMP and RESTORE, which is also that of Redis' RDB files.
 *
 *   form (1 byte), content, version of the format (2 bytes), checksum (8 bytes)
 *
 * Each data type has several forms, such as a set as a list of strings or as an intset. This file reads all forms of
 * Redis 2.6 to 8.8. It writes only the plain ones, which every version since Redis 4 understands, and for a hash
 * with expiring fields that of Redis 7.4.
 *
 * Intsets, ziplists and listpacks are Redis' ways of packing many small items into one string (packed-lists.ts). A
 * quicklist is a list of such strings.
 *
 * The callback `countMemory` receives the bytes that decoding allocates, and throws if memory is short.
 *
 * Sources: rdb.h and rdb.c in Valkey.
 */
import { RedisError } from '../resp/redis-error.js';
import { crc64 } from './crc64.js';
import { intsetItems, listpackItems, ziplistItems } from './packed-lists.js';
import { type CountMemory, lengthBytes, PayloadReader, scoreOf } from './payload-reader.js';
import { readStream, STREAM, type StreamContent, writeStream } from './stream-payload.js';
import { type HashField, packedRedisFields, redisFields, valkeyFields, writeRedisFields } from './expiring-fields.js';

/** A value as Redis knows it. */
export type Content =
  | { readonly type: 'string'; readonly value: Buffer }
  | { readonly type: 'list' | 'set'; readonly items: readonly Buffer[] }
  | { readonly type: 'hash'; readonly fields: readonly HashField[] }
  | { readonly type: 'zset'; readonly members: readonly (readonly [name: Buffer, score: number])[] }
  | StreamContent;

/** DUMP writes RDB version 8, or 12 for expiring fields. RESTORE accepts versions up to 80, which Valkey 9 writes. */
const [WRITTEN_VERSION, FIELD_EXPIRY_VERSION, NEWEST_VERSION] = [8, 12, 80];
const [VERSION_BYTES, CHECKSUM_BYTES] = [2, 8];
/** The forms that are written. */
const STRING = 0;
const LIST = 1;
const SET = 2;
const HASH = 4;
const SORTED = 5;
const EXPIRING_HASH = 24;
/** The forms that are only read. */
const SORTED_WITH_TEXT_SCORES = 3;
const LIST_ZIPLIST = 10;
const SET_INTSET = 11;
const SORTED_ZIPLIST = 12;
const HASH_ZIPLIST = 13;
const LIST_OF_ZIPLISTS = 14;
const HASH_LISTPACK = 16;
const SORTED_LISTPACK = 17;
const LIST_QUICKLIST = 18;
const SET_LISTPACK = 20;
const STREAM_2 = 19;
const STREAM_3 = 21;
const EXPIRING_HASH_OF_VALKEY = 22;
const EXPIRING_HASH_LISTPACK = 25;
const STREAM_4 = 26;
const STREAM_5 = 27;
/** The first byte of a library of functions. */
const LIBRARY = 0xf5;
/** `payloadOf` joins this many buffers at a time, because each takes more memory than its bytes. */
const PARTS_PER_BLOCK = 256;

type FormReader = (reader: PayloadReader) => Content;

/** The reader for each form except STRING, which `readForm` handles. The types of Redis modules are not supported. */
const READERS_BY_FORM: ReadonlyMap<number, FormReader> = new Map<number, FormReader>([
  [LIST, (reader) => collectItems(reader, 'list', reader.readStrings())],
  [SET, (reader) => collectItems(reader, 'set', reader.readStrings())],
  [
    SORTED_WITH_TEXT_SCORES,
    (reader) =>
      collectZset(
        reader,
        reader.readPairs(() => reader.readTextScore()),
      ),
  ],
  [
    HASH,
    (reader) =>
      collectHash(
        reader,
        reader.readPairs(() => reader.readString()),
      ),
  ],
  [
    SORTED,
    (reader) =>
      collectZset(
        reader,
        reader.readPairs(() => reader.readScore()),
      ),
  ],
  [LIST_ZIPLIST, (reader) => collectItems(reader, 'list', ziplistItems(reader.readString()))],
  [SET_INTSET, (reader) => collectItems(reader, 'set', intsetItems(reader.readString()))],
  [SORTED_ZIPLIST, (reader) => collectZset(reader, scoresIn(ziplistItems(reader.readString())))],
  [HASH_ZIPLIST, (reader) => collectHash(reader, pairsIn(ziplistItems(reader.readString())))],
  [LIST_OF_ZIPLISTS, (reader) => collectItems(reader, 'list', itemsOfZiplists(reader.readStrings()))],
  [HASH_LISTPACK, (reader) => collectHash(reader, pairsIn(listpackItems(reader.readString())))],
  [SORTED_LISTPACK, (reader) => collectZset(reader, scoresIn(listpackItems(reader.readString())))],
  [LIST_QUICKLIST, (reader) => collectItems(reader, 'list', reader.readQuicklist())],
  [SET_LISTPACK, (reader) => collectItems(reader, 'set', listpackItems(reader.readString()))],
  // The second argument is the version of the stream format.
  [STREAM, (reader) => readStream(reader, 1)],
  [STREAM_2, (reader) => readStream(reader, 2)],
  [STREAM_3, (reader) => readStream(reader, 3)],
  [STREAM_4, (reader) => readStream(reader, 4)],
  [STREAM_5, (reader) => readStream(reader, 5)],
  [EXPIRING_HASH_OF_VALKEY, (reader) => collectHash(reader, valkeyFields(reader))],
  [EXPIRING_HASH, (reader) => collectHash(reader, redisFields(reader))],
  [EXPIRING_HASH_LISTPACK, (reader) => collectHash(reader, packedRedisFields(reader))],
]);

/** Decodes a payload. Errors: ERR if it is damaged or has an unsupported type; any error of `countMemory`. */
export function contentIn(payload: Buffer, countMemory: CountMemory): Content {
  return readCompletely(payload, countMemory, (reader) => {
    const content = readForm(reader, reader.readByte());
    // KeyDB appends the time of the key's last write as a property (cluster.cpp).
    if (!reader.isAtEnd) skipKeyDbTimestamp(reader);
    return content;
  });
}

function skipKeyDbTimestamp(reader: PayloadReader): void {
  const PROPERTY = 250;
  if (reader.readByte() !== PROPERTY || reader.readString().toString() !== 'mvcc-tstamp')
    throw new RangeError('bytes follow the value');
  reader.readString();
}

/** Errors: ERR for an unknown form; `RangeError` for damaged bytes. */
export function readForm(reader: PayloadReader, form: number): Content {
  if (form === STRING) return { type: 'string', value: reader.readString() };
  const read = READERS_BY_FORM.get(form);
  if (read === undefined) throw new RedisError(`ERR Bad data format: the type ${form} is not supported`);
  return read(reader);
}

/**
 * Serializes a value.
 * @param checkSize receives the length so far, and throws if it is too large
 */
export function payloadOf(content: Content, checkSize: (bytes: number) => void): Buffer {
  const blocks: Buffer[] = [];
  const parts: Buffer[] = [];
  let bytes = 0;
  for (const part of partsOf(content)) {
    bytes += part.length;
    checkSize(bytes);
    if (parts.push(part) === PARTS_PER_BLOCK) blocks.push(Buffer.concat(parts.splice(0)));
  }
  return withTrailer([...blocks, ...parts], hasExpiringFields(content) ? FIELD_EXPIRY_VERSION : WRITTEN_VERSION);
}

function hasExpiringFields(content: Content): boolean {
  return content.type === 'hash' && content.fields.some(([, , time]) => time !== undefined);
}

/** The form and the content of a payload, as a sequence of small buffers. */
function* partsOf(content: Content): Generator<Buffer, void> {
  if (content.type === 'string') yield* [Buffer.of(STRING), ...textParts(content.value)];
  else if (content.type === 'hash' && hasExpiringFields(content)) {
    yield Buffer.of(EXPIRING_HASH);
    yield* writeRedisFields(content.fields);
  } else if (content.type === 'hash') {
    yield* [Buffer.of(HASH), lengthBytes(content.fields.length)];
    for (const [name, value] of content.fields) yield* [name, value].flatMap(textParts);
  } else if (content.type === 'zset') {
    yield* [Buffer.of(SORTED), lengthBytes(content.members.length)];
    for (const [name, score] of content.members) {
      const number = Buffer.alloc(8);
      number.writeDoubleLE(score);
      yield* [...textParts(name), number];
    }
  } else if (content.type === 'stream') {
    yield Buffer.of(STREAM);
    yield* writeStream(content);
  } else {
    yield* [Buffer.of(content.type === 'list' ? LIST : SET), lengthBytes(content.items.length)];
    for (const item of content.items) yield* textParts(item);
  }
}

function textParts(bytes: Buffer): Buffer[] {
  return [lengthBytes(bytes.length), bytes];
}

/** Decodes a payload of FUNCTION DUMP into the source of each library. Errors: ERR; any error of `countMemory`. */
export function librariesIn(payload: Buffer, countMemory: CountMemory): Buffer[] {
  return readCompletely(payload, countMemory, (reader) => reader.collect(sourcesIn(reader)));
}

function* sourcesIn(reader: PayloadReader): Generator<Buffer, void> {
  while (!reader.isAtEnd) {
    if (reader.readByte() !== LIBRARY) throw new RedisError('ERR given type is not a function');
    yield reader.readString();
  }
}

export function payloadOfLibraries(sources: readonly Buffer[]): Buffer {
  return withTrailer(sources.flatMap((source) => [Buffer.of(LIBRARY), lengthBytes(source.length), source]));
}

/** Joins the parts of a payload, and appends the version and the checksum. */
export function withTrailer(parts: readonly Buffer[], version: number = WRITTEN_VERSION): Buffer {
  // The version has two bytes, in little-endian order.
  const content = Buffer.concat([...parts, Buffer.of(version, 0)]);
  return Buffer.concat([content, crc64(content)]);
}

/** Verifies a payload, and returns a reader for its form and content. Errors: ERR for a wrong version or checksum. */
function verifiedReader(payload: Buffer, countMemory: CountMemory): PayloadReader {
  const end = payload.length - CHECKSUM_BYTES;
  const checksum = crc64(payload.subarray(0, end));
  const isValid =
    end >= VERSION_BYTES &&
    payload.readUInt16LE(end - VERSION_BYTES) <= NEWEST_VERSION &&
    checksum.equals(payload.subarray(end));
  if (!isValid) throw new RedisError('ERR DUMP payload version or checksum are wrong');
  return new PayloadReader(payload.subarray(0, end - VERSION_BYTES), countMemory);
}

/**
 * Verifies a payload and decodes it with `read`, which must consume all of it. Errors: ERR for a wrong version or
 * checksum, damaged content, or leftover bytes.
 */
function readCompletely<T>(payload: Buffer, countMemory: CountMemory, read: (reader: PayloadReader) => T): T {
  const reader = verifiedReader(payload, countMemory);
  try {
    const result = read(reader);
    if (reader.isAtEnd) return result;
  } catch (error) {
    // The readers throw a `RangeError` for damaged content. It is reported below, like leftover bytes.
    if (!(error instanceof RangeError)) throw error;
  }
  throw new RedisError('ERR Bad data format');
}

function collectItems(reader: PayloadReader, type: 'list' | 'set', items: Iterable<Buffer>): Content {
  return { type, items: reader.collect(items) };
}

function collectHash(reader: PayloadReader, fields: Iterable<HashField>): Content {
  return { type: 'hash', fields: reader.collect(fields) };
}

function collectZset(reader: PayloadReader, members: Iterable<readonly [Buffer, number]>): Content {
  return { type: 'zset', members: reader.collect(members) };
}

function* itemsOfZiplists(ziplists: Iterable<Buffer>): Generator<Buffer, void> {
  for (const ziplist of ziplists) yield* ziplistItems(ziplist);
}

/** Groups the items two by two: a name and its value. */
export function* pairsIn(items: Iterable<Buffer>): Generator<readonly [Buffer, Buffer], void> {
  let name: Buffer | undefined;
  for (const item of items) {
    if (name === undefined) name = item;
    else {
      yield [name, item];
      name = undefined;
    }
  }
  if (name !== undefined) throw new RangeError('a name without a value');
}

function* scoresIn(items: Iterable<Buffer>): Generator<readonly [Buffer, number], void> {
  for (const [name, score] of pairsIn(items)) yield [name, scoreOf(score.toString('latin1'))];
}
