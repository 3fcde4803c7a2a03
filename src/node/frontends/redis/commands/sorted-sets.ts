/**
 * Commands for a single sorted set. ZUNION, ZINTER and ZDIFF are in sorted-set-algebra.ts.
 *
 * A request gives a range by rank, by score or by name ('lex'). `ranksIn` converts each kind into the ranks [from, to),
 * and `membersIn` reads the members with these ranks. Example: in { a: 1, b: 5, c: 9 }, the scores 2 to 9 are the ranks
 * [1, 3), which are the members b and c.
 */
import { itemsOfBatches } from '../../../../base/steps.js';
import { sorted as sortedType } from '../../../../crdt/sorted.js';
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY, TWO_KEYS } from '../execution/command.js';
import { storeItems } from '../execution/full-memory.js';
import { randomItems } from '../containers/random-items.js';
import { checkNames } from '../execution/request-keys.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import { textOfFloat } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { addToScore, checkScore, setScoreEvenIfSame } from '../containers/scores.js';
import { replyPage, scanElements, scanOptions } from '../keys/scan.js';
import { membersIn, type RangeOptions, rangeOptions, ranksIn, type Selection } from '../containers/sorted-ranges.js';
import { replyMembers, replyScore } from '../containers/sorted-replies.js';
import { checkType } from '../keys/types.js';
import { SORTED_SET_POPS } from './sorted-set-pops.js';

/** Whether a command counts and lists members from the lowest score, or from the highest. */
type Order = 'ascending' | 'descending';

const REMOVAL_NOTE = 'removes the score that has arrived; a concurrent ZINCRBY survives with its own amount';
const ADD_NOTE = 'of two scores that are set the last wins; increments add up';
/** The positions of MIN and MAX in a request KEY MIN MAX. */
const BOUND_POSITIONS = [2, 3] as const;
const ADD_OPTIONS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'];

/**
 * Argument positions and `arity` include the command name, which is argument 0. The less obvious fields are:
 *
 *   effects        the permissions that the client needs on the keys
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
export const SORTED_SETS: Commands = {
  zadd: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: ADD_NOTE,
    addsItems: true,
    run: zadd,
  },
  zincrby: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: 'both count',
    run({ store, reply }, request) {
      const [sorted, member] = [store.sorted(request.key(1)), request.name(3)];
      reply.double(addToScore(sorted, member, request.float(2)));
    },
  },
  zrem: {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: REMOVAL_NOTE,
    run({ store, reply }, request) {
      const sorted = store.sorted(request.key(1));
      const found = new Set(request.names(2).filter((member) => sorted.has(member)));
      for (const member of found) sorted.delete(member);
      reply.integer(found.size);
    },
  },
  zremrangebyrank: removeRangeCommand('rank'),
  zremrangebyscore: removeRangeCommand('score'),
  zremrangebylex: removeRangeCommand('lex'),
  ...SORTED_SET_POPS,
  zcard: readCommand(2, (sorted, _, { reply }) => reply.integer(sorted.size())),
  zscore: readCommand(3, (sorted, request, { reply }) => replyScore(reply, sorted.score(request.name(2)))),
  zmscore: readCommand(atLeast(3), (sorted, request, { reply }) => {
    reply.array(request.count - 2);
    for (const member of request.names(2)) replyScore(reply, sorted.score(member));
  }),
  zcount: countCommand('score'),
  zlexcount: countCommand('lex'),
  zrank: rankCommand('ascending'),
  zrevrank: rankCommand('descending'),
  // ZRANGE KEY MIN MAX, with options from argument 4 on.
  zrange: readCommand(atLeast(4), (sorted, request, context) =>
    replyRange(sorted, request, context, rangeOptions(request, 4, ['byscore', 'bylex', 'rev', 'limit', 'withscores'])),
  ),
  zrevrange: rangeCommand('rank', 'descending', ['withscores']),
  zrangebyscore: rangeCommand('score', 'ascending', ['withscores', 'limit']),
  zrevrangebyscore: rangeCommand('score', 'descending', ['withscores', 'limit']),
  zrangebylex: rangeCommand('lex', 'ascending', ['limit']),
  zrevrangebylex: rangeCommand('lex', 'descending', ['limit']),
  // ZRANGESTORE TARGET SOURCE MIN MAX, with options from argument 5 on.
  zrangestore: {
    arity: atLeast(5),
    keys: TWO_KEYS,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'the result of each region is added: members of both remain',
    run(context, request) {
      const options = rangeOptions(request, 5, ['byscore', 'bylex', 'rev', 'limit']);
      const members = membersInRange(context.store.sorted(request.key(2)), request, 3, options);
      return replaceMembers(context, request.key(1), members);
    },
  },
  zrandmember: readCommand(atLeast(2), (sorted, request, { reply }) =>
    randomItems(request, reply, sorted, {
      option: 'withscores',
      of: (member) => sorted.score(member) ?? 0,
    }),
  ),
  zscan: readCommand(atLeast(3), (sorted, request, { store, reply }) => {
    checkType(sorted);
    const options = scanOptions(request, 2, 'noscores');
    const page = scanElements(store, sortedType.tag, request.key(1), options);
    const readScore = (member: string): string | undefined => {
      const score = sorted.score(member);
      return score === undefined ? undefined : textOfFloat(score);
    };
    replyPage(reply, page, options.omitsValues ? undefined : readScore);
  }),
};

type Run = (sorted: Sorted, request: Request, context: Context) => void;

/** A command that reads the sorted set in argument 1. */
function readCommand(arity: number, run: Run): Command {
  return {
    arity,
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => run(context.store.sorted(request.key(1)), request, context),
  };
}

