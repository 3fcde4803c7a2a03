/**
 * Reads and searches the elements of a list for the commands in lists.ts. Each `yield` is a *pause*, in which other
 * clients may change the list.
 *
 * SDK clients can store any JSON value in a list. Redis clients see its *text*: a string or bytes as they are, and any
 * other value as JSON. This conversion is slow for long arrays and objects, and is a reason to pause.
 */
import { EncodedValue } from '../../../../base/encoded-value.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { LATER, listAll, listInSteps, type Steps } from '../../../../base/steps.js';
import type { List } from '../../../../store/handles/list.js';
import type { Context } from '../execution/command.js';
import { finishWithinMemory, uncounted } from '../execution/large-reads.js';
import type { Popped } from '../execution/long-pops.js';
import { ITEMS_AT_ONCE } from '../execution/long-replies.js';
import { bytesOf, type Text, textInSteps, textOf, storedValueOf } from '../strings/stored-text.js';

/** The left end has the index 0. */
export type End = 'left' | 'right';

/** An element that has been read from a list. */
interface Item {
  readonly id: string;
  /** The value as Redis clients see it. */
  readonly text: Text;
  /** The value in the store; a long one is still encoded. */
  readonly value: unknown;
}

/** An element before its value is converted to text. */
type StoredItem = Omit<Item, 'text'>;

/** The elements with indexes in [from, to). */
export function itemsIn(list: List, from: number, to: number): Steps<Item[]> {
  return withTexts(list.rangeInSteps(from, to));
}

/**
 * Collects batches of elements, and converts each value to its text. Pauses after each batch. Instead of a batch, the
 * store can yield undefined (a plain pause) or LATER (wait for other work); both are passed on.
 */
function* withTexts(batches: Iterable<readonly StoredItem[] | typeof LATER | undefined>): Steps<Item[]> {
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
export function itemAt(list: List, index: number): Item | undefined {
  const i = index < 0 ? list.size() + index : index;
  const [element] = i < 0 || i >= list.size() ? [] : listAll(list.rangeInSteps(i, i + 1));
  // List the fields explicitly, because `{ ...element, text }` would take a slow path in V8.
  return element && { id: element.id, value: element.value, text: textOf(element.value) as Text };
}

export function itemAtEnd(list: List, end: End): Item | undefined {
  return itemAt(list, end === 'right' ? -1 : 0);
}

/** Returns a test for elements with these bytes. */
export function hasBytes(bytes: Buffer): (item: Item) => boolean {
  // `storedValueOf` returns a string for valid UTF-8, and otherwise the bytes.
  const wanted = storedValueOf(bytes);
  return ({ text }) =>
    typeof wanted === 'string' ? text === wanted : typeof text !== 'string' && bytesOf(text).equals(wanted);
}

/**
 * Calls `visit` for up to `length` elements, starting at `end`. Stops when `visit` returns true, and returns that
 * element. The search pauses, so a callback must check `isUnchanged` before it relies on an element for a write.
 */
export function* visitUntil(
  context: Context,
  list: List,
  end: End,
  length: number,
  visit: (item: Item) => boolean,
): Steps<Item | undefined> {
  // Only one batch is in memory at a time, so `uncounted` exempts the batches from the command's memory limit.
  for (const batch of uncounted(context, elementsAtEnd(list, length, end))) {
    const found = (yield* withTexts([batch])).find(visit);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Whether the list still has an element that was read before a pause, with the same value. */
export function isUnchanged(list: List, { id, value, text }: Item): boolean {
  // Despite its name, `getInSteps` returns at once. It leaves a long value encoded.
  const present = list.getInSteps(id);
  // Compare long values in their encoded form, because converting them to text again would be slow.
  if (EncodedValue.is(value) && EncodedValue.is(present)) return Buffer.compare(value.encoded, present.encoded) === 0;
  const presentText = textOf(present);
  if (presentText === undefined || typeof presentText === 'string' || typeof text === 'string')
    return presentText === text;
  return bytesOf(presentText).equals(text);
}

/**
 * Reads up to `length` elements for a pop, the outermost first. If possible it reads them without a pause, so that no
 * other client can pop them in between. If they are too many, or too slow to convert (`convertibleCount`), it
 * pauses and sets `hasPaused`. The pop must then check each element again.
 */
export function* readForPop(
  context: Context,
  list: List,
  length: number,
  end: End,
): Steps<Pick<Popped<Item>, 'items' | 'hasPaused'>> {
  const elements = elementsAtEnd(list, length, end);
  /**
   * The elements that `tryWithoutPause` has consumed from `elements`, kept in case it gives up. Each element is a batch
   * of its own, so that the free memory is checked after each conversion.
   */
  let consumed: StoredItem[][] | undefined;
  function* tryWithoutPause(): Steps<Item[] | undefined> {
    const listed = yield* listInSteps(elements);
    consumed = listed.map((element) => [element]);
    return convertibleCount(listed) < listed.length ? undefined : yield* withTexts(consumed);
  }
  // `finishWithinMemory` runs all steps without pausing, and only checks the free memory between them.
  const atOnce = length <= ITEMS_AT_ONCE ? finishWithinMemory(context, tryWithoutPause()) : undefined;
  if (atOnce !== undefined) return { items: atOnce, hasPaused: false };
  const items = yield* withTexts(consumed ?? elements);
  return { items, hasPaused: true };
}

/** Up to `length` elements at one end, the outermost first. */
function elementsAtEnd(list: List, length: number, end: End): ReturnType<List['rangeInSteps']> {
  const size = list.size();
  return end === 'right' ? list.reversedInSteps(Math.max(0, size - length), size) : list.rangeInSteps(0, length);
}

/** How many of the `count` elements at one end BLMPOP can pop without a pause. */
export function countAtOnce(context: Context, key: string, end: End, count: number): number {
  function* countInSteps(): Steps<number> {
    const elements: StoredItem[] = [];
    for (const batch of elementsAtEnd(context.store.list(key), count, end)) {
      if (typeof batch === 'object') elements.push(...batch);
      if (convertibleCount(elements) < elements.length) break;
      yield;
    }
    return convertibleCount(elements);
  }
  return finishWithinMemory(context, countInSteps());
}

/**
 * How many of the leading elements can be converted to text in one step. Their arrays and objects may have
 * `MAX_VALUE_BYTES` in total. The first element always fits.
 */
function convertibleCount(elements: readonly StoredItem[]): number {
  let bytes = 0;
  const firstOverLimit = elements.findIndex(({ value }) => {
    bytes += bytesToConvert(value);
    return bytes > MAX_VALUE_BYTES;
  });
  return firstOverLimit < 0 ? elements.length : Math.max(1, firstOverLimit);
}

/** The size of a long array or object, which an SDK client has stored and which must become JSON; otherwise 0. */
function bytesToConvert(value: unknown): number {
  return EncodedValue.is(value) && value.isNested ? value.encoded.length : 0;
}
