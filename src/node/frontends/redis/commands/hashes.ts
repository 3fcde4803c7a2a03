/**
 * Commands for hashes, which are maps in the store. A field is a register or a counter, as a string is (../strings/strings.ts).
 * SDK clients can also create fields that are sets or flags; Redis clients see these as JSON.
 *
 * Each entry is a `Command` (../execution/command.ts), usually made by `read`, `write` or `readAndWrite` below. Their
 * first parameter is the arity. Argument 0 of a request is the command, and 1 is the key.
 *
 * Redis sends bytes. `request.name(i)` converts argument `i` to a field name of the store, and `bytesOfName` converts
 * it back. `storedValueOf` and `textOf` do the same for values.
 */
import type { ExpiryOptions } from '../../../../base/expiry-time.js';
import { listAll } from '../../../../base/steps.js';
import { map as mapType } from '../../../../crdt/map.js';
import type { Engine } from '../../../../store/engine.js';
import type { MapHandle } from '../../../../store/handles/map.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { checkNames } from '../execution/request-keys.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import { randomItems } from '../containers/random-items.js';
import type { Request } from '../resp/request.js';
import { replyPage, scanElements, scanOptions } from '../keys/scan.js';
import { checkValues, storedValueOf, type Text, textOf } from '../strings/stored-text.js';
import { addFloat, addTo, BOTH_COUNT, type StoredNumber, textOfCount } from '../strings/increments.js';
import { checkType } from '../keys/types.js';

/** The default `mergeNote`: the text in docs/build/redis.md on the outcome if two regions write concurrently. */
const LAST_WINS = 'fields merge one by one; of each, the last write wins';

export const HASHES: Commands = {
  // HSET key field value [field value …]
  hset: {
    ...write(atLeast(4), (map, request, { store, reply }) => reply.integer(setFields(store, map, request))),
    addsItems: true,
  },
  hmset: {
    ...write(atLeast(4), (map, request, { store, reply }) => {
      setFields(store, map, request);
      reply.ok();
    }),
    addsItems: true,
  },
  // HSETNX key field value
  hsetnx: write(4, (map, request, { reply }) => {
    const isAbsent = !map.has(request.name(2));
    if (isAbsent) map.set(request.name(2), storedValueOf(request.bytesAt(3)));
    reply.oneOrZero(isAbsent);
  }),
  // HINCRBY key field increment
  hincrby: readAndWrite(
    4,
    (map, request, { store, reply }) => {
      const n = request.bigint(3);
      reply.integer(addTo(numberIn(store, map, request.name(2)), n, 'ERR hash value is not an integer'));
    },
    BOTH_COUNT,
  ),
  hincrbyfloat: readAndWrite(
    4,
    (map, request, { store, reply }) => {
      if (!Number.isFinite(request.float(3))) throw new RedisError('ERR value is NaN or Infinity');
      reply.shortBulk(addFloat(numberIn(store, map, request.name(2)), request, 3, 'ERR hash value is not a float'));
    },
    BOTH_COUNT,
  ),
  hdel: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'removes the value that has arrived in this region; concurrent writes survive',
    run({ store, reply }, request) {
      const map = store.map(request.key(1));
      // Check the length of all names first, so that an error leaves the hash unchanged.
      checkNames(request, 2);
      let count = 0;
      for (const field of request.names(2)) {
        if (!map.has(field)) continue;
        map.delete(field);
        count++;
      }
      reply.integer(count);
    },
  },
  hget: read(3, (map, request, { store, reply }) => reply.bulk(textOfField(store, map, request.name(2)))),
  hmget: read(atLeast(3), (map, request, { store, reply }) => {
    reply.array(request.count - 2);
    for (const field of request.names(2)) reply.bulk(textOfField(store, map, field));
  }),
  hexists: read(3, (map, request, { reply }) => reply.oneOrZero(map.has(request.name(2)))),
  hstrlen: read(3, (map, request, { store, reply }) =>
    reply.integer(Buffer.byteLength(textOfField(store, map, request.name(2)) ?? '')),
  ),
  hlen: read(2, (map, _, { reply }) => reply.integer(map.size())),
  hkeys: read(2, (map, _, { reply }) => {
    reply.bulks(listAll(map.fieldsInSteps()).map(bytesOfName));
  }),
  hvals: read(2, (map, _, { store, reply }) => {
    const fields = listAll(map.entriesInSteps());
    reply.array(fields.length);
    for (const [name, value] of fields) reply.bulk(textOfField(store, map, name, value));
  }),
  hgetall: read(2, (map, _, { store, reply }) => {
    const fields = listAll(map.entriesInSteps());
    reply.map(fields.length);
    for (const [name, value] of fields) {
      reply.bulk(bytesOfName(name));
      reply.bulk(textOfField(store, map, name, value));
    }
  }),
  // HRANDFIELD key [count [WITHVALUES]]
  hrandfield: read(atLeast(2), (map, request, { store, reply }) =>
    randomItems(request, reply, map, { option: 'withvalues', of: (field) => textOfField(store, map, field) ?? '' }),
  ),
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

