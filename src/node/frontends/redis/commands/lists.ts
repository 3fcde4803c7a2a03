/** Commands for lists. */
import { atLeast, type Command, type Commands, type Context, TWO_KEYS, ONE_KEY } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import {
  beginPopped,
  blockingMultiPop,
  blockingPop,
  blockOnKeys,
  multiPop,
  popCount,
  type Popping,
  timeoutIn,
} from '../containers/pops.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { checkValues, storedValueOf } from '../strings/stored-text.js';
import { list as listType } from '../../../../crdt/containers/list.js';
import { toStorable } from '../../../../base/value.js';
import type { ElementCursor, ElementReader } from '../../../../store/api/element-cursor.js';
import { commandsOn, currentText, replyValue } from '../containers/elements.js';
import { compareSpans, decodeSpan, type Span } from '../../../../base/span.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

/** The left end has the index 0. */
type End = 'left' | 'right';

const { read, write } = commandsOn(listType.tag);

/** Texts for docs/build/redis.md (`mergeNote`) about two regions that run a command at the same time. */
const INSERTIONS = 'both are in the list, in the same order everywhere';
const REMOVAL = 'removes the elements that have arrived in this region; concurrent insertions survive';
const POPS = 'both may return the same element';
const MOVES = 'both may move the same element, which is then in the target twice';
const ENDS = ['left', 'right'] as const;
/** The callbacks from which ../containers/pops.ts builds LMPOP and the blocking pops. */
const POPPING: Popping<End> = { type: 'list', mergeNote: POPS, ends: ENDS, popOne, popMany };

/**
 * The number in each definition is the arity, which includes the name of the command. So argument 0 is the name, and
 * argument 1 the key. `request.word` reads an argument in lower case, and `request.clamped` as a safe integer.
 */
export const LISTS: Commands = {
  lpush: push('left', { mustExist: false }),
  rpush: push('right', { mustExist: false }),
  lpushx: push('left', { mustExist: true }),
  rpushx: push('right', { mustExist: true }),
  linsert: { arity: 5, keys: ONE_KEY, effects: ['read', 'write'], mergeNote: INSERTIONS, run: insert },
  lset: write(4, 'of each element, the last write wins', (list, request, { reply }) => {
    if (list.size === 0) throw new RedisError('ERR no such key');
    if (!findIndex(list, request.clamped(2))) throw new RedisError('ERR index out of range');
    // A copy, because the write may read other names.
    list.putItem(decodeSpan(list.name), request.span(3));
    reply.ok();
  }),
  lrem: { arity: 4, keys: ONE_KEY, effects: ['read', 'write'], mergeNote: REMOVAL, run: removeMatches },
  ltrim: write(4, REMOVAL, (list, request, { reply }) => {
    const from = absolute(list, request.clamped(2));
    list.removeRange(absolute(list, request.clamped(3)) + 1, list.size);
    list.removeRange(0, from);
    reply.ok();
  }),
  lpop: pop('left'),
  rpop: pop('right'),
  lmpop: multiPop(POPPING),
  lmove: move(5, (request) => [endIn(request, 3), endIn(request, 4)]),
  rpoplpush: move(3, () => ['right', 'left']),
  blpop: blockingPop(POPPING, 'left'),
  brpop: blockingPop(POPPING, 'right'),
  blmpop: blockingMultiPop(POPPING),
  blmove: blockingMove(6, (request) => [endIn(request, 3), endIn(request, 4)]),
  brpoplpush: blockingMove(4, () => ['right', 'left']),
  llen: read(2, (list, _, { reply }) => reply.integer(list.size)),
  lindex: read(3, (list, request, { reply }) =>
    findIndex(list, request.clamped(2)) ? replyValue(reply, list) : reply.null(),
  ),
  lrange: read(4, (list, request, { reply }) => {
    const count = list.selectRange(absolute(list, request.clamped(2)), absolute(list, request.clamped(3)) + 1);
    reply.array(count);
    for (let i = 0; i < count; i++) replyValue(reply, list.next());
  }),
  lpos: { arity: atLeast(3), keys: ONE_KEY, effects: ['read'], run: positions },
};

/** The end of the source from which an element moves, and the end of the target at which it arrives. */
type Ends = readonly [source: End, target: End];

