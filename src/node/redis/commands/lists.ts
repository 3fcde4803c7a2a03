/**
 * Commands for lists. Each element in the store has an ID. Commands find an element by its index or text, and then
 * change it by its ID, which stays valid while other clients insert and remove elements.
 */
import { EncodedValue } from '../../../base/encoded-value.js';
import { MAX_VALUE_BYTES } from '../../../base/limits.js';
import { LATER, listAll, listInSteps, type Steps } from '../../../base/steps.js';
import type { List } from '../../../store/handles/list.js';
import { atLeast, type Command, type Commands, type Context, TWO_KEYS, ONE_KEY } from '../command.js';
import { finishWithinMemory, uncounted } from '../large-reads.js';
import { ITEMS_AT_ONCE, popInParts, type Popped, replyInParts } from '../long-replies.js';
import { bytesOfName } from '../names.js';
import {
  afterExpiryOf,
  beginPopped,
  blockOnKeys,
  blockingMultiPop,
  blockingPop,
  multiPop,
  popCount,
  type Popping,
  timeoutIn,
} from '../pops.js';
import { RedisError, syntaxError } from '../redis-error.js';
import type { Request } from '../request.js';
import { bytesOf, checkValues, type Text, textInSteps, textOf, storedValueOf } from '../strings.js';

interface Item {
  readonly id: string;
  readonly text: Text;
  /** The value in the store; a long one is still encoded. */
  readonly value: unknown;
}

const INSERTIONS = 'both are in the list, in the same order everywhere';
const REMOVAL = 'removes the elements that have arrived in this region; concurrent insertions survive';
const POPS = 'both may return the same element';
const MOVES = 'both may move the same element, which is then in the target twice';
const ENDS = ['left', 'right'] as const;
/** The left end has the index 0. */
type End = (typeof ENDS)[number];
const POPPING: Popping<End> = { type: 'list', mergeNote: POPS, ends: ENDS, popOne, popMany, countAtOnce };

