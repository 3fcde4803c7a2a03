/**
 * Builds the pop commands that lists and sorted sets have in common. With several keys, a command pops from the first
 * key that has elements. A command whose name begins with B blocks until a key has some.
 *
 * To block, a command returns a `Blocked` (see `blockOnKeys`). The connection calls its `attempt` at once, and again
 * whenever one of the keys has changed, until the timeout.
 *
 * In a `Command`, `keys` locates the keys among the arguments (-1 is the last argument), and `effects` are the required
 * permissions.
 */
import type { BuiltIn } from '../../../../crdt/crdt.js';
import {
  atLeast,
  type Blocked,
  type Command,
  type Context,
  countedKeys,
  endOfCountedKeys,
} from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { checkOpenedKeys } from '../execution/request-limits.js';
import type { Request } from '../resp/request.js';

/** How elements of a type are popped. `End` names the two ends: left and right, or min and max. */
export interface Popping<End extends string> {
  readonly type: BuiltIn;
  /** The text for docs/build/redis.md about concurrent use in two regions (`Command.mergeNote`). */
  readonly mergeNote: string;
  /** The two ends, as requests name them. */
  readonly ends: readonly End[];
  /** Replies with the key and its element at one end, and removes the element. Returns false if there is none. */
  popOne(this: void, context: Context, key: string, end: End): boolean;
  /** Removes up to `count` elements, and replies with the key and the elements. Returns false if there are none. */
  popMany(this: void, context: Context, key: string, end: End, count: number): boolean;
}

/** BLPOP and BZPOPMIN: KEY … TIMEOUT */
export function blockingPop<End extends string>({ type, mergeNote, popOne }: Popping<End>, end: End): Command {
  return {
    arity: atLeast(3),
    keys: { first: 1, last: -2 },
    effects: ['read', 'write'],
    mergeNote,
    run(context, request) {
      const keys = request.keys(1, request.count - 1);
      const timeoutMs = timeoutIn(request, request.count - 1);
      return blockOnKeys(context, type, keys, timeoutMs, (candidates) =>
        candidates.some((key) => popOne(context, key, end)),
      );
    },
  };
}

/** LMPOP and ZMPOP: NUMKEYS KEY … END [COUNT n] */
export function multiPop<End extends string>({ mergeNote, ends, popMany }: Popping<End>): Command {
  return {
    arity: atLeast(4),
    keys: countedKeys(1),
    effects: ['read', 'write'],
    mergeNote,
    run(context, request) {
      const { keys, end, wantedCount } = multiPopOptions(request, /* numKeysAt */ 1, ends);
      for (const key of keys) if (popMany(context, key, end, wantedCount)) return;
      context.reply.nullArray();
    },
  };
}

/** BLMPOP and BZMPOP: TIMEOUT NUMKEYS KEY … END [COUNT n] */
export function blockingMultiPop<End extends string>({ type, mergeNote, ends, popMany }: Popping<End>): Command {
  return {
    arity: atLeast(5),
    keys: countedKeys(2),
    effects: ['read', 'write'],
    mergeNote,
    run(context, request) {
      const timeoutMs = timeoutIn(request, 1);
      const { keys, end, wantedCount } = multiPopOptions(request, /* numKeysAt */ 2, ends);
      return blockOnKeys(context, type, keys, timeoutMs, (candidates) =>
        candidates.some((key) => popMany(context, key, end, wantedCount)),
      );
    },
  };
}

/** Begins the reply of LMPOP and ZMPOP: the key, and an array whose `count` elements must follow. */
export function beginPopped(reply: ReplyWriter, key: string, count: number): void {
  reply.array(2);
  reply.bulk(bytesOfName(key));
  reply.array(count);
}

/** Reads KEY [COUNT], and returns the count; 1 if absent. Errors: ERR. */
export function popCount(request: Request): number {
  if (request.count > 3) throw new RedisError(`ERR wrong number of arguments for '${request.word(0)}' command`);
  const wantedCount = request.count === 3 ? request.clamped(2) : 1;
  if (wantedCount < 0) throw new RedisError('ERR value is out of range, must be positive');
  return wantedCount;
}

/** Reads NUMKEYS KEY … END [COUNT n], where END is one of two words. Errors: ERR. */
function multiPopOptions<End extends string>(
  request: Request,
  numKeysAt: number,
  ends: readonly End[],
): { readonly keys: readonly string[]; readonly end: End; readonly wantedCount: number } {
  const afterKeys = endOfCountedKeys(request, numKeysAt);
  const end = ends.find((word) => word === request.word(afterKeys));
  const hasCount = request.word(afterKeys + 1) === 'count';
  if (end === undefined || request.count !== afterKeys + (hasCount ? 3 : 1)) throw syntaxError();
  const tooFew = 'ERR count should be greater than 0';
  const wantedCount = hasCount ? request.clamped(afterKeys + 2, tooFew) : 1;
  if (wantedCount < 1) throw new RedisError(tooFew);
  return { keys: request.keys(numKeysAt + 1, afterKeys), end, wantedCount };
}

/**
 * Waits until `attempt` succeeds, which may happen whenever one of the keys has changed. The first attempt receives all
 * keys, so that a key of another type causes WRONGTYPE. Later attempts receive only the keys that have the type.
 */
export function blockOnKeys(
  { store, reply }: Context,
  type: BuiltIn,
  keys: readonly string[],
  timeoutMs: number,
  attempt: (keys: readonly string[]) => boolean,
): Blocked {
  checkOpenedKeys(keys);
  let isFirstAttempt = true;
  return {
    wait: { type, keys },
    timeoutMs,
    attempt() {
      const candidates = isFirstAttempt ? keys : keys.filter((key) => store.type(key) === type);
      isFirstAttempt = false;
      return candidates.length > 0 && attempt(candidates);
    },
    replyTimeout: () => reply.nullArray(),
  };
}

/** The longest timeout in seconds, as in Redis. */
const MAX_TIMEOUT_SECONDS = 2 ** 63 / 1000;

/** Reads a timeout in seconds, and returns it in milliseconds. Errors: ERR. */
export function timeoutIn(request: Request, i: number): number {
  const seconds = request.float(i, 'ERR timeout is not a float or out of range');
  if (seconds < 0) throw new RedisError('ERR timeout is negative');
  if (seconds > MAX_TIMEOUT_SECONDS) throw new RedisError('ERR timeout is out of range');
  return seconds * 1000;
}
