/**
 * Reads the contents of Yjs types for doc-json.ts, which explains the terms. Decides when reading pauses, and copes
 * with updates that change the document during a pause.
 */
import * as Y from 'yjs';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';

/** A Yjs type of any class. `_map` has its fields or attributes, and `_start` begins its sequence, a list of items. */
export type AnyType = Pick<Y.AbstractType<unknown>, '_map' | '_start' | 'doc'>;
/** The content of an item: characters, plain values, or one object of another kind. */
export type Content = string | readonly unknown[] | Y.Item['content'];

/** The items left to convert before the next pause. All conversions share this counter, which affects only timing. */
let itemsUntilPause = ITEMS_PER_STEP;
/** A *visit* inspects an item without converting it. That is cheaper, so it counts as a fraction of an item. */
const VISITS_PER_STEP = 2048;
export const VISIT_COST: number = ITEMS_PER_STEP / VISITS_PER_STEP;

/** Charges work, counted in converted items, to the present step. Returns true if the caller must pause now. */
export function chargeAndCheckPause(work = 1): boolean {
  itemsUntilPause -= work;
  if (itemsUntilPause > 0) return false;
  itemsUntilPause = ITEMS_PER_STEP;
  return true;
}

export function* some<T>(items: Iterable<T>, test: (item: T) => boolean): Steps<boolean> {
  for (const item of items) {
    if (test(item)) return true;
    if (chargeAndCheckPause(VISIT_COST)) yield;
  }
  return false;
}

export function hasFields(type: AnyType): Steps<boolean> {
  return some(type._map.values(), (item) => !item.deleted);
}

/** Lists the contents of a type's sequence, in a form that later updates do not change. Pauses only in a long one. */
export function* contentsOf({ _start, doc }: AnyType): Steps<Content[]> {
  const contents: Content[] = [];
  let visits = 0;
  for (let item = _start; item !== null; item = item.right) {
    if (!item.deleted) contents.push(snapshotOf(item.content));
    if (++visits < VISITS_PER_STEP) continue;
    visits = 0;
    const last = item.lastId;
    yield;
    // Yjs may have split or merged the item during the pause, so find it again by the id of its last element.
    const found: Y.Item | Y.GC = Y.getItem((doc as Y.Doc).store, last);
    // A placeholder instead of an item means that the whole type was deleted.
    if (!(found instanceof Y.Item)) break;
    item = found;
    // If a merge has appended elements to the item, list them too. The elements of an item have consecutive `clock`
    // numbers, so `listed` counts those up to `last`. `splice` returns the elements after them.
    const listed = last.clock + 1 - item.id.clock;
    if (!item.deleted && listed < item.length) contents.push(snapshotOf(item.content.copy().splice(listed)));
  }
  itemsUntilPause -= visits * VISIT_COST;
  return contents;
}

/**
 * Returns content in a form that stays valid across pauses. No copy is needed: when Yjs splits or merges items, it
 * assigns a new `str` or `arr` to the content object, and leaves the old one unchanged.
 */
export function snapshotOf(content: Y.Item['content']): Content {
  if (content instanceof Y.ContentString) return content.str;
  return content instanceof Y.ContentAny || content instanceof Y.ContentJSON ? content.arr : content;
}

export function valuesOf(content: Content): readonly unknown[] {
  if (typeof content === 'string') return content.split('');
  return 'getContent' in content ? content.getContent() : content;
}
