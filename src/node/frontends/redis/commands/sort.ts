/**
 * SORT: lists the elements of a list, set or sorted set in another order. Other keys can determine the order (BY), and
 * provide the values in the reply (GET).
 *
 * Example: `SORT ids BY age:* GET user:*->name` sorts the element 7 by the value of the key `age:7`, and replies with
 * the field `name` of the hash `user:7`.
 *
 * Keys and members are bytes in Redis, but strings in the store; `nameOf` and `bytesOfName` convert between the two.
 *
 * Cost: all elements are in memory together, with the value by which each is sorted.
 */
import { compareBytes } from '../../../../base/byte-array.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { storeItems } from '../execution/full-memory.js';
import { bytesOfName, nameOf } from '../keys/names.js';
import { RedisError, syntaxError, wrongType } from '../resp/redis-error.js';
import { floatIn, type Request } from '../resp/request.js';
import { type Limit, NO_LIMIT, type Ranks } from '../containers/sorted-ranges.js';
import { bytesOf, checkSize, storedValueOf, textOf } from '../strings/stored-text.js';
import { ELEMENT, limitedReader, type PatternReader } from './sort-patterns.js';

/** Values up to this length are compared in JavaScript (`compareValues`). */
const SHORT_BYTES = 64;

export const SORT: Commands = {
  sort: sortCommand({ isReadOnly: false }),
  sort_ro: sortCommand({ isReadOnly: true }),
};

interface Options {
  /** The pattern of the keys whose values determine the order. A pattern without `*` turns sorting off. */
  readonly by: Buffer | undefined;
  /** The GET patterns. Each adds one value per element to the reply. If empty, the reply lists the elements. */
  readonly getPatterns: readonly Buffer[];
  readonly limit: Limit;
  readonly isReversed: boolean;
  /** The option ALPHA: whether values are compared as bytes, and not as numbers. */
  readonly isAlphabetic: boolean;
  /** The list that receives the result. */
  readonly target: string | undefined;
}

/** An element with the value by which it is sorted: `text` with ALPHA, and otherwise `score`. */
interface Item {
  readonly element: Buffer;
  readonly text: Buffer | undefined;
  readonly score: number;
}

function sortCommand({ isReadOnly }: { readonly isReadOnly: boolean }): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: isReadOnly ? ['read'] : ['read', 'write'],
    targetAt: 0,
    ...(isReadOnly ? {} : { mergeNote: 'with STORE, the result of each region is added: elements of both remain' }),
    run(context, request) {
      const options = optionsIn(context, request, isReadOnly);
      const { target } = options;
      if (target !== undefined) context.route?.checkKey(target);
      const result = resultOf(context, request.key(1), options);
      if (target === undefined) return context.reply.bulks(result);
      const texts = result.map((text) => text ?? Buffer.alloc(0));
      for (const text of texts) checkSize(text);
      const list = context.store.list(target);
      storeItems(
        context,
        target,
        texts,
        ({ length }) => length,
        (text) => list.append(storedValueOf(text)),
      );
    },
  };
}

/** Sorts the elements, and applies LIMIT and GET. An item is undefined if a GET pattern finds no value. */
function resultOf(context: Context, key: string, options: Options): (Buffer | undefined)[] {
  const read = limitedReader(context);
  const order = withDeterministicOrder(context, key, options);
  const [offset, count] = options.limit;
  const from = Math.max(0, offset);
  const page = [from, count < 0 ? Infinity : from + count] as const;
  let chosen: Buffer[];
  if (keepsOrder(order.by)) chosen = elementsOf(context, key, page, order.isReversed);
  else {
    const readsBackwards = false;
    const all = elementsOf(context, key, [0, Infinity], readsBackwards);
    chosen = sortElements(read, all, order).slice(...page);
  }
  return options.getPatterns.length === 0 ? chosen : readGetPatterns(read, chosen, options.getPatterns);
}

/** For each element, the values of all patterns of GET. */
function readGetPatterns(read: PatternReader, elements: Buffer[], patterns: readonly Buffer[]): (Buffer | undefined)[] {
  const values: (Buffer | undefined)[] = [];
  for (const element of elements)
    for (const pattern of patterns) {
      values.push(read(pattern, element));
    }
  return values;
}

