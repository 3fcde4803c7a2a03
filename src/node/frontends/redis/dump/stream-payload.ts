/**
 * Reads and writes Redis streams in the format of DUMP and RESTORE. This file reads all five versions of the format.
 * It writes version 1, which every Redis since 5 understands, although that version lacks the number of removed
 * entries.
 *
 * A *node* here is a block of consecutive entries, not a server. A *listpack* is Redis's compact list of strings and
 * integers (*items*). In this layout, `count` is the length of the next list, and (2) to (5) mark fields that those
 * versions added:
 *
 *   stream     count, nodes, length, last ID, (2) first ID, (2) largest deleted ID, (2) entries added, count, groups,
 *              (4) the state of idempotent producers
 *   node       base ID, listpack
 *   listpack   live entries, removed entries, count, common field names, 0, entries
 *   entry      flags, ID minus base ID, (values | count, names and values), number of the entry's items
 *   group      name, last delivered ID, (2) entries read, count, pending entries, count, consumers,
 *              (5) count, IDs of the pending entries that XNACK has released
 *   pending    ID, delivery time, deliveries
 *   consumer   name, seen time, (3) active time, count, IDs of its pending entries
 *
 * An ID is a time and a sequence number. It is *raw* (16 bytes) as a base ID and for pending entries, and elsewhere two
 * integers in the variable-length encoding of payload-reader.ts. Sources: rdb.c and t_stream.c in Valkey.
 */
import { totalLength } from '../../../../protocol/pieces.js';
import { FIRST_ID, isAfter } from '../../../../crdt/containers/stream-id.js';
import { integerIn } from '../resp/request.js';
import { listpackItems, listpackOf } from './packed-lists.js';
import { lengthBytes, type PayloadReader } from './payload-reader.js';

/** The first byte of a payload with a stream in version 1. */
export const STREAM = 15;
/** The maximum number of entries that DUMP puts into one node. */
const ENTRIES_PER_NODE = 100;
/** A node also ends after this many bytes, because encoding a node blocks the event loop. */
const BYTES_PER_NODE = 16 << 10;
/** Flag of an entry that was deleted, but still occupies its place in the node. */
const IS_REMOVED = 1;
/** Flag of an entry that stores only values, because it has the common field names of its node. */
const HAS_COMMON_NAMES = 2;
const NO_FLAGS = 0;
const RAW_ID_BYTES = 16;
/** Replaces the 2^63 - 1 with which XNACK marks a failed entry, and leaves room for further deliveries. */
export const MAX_DELIVERIES: number = 2 ** 52;

type Version = 1 | 2 | 3 | 4 | 5;
type Entry = readonly [id: string, fields: readonly Buffer[]];

export interface StreamContent {
  readonly type: 'stream';
  /** The fields of each entry are names and values, one after the other. */
  readonly entries: readonly Entry[];
  /** The largest ID so far. */
  readonly last: string;
  /** The largest ID that was deleted. */
  readonly deleted: string;
  /** Number of removed entries. */
  readonly removed: number;
  readonly groups: readonly GroupContent[];
}

export interface GroupContent {
  readonly name: Buffer;
  /** The last ID that was delivered. */
  readonly after: string;
  /** The number of entries that were read, if it is known. */
  readonly read?: number;
  readonly consumers: readonly ConsumerContent[];
}

interface ConsumerContent {
  readonly name: Buffer;
  /** When the consumer last asked for entries, in milliseconds since 1970. */
  readonly seenAt: number;
  /** When the consumer last received entries; absent if it never has. */
  readonly activeAt?: number;
  readonly pending: readonly PendingContent[];
}

/** An entry that was delivered to a consumer, but not yet acknowledged with XACK. */
interface PendingContent {
  readonly id: string;
  /** Milliseconds since 1970. */
  readonly deliveredAt: number;
  readonly deliveries: number;
}