function push(end: End, { mustExist }: { readonly mustExist: boolean }): Command {
  return {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: INSERTIONS,
    addsItems: true,
    isQuick: true,
    wakesClients: true,
    run({ store, reply }, request) {
      const list = store.elements(listType.tag, request.keySpan(1));
      // Check the sizes of all values, from argument 2 on, before the first value is written.
      checkValues(request, 2);
      if (!mustExist || list.size > 0)
        for (let i = 2; i < request.count; i++) list.pushItem(request.span(i), end === 'left');
      reply.integer(list.size);
    },
  };
}

/** A negative index counts from the end. */
function absolute(list: ElementReader, index: number): number {
  return index < 0 ? list.size + index : index;
}

/** Moves to an element, and returns whether it exists. */
function findIndex(list: ElementReader, index: number): boolean {
  const rank = absolute(list, index);
  if (list.selectRange(rank, rank + 1) === 0) return false;
  list.next();
  return true;
}

function findEnd(list: ElementReader, end: End): boolean {
  return findIndex(list, end === 'left' ? 0 : -1);
}

/** The indexes of the first `limit` elements with this text, among the `length` elements at one end. */
function indexesOf(list: ElementReader, text: Span, end: End, limit: number, length: number = Infinity): number[] {
  const size = list.selectRange(0, list.size, end === 'right');
  const found: number[] = [];
  for (let i = 0; i < size && i < length && found.length < limit; i++)
    if (compareSpans(currentText(list.next()), text) === 0) found.push(end === 'left' ? i : size - 1 - i);
  return found;
}

/** LINSERT KEY BEFORE|AFTER PIVOT ELEMENT */
function insert({ store, reply }: Context, request: Request): void {
  const isBefore = request.is(2, 'before');
  if (!isBefore && !request.is(2, 'after')) throw syntaxError();
  const list = store.elements(listType.tag, request.keySpan(1));
  // Redis replies 0 for an absent key, and -1 for a list without the pivot.
  if (indexesOf(list, request.span(3), 'left', 1).length === 0) return reply.integer(list.size === 0 ? 0 : -1);
  const [handle, pivot, value] = [store.list(request.key(1)), decodeSpan(list.name), storedValueOf(request.bytesAt(4))];
  if (isBefore) handle.insertBefore(pivot, value);
  else handle.insertAfter(pivot, value);
  reply.integer(list.size);
}

/** LREM KEY COUNT ELEMENT. A count of 2 removes the first two matches, -2 the last two, and 0 all. */
function removeMatches({ store, reply }: Context, request: Request): void {
  const count = request.clamped(2);
  const list = store.elements(listType.tag, request.keySpan(1));
  const found = indexesOf(
    list,
    request.span(3),
    count < 0 ? 'right' : 'left',
    count === 0 ? Infinity : Math.abs(count),
  );
  // The highest index comes first, so that the others stay valid.
  for (const index of count < 0 ? found : found.reverse()) list.removeRange(index, index + 1);
  reply.integer(found.length);
}

interface PositionOptions {
  /** The first match to report: 2 skips one match. A negative rank searches backwards, so -1 is the last match. */
  readonly rank: number;
  /** The most matches in the reply; 0 for all. If undefined, the reply is one index instead of a list. */
  readonly count: number | undefined;
  /** The most elements to compare; 0 for all. */
  readonly maxlen: number;
}

/** Reads the options of LPOS. Errors: ERR. */
function positionOptions(request: Request): PositionOptions {
  const options = new Map<string, number>();
  for (let i = 3; i < request.count; i += 2) {
    const word = request.word(i);
    if (!['rank', 'count', 'maxlen'].includes(word) || i + 1 === request.count) throw syntaxError();
    // Redis negates a rank, which is impossible for the smallest integer.
    if (request.bigint(i + 1) === -(2n ** 63n)) throw new RedisError('ERR value is out of range');
    options.set(word, request.clamped(i + 1));
  }
  const { rank = 1, count, maxlen = 0 } = Object.fromEntries(options);
  if (rank === 0)
    throw new RedisError(
      "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
    );
  if ((count ?? 0) < 0) throw new RedisError("ERR COUNT can't be negative");
  if (maxlen < 0) throw new RedisError("ERR MAXLEN can't be negative");
  return { rank, count, maxlen };
}

