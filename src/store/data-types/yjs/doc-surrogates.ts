/**
 * Keeps the text of a doc equal in all regions if edits divide a surrogate pair, such as an emoji.
 *
 * Yjs counts text in UTF-16 code units, so an edit can fall between the halves of a pair. When Yjs splits an *item* (a
 * run of inserted text) there, it replaces both halves with U+FFFD. It also encodes a lone half as U+FFFD. These
 * replacements are not replicated as operations, so the same operation can arrive with different texts. Example: an
 * editor sends the halves one by one to `us`, where they become "��". After a reconnect, it sends both together to
 * `eu`, where they stay an emoji.
 *
 * Yjs keeps the text that arrives first, so the regions would diverge. `splitReplacedPairs` lets U+FFFD win in any
 * order of arrival. `markSplitPairs` and `replaceLoneHalves` run after a local edit, so that the local document has the
 * same text as the replicas that receive its update.
 *
 * Yjs identifies each code unit by `client` (its author) and `clock` (the author's count of earlier units). The id of
 * an item is the id of its first unit, and its `origin` is the unit to its left at the time of the insertion or split.
 */
import * as Y from 'yjs';
import type { Steps } from '../../../base/steps.js';
import { isWellFormed } from '../../../base/text.js';
import type { DocTransactions } from './doc-transactions.js';

const REPLACEMENT = '\ufffd';
const LONE_SURROGATES = /\p{Surrogate}/gu;

/**
 * Handles an item that arrives a second time. Wherever the item has U+FFFD but the document has an intact pair, splits
 * that pair, so that Yjs replaces it too. Returns the number of split pairs.
 * @param integrated the number of the item's code units that the document contains already
 */
export function* splitReplacedPairs(item: Y.Item, integrated: number, transactions: DocTransactions): Steps<number> {
  const text = textOf(item).slice(0, integrated);
  let count = 0;
  for (let at = text.indexOf(REPLACEMENT); at >= 0; at = text.indexOf(REPLACEMENT, at + 1)) {
    const { client, clock } = item.id;
    const known = Y.getItem(transactions.current.doc.store, Y.createID(client, clock + at));
    const offset = clock + at - known.id.clock;
    // The code unit at `offset` can be the first or the second half of a pair.
    const pairStart = [offset, offset - 1].find((first) => (textOf(known).codePointAt(first) ?? 0) > 0xffff);
    if (pairStart !== undefined) {
      // Called for its side effect: it splits the item before the second half.
      Y.getItemCleanStart(transactions.current, Y.createID(client, known.id.clock + pairStart + 1));
      count++;
    }
    yield;
  }
  return count;
}

/**
 * Replicates the splits of pairs that the update of a local transaction would not show. Yjs can split an item without
 * editing it, for example to apply a format that the text has already. This function inserts an invisible, deleted item
 * between the halves, which forces other replicas to split the pair too.
 */
export function markSplitPairs(transaction: Y.Transaction): void {
  const { store, clientID } = transaction.doc;
  // `_mergeStructs` has the right part of each item that the transaction has split.
  for (const right of transaction._mergeStructs) {
    if (!(right instanceof Y.Item) || right.deleted || !textOf(right).startsWith(REPLACEMENT)) continue;
    const { left, origin, parent } = right;
    // Skip the split if a deletion or an insertion at this place already conveys it.
    // After an insertion, the left neighbour no longer ends at `origin`.
    if (left === null || left.deleted || !Y.compareIDs(left.lastId, origin)) continue;
    const id = Y.createID(clientID, Y.getState(store, clientID));
    // Insert one deleted unit between `left` and `right`. It has no map key (null), and is integrated from offset 0.
    new Y.Item(id, left, origin, right, right.id, parent, null, new Y.ContentDeleted(1)).integrate(transaction, 0);
  }
}

/**
 * Replaces lone halves in newly inserted local text with U+FFFD, as encoding does for the other replicas.
 * @param clock the clock (count of inserted units) of the document's own Yjs client before the edit
 */
export function replaceLoneHalves({ store, clientID }: Y.Doc, clock: number): void {
  if (Y.getState(store, clientID) <= clock) return;
  const structs = store.clients.get(clientID) as (Y.Item | Y.GC)[];
  // `findIndexSS` finds the item that contains `clock`. That item can begin with older text, which needs no check.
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
