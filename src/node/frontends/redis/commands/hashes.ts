/**
 * Commands for hashes, which are maps in the store. A field is a register or a counter, as a string is (../strings/strings.ts).
 * SDK clients can also create fields that are sets or flags; Redis clients see these as JSON.
 */
import type { ExpiryOptions } from '../../../../base/expiry-time.js';
import { map as mapType } from '../../../../crdt/containers/map.js';
import type { ElementCursor, ElementReader } from '../../../../store/api/element-cursor.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { MapHandle } from '../../../../store/api/handles.js';
import { atLeast, type Command, type Commands, ONE_KEY, type Context } from '../execution/command.js';
import { checkNames } from '../execution/request-keys.js';
import { RedisError } from '../resp/redis-error.js';
import { randomItems } from '../containers/random-items.js';
import type { Request } from '../resp/request.js';
import { replyPage, scanElements, scanOptions } from '../keys/scan.js';
import { checkValues, storedValueOf, type Text, textOf } from '../strings/stored-text.js';
import { addFloat, addTo, BOTH_COUNT, type StoredNumber, textOfCount } from '../strings/increments.js';
import { checkType } from '../keys/types.js';
import { commandsOn, currentText, removeNamed, replyName, replyValue } from '../containers/elements.js';
import { type Span, spanOf } from '../../../../base/span.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

/** The default `mergeNote`: the text in docs/build/redis.md on the outcome if two regions write concurrently. */
export const LAST_WINS = 'fields merge one by one; of each, the last write wins. Concurrent increments add to a zero';

const { read, write } = commandsOn(mapType.tag);

export const HASHES: Commands = {
  // HSET key field value [field value …]
  hset: setCommand((reply, created) => reply.integer(created)),
  hmset: setCommand((reply) => reply.ok()),
  // HSETNX key field value
  hsetnx: write(4, LAST_WINS, (fields, request, { store, reply }) =>
    reply.integer(fields.forReading().find(request.nameSpan(2)) ? 0 : setFields(store, request)),
  ),
  // HINCRBY key field increment
  hincrby: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    isQuick: true,
    mergeNote: BOTH_COUNT,
    run({ store, reply }, request) {
      const n = request.clamped(3);
      const fields = store.elements(mapType.tag, request.keySpan(1));
      const sum =
        Math.abs(n) < Number.MAX_SAFE_INTEGER ? fields.incrementPlainField(request.nameSpan(2), n) : undefined;
      reply.integer(sum ?? addTo(numberIn(store, request), request.bigint(3), 'ERR hash value is not an integer'));
    },
  },
  hincrbyfloat: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    run({ store, reply }, request) {
      if (!Number.isFinite(request.float(3))) throw new RedisError('ERR value is NaN or Infinity');
      reply.shortBulk(addFloat(numberIn(store, request), request, 3, 'ERR hash value is not a float'));
    },
  },
  hdel: write(atLeast(3), 'removes the value that has arrived in this region; concurrent writes survive', removeFields),
  hget: read(3, (fields, request, { reply }) => replyField(reply, fields, request.nameSpan(2))),
  hmget: read(atLeast(3), (fields, request, { reply }) => {
    reply.array(request.count - 2);
    for (let i = 2; i < request.count; i++) replyField(reply, fields, request.nameSpan(i));
  }),
  hexists: read(3, (fields, request, { reply }) => reply.oneOrZero(fields.find(request.nameSpan(2)))),
  hstrlen: read(3, (fields, request, { reply }) => {
    const text = fields.find(request.nameSpan(2)) ? currentText(fields) : undefined;
    reply.integer(text === undefined ? 0 : text.end - text.start);
  }),
  hlen: read(2, (fields, request, { store, reply }) =>
    reply.integer(store.commands.hasTypeConflicts ? store.map(request.key(1)).size() : fields.size),
  ),
  hkeys: read(2, (fields, _, { reply }) => {
    const count = fields.selectAll();
    reply.array(count);
    for (let i = 0; i < count; i++) replyName(reply, fields.next().name);
  }),
  hvals: read(2, (fields, _, { reply }) => {
    const count = fields.selectAll();
    reply.array(count);
    for (let i = 0; i < count; i++) replyValue(reply, fields.next());
  }),
  hgetall: read(2, (fields, _, { reply }) => {
    const count = fields.selectAll();
    reply.map(count);
    for (let i = 0; i < count; i++) {
      replyName(reply, fields.next().name);
      replyValue(reply, fields);
    }
  }),
  // HRANDFIELD key [count [WITHVALUES]]
  hrandfield: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      const map = store.map(request.key(1));
      randomItems(request, reply, map, { option: 'withvalues', of: (field) => textOfField(store, map, field) ?? '' });
    },
  },
  // HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]
  hscan: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      const key = request.key(1);
      const map = store.map(key);
      checkType(map);
      const options = scanOptions(request, 2, 'novalues');
      const page = scanElements(store, mapType.tag, key, options);
      const readValue = options.omitsValues ? undefined : (field: string): unknown => textOfField(store, map, field);
      replyPage(reply, page, readValue);
    },
  },
};