/** LPOS KEY ELEMENT [RANK n] [COUNT n] [MAXLEN n] */
function positions({ store, reply }: Context, request: Request): void {
  const { rank, count, maxlen } = positionOptions(request);
  const list = store.elements(listType.tag, request.keySpan(1));
  const skipped = Math.abs(rank) - 1;
  const limit = count === 0 ? Infinity : skipped + (count ?? 1);
  const length = maxlen === 0 ? Infinity : maxlen;
  const found = indexesOf(list, request.span(2), rank > 0 ? 'left' : 'right', limit, length).slice(skipped);
  if (count === undefined) return found[0] === undefined ? reply.null() : reply.integer(found[0]);
  reply.array(found.length);
  for (const i of found) reply.integer(i);
}

/** Replies with `count` elements, the outermost first, and removes them. The list must have that many. */
function popItems(reply: ReplyWriter, list: ElementCursor, end: End, count: number): void {
  list.notePop();
  const from = end === 'left' ? 0 : list.size - count;
  list.selectRange(from, from + count, end === 'right');
  for (let i = 0; i < count; i++) replyValue(reply, list.next());
  list.removeRange(from, from + count);
}

/** LPOP and RPOP: KEY [COUNT]. With a count, the reply is a list. */
function pop(end: End): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    isQuick: true,
    mergeNote: POPS,
    run({ store, reply }, request) {
      const length = popCount(request);
      const list = store.elements(listType.tag, request.keySpan(1));
      const { size } = list;
      if (size === 0) return request.count === 2 ? reply.null() : reply.nullArray();
      const count = Math.min(length, size);
      if (request.count > 2) reply.array(count);
      popItems(reply, list, end, count);
    },
  };
}

/** Pops for LMPOP and BLMPOP, which reply with the key and its elements. Returns false if the list is empty. */
function popMany({ store, reply }: Context, key: string, end: End, length: number): boolean {
  const list = store.elements(listType.tag, key);
  const count = Math.min(length, list.size);
  if (count === 0) return false;
  beginPopped(reply, key, count);
  popItems(reply, list, end, count);
  return true;
}

/** Pops for BLPOP and BRPOP, which reply with the key and one element. Returns false if the list is empty. */
function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const list = store.elements(listType.tag, key);
  if (list.size === 0) return false;
  reply.array(2);
  reply.bulk(bytesOfName(key));
  popItems(reply, list, end, 1);
  return true;
}

/** LMOVE and RPOPLPUSH. `endsIn` returns the ends that a request selects. */
function move(arity: number, endsIn: (request: Request) => Ends): Command {
  return {
    arity,
    keys: TWO_KEYS,
    effects: ['read', 'write'],
    mergeNote: MOVES,
    run(context, request) {
      if (!moveOne(context, request.keySpan(1), request.keySpan(2), endsIn(request))) context.reply.null();
    },
  };
}

/** BLMOVE and BRPOPLPUSH. The last argument is the timeout. */
function blockingMove(arity: number, endsIn: (request: Request) => Ends): Command {
  return {
    arity,
    keys: TWO_KEYS,
    effects: ['read', 'write'],
    mergeNote: MOVES,
    run(context, request) {
      const [source, target, ends] = [request.key(1), request.key(2), endsIn(request)];
      const timeoutMs = timeoutIn(request, arity - 1);
      const move = (): boolean => moveOne(context, source, target, ends);
      const blocked = blockOnKeys(context, 'list', [source], timeoutMs, move);
      const { client, reply } = context;
      return client.isInExec || client.isInScript ? { ...blocked, replyTimeout: () => reply.null() } : blocked;
    },
  };
}

/** Moves an element to another list, or within one. Returns false if the source is empty. */
function moveOne({ store, reply }: Context, source: Span | string, target: Span | string, [from, to]: Ends): boolean {
  const list = store.elements(listType.tag, source);
  if (!findEnd(list, from)) return false;
  list.notePop();
  // The removal comes last, because the reply and the insertion can fail.
  replyValue(reply, list);
  const value = toStorable(list.copyOfValue());
  store.elements(listType.tag, target).pushItem(value, to === 'left');
  list.removeCurrent();
  return true;
}

/** Reads LEFT or RIGHT. Errors: ERR for another word. */
function endIn(request: Request, i: number): End {
  if (request.is(i, 'left')) return 'left';
  if (request.is(i, 'right')) return 'right';
  throw syntaxError();
}
