/**
 * Keeps the text of a doc equal in all regions if edits divide a surrogate pair, such as an emoji.
 *
 * Yjs counts each half as a unit. It replaces both with U+FFFD when it splits an item between them, and a lone half when
 * it encodes one. Neither is an operation, so the same operations can arrive with different texts. Example: an editor
 * sends the halves one by one to `us`, where they become "��". After a reconnect, it sends both together to `eu`.
 *
 * Yjs keeps the text that arrives first. Here U+FFFD wins in any order, and a document that the application edits shows
 * the same text as its updates. The terms are those of doc-integration.ts.
 */
import * as Y from 'yjs';
import type { Steps } from '../../base/steps.js';
import { isWellFormed } from '../../base/text.js';
import type { DocTransactions } from './doc-transactions.js';

const REPLACEMENT = '\ufffd';
const LONE_SURROGATES = /\p{Surrogate}/gu;

/**
 * Splits the pairs of the document in whose place a repeated item has U+FFFD. Returns their number.
 * @param integrated the number of the item's units that the document contains already
 */
export function* splitReplacedPairs(item: Y.Item, integrated: number, transactions: DocTransactions): Steps<number> {
  const text = textOf(item).slice(0, integrated);
  let count = 0;
  for (let at = text.indexOf(REPLACEMENT); at >= 0; at = text.indexOf(REPLACEMENT, at + 1)) {
    const { client, clock } = item.id;
    const known = Y.getItem(transactions.current.doc.store, Y.createID(client, clock + at));
    const offset = clock + at - known.id.clock;
    const pair = [offset, offset - 1].find((first) => (textOf(known).codePointAt(first) ?? 0) > 0xffff);
    if (pair !== undefined) {
      Y.getItemCleanStart(transactions.current, Y.createID(client, known.id.clock + pair + 1));
      count++;
    }
    yield;
  }
  return count;
}

/**
 * Inserts a deleted unit into each pair that a local transaction has split without an edit, for example to apply a
 * format that the text has already. Other replicas then split the pair too.
 */
export function markSplitPairs(transaction: Y.Transaction): void {
  const { store, clientID } = transaction.doc;
  for (const right of transaction._mergeStructs) {
    if (!(right instanceof Y.Item) || right.deleted || !textOf(right).startsWith(REPLACEMENT)) continue;
    const { left, origin, parent } = right;
    if (left === null || left.deleted || !Y.compareIDs(left.lastId, origin)) continue;
    const id = Y.createID(clientID, Y.getState(store, clientID));
    new Y.Item(id, left, origin, right, right.id, parent, null, new Y.ContentDeleted(1)).integrate(transaction, 0);
  }
}

/** Replaces the lone halves that the document's own client has inserted from `clock` on, as their encoding does. */
export function replaceLoneHalves({ store, clientID }: Y.Doc, clock: number): void {
  if (Y.getState(store, clientID) <= clock) return;
  const structs = store.clients.get(clientID) as (Y.Item | Y.GC)[];
  for (const struct of structs.slice(Y.findIndexSS(structs, clock))) {
    const text = textOf(struct);
    if (isWellFormed(text.slice(Math.max(0, clock - struct.id.clock)))) continue;
    ((struct as Y.Item).content as Y.ContentString).str = text.replace(LONE_SURROGATES, REPLACEMENT);
  }
}

/** Empty if the operation inserts no text. */
function textOf(struct: Y.Item | Y.GC): string {
  return struct instanceof Y.Item && struct.content instanceof Y.ContentString ? struct.content.str : '';
}