function replyField(reply: ReplyWriter, fields: ElementReader, name: Span): void {
  if (fields.find(name)) replyValue(reply, fields);
  else reply.null();
}

function setCommand(answer: (reply: ReplyWriter, created: number) => void): Command {
  return {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: LAST_WINS,
    isQuick: true,
    addsItems: true,
    run: ({ store, reply }, request) => answer(reply, setFields(store, request)),
  };
}

export function textOfField(store: FrontendStore, map: MapHandle, field: string): Text | undefined {
  const value = map.lazyGet(field);
  return typeof value === 'number' ? textOfCount(value, store, map.key, field) : textOf(value);
}

function numberIn(store: FrontendStore, request: Request): StoredNumber {
  const [map, field] = [store.map(request.key(1)), request.name(2)];
  return {
    store,
    key: map.key,
    field,
    text: textOfField(store, map, field),
    increment: (n) => map.increment(field, n),
    replace: (text) => setField(store, map, field, text),
  };
}

/** Sets the pairs FIELD VALUE … after the key. Returns the number of new fields. */
function setFields(store: FrontendStore, request: Request): number {
  if (request.count % 2 !== 0) throw new RedisError(`ERR wrong number of arguments for '${request.word(0)}' command`);
  checkFields(request);
  const fields = store.elements(mapType.tag, request.keySpan(1));
  fields.prefetch((request.count - 2) >>> 1);
  const time = store.commands.nextTimestamp();
  let hasReset = false;
  for (let i = 3; i < request.count && !hasReset; i += 2) hasReset = store.numbers.isReset(request.span(i));
  const createdInRow = hasReset ? undefined : fields.setInRow(request, 2, time);
  if (createdInRow !== undefined) return createdInRow;
  let created = 0;
  for (let i = 2; i < request.count; i += 2) {
    const isReset = hasReset && store.numbers.isReset(request.span(i + 1));
    const outcome = isReset ? 'shared' : fields.setPlainField(request.nameSpan(i), request.span(i + 1), time);
    if (outcome === 'created') created++;
    if (outcome !== 'shared') continue;
    if (!fields.find(request.nameSpan(i))) created++;
    setField(store, store.map(request.key(1)), request.name(i), request.bytesAt(i + 1));
  }
  return created;
}

/** Checks the pairs FIELD VALUE … after the key. Errors: KEY_TOO_LONG, VALUE_TOO_LARGE. */
function checkFields(request: Request): void {
  checkNames(request, /* first */ 2, /* step */ 2);
  checkValues(request, /* first */ 3, /* step */ 2);
}

/** Replaces a field of any type. */
export function setField(store: FrontendStore, map: MapHandle, field: string, value: Uint8Array): void {
  if (store.numbers.isReset(spanOf(value))) {
    store.numbers.resetField(map.key, field, storedValueOf(value) as string);
    return map.persist(field);
  }
  const type = map.type(field);
  if (type === undefined || type === 'register') return map.set(field, storedValueOf(value));
  // A field of another type must be deleted first. The transaction undoes the deletion if the new value is refused.
  return store.atomically(() => {
    const expiry = expiryToRestore(store, map);
    map.delete(field);
    map.set(field, storedValueOf(value), expiry);
  });
}

/**
 * Deleting the only field of a hash deletes the key and its expiry. Call this before such a deletion, to get the expiry
 * that the next write must set again. Undefined if the hash has other fields or no expiry.
 */
function expiryToRestore(store: FrontendStore, map: MapHandle): ExpiryOptions | undefined {
  const expireAt = map.size() === 1 ? store.expiryTime(map.key) : undefined;
  return expireAt === undefined || expireAt === Number.POSITIVE_INFINITY ? undefined : { expireAt };
}

function removeFields(fields: ElementCursor, request: Request, context: Context): void {
  const { client, store } = context;
  if (client.isInExec || client.isInScript) {
    checkNames(request, 2);
    for (let i = 2; i < request.count; i++) store.ids.noteRemoval('take', request.key(1), request.name(i));
  }
  if (!fields.isRow) return removeNamed(fields, request, context);
  checkNames(request, 2);
  const sizeBefore = fields.size;
  const map = store.map(request.key(1));
  MapHandle.deleteAll(
    map,
    Array.from({ length: request.count - 2 }, (_, i) => request.name(i + 2)),
  );
  context.reply.integer(sizeBefore - map.size());
}
