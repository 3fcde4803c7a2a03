/** Commands for the expiry of keys. */
import type { Steps } from '../../../base/steps.js';
import { atLeast, type Commands, type Context, ONE_KEY } from '../command.js';
import { AT_MILLISECOND, AT_SECOND, expiryIn, MILLISECONDS, PAST, SECONDS, type TimeUnit } from '../expiry-options.js';
import { RedisError } from '../redis-error.js';
import type { Request } from '../request.js';

/** Results for a key that does not exist, and one that does not expire. */
const [NO_KEY, NO_EXPIRY] = [-2, -1];
/** The expiry time of a key that does not expire. */
const NEVER = Number.POSITIVE_INFINITY;
const LATEST_WINS = 'the latest expiry wins, and none is the latest';

export const EXPIRY: Commands = {
  expire: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: LATEST_WINS,
    run: expire(SECONDS),
  },
  pexpire: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: LATEST_WINS,
    run: expire(MILLISECONDS),
  },
  expireat: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: LATEST_WINS,
    run: expire(AT_SECOND),
  },
  pexpireat: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: LATEST_WINS,
    run: expire(AT_MILLISECOND),
  },
  persist: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: LATEST_WINS,
    run: ({ store, reply }, request) => reply.oneOrZero(store.persist(request.key(1))),
  },
  ttl: { arity: 2, keys: ONE_KEY, effects: ['read'], run: timeLeft((ms) => Math.round(ms / 1000)) },
  pttl: { arity: 2, keys: ONE_KEY, effects: ['read'], run: timeLeft((ms) => Math.ceil(ms)) },
  expiretime: { arity: 2, keys: ONE_KEY, effects: ['read'], run: expiryTime((ms) => Math.round(ms / 1000)) },
  pexpiretime: { arity: 2, keys: ONE_KEY, effects: ['read'], run: expiryTime((ms) => ms) },
};

/** EXPIRE KEY TIME [NX | XX | GT | LT] */
function expire(unit: TimeUnit) {
  return ({ store, strings, reply }: Context, request: Request): Steps<void> | void => {
    const key = request.key(1);
    const expiry = expiryIn(request, 2, unit, store);
    const conditions = conditionsIn(request);
    if (store.type(key) === undefined) return reply.oneOrZero(false);
    // Compares points in time, because the time left would change between two calls.
    const present = store.expiryTime(key) ?? NEVER;
    const now = store.replica.expiryIndex.nowForWrite();
    const wanted = expiry === PAST ? 0 : (expiry.expireAt ?? now + (expiry.ttl as number));
    const isRefused =
      (conditions.has('nx') && present !== NEVER) ||
      (conditions.has('xx') && present === NEVER) ||
      (conditions.has('gt') && wanted <= present) ||
      (conditions.has('lt') && wanted >= present);
    if (isRefused) return reply.oneOrZero(false);
    if (expiry === PAST)
      return strings.replace([key], [], () => {
        strings.delete(key);
        reply.oneOrZero(true);
      });
    store.changeExpiry(key, expiry);
    return reply.oneOrZero(true);
  };
}

/** The options after the time. Errors: ERR. */
function conditionsIn(request: Request): ReadonlySet<string> {
  const conditions = new Set<string>();
  for (let i = 3; i < request.count; i++) {
    if (!['nx', 'xx', 'gt', 'lt'].includes(request.word(i)))
      throw new RedisError(`ERR Unsupported option ${request.text(i)}`);
    conditions.add(request.word(i));
  }
  if (conditions.has('nx') && conditions.size > 1)
    throw new RedisError('ERR NX and XX, GT or LT options at the same time are not compatible');
  if (conditions.has('gt') && conditions.has('lt'))
    throw new RedisError('ERR GT and LT options at the same time are not compatible');
  return conditions;
}

/** TTL and PTTL. @param inUnit converts milliseconds to the unit of the reply */
function timeLeft(inUnit: (ms: number) => number) {
  return ({ store, reply }: Context, request: Request): void => {
    const left = store.ttl(request.key(1));
    if (left === undefined) return reply.integer(NO_KEY);
    return reply.integer(left === Number.POSITIVE_INFINITY ? NO_EXPIRY : inUnit(left));
  };
}

/** EXPIRETIME and PEXPIRETIME. @param inUnit converts milliseconds to the unit of the reply */
function expiryTime(inUnit: (ms: number) => number) {
  return ({ store, reply }: Context, request: Request): void => {
    const key = request.key(1);
    if (store.type(key) === undefined) return reply.integer(NO_KEY);
    const time = store.expiryTime(key);
    return reply.integer(time === undefined ? NO_EXPIRY : inUnit(time));
  };
}
