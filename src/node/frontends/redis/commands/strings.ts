/**
 * Redis commands for strings. `context.strings` (../strings/strings.ts) maps their values to the data types of the store.
 *
 * Each entry is a `Command` (../execution/command.ts). Argument 0 is the name of the command. The less obvious fields are:
 *
 *   effects        the permissions that the client needs for each key. Setting an expiry counts as 'delete'
 *   runQuickly     a fast path that works on the raw bytes of the request. If it returns false, `run` is called
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions ("both") run the command concurrently
 */
import { ANY_INTEGER, ANY_STRING } from '../../../../base/bytes.js';
import { EncodedPrimitive } from '../../../../base/encoded-primitive.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { ALL_KEYS, atLeast, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import {
  type Expiry,
  MILLISECONDS,
  PAST,
  positiveExpiryIn,
  SECONDS,
  type TimeUnit,
  UNITS,
} from '../keys/expiry-options.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { bytesOf, type Text } from '../strings/stored-text.js';
import { editableCopy } from '../strings/string-edits.js';
import { addFloat, BOTH_COUNT, addTo } from '../strings/increments.js';
import { isString } from '../strings/strings.js';

/** Receives the value that `getQuickly` reads. All requests reuse it, so that GET allocates nothing. */
const readValue = new EncodedPrimitive();
const LAST_WINS = 'the last write wins';
/** Keys with a value: KEY VALUE KEY VALUE … */
const PAIRS = { first: 1, last: -1, step: 2 } as const;

export const STRINGS: Commands = {
  get: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    runQuickly: getQuickly,
    run: ({ strings, reply }, request) => reply.bulk(strings.get(request.key(1))),
  },
  set: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: LAST_WINS,
    runQuickly: setQuickly,
    run: set,
  },
  setnx: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'both may succeed; the last write wins',
    run({ store, strings, reply }, request) {
      const key = request.key(1);
      const isAbsent = store.type(key) === undefined;
      if (isAbsent) strings.create(key, request.bytesAt(2));
      reply.oneOrZero(isAbsent);
    },
  },
  setex: { arity: 4, keys: ONE_KEY, effects: ['write', 'delete'], mergeNote: LAST_WINS, run: setExpiring(SECONDS) },
  psetex: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: LAST_WINS,
    run: setExpiring(MILLISECONDS),
  },
  getset: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: LAST_WINS,
    run({ strings, reply }, request) {
      const key = request.key(1);
      reply.bulk(strings.get(key));
      strings.set(key, request.bytesAt(2));
    },
  },
  getdel: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'delete'],
    mergeNote: 'both may return the value',
    run({ strings, reply }, request) {
      const key = request.key(1);
      const value = strings.get(key);
      reply.bulk(value);
      if (value !== undefined) strings.delete(key);
    },
  },
  delex: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'delete'],
    mergeNote: 'both may succeed; a concurrent write survives',
    run: delex,
  },
  getex: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: 'the latest expiry wins',
    run: getex,
  },
  mget: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read'],
    run({ store, strings, reply }, request) {
      reply.array(request.count - 1);
      for (const key of request.keys(1)) reply.bulk(isString(store.type(key)) ? strings.get(key) : undefined);
    },
  },
  mset: {
    arity: atLeast(3),
    keys: PAIRS,
    effects: ['write'],
    mergeNote: LAST_WINS,
    addsItems: true,
    run(context, request) {
      checkPairs(request);
      checkReplacements(context, request);
      const [keys, texts] = pairsIn(request);
      context.strings.setAll(keys, texts);
      context.reply.ok();
    },
  },
  msetnx: {
    arity: atLeast(3),
    keys: PAIRS,
    effects: ['write'],
    addsItems: true,
    mergeNote: 'both may succeed; the last write wins',
    run(context, request) {
      checkPairs(request);
      const [keys, texts] = pairsIn(request);
      const exists = (key: string): boolean => context.store.type(key) !== undefined;
      const isAnyThere = keys.some(exists);
      if (!isAnyThere) context.strings.setAll(keys, texts);
      context.reply.oneOrZero(!isAnyThere);
    },
  },
  incr: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    runQuickly: addQuickly(1),
    run: add(() => 1n),
  },
  decr: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    runQuickly: addQuickly(-1),
    run: add(() => -1n),
  },
  incrby: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    run: add((request) => request.bigint(2)),
  },
  decrby: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    run: add((request) => -request.bigint(2)),
  },
  incrbyfloat: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    run: ({ strings, reply }, request) => reply.shortBulk(addFloat(strings.number(request.key(1)), request, 2)),
  },
  append: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: LAST_WINS,
    run({ strings, reply }, request) {
      const key = request.key(1);
      const before = strings.bytes(key);
      const value = editableCopy(before, before.length + request.length(2));
      value.set(request.bytesAt(2), before.length);
      strings.setKeepingExpiry(key, value);
      reply.integer(value.length);
    },
  },
  strlen: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ strings, reply }, request) => reply.integer(strings.bytes(request.key(1)).length),
  },
  getrange: { arity: 4, keys: ONE_KEY, effects: ['read'], run: getRange },
  substr: { arity: 4, keys: ONE_KEY, effects: ['read'], run: getRange },
  setrange: { arity: 4, keys: ONE_KEY, effects: ['write'], mergeNote: LAST_WINS, run: setRange },
};

