/** Compares successive values of a subscribed list. Unchanged items are usually the same objects, which is quick. */
import { isSame } from './same.js';

export interface ListChanges<Item> {
  readonly removed: Item[];
  /** The items that are new or have changed, in the order of the list. */
  readonly present: { readonly item: Item; readonly isNew: boolean }[];
}

export function listChanges<Item>(
  before: readonly Item[],
  now: readonly Item[],
  idOf: (item: Item) => string,
): ListChanges<Item> {
  const shorter = Math.min(before.length, now.length);
  let [start, end] = [0, 0];
  while (start < shorter && before[start] === now[start]) start++;
  while (start + end < shorter && before[before.length - 1 - end] === now[now.length - 1 - end]) end++;
  const old = new Map(before.slice(start, before.length - end).map((item) => [idOf(item), item]));
  const present: ListChanges<Item>['present'] = [];
  for (const item of now.slice(start, now.length - end)) {
    const earlier = old.get(idOf(item));
    old.delete(idOf(item));
    if (!isSame(earlier, item)) present.push({ item, isNew: earlier === undefined });
  }
  return { removed: [...old.values()], present };
}
