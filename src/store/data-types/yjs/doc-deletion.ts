/**
 * Deletes the content of a nested Yjs type (a map, array or text inside another one) in steps. Yjs itself deletes the
 * content together with the type, in one recursive call. An update of six bytes could therefore block the process for a
 * long time, or overflow the stack.
 *
 * To avoid this, doc-integration.ts calls `detachContent` first, so that Yjs deletes an empty type. `deleteContent`
 * then deletes each item of the content and replaces it with a placeholder (`Y.GC`), as Yjs would do. No other
 * operation may be integrated until `deleteContent` has finished.
 *
 * In Yjs, an *item* is a run of characters or values. Its id is its `client` (editor) and its `clock` (a sequence
 * number). `DocTransactions` runs the generators of this file in a series of short Yjs transactions. The work is
 * reported with `charge`, and a transaction ends at the next `yield` once its budget is used up.
 */
import * as Y from 'yjs';
import { forEachInSteps, sortInSteps, type Steps } from '../../../base/steps.js';
import type { DocTransactions } from './doc-transactions.js';

/** The cost of one step of `collectSortedIds`, relative to inserting one item. */
const LISTING_COST = 4;

/**
 * The content of a type, as linked lists of items. `_start` is the first item of its sequence. `_map` has the newest
 * item of each field, whose `left` neighbours are the overwritten values.
 */
export type TypeContent = Pick<Y.AbstractType<unknown>, '_map' | '_start'>;

/**
 * Empties the nested type in an item that is about to be deleted, and returns the content for `deleteContent`. Returns
 * undefined if the item holds no type, or if the content must be kept.
 */
export function detachContent(item: Y.Item): TypeContent | undefined {
  if (!(item.content instanceof Y.ContentType)) return undefined;
  const { type } = item.content;
  // Leave the content in place if the application has exempted it from garbage collection, for example for undo.
  if (item.keep || type.doc?.gc !== true || !type.doc.gcFilter(item)) return undefined;
  const content = { _start: type._start, _map: type._map };
  type._start = null;
  type._map = new Map();
  return content;
}

/** Deletes all items of detached content, at any depth. Must run within `transactions.run`. */
export function* deleteContent(content: TypeContent, transactions: DocTransactions): Steps<void> {
  const ids: Y.ID[] = [];
  for (const _ of collectSortedIds(content, ids)) {
    transactions.charge(LISTING_COST);
    yield;
  }
  for (const id of ids) {
    const transaction = transactions.current;
    // Look the item up by its id, because Yjs may have merged it with a neighbour during a pause.
    const item: Y.Item | Y.GC = Y.getItem(transaction.doc.store, id);
    if (item instanceof Y.Item) {
      // At the end of the transaction, Yjs merges adjacent placeholders of newly deleted items. An item that was
      // deleted earlier must be queued for that merge explicitly.
      if (item.deleted) transaction._mergeStructs.push(item);
      else item.delete(transaction);
      // With this flag, `gc` replaces the whole item with a placeholder, and not only its content.
      const isParentCollected = true;
      item.gc(transaction.doc.store, isParentCollected);
      transactions.chargeDeletion(item);
    }
    yield;
  }
}

/**
 * Fills `ids` with the ids of all items, sorted by client and then newest first. Yjs keeps the operations of each
 * client in an array. Deleting in this order lets Yjs merge the placeholders of a step at once, and shifts the fewest
 * array entries.
 */
function* collectSortedIds(content: TypeContent, ids: Y.ID[]): Steps<void> {
  yield* forEachInSteps(detachAll(content), ({ id }) => ids.push(id));
  yield* sortInSteps(ids, (a, b) => a.client - b.client || b.clock - a.clock);
}

/** Lists the items at any depth, and empties the types among them. */
function* detachAll(outermost: TypeContent): Generator<Y.Item> {
  const contents = [outermost];
  for (let content = contents.pop(); content !== undefined; content = contents.pop())
    for (const item of itemsOf(content)) {
      const inner = detachContent(item);
      if (inner !== undefined) contents.push(inner);
      yield item;
    }
}

/** The direct children of a type: its sequence, and the current and overwritten values of each field. */
function* itemsOf({ _start, _map }: TypeContent): Generator<Y.Item> {
  for (let item = _start; item !== null; item = item.right) yield item;
  for (const last of _map.values()) for (let item: Y.Item | null = last; item !== null; item = item.left) yield item;
}
