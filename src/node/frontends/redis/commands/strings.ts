/**
 * Redis commands for strings. `context.strings` (../strings/strings.ts) maps their values to the data types of the store.
 *
 * Each entry is a `Command` (../execution/command.ts). Argument 0 is the name of the command. The less obvious fields are:
 *
 *   effects        the permissions that the client needs for each key. Setting an expiry counts as 'delete'
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions ("both") run the command concurrently
 */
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
import { addFloat, BOTH_COUNT, addTo } from '../strings/increments.js';
import { isString } from '../strings/strings.js';

const LAST_WINS = 'the last write wins';
const SETS_OR_RESETS = 'the last write wins; concurrent increments add to a zero';
/** Keys with a value: KEY VALUE KEY VALUE … */
const PAIRS = { first: 1, last: -1, step: 2 } as const;

export const STRINGS: Commands = {
  get: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    isQuick: true,
    countsLookups: true,
    run: ({ server, strings, reply }, request) => server.statistics.countLookup(strings.reply(reply, request, 1)),
  },
  set: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: SETS_OR_RESETS,
    isQuick: true,
    run: set,
  },
  setnx: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'both may succeed; the last write wins',
    isQuick: true,
    run({ store, strings, reply }, request) {
      const isAbsent = !store.byteKeys.has(request.keySpan(1));
      if (isAbsent) strings.create(request);
      reply.oneOrZero(isAbsent);
    },
  },
  setex: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: SETS_OR_RESETS,
    isQuick: true,
    run: setExpiring(SECONDS),
  },
  psetex: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: SETS_OR_RESETS,
    isQuick: true,
    run: setExpiring(MILLISECONDS),
  },
  getset: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: 'the last write wins; concurrent increments add to a new number',
    run({ strings, reply }, request) {
      strings.reply(reply, request, 1);
      strings.exchange(request);
    },
  },
  getdel: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'delete'],
    mergeNote: 'both may return the value; concurrent increments stay',
    run({ store, strings, reply }, request) {
      if (!strings.reply(reply, request, 1)) return;
      store.ids.noteRemoval('take', request.key(1));
      strings.delete(request.key(1));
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
    countsLookups: true,
    run({ server, strings, reply }, request) {
      reply.array(request.count - 1);
      for (let i = 1; i < request.count; i++)
        server.statistics.countLookup(strings.reply(reply, request, i, /* skipsOtherTypes */ true));
    },
  },
  mset: {
    arity: atLeast(3),
    keys: PAIRS,
    effects: ['write'],
    mergeNote: SETS_OR_RESETS,
    addsItems: true,
    run(context, request) {
      checkPairs(request);
      checkReplacements(context, request);
      context.strings.setPairs(request);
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
      let isAnyThere = false;
      for (let i = 1; i < request.count; i += 2) isAnyThere ||= context.store.byteKeys.has(request.keySpan(i));
      if (!isAnyThere) context.strings.setPairs(request);
      context.reply.oneOrZero(!isAnyThere);
    },
  },
  incr: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    isQuick: true,
    run: add(1),
  },
  decr: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    isQuick: true,
    run: add(-1),
  },
  incrby: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    isQuick: true,
    run: add(1),
  },
  decrby: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOTH_COUNT,
    isQuick: true,
    run: add(-1),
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
      const before = strings.stored(key);
      reply.integer(strings.editBytes(key, before, before.length, request.bytesAt(2)));
    },
  },
  strlen: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ strings, reply }, request) => reply.integer(strings.stored(request.key(1)).length),
  },
  getrange: { arity: 4, keys: ONE_KEY, effects: ['read'], run: getRange },
  substr: { arity: 4, keys: ONE_KEY, effects: ['read'], run: getRange },
  setrange: { arity: 4, keys: ONE_KEY, effects: ['write'], mergeNote: LAST_WINS, run: setRange },
};

/** The position of the first option in SET KEY VALUE …. */
const FIRST_SET_OPTION = 3;
const COMPARISONS = ['ifeq', 'ifne'];
const [NX, XX, GET, KEEP_TTL] = [1, 2, 4, 8];
const SET_FLAGS: ReadonlyMap<string, number> = new Map([
  ['nx', NX],
  ['xx', XX],
  ['get', GET],
  ['keepttl', KEEP_TTL],
]);

interface SetOptions {
  /** The options without an argument, as bits. */
  readonly flags: number;
  readonly expiry: Expiry | undefined;
  readonly comparisonAt: number | undefined;
}