/**
 * The fast path of GET: copies the stored bytes into the reply. All fast paths use `store.byteKeys`, which finds a key
 * by its bytes. That works only for a *plain* key, which needs neither a database prefix nor escaping.
 */
function getQuickly({ store, reply }: Context, request: Request): boolean {
  if (!request.isPlainKey(1)) return false;
  const isThere = store.byteKeys.read(request.bytes, request.start(1), request.end(1), readValue);
  // Undefined means that the fast path cannot read this key. Returning false falls back to `run`.
  if (isThere === undefined) return false;
  if (!isThere) reply.null();
  else if (readValue.kind === ANY_STRING) reply.bulkPart(readValue.bytes, readValue.start, readValue.end);
  else if (readValue.kind === ANY_INTEGER) reply.bulk(`${readValue.number}`);
  else return false;
  return true;
}

/** The fast path of SET KEY VALUE, without options. */
function setQuickly({ store, reply, server }: Context, request: Request): boolean {
  if (request.count !== 3 || !request.isPlainKey(1)) return false;
  const { bytes } = request;
  // Each write needs a timestamp. Only the first SET of a batch of requests reads the clock; the others reuse its time.
  const { hasReadClock } = server;
  if (!store.byteKeys.setText(bytes, request.start(1), request.end(1), request.start(2), request.end(2), hasReadClock))
    return false;
  server.hasReadClock = true;
  reply.ok();
  return true;
}

/** The fast path of INCR and DECR. */
function addQuickly(n: number) {
  return ({ store, reply }: Context, request: Request): boolean => {
    if (!request.isPlainKey(1)) return false;
    const sum = store.byteKeys.increment(request.bytes, request.start(1), request.end(1), n);
    if (sum === undefined) return false;
    reply.integer(sum);
    return true;
  };
}

/** The position of the first option in SET KEY VALUE …. */
const FIRST_SET_OPTION = 3;
const COMPARISONS = ['ifeq', 'ifne'];
const SET_FLAGS = ['nx', 'xx', 'get', 'keepttl'];

/** Reads the options of SET. `flags` has those without an argument, in lower case. Errors: ERR. */
function parseSetOptions(
  request: Request,
  store: Context['store'],
): {
  readonly flags: ReadonlySet<string>;
  readonly expiry: Expiry | undefined;
  readonly comparisonAt: number | undefined;
} {
  let comparisonAt: number | undefined;
  const flags = new Set<string>();
  let expiry: Expiry | undefined;
  for (let i = FIRST_SET_OPTION; i < request.count; i++) {
    const word = request.word(i);
    const unit = UNITS.get(word);
    if (COMPARISONS.includes(word) && comparisonAt === undefined && i + 1 < request.count) comparisonAt = i++;
    else if (unit === undefined) {
      if (!SET_FLAGS.includes(word) || flags.has(word)) throw syntaxError();
      flags.add(word);
    } else {
      if (expiry !== undefined || i + 1 >= request.count) throw syntaxError();
      expiry = positiveExpiryIn(request, ++i, unit, store);
    }
  }
  if (flags.has('nx') && flags.has('xx')) throw syntaxError();
  if (flags.has('keepttl') && expiry !== undefined) throw syntaxError();
  if (comparisonAt !== undefined && (flags.has('nx') || flags.has('xx'))) throw syntaxError();
  return { flags, expiry, comparisonAt };
}

/** SET KEY VALUE [NX | XX | IFEQ value | IFNE value] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] */
function set({ store, strings, reply, client: { permissions } }: Context, request: Request): void {
  const key = request.key(1);
  const { flags, expiry, comparisonAt } = parseSetOptions(request, store);
  const returnsOldValue = flags.has('get');
  if (returnsOldValue || comparisonAt !== undefined) permissions.check('read', key);
  // An expiry will delete the key, so setting one needs the permission to delete.
  if (expiry !== undefined) permissions.check('delete', key);
  // Reply before writing, so that the old value is not lost if the reply exceeds the size limit.
  if (returnsOldValue) reply.bulk(strings.get(key));
  const isThere = store.type(key) !== undefined;
  const isRefused = isThere ? flags.has('nx') : flags.has('xx');
  if (isRefused || (comparisonAt !== undefined && !meetsComparison(strings.get(key), request, comparisonAt))) {
    if (!returnsOldValue) reply.null();
    return;
  }
  // Overwriting a key of another type deletes that key, which also needs the permission to delete.
  strings.checkReplacement(permissions, key);
  const text = request.bytesAt(2);
  const newExpiry = flags.has('keepttl') ? strings.expiryOf(key) : expiry;
  if (newExpiry === PAST) strings.delete(key);
  else if (flags.has('nx')) strings.create(key, text, newExpiry);
  else strings.set(key, text, newExpiry);
  if (!returnsOldValue) reply.ok();
}