type Run = (map: MapHandle, request: Request, context: Context) => void;

/** A command that reads the hash in argument 1. */
export function read(arity: number, run: Run): Command {
  return {
    arity,
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => run(context.store.map(request.key(1)), request, context),
  };
}

export function write(arity: number, run: Run, mergeNote: string = LAST_WINS): Command {
  return { ...read(arity, run), effects: ['write'], mergeNote };
}

/** A write whose reply reveals a value, so the client also needs the permission to read. */
export function readAndWrite(arity: number, run: Run, mergeNote?: string): Command {
  return { ...write(arity, run, mergeNote), effects: ['read', 'write'] };
}

export function textOfField(
  store: Engine,
  map: MapHandle,
  field: string,
  value: unknown = map.getInSteps(field),
): Text | undefined {
  return typeof value === 'number' ? textOfCount(value, store, map.key, field) : textOf(value);
}

function numberIn(store: Engine, map: MapHandle, field: string): StoredNumber {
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
function setFields(store: Engine, map: MapHandle, request: Request): number {
  if (request.count % 2 !== 0) throw new RedisError(`ERR wrong number of arguments for '${request.word(0)}' command`);
  checkFields(request);
  let created = 0;
  for (let i = 2; i < request.count; i += 2) {
    const field = request.name(i);
    const type = map.type(field);
    if (type === undefined) created++;
    setField(store, map, field, request.bytesAt(i + 1), type);
  }
  return created;
}

/** Checks the pairs FIELD VALUE … after the key. Errors: KEY_TOO_LONG, VALUE_TOO_LARGE. */
function checkFields(request: Request): void {
  checkNames(request, /* first */ 2, /* step */ 2);
  checkValues(request, /* first */ 3, /* step */ 2);
}

/** Replaces a field of any type. */
export function setField(
  store: Engine,
  map: MapHandle,
  field: string,
  value: Uint8Array,
  type: string | undefined = map.type(field),
): void {
  if (type === undefined || type === 'register') return map.set(field, storedValueOf(value));
  // A field of another type must be deleted first. The transaction undoes the deletion if the new value is refused.
  return store.transaction(() => {
    const expiry = expiryToRestore(store, map);
    map.delete(field);
    map.set(field, storedValueOf(value), expiry);
  });
}

/**
 * Deleting the only field of a hash deletes the key and its expiry. Call this before such a deletion, to get the expiry
 * that the next write must set again. Undefined if the hash has other fields or no expiry.
 */
function expiryToRestore(store: Engine, map: MapHandle): ExpiryOptions | undefined {
  const expireAt = map.size() === 1 ? store.expiryTime(map.key) : undefined;
  return expireAt === undefined ? undefined : { expireAt };
}
