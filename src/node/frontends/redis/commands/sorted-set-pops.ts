/** Commands that remove and return the members with the lowest or highest scores of a sorted set. */
import type { Scored, Sorted } from '../../../../store/handles/sorted.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { beginPopped, blockingMultiPop, blockingPop, multiPop, popCount, type Popping } from '../containers/pops.js';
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

/** Reads up to `length` members for a pop, the outermost first. */
function outermost(sorted: Sorted, length: number, end: End): Scored[] {
  const size = sorted.size();
  const isReversed = end === 'max';
  const allRanks = [0, size] as const;
  const offsetAndCount = [0, Math.min(length, size)] as const;
  return membersIn(sorted, allRanks, isReversed, offsetAndCount);
}

/**
 * Pops up to `length` members and replies with them. Returns false, without a reply, if nothing was popped.
 * @param begin writes the header of the reply, given the number of popped members
 */
function popUpTo(
  context: Context,
  sorted: Sorted,
  end: End,
  length: number,
  layout: Layout,
  begin: (count: number) => void,
): boolean {
  const { reply } = context;
  // `size` comes first, because it refuses a key of another type.
  if (sorted.size() === 0 || length === 0) return false;
  const members = outermost(sorted, length, end);
  begin(members.length);
  for (const member of members) replyMember(reply, member, layout);
  for (const { member } of members) sorted.delete(member);
  return true;
}

/** ZPOPMIN and ZPOPMAX: KEY [COUNT] */
function popCommand(end: End): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: POP_NOTE,
    run(context, request) {
      const { reply, store } = context;
      // Even in RESP 3, only a request with a count has a reply of pairs.
      const layout = request.count === 3 && reply.respVersion === 3 ? 'pairs' : 'flat';
      const begin = (count: number): void => beginMembers(reply, count, layout);
      const hasPopped = popUpTo(context, store.sorted(request.key(1)), end, popCount(request), layout, begin);
      if (!hasPopped) begin(0);
    },
  };
}

/** Pops for ZMPOP and BZMPOP, which reply with the key and its members. Returns false if the set is empty. */
function popMany(context: Context, key: string, end: End, length: number): boolean {
  const { reply, store } = context;
  return popUpTo(context, store.sorted(key), end, length, 'pairs', (count) => beginPopped(reply, key, count));
}

/** Pops for BZPOPMIN and BZPOPMAX, which reply with key, member and score. Returns false if the set is empty. */
function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const sorted = store.sorted(key);
  const [first] = outermost(sorted, 1, end);
  if (first === undefined) return false;
  reply.array(3);
  reply.bulk(bytesOfName(key));
  reply.bulk(bytesOfName(first.member));
  reply.double(first.score);
  sorted.delete(first.member);
  return true;
}