/** Errors: `RangeError` for damaged bytes. */
export function readStream(reader: PayloadReader, version: Version): StreamContent {
  const entries: Entry[] = [];
  for (let nodes = reader.readLength(); nodes > 0; nodes--) {
    const baseId = reader.readString();
    const items = reader.collect(listpackItems(reader.readString()));
    for (const entry of entriesIn(items, baseId)) entries.push(entry);
  }
  const size = reader.readLength();
  if (size !== entries.length) throw new RangeError('a stream has another number of entries');
  const last = readId(reader);
  let deleted = FIRST_ID;
  let removed = 0;
  if (version >= 2) {
    // Skip the first ID, which follows from the entries.
    readId(reader);
    deleted = readId(reader);
    const entriesAdded = reader.readLength();
    removed = Math.max(0, entriesAdded - size);
  }
  const groups: GroupContent[] = [];
  for (let left = reader.readLength(); left > 0; left--) groups.push(readGroup(reader, version, entries));
  if (version >= 4) skipProducers(reader);
  return { type: 'stream', entries, last, deleted, removed, groups };
}

/** Two settings, the recent IDs of each producer, and two counts. Nodes have no XADD with IDMP. */
function skipProducers(reader: PayloadReader): void {
  reader.skipLengths(2);
  for (let left = reader.readLength(); left > 0; left--) {
    reader.readString();
    reader.collect(reader.readPairs(() => readId(reader)));
  }
  reader.skipLengths(2);
}

/** The entries in the listpack of one node, without those that are marked as removed. */
function* entriesIn(items: readonly Buffer[], baseId: Buffer): Generator<Entry, void> {
  const [baseMs, baseSequence] = [baseId.readBigUInt64BE(0), baseId.readBigUInt64BE(8)];
  let at = 0;
  const take = (count: number): readonly Buffer[] => {
    if (!(count >= 0 && at + count <= items.length)) throw new RangeError('a stream ends too early');
    at += count;
    return items.slice(at - count, at);
  };
  const takeBigint = (): bigint => {
    const n = integerIn(String(take(1)[0]));
    if (n === undefined) throw new RangeError('a stream has a text instead of a number');
    return n;
  };
  const takeNumber = (): number => Number(takeBigint());
  // Skip the counts of live and removed entries.
  take(2);
  const commonNames = take(takeNumber());
  // Skip the 0 that ends the header.
  take(1);
  while (at < items.length) {
    const flags = takeNumber();
    const ms = BigInt.asUintN(64, baseMs + takeBigint());
    const sequence = BigInt.asUintN(64, baseSequence + takeBigint());
    const hasCommonNames = (flags & HAS_COMMON_NAMES) !== 0;
    const fields = hasCommonNames
      ? take(commonNames.length).flatMap((value, i) => [commonNames[i] as Buffer, value])
      : take(2 * takeNumber());
    // Skip the number of the entry's items, with which Redis reads backwards.
    take(1);
    if ((flags & IS_REMOVED) === 0) yield [`${ms}-${sequence}`, fields];
  }
}

function readGroup(reader: PayloadReader, version: Version, entries: readonly Entry[]): GroupContent {
  const [name, after] = [reader.readString(), readId(reader)];
  // Redis writes -1 if the number of read entries is unknown. As an unsigned number that is not a safe integer, so it
  // is dropped below. Version 1 lacks the field, so count the entries up to the group's position instead.
  const read = version >= 2 ? Number(reader.readUint64()) : countUpTo(entries, after);
  // The group lists the details of all pending entries. Each consumer then refers to its entries by ID.
  const allPending = new Map<string, PendingContent>();
  for (let left = reader.readLength(); left > 0; left--) {
    const id = readRawId(reader);
    allPending.set(id, {
      id,
      deliveredAt: reader.readTime(),
      deliveries: Math.min(reader.readLength(), MAX_DELIVERIES),
    });
  }
  const consumers: ConsumerContent[] = [];
  for (let left = reader.readLength(); left > 0; left--) {
    consumers.push(readConsumer(reader, version, allPending));
  }
  // Every pending entry needs an owner here. XPENDING of Redis also shows an empty name for these.
  const released = version >= 5 ? readPending(reader, allPending) : [];
  if (released.length > 0) consumers.push({ name: Buffer.alloc(0), seenAt: 0, pending: released });
  return Number.isSafeInteger(read) ? { name, after, read, consumers } : { name, after, consumers };
}

function readConsumer(
  reader: PayloadReader,
  version: Version,
  allPending: ReadonlyMap<string, PendingContent>,
): ConsumerContent {
  const [name, seenAt] = [reader.readString(), reader.readTime()];
  // Before version 3 there is no separate active time. The active time -1 means "never".
  const activeAt = version >= 3 ? reader.readTime() : seenAt;
  const pending = readPending(reader, allPending);
  return activeAt >= 0 ? { name, seenAt, activeAt, pending } : { name, seenAt, pending };
}