/** Errors: ERR. */
function parseSetOptions(request: Request, store: Context['store']): SetOptions {
  let comparisonAt: number | undefined;
  let flags = 0;
  let expiry: Expiry | undefined;
  for (let i = FIRST_SET_OPTION; i < request.count; i++) {
    const word = request.word(i);
    const unit = UNITS.get(word);
    if (unit !== undefined) {
      if (expiry !== undefined || i + 1 >= request.count) throw syntaxError();
      expiry = positiveExpiryIn(request, ++i, unit, store);
    } else if (COMPARISONS.includes(word) && comparisonAt === undefined && i + 1 < request.count) comparisonAt = i++;
    else {
      const flag = SET_FLAGS.get(word);
      if (flag === undefined || (flags & flag) !== 0) throw syntaxError();
      flags |= flag;
    }
  }
  const existence = flags & (NX | XX);
  if (existence === (NX | XX) || (existence !== 0 && comparisonAt !== undefined)) throw syntaxError();
  if ((flags & KEEP_TTL) !== 0 && expiry !== undefined) throw syntaxError();
  return { flags, expiry, comparisonAt };
}

/** SET KEY VALUE [NX | XX | IFEQ value | IFNE value] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] */
function set({ store, strings, reply, client: { permissions } }: Context, request: Request): void {
  const { flags, expiry, comparisonAt } = parseSetOptions(request, store);
  const returnsOldValue = (flags & GET) !== 0;
  if (!permissions.isAdmin) {
    if (returnsOldValue || comparisonAt !== undefined) permissions.check('read', request.key(1));
    // An expiry will delete the key, so setting one needs the permission to delete.
    if (expiry !== undefined) permissions.check('delete', request.key(1));
  }
  // Reply before writing, so that the old value is not lost if the reply exceeds the size limit.
  if (returnsOldValue) strings.reply(reply, request, 1);
  const isRefused =
    comparisonAt === undefined
      ? (flags & (NX | XX)) !== 0 && store.byteKeys.has(request.keySpan(1)) === ((flags & NX) !== 0)
      : !meetsComparison(strings.get(request.key(1)), request, comparisonAt);
  if (isRefused) {
    if (!returnsOldValue) reply.null();
    return;
  }
  // Overwriting a key of another type deletes that key, which also needs the permission to delete.
  if (!permissions.isAdmin && store.byteKeys.hasOtherType(request.keySpan(1)))
    strings.checkReplacement(permissions, request.key(1));
  const newExpiry = (flags & (KEEP_TTL | NX)) === KEEP_TTL ? store.byteKeys.keptTtl(request.keySpan(1)) : expiry;
  if (newExpiry === PAST) strings.delete(request.key(1));
  else if ((flags & NX) !== 0) strings.create(request, newExpiry);
  else if (returnsOldValue) strings.exchange(request, newExpiry);
  else strings.setFrom(request, 2, newExpiry);
  if (!returnsOldValue) reply.ok();
}

/** SETEX and PSETEX: KEY TIME VALUE. The time is a positive duration, so it is never `PAST`. */
function setExpiring(unit: TimeUnit) {
  return ({ store, strings, reply }: Context, request: Request): void => {
    const expiry = positiveExpiryIn(request, 2, unit, store) as { readonly ttl: number };
    strings.setFrom(request, 3, expiry);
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
  // Reply before writing, so that the key stays unchanged if the reply exceeds the size limit.
  if (!strings.reply(reply, request, 1)) return;
  if (word === 'persist') store.persist(key);
  else if (expiry === PAST) strings.delete(key);
  else if (expiry !== undefined) store.byteKeys.expire(request.keySpan(1), expiry);
}

/** Errors: ERR if the last key has no value. */
function checkPairs(request: Request): void {
  if (request.count % 2 === 0) throw new RedisError(`ERR wrong number of arguments for '${request.word(0)}' command`);
}

/** Checks the permission to delete for each key that is not a string, because MSET would delete that key. */
function checkReplacements({ strings, client }: Context, request: Request): void {
  if (client.permissions.isAdmin) return;
  for (let i = 1; i < request.count; i += 2) strings.checkReplacement(client.permissions, request.key(i));
}

/** INCR and its variants: KEY [AMOUNT] */
function add(sign: 1 | -1) {
  return ({ store, strings, reply }: Context, request: Request): void => {
    const hasAmount = request.count > 2;
    const n = hasAmount ? request.clamped(2) : 1;
    const isExact = Math.abs(n) < Number.MAX_SAFE_INTEGER;
    const sum = isExact ? store.byteKeys.increment(request.keySpan(1), sign * n) : undefined;
    reply.integer(sum ?? addTo(strings.number(request.key(1)), BigInt(sign) * (hasAmount ? request.bigint(2) : 1n)));
  };
}

/** The part of a string from `start` to `end`, both included; negative positions count from its end. */
function getRange({ strings, reply }: Context, request: Request): void {
  const value = strings.stored(request.key(1)).body;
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
  const value = strings.stored(key);
  const part = request.bytesAt(3);
  if (part.length === 0) return reply.integer(value.length);
  if (offset + part.length > MAX_VALUE_BYTES) throw new RedisError('ERR string exceeds maximum allowed size');
  reply.integer(strings.editBytes(key, value, offset, part));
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
