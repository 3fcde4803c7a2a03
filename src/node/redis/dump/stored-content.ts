/**
 * Converts between keys of the store and `Content`, a value as Redis knows it, which payload.ts serialises:
 *
 *   DUMP      `readContent`    key → `Content`
 *   RESTORE   `plainPartsOf`   `Content` → `PlainKey`, the JSON that the store imports (store/export/key-format.ts)
 *
 * Example: the hash with the field `a` and the value `x` is imported as a map with `{ a: { register: 'x' } }`.
 *
 * Redis has bytes where the store has names and values: `redisName` and `redisValue` convert to bytes, `storedName` and
 * `storedValueOf` back. A function that returns `Steps` pauses at each `yield`, so that other clients are served.
 */
import { LARGE_BYTES } from '../../../base/encoded-items.js';
import { toBase64url } from '../../../base/base64url.js';
import { MAX_TRANSACTION_WRITES } from '../../../base/limits.js';
import { forEachInSteps, ITEMS_PER_STEP, listInSteps, mapInSteps, type Steps } from '../../../base/steps.js';
import { checkSize } from '../../../base/value.js';
import { FIRST_ID } from '../../../crdt/stream-id.js';
import { decodeRegisters, encodeRegisters } from '../../../crdt/unique.js';
import { bytesIn, toJson } from '../../../store/export/json-value.js';
import type { PendingEntry, StreamGroup } from '../../../store/handles/stream-group.js';
import type { Stream } from '../../../store/handles/stream.js';
import type { PlainKey } from '../../../store/export/key-format.js';
import type { Context } from '../command.js';
import { contentOf } from '../copy-key.js';
import { bytesOfName, nameOf } from '../names.js';
import { RedisError } from '../redis-error.js';
import { storedScore, withShownScore } from '../scores.js';
import { bytesOf, isString, textInSteps, storedValueOf } from '../strings.js';
import { textsOf, valueOfFields } from '../stream-arguments.js';
import { registersIn, stringOf } from './hyperloglog-string.js';
import type { Content } from './payload.js';
import type { CountMemory } from './payload-reader.js';
import type { GroupContent, StreamContent } from './stream-payload.js';

/** Type in Redis → type in the store. */
const STORED_TYPES = { list: 'list', set: 'set', stream: 'stream', hash: 'map', zset: 'sorted' } as const;

/** A part of an import ends after this many bytes. */
const BYTES_PER_PART = 512 << 10;

/** Wraps each name and value that is converted: checks its size, counts its memory, and returns it unchanged. */
type Counted = (bytes: Buffer) => Buffer;

/** The value of a key; undefined if there is none. Errors: ERR for a type that Redis lacks. */
export function* readContent(context: Context, key: string): Steps<Content | undefined> {
  const { store, strings } = context;
  const type = store.type(key);
  if (type === undefined) return undefined;
  if (isString(type)) return { type: 'string', value: strings.bytes(key) };
  if (type === 'list') {
    const items: Buffer[] = [];
    for (const value of yield* listInSteps(store.list(key).valuesInSteps()))
      items.push(yield* redisValue(value, items.length));
    return { type: 'list', items };
  }
  if (type === 'set') {
    return { type: 'set', items: yield* mapInSteps(store.set(key).valuesInSteps(), redisName) };
  }
  if (type === 'map') {
    const fields: [Buffer, Buffer][] = [];
    for (const [name, value] of yield* listInSteps(store.map(key).entriesInSteps()))
      fields.push([redisName(name), yield* redisValue(value, fields.length)]);
    return { type: 'hash', fields };
  }
  if (type === 'stream') return yield* readStream(store.stream(key));
  // A HyperLogLog, which Redis stores as a string. Export the key, and re-encode the HyperLogLog's registers.
  if (type === 'unique') {
    const [exported] = yield* contentOf(context, key);
    return exported && { type: 'string', value: stringOf(decodeRegisters(bytesIn(exported.value))) };
  }
  if (type !== 'sorted') throw new RedisError(`ERR Redis has no form for a ${type}`);
  const sorted = store.sorted(key);
  const members = yield* mapInSteps(
    sorted.rangeInSteps(0, sorted.size()),
    // The store has no infinite scores, and uses its extreme scores instead. `withShownScore` converts them back.
    (scored) => [redisName(scored.member), withShownScore(scored).score] as const,
  );
  return { type: 'zset', members };
}

function* readStream(stream: Stream): Steps<StreamContent> {
  const entries: (readonly [string, readonly Buffer[]])[] = [];
  for (const { id, value } of yield* listInSteps(stream.rangeInSteps(0, stream.size()))) {
    entries.push([id, textsOf(value).map((text) => bytesOf(text ?? ''))]);
    yield;
  }
  const groups: GroupContent[] = [];
  for (const name of stream.groups()) {
    const group = stream.group(name);
    // Another client may have destroyed the group during a pause.
    if (group.exists()) groups.push(yield* readGroup(group));
  }
  return { type: 'stream', entries, ...stream.history(), groups };
}