export const LISTS: Commands = {
  lpush: push('left', { mustExist: false }),
  rpush: push('right', { mustExist: false }),
  lpushx: push('left', { mustExist: true }),
  rpushx: push('right', { mustExist: true }),
  linsert: searchAndWrite(5, INSERTIONS, function* (list, request, context) {
    const { reply } = context;
    const where = request.word(2);
    if (where !== 'before' && where !== 'after') throw syntaxError();
    const matches = hasBytes(request.bytesAt(3));
    const pivot = yield* findItem(
      context,
      list,
      'left',
      list.size(),
      (item) => matches(item) && isUnchanged(list, item),
    );
    // Redis replies 0 for an absent key, and -1 for a list without the pivot.
    if (pivot === undefined) return reply.integer(list.size() === 0 ? 0 : -1);
    const value = storedValueOf(request.bytesAt(4));
    if (where === 'before') list.insertBefore(pivot.id, value);
    else list.insertAfter(pivot.id, value);
    return reply.integer(list.size());
  }),
  lset: write(4, 'of each element, the last write wins', (list, request, { reply }) => {
    const size = list.size();
    if (size === 0) throw new RedisError('ERR no such key');
    const item = itemAt(list, request.clamped(2));
    if (item === undefined) throw new RedisError('ERR index out of range');
    list.set(item.id, storedValueOf(request.bytesAt(3)));
    reply.ok();
  }),
  lrem: searchAndWrite(4, REMOVAL, removeMatches),
  ltrim: write(4, REMOVAL, function* (list, request, { reply }) {
    const [from, to] = rangeIn(request, list.size());
    yield* from < to ? list.trimInSteps(from, to) : list.trimInSteps(0, 0);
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
  llen: read(2, (list, _, { reply }) => reply.integer(list.size())),
  lindex: read(3, (list, request, { reply }) => reply.bulk(itemAt(list, request.clamped(2))?.text)),
  lrange: read(4, function* (list, request, { reply }) {
    const items = yield* itemsIn(list, ...rangeIn(request, list.size()));
    const begin = (): void => reply.array(items.length);
    yield* replyInParts(reply, items, begin, ({ text }) => reply.bulk(text));
  }),
  lpos: read(atLeast(3), positions),
};

type Run = (list: List, request: Request, context: Context) => Steps<void> | void;
/** The end of the source from which an element moves, and the end of the target at which it arrives. */
type Ends = readonly [source: End, target: End];

/** A command that reads the list in argument 1. */
function read(arity: number, run: Run): Command {
  return {
    arity,
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => run(context.store.list(request.key(1)), request, context),
  };
}

function write(arity: number, mergeNote: string, run: Run): Command {
  return { ...read(arity, run), effects: ['write'], mergeNote };
}

/** The reply of these commands shows whether the list has an element, so they also need the permission to read. */
function searchAndWrite(arity: number, mergeNote: string, run: Run): Command {
  return { ...write(arity, mergeNote, run), effects: ['read', 'write'] };
}

function push(end: End, { mustExist }: { readonly mustExist: boolean }): Command {
  return {
    ...write(atLeast(3), INSERTIONS, (list, request, { reply }) => {
      checkValues(request, 2);
      if (!mustExist || list.size() > 0)
        for (let i = 2; i < request.count; i++) add(list, end, storedValueOf(request.bytesAt(i)));
      reply.integer(list.size());
    }),
    splitting: { firstItem: 2, combine: 'last', check: (_, part) => checkValues(part, 2) },
  };
}

function add(list: List, end: End, value: unknown): void {
  if (end === 'right') list.append(value);
  else list.prepend(value);
}

/** The elements with indexes in [from, to). */
function itemsIn(list: List, from: number, to: number): Steps<Item[]> {
  return withTexts(list.rangeInSteps(from, to));
}

function* withTexts(batches: Iterable<readonly Omit<Item, 'text'>[] | typeof LATER | undefined>): Steps<Item[]> {
  const items: Item[] = [];
  for (const batch of batches) {
    if (batch !== LATER)
      for (const { id, value } of batch ?? [])
        items.push({ id, value, text: (typeof value === 'string' ? value : yield* textInSteps(value)) as Text });
    yield batch === LATER ? LATER : undefined;
  }
  return items;
}

/** An element by its index. Negative indexes count from the end. */
function itemAt(list: List, index: number): Item | undefined {
  const i = index < 0 ? list.size() + index : index;
  const [element] = i < 0 || i >= list.size() ? [] : listAll(list.rangeInSteps(i, i + 1));
  // A spread with a further field would take a slow path of V8.
  return element && { id: element.id, value: element.value, text: textOf(element.value) as Text };
}

function itemAtEnd(list: List, end: End): Item | undefined {
  return itemAt(list, end === 'right' ? -1 : 0);
}

/** The indexes that KEY START STOP selects, as [from, to). STOP is included; negative ones count from the end. */
function rangeIn(request: Request, size: number): [from: number, to: number] {
  const absolute = (index: number): number => (index < 0 ? size + index : index);
  const from = absolute(request.clamped(2));
  const last = absolute(request.clamped(3));
  return [Math.max(0, from), Math.max(0, Math.min(size, last + 1))];
}

/** Returns a test for elements with these bytes. */
function hasBytes(bytes: Buffer): (item: Item) => boolean {
  const wanted = storedValueOf(bytes);
  return ({ text }) =>
    typeof wanted === 'string' ? text === wanted : typeof text !== 'string' && bytesOf(text).equals(wanted);
}

/** LREM KEY COUNT ELEMENT. A count of 2 removes the first two matches, -2 the last two, and 0 all. */
function* removeMatches(list: List, request: Request, context: Context): Steps<void> {
  const count = request.clamped(2);
  const limit = count === 0 ? Infinity : Math.abs(count);
  const matches = hasBytes(request.bytesAt(3));
  let removed = 0;
  yield* findItem(context, list, count < 0 ? 'right' : 'left', list.size(), (item) => {
    if (!matches(item) || !isUnchanged(list, item)) return false;
    list.delete(item.id);
    return ++removed === limit;
  });
  context.reply.integer(removed);
}

/** Visits up to `length` elements from one end on, and returns the first for which `isLast` is true. */
function* findItem(
  context: Context,
  list: List,
  end: End,
  length: number,
  isLast: (item: Item) => boolean,
): Steps<Item | undefined> {
  for (const batch of uncounted(context, elementsAtEnd(list, length, end))) {
    const found = (yield* withTexts([batch])).find(isLast);
    if (found !== undefined) return found;
  }
  return undefined;
}

interface PositionOptions {
  /** The first match to report: 2 is the second one, and -1 the last one, from which the search runs backwards. */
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
function* positions(list: List, request: Request, context: Context): Steps<void> {
  const { reply } = context;
  const { rank, count, maxlen } = positionOptions(request);
  const equals = hasBytes(request.bytesAt(2));
  const size = list.size();
  const limit = count === 0 ? Infinity : (count ?? 1);
  const found: number[] = [];
  let [visited, matches] = [0, 0];
  yield* findItem(context, list, rank > 0 ? 'left' : 'right', maxlen === 0 ? size : Math.min(maxlen, size), (item) => {
    if (equals(item) && ++matches >= Math.abs(rank)) found.push(rank > 0 ? visited : size - 1 - visited);
    visited++;
    return found.length === limit;
  });
  if (count === undefined) return found[0] === undefined ? reply.null() : reply.integer(found[0]);
  const begin = (): void => reply.array(found.length);
  return yield* replyInParts(reply, found, begin, (i) => reply.integer(i));
}

/**
 * Up to `length` elements at one end, the outermost first. A few are read without a pause, so that no other client can
 * pop them as well, unless they are longer together than one value may be.
 */
function* outermost(
  context: Context,
  list: List,
  length: number,
  end: End,
): Steps<Pick<Popped<Item>, 'items' | 'hasPaused'>> {
  const elements = elementsAtEnd(list, length, end);
  /** A batch for each element, so that the node checks its memory while it converts long ones. */
  let few: Omit<Item, 'text'>[][] | undefined;
  function* readFew(): Steps<Item[] | undefined> {
    const listed = yield* listInSteps(elements);
    few = listed.map((element) => [element]);
    return countFitting(listed) < listed.length ? undefined : yield* withTexts(few);
  }
  const atOnce = length <= ITEMS_AT_ONCE ? finishWithinMemory(context, readFew()) : undefined;
  const hasPaused = atOnce === undefined;
  const items = atOnce ?? (yield* withTexts(few ?? elements));
  return { items, hasPaused };
}

/** Up to `length` elements at one end, the outermost first. */
function elementsAtEnd(list: List, length: number, end: End): ReturnType<List['rangeInSteps']> {
  const size = list.size();
  return end === 'right' ? list.reversedInSteps(Math.max(0, size - length), size) : list.rangeInSteps(0, length);
}

function countAtOnce(context: Context, key: string, end: End, count: number): number {
  function* countInSteps(): Steps<number> {
    const elements: Omit<Item, 'text'>[] = [];
    for (const batch of elementsAtEnd(context.store.list(key), count, end)) {
      if (typeof batch === 'object') elements.push(...batch);
      if (countFitting(elements) < elements.length) break;
      yield;
    }
    return countFitting(elements);
  }
  return finishWithinMemory(context, countInSteps());
}

/** The number of leading elements that are together no longer than one value may be; at least one. */
function countFitting(elements: readonly Omit<Item, 'text'>[]): number {
  let bytes = 0;
  const tooMany = elements.findIndex(({ value }) => (bytes += encodedLength(value)) > MAX_VALUE_BYTES);
  return tooMany < 0 ? elements.length : Math.max(1, tooMany);
}

/** The encoded length of a value that must be converted to JSON, or else 0. */
function encodedLength(value: unknown): number {
  return EncodedValue.is(value) && value.isNested ? value.encoded.length : 0;
}

/** Removes elements at one end and replies with them. False if there are none. @param begin writes their number */
function* popAll(
  context: Context,
  list: List,
  end: End,
  length: number,
  begin: (count: number) => void,
): Steps<boolean> {
  const { reply } = context;
  while (list.size() > 0) {
    const hasPopped = yield* popInParts(reply, {
      ...(yield* outermost(context, list, length, end)),
      begin,
      write: ({ text }) => reply.bulk(text),
      remove: ({ id }) => list.delete(id),
      isThere: (item) => isUnchanged(list, item),
      sizeOf: ({ text }) => Buffer.byteLength(text),
    });
    if (hasPopped) return true;
  }
  return false;
}

/** Whether the list still has an element that was read before a pause, with the same value. */
function isUnchanged(list: List, { id, value, text }: Item): boolean {
  const present = list.getInSteps(id);
  // Converting a long value to a text again would take long.
  if (EncodedValue.is(value) && EncodedValue.is(present)) return Buffer.compare(value.encoded, present.encoded) === 0;
  const presentText = textOf(present);
  if (presentText === undefined || typeof presentText === 'string' || typeof text === 'string')
    return presentText === text;
  return bytesOf(presentText).equals(text);
}

/** LPOP and RPOP: KEY [COUNT]. With a count, the reply is a list. */
function pop(end: End): Command {
  return {
    ...write(atLeast(2), POPS, (list, request, context) => {
      const { reply } = context;
      const length = popCount(request);
      if (request.count === 2) {
        const item = itemAtEnd(list, end);
        reply.bulk(item?.text);
        if (item !== undefined) list.delete(item.id);
        return undefined;
      }
      if (list.size() === 0) return reply.nullArray();
      return length === 0 ? reply.array(0) : popOrNull(context, list, end, length);
    }),
    effects: ['read', 'write'],
    handsOutData: true,
  };
}

function* popOrNull(context: Context, list: List, end: End, length: number): Steps<void> {
  const { reply } = context;
  if (!(yield* popAll(context, list, end, length, (count) => reply.array(count)))) reply.nullArray();
}

function popMany(context: Context, key: string, end: End, length: number): Steps<boolean> {
  const { reply, store } = context;
  return popAll(context, store.list(key), end, length, (count) => beginPopped(reply, key, count));
}

function popOne({ store, reply }: Context, key: string, end: End): boolean {
  const list = store.list(key);
  const first = itemAtEnd(list, end);
  if (first === undefined) return false;
  reply.bulks([bytesOfName(key), first.text]);
  list.delete(first.id);
  return true;
}

function move(arity: number, endsIn: (request: Request) => Ends): Command {
  return {
    arity,
    keys: TWO_KEYS,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: MOVES,
    run(context, request) {
      if (!moveOne(context, request.key(1), request.key(2), endsIn(request))) context.reply.null();
    },
  };
}

/** The last argument is the timeout. */
function blockingMove(arity: number, endsIn: (request: Request) => Ends): Command {
  return {
    arity,
    keys: TWO_KEYS,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: MOVES,
    run(context, request) {
      const [source, target, ends] = [request.key(1), request.key(2), endsIn(request)];
      const timeoutMs = timeoutIn(request, arity - 1);
      const move = (): boolean => moveOne(context, source, target, ends);
      return afterExpiryOf(source, target, context, blockOnKeys(context, 'list', [source], timeoutMs, move));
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
  add(store.list(target), to, storedValueOf(bytesOf(item.text)));
  list.delete(item.id);
  return true;
}

/** Reads LEFT or RIGHT. Errors: ERR for another word. */
function endIn(request: Request, i: number): End {
  const word = request.word(i);
  if (word !== 'left' && word !== 'right') throw syntaxError();
  return word;
}
