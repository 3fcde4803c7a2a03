/**
 * Deletes the content of a nested Yjs type in steps. Yjs deletes all of it together with the type, recursively, so an
 * update of six bytes could take any time or overflow the stack.
 *
 * Here the content is detached first, so Yjs deletes an empty type. Each item of the content is then deleted and
 * replaced by a placeholder, as Yjs would do. No other operation may be integrated in between.
 */
import * as Y from 'yjs';
import { forEachInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import type { DocTransactions } from './doc-transactions.js';

/** Listing or sorting the items between two pauses costs as much as this many insertions. */
const LISTING_COST = 4;

/** The first item of the sequence of a type, and the last item of each field. */
export type TypeContent = Pick<Y.AbstractType<unknown>, '_map' | '_start'>;

/** Empties the type in an item that is about to be deleted. Returns its content, for `deleteContent`. */
export function detachContent(item: Y.Item): TypeContent | undefined {
  if (!(item.content instanceof Y.ContentType)) return undefined;
  const { type } = item.content;
  // The application wants to keep deleted content, for example to undo the deletion.
  if (item.keep || type.doc?.gc !== true || !type.doc.gcFilter(item)) return undefined;
  const content = { _start: type._start, _map: type._map };
  type._start = null;
  type._map = new Map();
  return content;
}

export function* deleteContent(content: TypeContent, transactions: DocTransactions): Steps<void> {
  const ids: Y.ID[] = [];
  for (const _ of listInOrder(content, ids)) {
    transactions.charge(LISTING_COST);
    yield;
  }
  for (const id of ids) {
    const transaction = transactions.current;
    // The item may have been merged with another one meanwhile.
    const item: Y.Item | Y.GC = Y.getItem(transaction.doc.store, id);
    if (item instanceof Y.Item) {
      if (item.deleted) transaction._mergeStructs.push(item);
      else item.delete(transaction);
      item.gc(transaction.doc.store, true);
      transactions.chargeDeletion(item);
    }
    yield;
  }
}

/** In this order, Yjs merges the placeholders of a step at once, and moves the fewest other operations for it. */
function* listInOrder(content: TypeContent, ids: Y.ID[]): Steps<void> {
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

function* itemsOf({ _start, _map }: TypeContent): Generator<Y.Item> {
  for (let item = _start; item !== null; item = item.right) yield item;
  for (const last of _map.values()) for (let item: Y.Item | null = last; item !== null; item = item.left) yield item;
}