function readPending(reader: PayloadReader, allPending: ReadonlyMap<string, PendingContent>): PendingContent[] {
  const pending: PendingContent[] = [];
  for (let owned = reader.readLength(); owned > 0; owned--) {
    const entry = allPending.get(readRawId(reader));
    if (entry === undefined) throw new RangeError('a consumer has an entry that is not pending');
    pending.push(entry);
  }
  return pending;
}

/** Number of entries up to an ID, by binary search. */
function countUpTo(entries: readonly Entry[], id: string): number {
  let low = 0;
  for (let high = entries.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isAfter((entries[middle] as Entry)[0], id)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function readId(reader: PayloadReader): string {
  return `${reader.readUint64()}-${reader.readUint64()}`;
}

function readRawId(reader: PayloadReader): string {
  const bytes = reader.take(RAW_ID_BYTES);
  return `${bytes.readBigUInt64BE(0)}-${bytes.readBigUInt64BE(8)}`;
}

/** Serializes a stream in version 1, as a sequence of small buffers. */
export function* writeStream({ entries, last, groups }: StreamContent): Generator<Buffer, void> {
  const ends: number[] = [];
  for (let end = 0; end < entries.length;) {
    end = endOfNode(entries, end);
    ends.push(end);
    yield Buffer.alloc(0);
  }
  yield lengthBytes(ends.length);
  for (const [i, end] of ends.entries()) yield* writeNode(entries.slice(ends[i - 1] ?? 0, end));
  yield* [lengthBytes(entries.length), ...encodeId(last), lengthBytes(groups.length)];
  for (const group of groups) yield* writeGroup(group);
}

/** The position after the last entry of the node that begins at `from`. */
function endOfNode(entries: readonly Entry[], from: number): number {
  const last = Math.min(entries.length, from + ENTRIES_PER_NODE);
  let end = from;
  for (let bytes = 0; end < last && bytes < BYTES_PER_NODE; end++) {
    const [, fields] = entries[end] as Entry;
    // Count one extra byte per field, so that empty fields also fill the node.
    bytes += fields.length + totalLength(fields);
  }
  return end;
}

function writeNode(entries: readonly Entry[]): Buffer[] {
  const [baseId] = entries[0] as Entry;
  const [removedEntries, commonNames, endOfHeader] = [0, 0, 0];
  const header = [entries.length, removedEntries, commonNames, endOfHeader];
  const listpack = listpackOf([...header, ...entries.flatMap((entry) => entryItems(baseId, entry))]);
  return [lengthBytes(RAW_ID_BYTES), encodeRawId(baseId), lengthBytes(listpack.length), listpack];
}

function entryItems(baseId: string, [id, fields]: Entry): (Buffer | number | bigint)[] {
  const base = numbersOf(baseId);
  const differences = numbersOf(id).map((n, i) => BigInt.asIntN(64, n - (base[i] as bigint)));
  const items = [NO_FLAGS, ...differences, fields.length / 2, ...fields];
  return [...items, items.length];
}

function* writeGroup({ name, after, consumers }: GroupContent): Generator<Buffer, void> {
  const allPending = consumers.flatMap(({ pending }) => pending);
  yield* [lengthBytes(name.length), name, ...encodeId(after), lengthBytes(allPending.length)];
  for (const { id, deliveredAt, deliveries } of allPending)
    yield* [encodeRawId(id), encodeTime(deliveredAt), lengthBytes(deliveries)];
  yield lengthBytes(consumers.length);
  for (const { name: consumer, seenAt, pending } of consumers) {
    yield* [lengthBytes(consumer.length), consumer, encodeTime(seenAt), lengthBytes(pending.length)];
    for (const { id } of pending) yield encodeRawId(id);
  }
}

function numbersOf(id: string): bigint[] {
  return id.split('-').map(BigInt);
}

function encodeId(id: string): Buffer[] {
  return numbersOf(id).map(lengthBytes);
}

function encodeRawId(id: string): Buffer {
  const bytes = Buffer.alloc(RAW_ID_BYTES);
  for (const [i, n] of numbersOf(id).entries()) bytes.writeBigUInt64BE(n, 8 * i);
  return bytes;
}

function encodeTime(ms: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt(Math.round(ms)));
  return bytes;
}
