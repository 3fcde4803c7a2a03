/**
 * Commands for sets.
 *
 * Long commands are generators (`Steps`). Each `yield` is a pause in which other clients can run and change the data.
 */
import { finish, forEachInSteps, mapInSteps, type Steps } from '../../../../base/steps.js';
import { set as setType } from '../../../../crdt/set.js';
import type { Engine } from '../../../../store/engine.js';
import type { SetHandle } from '../../../../store/handles/set.js';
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
import { completeWrites } from '../execution/full-memory.js';
import { withHeldTarget } from '../execution/held-target.js';
import { popInParts } from '../execution/long-pops.js';
import { ITEMS_AT_ONCE, replyInParts } from '../execution/long-replies.js';
import { BY_NAMES, checkNames } from '../execution/long-requests.js';
import { bytesOfName } from '../keys/names.js';
import { popCount } from '../containers/pops.js';
import { randomItems } from '../containers/random-items.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { replyPage, scanElements, scanOptions } from '../keys/scan.js';
import { difference, type Input, inputOfSet, intersection } from '../containers/set-algebra.js';
import { checkType } from '../keys/types.js';

const ADD_WINS_NOTE = 'an addition wins over a removal';
const STORE_NOTE = 'the result of each region is added: elements of both remain';
/** `intersection` also serves sorted sets, so it needs a function that combines scores. This file ignores scores. */
const ANY_SCORE = Math.min;

/**
 * Argument positions and `arity` include the command name, which is argument 0. The less obvious fields are:
 *
 *   effects        the permissions that the client needs on the keys
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions run the command concurrently
 *   splitting      how a very long request is split into short requests, and how their replies are combined
 *   holdsTarget    the command locks its target key, so it waits while another client has locked any key
 *   handsOutData   the command writes and also returns stored data, as a pop does
 */