/** SETEX and PSETEX: KEY TIME VALUE. The time is a positive duration, so it is never `PAST`. */
function setExpiring(unit: TimeUnit) {
  return ({ store, strings, reply }: Context, request: Request): void => {
    const expiry = positiveExpiryIn(request, 2, unit, store) as { readonly ttl: number };
    strings.set(request.key(1), request.bytesAt(3), expiry);
    reply.ok();
  };
}

/** GETEX KEY [EX s | PX ms | EXAT s | PXAT ms | PERSIST] */
function getex({ store, strings, reply, client }: Context, request: Request): void {
  const key = request.key(1);
  const word = request.word(2);
  const unit = UNITS.get(word);
  let argumentCount = 2;
  if (unit !== undefined) argumentCount = 4;
  else if (word === 'persist') argumentCount = 3;
  if (request.count !== argumentCount) throw syntaxError();
  const expiry = unit === undefined ? undefined : positiveExpiryIn(request, 3, unit, store);
  if (expiry !== undefined) client.permissions.check('delete', key);
  const value = strings.get(key);
  // Reply before writing, so that the key stays unchanged if the reply exceeds the size limit.
  reply.bulk(value);
  if (value === undefined) return;
  if (word === 'persist') store.persist(key);
  else if (expiry === PAST) strings.delete(key);
  else if (expiry !== undefined) store.changeExpiry(key, expiry);
}

/** Errors: ERR if the last key has no value. */
function checkPairs(request: Request): void {
  if (request.count % 2 === 0) throw new RedisError(`ERR wrong number of arguments for '${request.word(0)}' command`);
}

/** Reads KEY VALUE KEY VALUE …. */
function pairsIn(request: Request): readonly [keys: string[], texts: Uint8Array[]] {
  const keys: string[] = [];
  const texts: Uint8Array[] = [];
  for (let i = 1; i < request.count; i += 2) {
    keys.push(request.key(i));
    texts.push(request.bytesAt(i + 1));
  }
  return [keys, texts];
}

/** Checks the permission to delete for each key that is not a string, because MSET would delete that key. */
function checkReplacements({ strings, client }: Context, request: Request): void {
  for (let i = 1; i < request.count; i += 2) strings.checkReplacement(client.permissions, request.key(i));
}

/** INCR and its variants. @param amount reads the number to add */
function add(amount: (request: Request) => bigint) {
  return ({ strings, reply }: Context, request: Request): void => {
    const n = amount(request);
    reply.integer(addTo(strings.number(request.key(1)), n));
  };
}

/** The part of a string from `start` to `end`, both included; negative positions count from its end. */
function getRange({ strings, reply }: Context, request: Request): void {
  const value = strings.bytes(request.key(1));
  const [start, end] = [request.clamped(2), request.clamped(3)];
  const from = start < 0 ? Math.max(0, value.length + start) : start;
  const to = end < 0 ? Math.max(0, value.length + end) : end;
  // A reversed range such as -100 -200 is empty. `to < from` misses that if both positions were clamped to 0.
  const isReversed = end < start && start < 0;
  reply.bulk(to < from || isReversed ? '' : value.subarray(from, to + 1));
}

/** SETRANGE KEY OFFSET VALUE. Pads the string with zeros up to the offset. */
function setRange({ strings, reply }: Context, request: Request): void {
  const key = request.key(1);
  const offset = request.integer(2);
  if (offset < 0) throw new RedisError('ERR offset is out of range');
  const value = strings.bytes(key);
  const part = request.bytesAt(3);
  if (part.length === 0) return reply.integer(value.length);
  if (offset + part.length > MAX_VALUE_BYTES) throw new RedisError('ERR string exceeds maximum allowed size');
  const changed = editableCopy(value, offset + part.length);
  changed.set(part, offset);
  strings.setKeepingExpiry(key, changed);
  reply.integer(changed.length);
}

/** Whether a value meets the condition IFEQ or IFNE at position `i`. */
function meetsComparison(value: Text | undefined, request: Request, i: number): boolean {
  const isEqual = value !== undefined && bytesOf(value).equals(request.bytesAt(i + 1));
  return isEqual === (request.word(i) === 'ifeq');
}

/** DELEX KEY [IFEQ value | IFNE value] */
function delex({ store, strings, reply }: Context, request: Request): void {
  const key = request.key(1);
  const hasCondition = request.count > 2;
  if (hasCondition && request.count !== 4) throw new RedisError("ERR wrong number of arguments for 'delex' command");
  const type = store.type(key);
  if (type === undefined) return reply.integer(0);
  if (hasCondition && !isString(type))
    throw new RedisError('ERR Key should be of string type if conditions are specified');
  if (hasCondition && !COMPARISONS.includes(request.word(2)))
    throw new RedisError('ERR Invalid condition. Use IFEQ or IFNE');
  const isMet = !hasCondition || meetsComparison(strings.get(key), request, 2);
  if (isMet) strings.delete(key);
  reply.oneOrZero(isMet);
}