/** Reads and checks the options of ZADD. `from` is the position of the first score. Errors: ERR. */
function parseAddOptions(request: Request): { readonly options: ReadonlySet<string>; readonly from: number } {
  const options = new Set<string>();
  let from = 2;
  while (ADD_OPTIONS.includes(request.word(from))) options.add(request.word(from++));
  const pairs = (request.count - from) / 2;
  if (pairs < 1 || !Number.isInteger(pairs)) throw syntaxError();
  if (options.has('nx') && options.has('xx'))
    throw new RedisError('ERR XX and NX options at the same time are not compatible');
  if (['gt', 'lt', 'nx'].filter((word) => options.has(word)).length > 1)
    throw new RedisError('ERR GT, LT, and/or NX options at the same time are not compatible');
  if (options.has('incr') && pairs > 1)
    throw new RedisError('ERR INCR option supports a single increment-element pair');
  return { options, from };
}

/** ZADD KEY [NX | XX] [GT | LT] [CH] [INCR] SCORE MEMBER … */
function zadd({ store, reply, client }: Context, request: Request): void {
  const { options, from } = parseAddOptions(request);
  const isIncrement = options.has('incr');
  // With INCR, the reply reveals the score, so the client also needs the permission to read.
  if (isIncrement) client.permissions.check('read', request.key(1));
  const scores = parseScores(request, from);
  for (const score of scores) checkScore(store, score);
  const sorted = store.sorted(request.key(1));
  let [added, changed] = [0, 0];
  // The reply for INCR. It stays undefined if an option prevents the write.
  let finalScore: number | undefined;
  for (const [i, n] of scores.entries()) {
    const member = request.name(from + 2 * i + 1);
    const before = sorted.score(member);
    const score = isIncrement ? (before ?? 0) + n : n;
    if (!optionsAllow(options, before, score)) continue;
    if (isIncrement) addToScore(sorted, member, n);
    // Write even an unchanged score, so that it wins over an earlier change that is in flight from another region.
    else setScoreEvenIfSame(store, sorted, member, score, before);
    if (before === undefined) added++;
    else if (score !== before) changed++;
    finalScore = sorted.score(member);
  }
  if (isIncrement) replyScore(reply, finalScore);
  else reply.integer(options.has('ch') ? added + changed : added);
}

/**
 * Validates the SCORE MEMBER pairs from argument `from` on, and returns the scores. Throws for an invalid score or a
 * name that is too long.
 */
