/**
 * Commands for lists. Each element in the store has an ID. Commands find an element by its index or text, and then
 * change it by its ID, which stays valid while other clients insert and remove elements.
 */
import { finish, listAll } from '../../../../base/steps.js';
import type { List } from '../../../../store/handles/list.js';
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
import { checkValues, storedValueOf, textOf } from '../strings/stored-text.js';
import { elementsAtEnd, type End, hasBytes, itemAt, itemAtEnd, visitUntil } from './list-items.js';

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
  linsert: searchAndWrite(5, INSERTIONS, (list, request, context) => {
    const { reply } = context;
    const where = request.word(2);
    if (where !== 'before' && where !== 'after') throw syntaxError();
    const matches = hasBytes(request.bytesAt(3));
    const pivot = visitUntil(list, 'left', list.size(), matches);
    // Redis replies 0 for an absent key, and -1 for a list without the pivot.
    if (pivot === undefined) return reply.integer(list.size() === 0 ? 0 : -1);
    const value = storedValueOf(request.bytesAt(4));
    if (where === 'before') list.insertBefore(pivot.id, value);
    else list.insertAfter(pivot.id, value);
    return reply.integer(list.size());
  }),
  lset: writeCommand(4, 'of each element, the last write wins', (list, request, { reply }) => {
    const size = list.size();
    if (size === 0) throw new RedisError('ERR no such key');
    const item = itemAt(list, request.clamped(2));
    if (item === undefined) throw new RedisError('ERR index out of range');
    list.set(item.id, storedValueOf(request.bytesAt(3)));
    reply.ok();
  }),
  lrem: searchAndWrite(4, REMOVAL, removeMatches),
  ltrim: writeCommand(4, REMOVAL, (list, request, { reply }) => {
    const [from, to] = rangeIn(request, list.size());
    // `trimInSteps` keeps the given range, so an empty range removes all elements.
    finish(from < to ? list.trimInSteps(from, to) : list.trimInSteps(0, 0));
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
  llen: readCommand(2, (list, _, { reply }) => reply.integer(list.size())),
  lindex: readCommand(3, (list, request, { reply }) => reply.bulk(itemAt(list, request.clamped(2))?.text)),
  lrange: readCommand(4, (list, request, { reply }) => {
    const items = listAll(list.rangeInSteps(...rangeIn(request, list.size())));
    reply.array(items.length);
    for (const { value } of items) reply.bulk(textOf(value));
  }),
  lpos: readCommand(atLeast(3), positions),
};

type Run = (list: List, request: Request, context: Context) => void;
/** The end of the source from which an element moves, and the end of the target at which it arrives. */
type Ends = readonly [source: End, target: End];

/** A command that reads the list in argument 1. */
function readCommand(arity: number, run: Run): Command {
  return {
    arity,
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => run(context.store.list(request.key(1)), request, context),
  };
}

function writeCommand(arity: number, mergeNote: string, run: Run): Command {
  return { ...readCommand(arity, run), effects: ['write'], mergeNote };
}

/** A write that searches for an element. Its reply reveals whether there is a match, so it needs read permission. */
function searchAndWrite(arity: number, mergeNote: string, run: Run): Command {
  return { ...writeCommand(arity, mergeNote, run), effects: ['read', 'write'] };
}

function push(end: End, { mustExist }: { readonly mustExist: boolean }): Command {
  return {
    ...writeCommand(atLeast(3), INSERTIONS, (list, request, { reply }) => {
      // Check the sizes of all values, from argument 2 on, before the first value is written.
      checkValues(request, 2);
      if (!mustExist || list.size() > 0)
        for (let i = 2; i < request.count; i++) add(list, end, storedValueOf(request.bytesAt(i)));
      reply.integer(list.size());
    }),
    addsItems: true,
  };
}

function add(list: List, end: End, value: unknown): void {
  if (end === 'right') list.append(value);
  else list.prepend(value);
}

/** The indexes that KEY START STOP selects, as [from, to). STOP is included; negative ones count from the end. */
function rangeIn(request: Request, size: number): [from: number, to: number] {
  const absolute = (index: number): number => (index < 0 ? size + index : index);
  const from = absolute(request.clamped(2));
  const last = absolute(request.clamped(3));
  return [Math.max(0, from), Math.max(0, Math.min(size, last + 1))];
}

/** LREM KEY COUNT ELEMENT. A count of 2 removes the first two matches, -2 the last two, and 0 all. */
function removeMatches(list: List, request: Request, context: Context): void {
  const count = request.clamped(2);
  const limit = count === 0 ? Infinity : Math.abs(count);
  const matches = hasBytes(request.bytesAt(3));
  let removed = 0;
  context.store.replica.moment.neverRefuse();
  visitUntil(list, count < 0 ? 'right' : 'left', list.size(), (item) => {
    if (!matches(item)) return false;
    list.delete(item.id);
    removed++;
    return removed === limit;
  });
  context.reply.integer(removed);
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
function positions(list: List, request: Request, context: Context): void {
  const { reply } = context;
  const { rank, count, maxlen } = positionOptions(request);
  const equals = hasBytes(request.bytesAt(2));
  const size = list.size();
  const limit = count === 0 ? Infinity : (count ?? 1);
  const found: number[] = [];
  let [visited, matches] = [0, 0];
  const isForward = rank > 0;
  const maxVisited = maxlen === 0 ? size : Math.min(maxlen, size);
  visitUntil(list, isForward ? 'left' : 'right', maxVisited, (item) => {
    if (equals(item)) {
      matches++;
      if (matches >= Math.abs(rank)) found.push(isForward ? visited : size - 1 - visited);
    }
    visited++;
    return found.length === limit;
  });
  if (count === undefined) return found[0] === undefined ? reply.null() : reply.integer(found[0]);
  reply.array(found.length);
  for (const i of found) reply.integer(i);
}

/**
 * Pops up to `length` elements and replies with them. Returns false, without a reply, if the list is empty.
 * @param begin writes the header of the reply, given the number of popped elements
 */
function popUpTo(context: Context, list: List, end: End, length: number, begin: (count: number) => void): boolean {
  if (list.size() === 0) return false;
  const items = listAll(elementsAtEnd(list, length, end));
  begin(items.length);
  for (const { value } of items) context.reply.bulk(textOf(value));
  for (const { id } of items) list.delete(id);
  return true;
}

/** LPOP and RPOP: KEY [COUNT]. With a count, the reply is a list. */
function pop(end: End): Command {
  return {
    ...writeCommand(atLeast(2), POPS, (list, request, context) => {
      const { reply } = context;
      const length = popCount(request);
      if (request.count === 2) {
        const item = itemAtEnd(list, end);
        reply.bulk(item?.text);
        if (item !== undefined) list.delete(item.id);
        return undefined;
      }
      if (list.size() === 0) return reply.nullArray();
      return void popUpTo(context, list, end, length, (count) => reply.array(count));
    }),
    effects: ['read', 'write'],
  };
}

/** Pops for LMPOP and BLMPOP, which reply with the key and its elements. Returns false if the list is empty. */
function popMany(context: Context, key: string, end: End, length: number): boolean {
  const { reply, store } = context;
  return popUpTo(context, store.list(key), end, length, (count) => beginPopped(reply, key, count));
}

/** Pops for BLPOP and BRPOP, which reply with the key and one element. Returns false if the list is empty. */
function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const list = store.list(key);
  const first = itemAtEnd(list, end);
  if (first === undefined) return false;
  reply.bulks([bytesOfName(key), first.text]);
  list.delete(first.id);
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
      if (!moveOne(context, request.key(1), request.key(2), endsIn(request))) context.reply.null();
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
function moveOne({ store, reply }: Context, source: string, target: string, [from, to]: Ends): boolean {
  const list = store.list(source);
  const item = itemAtEnd(list, from);
  if (item === undefined) return false;
  // The removal comes last, because the reply and the insertion can fail.
  reply.bulk(item.text);
  add(store.list(target), to, item.value);
  list.delete(item.id);
  return true;
}

/** Reads LEFT or RIGHT. Errors: ERR for another word. */
function endIn(request: Request, i: number): End {
  const word = request.word(i);
  if (word !== 'left' && word !== 'right') throw syntaxError();
  return word;
}
