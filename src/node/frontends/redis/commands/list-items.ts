/**
 * Reads and searches the elements of a list for the commands in lists.ts.
 *
 * SDK clients can store any JSON value in a list. Redis clients see its *text*: a string or bytes as they are, and any
 * other value as JSON.
 */
import { itemsOfBatches, listAll } from '../../../../base/steps.js';
import type { List } from '../../../../store/handles/list.js';
import { bytesOf, storedValueOf, type Text, textOf } from '../strings/stored-text.js';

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
 * element.
 */
export function visitUntil(list: List, end: End, length: number, visit: (item: Item) => boolean): Item | undefined {
  for (const { id, value } of itemsOfBatches(elementsAtEnd(list, length, end))) {
    const item = { id, value, text: textOf(value) as Text };
    if (visit(item)) return item;
  }
  return undefined;
}

/** Up to `length` elements at one end, the outermost first. */
export function elementsAtEnd(list: List, length: number, end: End): ReturnType<List['rangeInSteps']> {
  const size = list.size();
  return end === 'right' ? list.reversedInSteps(Math.max(0, size - length), size) : list.rangeInSteps(0, length);
}
