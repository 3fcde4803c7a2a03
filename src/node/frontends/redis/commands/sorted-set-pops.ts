/**
 * Commands that remove and return the members with the lowest or highest scores of a sorted set. Each `yield` is a
 * pause in which other clients can change the set. ../execution/command.ts explains the fields of a command.
 */
import { finish, type Steps } from '../../../../base/steps.js';
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { popInParts } from '../execution/long-pops.js';
import { ITEMS_AT_ONCE } from '../execution/long-replies.js';
import { bytesOfName } from '../keys/names.js';
import { beginPopped, blockingMultiPop, blockingPop, multiPop, popCount, type Popping } from '../containers/pops.js';
import { scoreOf } from '../containers/scores.js';
import { membersIn } from '../containers/sorted-ranges.js';
import { beginMembers, type Layout, replyMember } from '../containers/sorted-replies.js';

/** The end from which a command pops: the lowest or the highest scores. */
type End = 'min' | 'max';

const POP_NOTE = 'both may return the same member';
/** The callbacks from which ../containers/pops.ts builds ZMPOP and the blocking pops. */
const POPPING: Popping<End> = { type: 'sorted', mergeNote: POP_NOTE, ends: ['min', 'max'], popOne, popMany };

export const SORTED_SET_POPS: Commands = {
  zpopmin: popCommand('min'),
  zpopmax: popCommand('max'),
  zmpop: multiPop(POPPING),
  bzpopmin: blockingPop(POPPING, 'min'),
  bzpopmax: blockingPop(POPPING, 'max'),
  bzmpop: blockingMultiPop(POPPING),
};

/**
 * Reads up to `length` members for a pop, the outermost first. Up to `ITEMS_AT_ONCE` members are read without a pause,
 * so that no other client can pop them in between.
 */
function* outermost(sorted: Sorted, length: number, end: End): Steps<Scored[]> {
  const size = sorted.size();
  const isReversed = end === 'max';
  const allRanks = [0, size] as const;
  const offsetAndCount = [0, Math.min(length, size)] as const;
  const steps = membersIn(sorted, allRanks, isReversed, offsetAndCount);
  return length <= ITEMS_AT_ONCE ? finish(steps) : yield* steps;
}

/**
 * Pops up to `length` members and replies with them. Returns false, without a reply, if nothing was popped.
 * @param begin writes the header of the reply, given the number of popped members
 */
function* popUpTo(
  context: Context,
  sorted: Sorted,
  end: End,
  length: number,
  layout: Layout,
  begin: (count: number) => void,
): Steps<boolean> {
  const { reply } = context;
  // `size` comes first, because it refuses a key of another type.
  if (sorted.size() === 0 || length === 0) return false;
  // Retry if other clients have removed or changed all of the chosen members during a pause.
  while (sorted.size() > 0) {
    const hasPopped = yield* popInParts(reply, {
      items: yield* outermost(sorted, length, end),
      // If `outermost` may have paused, `popInParts` must recheck each member with `isThere`.
      hasPaused: length > ITEMS_AT_ONCE,
      begin,
      write: (member) => replyMember(reply, member, layout),
      remove: ({ member }) => sorted.delete(member),
      isThere: ({ member, score }) => scoreOf(sorted, member) === score,
      sizeOf: ({ member }) => Buffer.byteLength(member),
    });
    if (hasPopped) return true;
  }
  return false;
}

/** ZPOPMIN and ZPOPMAX: KEY [COUNT] */
function popCommand(end: End): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: POP_NOTE,
    *run(context, request) {
      const { reply, store } = context;
      // Even in RESP 3, only a request with a count has a reply of pairs.
      const layout = request.count === 3 && reply.respVersion === 3 ? 'pairs' : 'flat';
      const begin = (count: number): void => beginMembers(reply, count, layout);
      const hasPopped = yield* popUpTo(context, store.sorted(request.key(1)), end, popCount(request), layout, begin);
      if (!hasPopped) begin(0);
    },
  };
}

/** Pops for ZMPOP and BZMPOP, which reply with the key and its members. Returns false if the set is empty. */
function popMany(context: Context, key: string, end: End, length: number): Steps<boolean> {
  const { reply, store } = context;
  return popUpTo(context, store.sorted(key), end, length, 'pairs', (count) => beginPopped(reply, key, count));
}

/** Pops for BZPOPMIN and BZPOPMAX, which reply with key, member and score. Returns false if the set is empty. */
function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const sorted = store.sorted(key);
  const [first] = finish(outermost(sorted, 1, end));
  if (first === undefined) return false;
  reply.array(3);
  reply.bulk(bytesOfName(key));
  reply.bulk(bytesOfName(first.member));
  reply.double(first.score);
  sorted.delete(first.member);
  return true;
}
