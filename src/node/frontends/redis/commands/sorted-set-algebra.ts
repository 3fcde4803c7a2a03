/**
 * Commands that combine several sorted sets: ZUNION, ZINTER and ZDIFF. Sets take part with the score 1.
 *
 * `parseAndCombine` does the work: it opens each key as an `Input` (its members with weighted scores), applies an
 * `Operation`, and sorts the result.
 */
import type { Scored } from '../../../../store/api/handles.js';
import {
  atLeast,
  type Command,
  type Commands,
  type Context,
  countedKeys,
  endOfCountedKeys,
} from '../execution/command.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import { checkOpenedKeys } from '../execution/request-limits.js';
import type { Request } from '../resp/request.js';
import { compareAsBytes } from '../keys/names.js';
import {
  type Aggregate,
  difference,
  type Input,
  inputOfSet,
  inputOfSorted,
  intersection,
  type Scores,
  zeroIfNaN,
} from '../containers/set-algebra.js';
import { replyMembers } from '../containers/sorted-replies.js';
import { countCommon } from './sets.js';
import { replaceMembers } from './sorted-sets.js';

type Combine = (inputs: readonly Input[], aggregate: Aggregate) => Scores;

/** Limits the members that one command reads in total, because a request can name a large key many times. */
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
  /**
   * An upper bound for the members that are read from any one input, given the sizes of all inputs. For example, an
   * intersection only looks up the members of its smallest input.
   */
  readonly maxReadsPerInput: (sizes: readonly number[]) => number;
}

const UNION: Operation = { combine: union, hasWeights: true, maxReadsPerInput: () => Infinity };
const INTERSECTION: Operation = {
  combine: intersection,
  hasWeights: true,
  maxReadsPerInput: (sizes) => Math.min(...sizes),
};
const DIFFERENCE: Operation = { combine: difference, hasWeights: false, maxReadsPerInput: ([first = 0]) => first };

export const SORTED_SET_ALGEBRA: Commands = {
  zunion: replyingCommand(UNION),
  zinter: replyingCommand(INTERSECTION),
  zdiff: replyingCommand(DIFFERENCE),
  zunionstore: storingCommand(UNION),
  zinterstore: storingCommand(INTERSECTION),
  zdiffstore: storingCommand(DIFFERENCE),
  zintercard: countCommon((context, keys) => inputsOf(context, keys, /* weights */ [], INTERSECTION)),
};

function union(inputs: readonly Input[], aggregate: Aggregate): Scores {
  const all = new Map<string, number>();
  for (const input of inputs)
    for (const { member, score } of input.members()) {
      const before = all.get(member);
      all.set(member, before === undefined ? score : aggregate(before, score));
    }
  return all;
}

/** Opens the keys as weighted operands. Errors: WRONGTYPE; ERR for too many keys, or above `MAX_MEMBERS`. */
function inputsOf(
  { store }: Context,
  keys: readonly string[],
  weights: readonly number[],
  { maxReadsPerInput }: Operation,
): Input[] {
  checkOpenedKeys(keys);
  const inputs: Input[] = [];
  for (const [i, key] of keys.entries())
    inputs.push(
      store.type(key) === 'set' ? inputOfSet(store.set(key), weights[i]) : inputOfSorted(store.sorted(key), weights[i]),
    );
  const sizes = inputs.map(({ size }) => size);
  const maxReads = maxReadsPerInput(sizes);
  const totalReads = sizes.reduce((sum, size) => sum + Math.min(size, maxReads), 0);
  if (totalReads > MAX_MEMBERS)
    throw new RedisError(`ERR the sorted sets have more than ${MAX_MEMBERS} members together; combine fewer at once`);
  return inputs;
}

/** Reads [TARGET] NUMKEYS KEY … [WEIGHTS n …] [AGGREGATE SUM|MIN|MAX] [WITHSCORES], and combines the sorted sets. */
function parseAndCombine(
  context: Context,
  request: Request,
  operation: Operation,
  { hasTarget }: { readonly hasTarget: boolean },
): { readonly members: Scored[]; readonly hasScores: boolean } {
  const { combine, hasWeights } = operation;
  // NUMKEYS is at `countAt`. The keys follow it, and the options begin at `end`.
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
    } else if (hasWeights && word === 'aggregate') {
      i++;
      aggregate = AGGREGATES.get(request.word(i));
    } else throw syntaxError();
  }
  if (aggregate === undefined) throw syntaxError();
  const scores = combine(inputsOf(context, keys, weights, operation), aggregate);
  const members: Scored[] = [];
  for (const [member, score] of scores) members.push({ member, score });
  return { members: members.sort(byScoreThenName), hasScores };
}

function byScoreThenName(a: Scored, b: Scored): number {
  return a.score - b.score || compareAsBytes(a.member, b.member);
}

/** Builds ZUNION, ZINTER or ZDIFF, which reply with the resulting members. */
function replyingCommand(operation: Operation): Command {
  return {
    arity: atLeast(3),
    keys: countedKeys(1),
    effects: ['read'],
    run(context, request): void {
      const { members, hasScores } = parseAndCombine(context, request, operation, { hasTarget: false });
      replyMembers(context.reply, members, hasScores);
    },
  };
}

/** Builds a …STORE command, which replaces its target with the resulting members, and replies with their number. */
function storingCommand(operation: Operation): Command {
  return {
    arity: atLeast(4),
    // Argument 1 is the target. Argument 2 is NUMKEYS, followed by the sources.
    keys: { first: 1, last: 1, countAt: 2 },
    targetAt: 1,
    effects: ['read', 'write', 'delete'],
    // For docs/build/redis.md: the outcome if two regions run the command concurrently.
    mergeNote: 'the result of each region is added: members of both remain',
    run(context, request) {
      const { members } = parseAndCombine(context, request, operation, { hasTarget: true });
      replaceMembers(context, request.key(1), members);
    },
  };
}