/** Reads a consumer group. Groups the pending entries by consumer, as the format of Redis requires. */
function* readGroup(group: StreamGroup): Steps<GroupContent> {
  // Redis has a single position per group, but here entries can arrive late, and be delivered out of order. Use the ID
  // up to which all entries were delivered, so that the restored group skips none. Read it before the pending entries.
  // Otherwise an entry that is delivered during a pause could count as delivered without being pending.
  const after = yield* group.settledInSteps();
  const byName = new Map<string, { readonly seenAt: number; readonly pending: PendingEntry[] }>();
  const known = yield* listInSteps(group.consumersInSteps());
  yield* forEachInSteps(known, ({ name, seenAt }) => byName.set(name, { seenAt, pending: [] }));
  yield* forEachInSteps(yield* listInSteps(group.pendingInSteps()), (entry) => {
    // An entry can name a consumer that the group does not list.
    const consumer = byName.get(entry.consumer) ?? { seenAt: entry.deliveredAt, pending: [] };
    byName.set(entry.consumer, consumer);
    consumer.pending.push(entry);
  });
  const consumers = Array.from(byName, ([name, consumer]) => ({ name: redisName(name), ...consumer }));

  return { name: redisName(group.name), after, consumers };
}

/**
 * The elements of a stream, as an import expects them: entries, then history, groups, consumers and pending entries.
 * The *history* is the highest ID ever added (`last`), the highest ID deleted (`deleted`), and the number of removed
 * entries (`removed`).
 */
function* streamElements(
  { entries, last, deleted, removed, groups }: StreamContent,
  counted: Counted,
): Generator<unknown, void> {
  for (const [id, texts] of entries) {
    // `texts` alternates between the names and the values of the fields.
    const fields = Array.from({ length: texts.length / 2 }, (_, i) => {
      return [storedName(counted(texts[2 * i] as Buffer)), storedValueOf(counted(texts[2 * i + 1] as Buffer))] as const;
    });
    yield [id, toJson(valueOfFields(fields))];
  }
  const lastEntryId = entries.at(-1)?.[0] ?? FIRST_ID;
  const historyFollowsFromEntries = last === lastEntryId && removed === 0;
  // Omit the history if the import can derive it. But a stream without entries and groups needs it in order to exist.
  if (!historyFollowsFromEntries || entries.length + groups.length === 0) yield { last, deleted, removed };
  for (const { name, after, read, consumers } of groups) {
    const group = storedName(counted(name));
    yield { group, after, read };
    for (const { name: bytes, pending, ...times } of consumers) {
      const consumer = storedName(counted(bytes));
      yield { group, consumer, ...times };
      for (const entry of pending) yield { group, consumer, ...entry };
    }
  }
}

/** The elements of a value, as an import expects them. */
function* elementsOf(content: Exclude<Content, { type: 'string' }>, counted: Counted): Generator<unknown, void> {
  if (content.type === 'stream') yield* streamElements(content, counted);
  else if (content.type === 'hash')
    for (const [name, value] of content.fields)
      yield [storedName(counted(name)), { register: toJson(storedValueOf(counted(value))) }];
  else if (content.type === 'zset')
    for (const [name, score] of content.members) yield [storedName(counted(name)), storedScore(score)];
  else
    for (const item of content.items)
      yield content.type === 'set' ? storedName(counted(item)) : toJson(storedValueOf(counted(item)));
}

/**
 * Converts a value to the import format. A large value is split into parts, because the import writes each part without
 * a pause. All parts but the last have `more` set. Errors: VALUE_TOO_LARGE; any error of `countMemory`.
 */
export function* plainPartsOf(key: string, content: Content, countMemory: CountMemory): Steps<PlainKey[]> {
  if (content.type === 'string') {
    checkSize(content.value.length);
    // A string in the HyperLogLog format of Redis becomes the type `unique`.
    const registers = registersIn(content.value);
    if (registers !== undefined) return [{ key, type: 'unique', value: toBase64url(encodeRegisters(registers)) }];
    return [{ key, type: 'register', value: toJson(storedValueOf(content.value)) }];
  }
  const type = STORED_TYPES[content.type];
  const parts: PlainKey[] = [];
  let elements: unknown[] = [];
  let partBytes = 0;
  const counted: Counted = (bytes) => {
    checkSize(bytes.length);
    countMemory(bytes.length);
    partBytes += bytes.length;
    return bytes;
  };
  const endPart = ({ more }: { readonly more: boolean }): void => {
    const value = type === 'map' ? Object.fromEntries(elements as [string, unknown][]) : elements;
    parts.push({ key, type, value, more });
    elements = [];
  };
  let isFull = false;
  for (const element of elementsOf(content, counted)) {
    // Close a full part only now, when it is certain that another element follows.
    if (isFull) endPart({ more: true });
    elements.push(element);
    isFull = elements.length === MAX_TRANSACTION_WRITES || partBytes >= BYTES_PER_PART;
    if (isFull) partBytes = 0;
    if (isFull || elements.length % ITEMS_PER_STEP === 0) yield;
  }
  endPart({ more: false });
  return parts;
}

function redisName(name: string): Buffer {
  return bytesOf(bytesOfName(name));
}

/**
 * Converts a stored value to the bytes that Redis clients see. Pauses after a long value, and at regular intervals.
 * @param position the index of the value in its list or hash
 */
function* redisValue(value: unknown, position: number): Steps<Buffer> {
  const bytes = bytesOf((yield* textInSteps(value)) ?? '');
  if (bytes.length > LARGE_BYTES || position % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
  return bytes;
}

function storedName(bytes: Buffer): string {
  return nameOf(bytes, 0, bytes.length);
}
