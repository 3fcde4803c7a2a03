/** Commands for sets. */
import { set as setType } from '../../../../crdt/containers/set.js';
import {
  ALL_KEYS,
  atLeast,
  type Command,
  type Commands,
  type Context,
  countedKeys,
  endOfCountedKeys,
  ONE_KEY,
  TWO_KEYS,
} from '../execution/command.js';
import { storeItems } from '../execution/full-memory.js';
import { checkNames } from '../execution/request-keys.js';
import { bytesOfName } from '../keys/names.js';
import { popCount } from '../containers/pops.js';
import { randomItems } from '../containers/random-items.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { replyPage, scanElements, scanOptions } from '../keys/scan.js';
import { difference, type Input, inputOfSet, intersection } from '../containers/set-algebra.js';
import { checkType } from '../keys/types.js';
import type { ElementReader } from '../../../../store/api/element-cursor.js';
import { commandsOn, removeNamed, replyName } from '../containers/elements.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

const ADD_WINS_NOTE = 'an addition wins over a removal';
const STORE_NOTE = 'the result of each region is added: elements of both remain';
/** `intersection` also serves sorted sets, so it needs a function that combines scores. This file ignores scores. */
const ANY_SCORE = Math.min;
const { read, write } = commandsOn(setType.tag);

/**
 * Argument positions and `arity` include the command name, which is argument 0. The less obvious fields are:
 *
 *   effects        the permissions that the client needs on the keys
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
export const SETS: Commands = {
  sadd: {
    ...write(atLeast(3), ADD_WINS_NOTE, (set, request, { reply }) => {
      checkNames(request, 2);
      let count = 0;
      for (let i = 2; i < request.count; i++) if (set.addElement(request.nameSpan(i))) count++;
      reply.integer(count);
    }),
    addsItems: true,
  },
  srem: write(atLeast(3), ADD_WINS_NOTE, removeNamed),
  spop: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: 'both may return the same element',
    run: popRandom,
  },
  smove: {
    arity: 4,
    keys: TWO_KEYS,
    effects: ['write'],
    mergeNote: 'the element can be in both sets',
    run({ store, reply }, request) {
      const from = store.elements(setType.tag, request.keySpan(1));
      if (from.size === 0) return reply.integer(0);
      const to = store.elements(setType.tag, request.keySpan(2));
      const isThere = from.find(request.nameSpan(3));
      if (isThere) {
        // The removal comes last, because the addition can fail.
        to.addElement(request.nameSpan(3));
        if (!to.hasKeyOf(from)) from.removeCurrent();
      }
      reply.oneOrZero(isThere);
    },
  },
  scard: read(2, (set, _, { reply }) => reply.integer(set.size)),
  sismember: read(3, (set, request, { reply }) => reply.oneOrZero(set.find(request.nameSpan(2)))),
  smismember: read(atLeast(3), (set, request, { reply }) => {
    reply.array(request.count - 2);
    for (let i = 2; i < request.count; i++) reply.oneOrZero(set.find(request.nameSpan(i)));
  }),
  smembers: read(2, (set, _, { reply }) => {
    const count = set.selectAll();
    reply.set(count);
    for (let i = 0; i < count; i++) replyName(reply, set.next().name);
  }),
  srandmember: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      if (request.count === 2) replyRandom(reply, store.elements(setType.tag, request.keySpan(1)));
      else randomItems(request, reply, store.set(request.key(1)));
    },
  },
  sscan: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      const key = request.key(1);
      checkType(store.set(key));
      replyPage(reply, scanElements(store, setType.tag, key, scanOptions(request, 2)));
    },
  },
  sunion: { arity: atLeast(2), keys: ALL_KEYS, effects: ['read'], run: replyCombined(unionOfKeys) },
  sinter: { arity: atLeast(2), keys: ALL_KEYS, effects: ['read'], run: replyCombined(intersectionOfKeys) },
  sdiff: { arity: atLeast(2), keys: ALL_KEYS, effects: ['read'], run: replyCombined(differenceOfKeys) },
  sunionstore: storeCombined(unionOfKeys),
  sinterstore: storeCombined(intersectionOfKeys),
  sdiffstore: storeCombined(differenceOfKeys),
  sintercard: countCommon((context, keys) => openOperands(context, new Set(keys))),
};

/** Replies with a random element or null. Returns whether there is one. */
function replyRandom(reply: ReplyWriter, set: ElementReader): boolean {
  const isFound = set.findRandom(Math.random);
  if (isFound) replyName(reply, set.name);
  else reply.null();
  return isFound;
}

