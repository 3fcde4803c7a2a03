/** Commands that combine several sorted sets: ZUNION, ZINTER and ZDIFF. Sets take part with the score 1. */
import { forEachInSteps, ITEMS_PER_STEP, mapInSteps, sortInSteps, type Steps } from '../../../base/steps.js';
import type { Scored } from '../../../store/handles/sorted.js';
import { atLeast, type Command, type Commands, type Context, countedKeys, endOfCountedKeys } from '../command.js';
import { checkOpenedKeys } from '../long-requests.js';
import { RedisError, syntaxError } from '../redis-error.js';
import type { Request } from '../request.js';
import { compareAsBytes } from '../names.js';
import { membersIn } from '../sorted-ranges.js';
import { countCommon } from './sets.js';
import { replaceMembers, replyMembers } from './sorted-sets.js';

type Scores = ReadonlyMap<string, number>;
type Aggregate = (a: number, b: number) => number;
type Combine = (inputs: readonly Scores[], aggregate: Aggregate) => Steps<Scores>;

/** The limit for the members of all inputs, which are in memory together. A request can name a large key many times. */
const MAX_MEMBERS = 4_000_000;

/** How the scores of a member in several inputs become one. */
const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ['sum', (a, b) => zeroIfNaN(a + b)],
  ['min', Math.min],
  ['max', Math.max],
]);

interface Operation {
  readonly combine: Combine;
  /** Whether the command has the options WEIGHTS and AGGREGATE. */
  readonly hasWeights: boolean;
}

const UNION: Operation = { combine: union, hasWeights: true };
const INTERSECTION: Operation = { combine: intersection, hasWeights: true };
const DIFFERENCE: Operation = { combine: difference, hasWeights: false };

export const SORTED_SET_ALGEBRA: Commands = {
  zunion: replyResult(UNION),
  zinter: replyResult(INTERSECTION),
  zdiff: replyResult(DIFFERENCE),
  zunionstore: storeResult(UNION),
  zinterstore: storeResult(INTERSECTION),
  zdiffstore: storeResult(DIFFERENCE),
  zintercard: countCommon(function* (context, keys) {
    // Only the number of members matters, so any weights and any aggregate will do.
    const inputs = yield* inputsOf(context, keys, []);
    return (yield* intersection(inputs, Math.min)).size;
  }),
};

function* union(inputs: readonly Scores[], aggregate: Aggregate): Steps<Scores> {
  const all = new Map<string, number>();
  for (const input of inputs)
    yield* forEachInSteps(input, ([member, score]) => {
      const before = all.get(member);
      all.set(member, before === undefined ? score : aggregate(before, score));
    });
  return all;
}

function* intersection(inputs: readonly Scores[], aggregate: Aggregate): Steps<Scores> {
  const [first = new Map<string, number>(), ...others] = inputs;
  const common = new Map<string, number>();
  yield* forEachInSteps(first, ([member, score]) => {
    if (!others.every((input) => input.has(member))) return;
    let total = score;
    for (const input of others) total = aggregate(total, input.get(member) as number);
    common.set(member, total);
  });
  return common;
}

function* difference([first = new Map(), ...others]: readonly Scores[]): Steps<Scores> {
  const rest = new Map<string, number>();
  yield* forEachInSteps(first, ([member, score]) => {
    if (!others.some((input) => input.has(member))) rest.set(member, score);
  });
  return rest;
}

/** The members of sorted sets and sets, with their scores times the weight of their key. Errors: WRONGTYPE, ERR. */
function* inputsOf({ store }: Context, keys: readonly string[], weights: readonly number[]): Steps<Scores[]> {
  checkOpenedKeys(keys);
  let count = 0;
  yield* forEachInSteps(keys, (key) => {
    count += (store.type(key) === 'set' ? store.set(key) : store.sorted(key)).size();
  });
  if (count > MAX_MEMBERS)
    throw new RedisError(`ERR the sorted sets have more than ${MAX_MEMBERS} members together; combine fewer at once`);
  const inputs: Scores[] = [];
  for (const [i, key] of keys.entries()) {
    const weight = weights[i] ?? 1;
    const scores = new Map<string, number>();
    if (store.type(key) === 'set')
      yield* mapInSteps(store.set(key).valuesInSteps(), (element) => void scores.set(element, weight));
    else {
      const sorted = store.sorted(key);
      const members = yield* membersIn(sorted, [0, sorted.size()]);
      yield* forEachInSteps(members, ({ member, score }) => scores.set(member, zeroIfNaN(score * weight)));
    }
    inputs.push(scores);
    if (inputs.length % ITEMS_PER_STEP === 0) yield;
  }
  return inputs;
}

/** Reads [TARGET] NUMKEYS KEY … [WEIGHTS n …] [AGGREGATE SUM|MIN|MAX] [WITHSCORES], and combines the sorted sets. */
function* combined(
  context: Context,
  request: Request,
  { combine, hasWeights }: Operation,
  { hasTarget }: { readonly hasTarget: boolean },
): Steps<{ readonly members: Scored[]; readonly hasScores: boolean }> {
  const countAt = hasTarget ? 2 : 1;
  const end = endOfCountedKeys(request, countAt);
  const keys = request.keys(countAt + 1, end);
  let aggregate = AGGREGATES.get('sum');
  let weights: number[] = [];
  let hasScores = false;
  for (let i = end; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'withscores' && !hasTarget) hasScores = true;
    else if (hasWeights && word === 'weights' && i + keys.length < request.count) {
      weights = keys.map((_, n) => request.float(i + 1 + n, 'ERR weight value is not a float'));
      i += keys.length;
    } else if (hasWeights && word === 'aggregate') aggregate = AGGREGATES.get(request.word(++i));
    else throw syntaxError();
  }
  if (aggregate === undefined) throw syntaxError();
  const scores = yield* combine(yield* inputsOf(context, keys, weights), aggregate);
  const members: Scored[] = [];
  yield* forEachInSteps(scores, ([member, score]) => members.push({ member, score }));
  return { members: yield* sortInSteps(members, byScoreThenName), hasScores };
}

/** Infinite scores can give NaN, as in ∞ - ∞ or ∞ · 0. Redis then continues with 0. */
function zeroIfNaN(n: number): number {
  return Number.isNaN(n) ? 0 : n;
}

function byScoreThenName(a: Scored, b: Scored): number {
  return a.score - b.score || compareAsBytes(a.member, b.member);
}

function replyResult(operation: Operation): Command {
  return {
    arity: atLeast(3),
    keys: countedKeys(1),
    effects: ['read'],
    *run(context, request): Steps<void> {
      const { members, hasScores } = yield* combined(context, request, operation, { hasTarget: false });
      yield* replyMembers(context.reply, members, hasScores);
    },
  };
}

function storeResult(operation: Operation): Command {
  return {
    arity: atLeast(4),
    keys: { first: 1, last: 1, countAt: 2 },
    effects: ['read', 'write', 'delete'],
    mergeNote: 'the result of each region is added: members of both remain',
    *run(context, request): Steps<void> {
      const { members } = yield* combined(context, request, operation, { hasTarget: true });
      yield* replaceMembers(context, request.key(1), members);
      context.reply.integer(members.length);
    },
  };
}