/** Reads [BY pattern] [LIMIT offset count] [GET pattern …] [ASC | DESC] [ALPHA] [STORE key]. Errors: ERR, NOPERM. */
function optionsIn({ client: { permissions, keyPrefix } }: Context, request: Request, isReadOnly: boolean): Options {
  const getPatterns: Buffer[] = [];
  let by: Buffer | undefined;
  let target: string | undefined;
  let limit: Limit = NO_LIMIT;
  let isReversed = false;
  let isAlphabetic = false;
  const patternAt = (i: number): Buffer => {
    const pattern = Buffer.from(request.bytesAt(i));
    const start = pattern.indexOf(ELEMENT);
    // The pattern can name any key that begins with the text before its `*`.
    if (start >= 0) permissions.checkAll('read', keyPrefix + (start === 0 ? '' : nameOf(pattern, 0, start)));
    return pattern;
  };
  for (let i = 2; i < request.count; i++) {
    const word = request.word(i);
    const rest = request.count - i - 1;
    if (word === 'asc' || word === 'desc') isReversed = word === 'desc';
    else if (word === 'alpha') isAlphabetic = true;
    else if (word === 'limit' && rest >= 2) limit = [request.clamped(++i), request.clamped(++i)];
    else if (word === 'by' && rest >= 1) by = patternAt(++i);
    else if (word === 'get' && rest >= 1) getPatterns.push(patternAt(++i));
    else if (word === 'store' && rest >= 1 && !isReadOnly) target = request.key(++i);
    else throw syntaxError();
  }
  if (target !== undefined) for (const effect of ['write', 'delete'] as const) permissions.check(effect, target);
  return { by, getPatterns, limit, isReversed, isAlphabetic, target };
}

/**
 * Returns the options to sort with. They differ from the request in one case: `BY nosort` on a set, which has no
 * defined order. Scripts and STORE need a deterministic result, so for them the set is sorted alphabetically.
 */
function withDeterministicOrder({ store, client }: Context, key: string, options: Options): Options {
  const needsOrder = client.isInScript || options.target !== undefined;
  if (!needsOrder || !keepsOrder(options.by) || store.type(key) !== 'set') return options;
  return { ...options, by: undefined, isAlphabetic: true };
}

/**
 * Reads the elements at the positions [from, to) in their stored order. With `isReversed`, a list or sorted set is read
 * from its end. Errors: WRONGTYPE.
 */
function elementsOf({ store }: Context, key: string, [from, to]: Ranks, isReversed: boolean): Buffer[] {
  const type = store.type(key);
  if (type === undefined) return [];
  if (type === 'set')
    return store
      .set(key)
      .listValues()
      .toArray()
      .map((name) => bytesOf(bytesOfName(name)))
      .slice(from, to);
  // Converts [from, to) into positions that count from the start, clamped to `size`.
  const ranksAmong = (size: number): Ranks =>
    isReversed ? [Math.max(0, size - to), Math.max(0, size - from)] : [Math.min(from, size), Math.min(to, size)];
  let elements: Buffer[];
  if (type === 'list') {
    const list = store.list(key);
    elements = list
      .listRange(...ranksAmong(list.size()))
      .toArray()
      .map(({ value }) => bytesOf(textOf(value) ?? ''));
  } else if (type === 'sorted') {
    const sortedSet = store.sorted(key);
    const members = sortedSet.listRange(...ranksAmong(sortedSet.size()));
    elements = members.toArray().map(({ member }) => bytesOf(bytesOfName(member)));
  } else throw wrongType();
  return isReversed ? elements.reverse() : elements;
}

/** A pattern without `*`, as in `BY nosort`, turns sorting off. DESC still reverses a list or a sorted set. */
function keepsOrder(by: Buffer | undefined): boolean {
  return by !== undefined && !by.includes(ELEMENT);
}

function sortElements(read: PatternReader, elements: Buffer[], { by, isAlphabetic, isReversed }: Options): Buffer[] {
  const items: Item[] = [];
  for (const element of elements) {
    const text = by === undefined ? element : read(by, element);
    items.push({ element, text, score: isAlphabetic ? 0 : scoreIn(text) });
  }
  const compare = isAlphabetic ? compareTexts : compareScores;
  const inOrder = items.sort(isReversed ? (a, b) => compare(b, a) : compare);
  return inOrder.map(({ element }) => element);
}

function scoreIn(text: Buffer | undefined): number {
  const score = text === undefined ? 0 : floatIn(text.toString('latin1'));
  if (score === undefined) throw new RedisError("ERR One or more scores can't be converted into double");
  return score;
}

function compareScores(a: Item, b: Item): number {
  if (a.score === b.score) return compareValues(a.element, b.element);
  return a.score < b.score ? -1 : 1;
}

/** Elements without a text come first. */
function compareTexts(a: Item, b: Item): number {
  if (a.text === undefined || b.text === undefined) return Number(a.text !== undefined) - Number(b.text !== undefined);
  return compareValues(a.text, b.text);
}

/** The native `Buffer.compare` is much faster per byte, but its call overhead pays off only for long values. */
function compareValues(a: Buffer, b: Buffer): number {
  return a.length > SHORT_BYTES ? Buffer.compare(a, b) : compareBytes(a, b);
}