/** SPOP KEY [COUNT]. With a count, the reply is a set; without, one element or null. */
function popRandom(context: Context, request: Request): void {
  const { store, reply } = context;
  if (request.count === 2) {
    const elements = store.elements(setType.tag, request.keySpan(1));
    if (replyRandom(reply, elements)) elements.removeCurrent();
    return;
  }
  const set = store.set(request.key(1));
  const count = popCount(request);
  const chosen = set.sample(count, /* mayRepeat */ false, Math.random);
  reply.set(chosen.length);
  for (const element of chosen) reply.bulk(bytesOfName(element));
  for (const element of chosen) set.delete(element);
}

/** Computes a union, intersection or difference. `keys()` of the result (a Set or a Map) lists its elements. */
type Combine = (context: Context, keys: readonly string[]) => Pick<ReadonlySet<string>, 'size' | 'keys'>;

function unionOfKeys({ store }: Context, keys: readonly string[]): ReturnType<Combine> {
  const all = new Set<string>();
  for (const key of new Set(keys))
    for (const element of store.set(key).listValues()) {
      all.add(element);
    }
  return all;
}

function intersectionOfKeys(context: Context, keys: readonly string[]): ReturnType<Combine> {
  return intersection(openOperands(context, new Set(keys)), ANY_SCORE);
}

function differenceOfKeys(context: Context, keys: readonly string[]): ReturnType<Combine> {
  // Drop duplicates only among the subtracted keys, because `SDIFF a a` must still subtract `a`.
  return difference(openOperands(context, [...keys.slice(0, 1), ...new Set(keys.slice(1))]));
}

/** Opens the sets as operands for `intersection` and `difference`. Errors: WRONGTYPE. */
function openOperands({ store }: Context, keys: Iterable<string>): Input[] {
  const inputs: Input[] = [];
  for (const key of keys) inputs.push(inputOfSet(store.set(key)));
  return inputs;
}

/**
 * Builds SINTERCARD or ZINTERCARD: NUMKEYS KEY … [LIMIT n]. The reply is the size of the intersection. LIMIT 0 means no
 * limit.
 * @param open opens the keys as operands of the intersection
 */
export function countCommon(open: (context: Context, keys: readonly string[]) => Input[]): Command {
  return {
    arity: atLeast(3),
    keys: countedKeys(1),
    effects: ['read'],
    run(context, request): void {
      const end = endOfCountedKeys(request, 1, "ERR Number of keys can't be greater than number of args");
      const hasLimit = request.word(end) === 'limit' && request.count === end + 2;
      if (!hasLimit && request.count !== end) throw syntaxError();
      const limit = hasLimit ? request.clamped(end + 1, "ERR LIMIT can't be negative") : 0;
      if (limit < 0) throw new RedisError("ERR LIMIT can't be negative");
      const inputs = open(context, request.keys(2, end));
      const { size } = intersection(inputs, ANY_SCORE, limit === 0 ? Infinity : limit);
      context.reply.integer(size);
    },
  };
}

/** A command that combines the sets of all its keys, and replies with the result. */
function replyCombined(combine: Combine): Command['run'] {
  return (context, request): void => {
    const { reply } = context;
    const found = combine(context, request.keys(1));
    reply.set(found.size);
    for (const element of found.keys()) reply.bulk(bytesOfName(element));
  };
}

/** Builds a command TARGET KEY … that combines the sets, and replaces the target with the result. */
function storeCombined(combine: Combine): Command {
  return {
    targetAt: 1,
    arity: atLeast(3),
    keys: ALL_KEYS,
    effects: ['read', 'write', 'delete'],
    mergeNote: STORE_NOTE,
    run(context, request) {
      const found = [...combine(context, request.keys(2)).keys()];
      const set = context.store.set(request.key(1));
      storeItems(
        context,
        set.key,
        found,
        ({ length }) => length,
        (element) => set.add(element),
      );
    },
  };
}