export const SETS: Commands = {
  sadd: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ADD_WINS_NOTE,
    splitting: BY_NAMES,
    run({ store, reply }, request) {
      const set = store.set(request.key(1));
      checkNames(request, 2);
      let count = 0;
      for (const element of request.names(2)) if (add(store, set, element)) count++;
      reply.integer(count);
    },
  },
  srem: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ADD_WINS_NOTE,
    splitting: BY_NAMES,
    run({ store, reply }, request) {
      const set = store.set(request.key(1));
      const found = new Set(request.names(2).filter((element) => set.has(element)));
      for (const element of found) set.delete(element);
      reply.integer(found.size);
    },
  },
  spop: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: 'both may return the same element',
    run: popRandom,
  },
  smove: {
    arity: 4,
    keys: TWO_KEYS,
    effects: ['write'],
    mergeNote: 'the element can be in both sets',
    run({ store, reply }, request) {
      const from = store.set(request.key(1));
      const to = store.set(request.key(2));
      const element = request.name(3);
      const isThere = from.has(element);
      // Called only for its type check: a target that is not a set must fail before anything changes.
      to.has(element);
      if (isThere) {
        // The removal comes last, because the addition can fail.
        add(store, to, element);
        if (to.key !== from.key) from.delete(element);
      }
      reply.oneOrZero(isThere);
    },
  },
  scard: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => reply.integer(store.set(request.key(1)).size()),
  },
  sismember: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => reply.oneOrZero(store.set(request.key(1)).has(request.name(2))),
  },
  smismember: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['read'],
    splitting: { firstItem: 2, combine: 'list' },
    run({ store, reply }, request) {
      const set = store.set(request.key(1));
      const found = request.names(2).map((element) => set.has(element));
      reply.array(found.length);
      for (const isThere of found) reply.oneOrZero(isThere);
    },
  },
  smembers: { arity: 2, keys: ONE_KEY, effects: ['read'], run: replyCombined(unionOfKeys) },
  srandmember: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => randomItems(request, reply, store.set(request.key(1))),
  },
  sscan: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['read'],
    *run({ store, reply }, request) {
      const key = request.key(1);
      checkType(store.set(key));
      yield* replyPage(reply, yield* scanElements(store, setType.tag, key, scanOptions(request, 2)));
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

/**
 * Adds an element, and returns whether it is new. An existing element is written again, so that it survives a
 * concurrent removal in another region. As in Redis, adding an existing element does not trigger WATCH.
 */
function add(store: Engine, set: SetHandle, element: string): boolean {
  const isNew = !set.has(element);
  if (isNew) set.add(element);
  else store.keyWatches.ignore(() => set.add(element));
  return isNew;
}

/** SPOP KEY [COUNT]. With a count, the reply is a set; without, one element or null. */
function* popRandom(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  const set = store.set(request.key(1));
  const hasCount = request.count > 2;
  const count = popCount(request);
  const isThere = (element: string): boolean => set.has(element);
  const sample = (): Steps<string[]> => set.sampleInSteps(count, /* mayRepeat */ false, Math.random);
  let chosen = yield* sample();
  // Sampling pauses, so other clients may have removed some of the chosen elements. `popInParts` skips such elements in
  // a large sample, but pops a small sample unchecked. So if a small sample is stale, draw it again with `finish`,
  // which runs all steps without a pause.
  const mustResample = chosen.length <= ITEMS_AT_ONCE && !chosen.every(isThere);
  if (mustResample) chosen = finish(sample());
  // Remove the elements and reply with them. If there are none left, this returns false and writes no reply.
  const hasPopped = yield* popInParts(reply, {
    items: chosen,
    begin: (length) => (hasCount ? reply.set(length) : undefined),
    write: (element) => reply.bulk(bytesOfName(element)),
    remove: (element) => set.delete(element),
    isThere,
    sizeOf: (element) => Buffer.byteLength(element),
  });
  if (hasPopped) return;
  // Retry if other clients have removed all of the chosen elements.
  if (chosen.length > 0) yield* popRandom(context, request);
  else if (hasCount) reply.set(0);
  else reply.null();
}

/** Computes a union, intersection or difference. `keys()` of the result (a Set or a Map) lists its elements. */
type Combine = (context: Context, keys: readonly string[]) => Steps<Pick<ReadonlySet<string>, 'size' | 'keys'>>;

function* unionOfKeys({ store }: Context, keys: readonly string[]): ReturnType<Combine> {
  const all = new Set<string>();
  for (const key of new Set(keys))
    yield* mapInSteps(store.set(key).valuesInSteps(), (element) => {
      all.add(element);
    });
  return all;
}

function* intersectionOfKeys(context: Context, keys: readonly string[]): ReturnType<Combine> {
  return yield* intersection(yield* openOperands(context, new Set(keys)), ANY_SCORE);
}

function* differenceOfKeys(context: Context, keys: readonly string[]): ReturnType<Combine> {
  // Drop duplicates only among the subtracted keys, because `SDIFF a a` must still subtract `a`.
  return yield* difference(yield* openOperands(context, [...keys.slice(0, 1), ...new Set(keys.slice(1))]));
}

/** Opens the sets as operands for `intersection` and `difference`. Errors: WRONGTYPE. */
function* openOperands({ store }: Context, keys: Iterable<string>): Steps<Input[]> {
  const inputs: Input[] = [];
  yield* forEachInSteps(keys, (key) => inputs.push(inputOfSet(store.set(key))));
  return inputs;
}

/**
 * Builds SINTERCARD or ZINTERCARD: NUMKEYS KEY … [LIMIT n]. The reply is the size of the intersection. LIMIT 0 means no
 * limit.
 * @param open opens the keys as operands of the intersection
 */
export function countCommon(open: (context: Context, keys: readonly string[]) => Steps<Input[]>): Command {
  return {
    arity: atLeast(3),
    keys: countedKeys(1),
    effects: ['read'],
    *run(context, request): Steps<void> {
      const end = endOfCountedKeys(request, 1, "ERR Number of keys can't be greater than number of args");
      const hasLimit = request.word(end) === 'limit' && request.count === end + 2;
      if (!hasLimit && request.count !== end) throw syntaxError();
      const limit = hasLimit ? request.clamped(end + 1, "ERR LIMIT can't be negative") : 0;
      if (limit < 0) throw new RedisError("ERR LIMIT can't be negative");
      const inputs = yield* open(context, request.keys(2, end));
      const { size } = yield* intersection(inputs, ANY_SCORE, limit === 0 ? Infinity : limit);
      context.reply.integer(size);
    },
  };
}

/** A command that combines the sets of all its keys, and replies with the result. */
function replyCombined(combine: Combine): Command['run'] {
  return function* (context, request): Steps<void> {
    const { reply } = context;
    const found = yield* combine(context, request.keys(1));
    const begin = (): void => reply.set(found.size);
    yield* replyInParts(reply, found.keys(), begin, (element) => reply.bulk(bytesOfName(element)));
  };
}

/**
 * Builds a command TARGET KEY … that combines the sets, and replaces the target with the result. `withHeldTarget` locks
 * the target meanwhile, and replies with the size of the result.
 */
function storeCombined(combine: Combine): Command {
  function* replace(context: Context, key: string, sources: readonly string[]): Steps<number> {
    const found = yield* combine(context, sources);
    // Delete the old target, of any type. If memory is already full, this throws before deleting anything.
    yield* context.strings.clearTargetInSteps(key, found.size);
    const set = context.store.set(key);
    // The old content is gone, so `completeWrites` lets the additions use the memory reserve if memory becomes full.
    yield* completeWrites(
      context.store,
      forEachInSteps(found.keys(), (element) => set.add(element)),
    );
    return found.size;
  }
  return {
    arity: atLeast(3),
    keys: ALL_KEYS,
    effects: ['read', 'write', 'delete'],
    holdsTarget: true,
    mergeNote: STORE_NOTE,
    run: (context, request) =>
      withHeldTarget(context, request.key(1), replace(context, request.key(1), request.keys(2))),
  };
}
