/** Commands that remove and return the members with the lowest or highest scores of a sorted set. */
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { beginPopped, blockingMultiPop, blockingPop, multiPop, popCount, type Popping } from '../containers/pops.js';
import { beginMembers, type Layout, replySelected } from '../containers/sorted-replies.js';
import { sorted as sortedType } from '../../../../crdt/containers/sorted.js';
import type { ElementCursor } from '../../../../store/api/element-cursor.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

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

/** Replies with `count` members, the outermost first, and removes them. The set must have that many. */
function popMembers(reply: ReplyWriter, sorted: ElementCursor, end: End, count: number, layout: Layout): void {
  const from = end === 'min' ? 0 : sorted.size - count;
  replySelected(reply, sorted, sorted.selectRange(from, from + count, end === 'max'), layout);
  sorted.removeRange(from, from + count);
}

/** ZPOPMIN and ZPOPMAX: KEY [COUNT] */
function popCommand(end: End): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    isQuick: true,
    mergeNote: POP_NOTE,
    run(context, request) {
      const { reply, store } = context;
      // Even in RESP 3, only a request with a count has a reply of pairs.
      const layout = request.count === 3 && reply.respVersion === 3 ? 'pairs' : 'flat';
      const length = popCount(request);
      const sorted = store.elements(sortedType.tag, request.keySpan(1));
      const count = Math.min(length, sorted.size);
      beginMembers(reply, count, layout);
      popMembers(reply, sorted, end, count, layout);
    },
  };
}

/** Pops for ZMPOP and BZMPOP, which reply with the key and its members. Returns false if the set is empty. */
function popMany(context: Context, key: string, end: End, length: number): boolean {
  const { reply, store } = context;
  const sorted = store.elements(sortedType.tag, key);
  const count = Math.min(length, sorted.size);
  if (count === 0) return false;
  beginPopped(reply, key, count);
  popMembers(reply, sorted, end, count, 'pairs');
  return true;
}

/** Pops for BZPOPMIN and BZPOPMAX, which reply with key, member and score. Returns false if the set is empty. */
function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const sorted = store.elements(sortedType.tag, key);
  if (sorted.size === 0) return false;
  reply.array(3);
  reply.bulk(bytesOfName(key));
  popMembers(reply, sorted, end, 1, 'flat');
  return true;
}