function parseScores(request: Request, from: number): number[] {
  checkNames(request, from + 1, 2);
  return Array.from({ length: (request.count - from) / 2 }, (_, i) => request.float(from + 2 * i));
}

/** Whether the options permit a write. XX: only existing members; NX: only new ones; GT, LT: only up, only down. */
function optionsAllow(options: ReadonlySet<string>, before: number | undefined, score: number): boolean {
  if (before === undefined) return !options.has('xx');
  const isRefused =
    options.has('nx') || (options.has('gt') && score <= before) || (options.has('lt') && score >= before);
  return !isRefused;
}

/** Replaces `key` with a sorted set of these members, and replies with their number. */
export function replaceMembers(context: Context, key: string, members: readonly Scored[]): void {
  for (const { score } of members) checkScore(context.store, score);
  const sorted = context.store.sorted(key);
  storeItems(
    context,
    key,
    members,
    ({ member }) => member.length,
    ({ member, score }) => sorted.set(member, score),
  );
}

/** The members between two bounds, which are the arguments `from` and `from + 1`. */
function membersInRange(
  sorted: Sorted,
  request: Request,
  from: number,
  { by, isReversed, limit }: RangeOptions,
): Scored[] {
  if (limit !== undefined && by === 'rank')
    throw new RedisError('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX');
  // Reversed ranges by score and name begin with the larger bound.
  const bounds = isReversed && by !== 'rank' ? ([from + 1, from] as const) : ([from, from + 1] as const);
  return membersIn(sorted, ranksIn(sorted, request, by, bounds, isReversed), isReversed, limit);
}

function replyRange(sorted: Sorted, request: Request, { reply }: Context, options: RangeOptions): void {
  if (options.hasScores && options.by === 'lex')
    throw new RedisError('ERR syntax error, WITHSCORES not supported in combination with BYLEX');
  replyMembers(reply, membersInRange(sorted, request, 2, options), options.hasScores);
}

/** Builds a variant of ZRANGE with a fixed selection and order, such as ZREVRANGEBYSCORE. */
function rangeCommand(by: Selection, order: Order, allowedOptions: readonly string[]): Command {
  const isReversed = order === 'descending';
  return readCommand(atLeast(4), (sorted, request, context) =>
    replyRange(sorted, request, context, { ...rangeOptions(request, 4, allowedOptions), by, isReversed }),
  );
}

/** ZCOUNT and ZLEXCOUNT: KEY MIN MAX */
function countCommand(by: Selection): Command {
  return readCommand(4, (sorted, request, { reply }) => {
    const [from, to] = ranksIn(sorted, request, by, BOUND_POSITIONS);
    reply.integer(Math.max(0, to - from));
  });
}

/** ZRANK and ZREVRANK: KEY MEMBER [WITHSCORE] */
function rankCommand(order: Order): Command {
  return readCommand(atLeast(3), (sorted, request, { reply }) => {
    const hasScore = request.count === 4 && request.word(3) === 'withscore';
    if (request.count > 3 && !hasScore) throw syntaxError();
    const member = request.name(2);
    const ascendingRank = sorted.rank(member);
    if (ascendingRank === undefined) return hasScore ? reply.nullArray() : reply.null();
    if (hasScore) reply.array(2);
    reply.integer(order === 'ascending' ? ascendingRank : sorted.size() - 1 - ascendingRank);
    if (hasScore) reply.double(sorted.score(member) as number);
    return undefined;
  });
}

/** ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX: KEY MIN MAX */
function removeRangeCommand(by: Selection): Command {
  return {
    arity: 4,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: REMOVAL_NOTE,
    run(context, request): void {
      const sorted = context.store.sorted(request.key(1));
      const [from, to] = ranksIn(sorted, request, by, BOUND_POSITIONS);
      context.store.replica.moment.neverRefuse();
      if (from < to) for (const { member } of itemsOfBatches(sorted.rangeInSteps(from, to))) sorted.delete(member);
      context.reply.integer(Math.max(0, to - from));
    },
  };
}
