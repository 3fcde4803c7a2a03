/**
 * Records the application's change of a Yjs document as one update. The change can trigger Yjs observers that make
 * further edits, and the update includes these edits too. `LiveDoc.change` creates a recorder before the change, and
 * calls `update` and `end` after it.
 *
 * Each edit of an observer is a separate Yjs transaction. While there is an 'update' listener, Yjs encodes an update
 * for each transaction, which repeats the operations of all later transactions. Merging these updates would take half a
 * minute for 2,000 edits. So the recorder removes its listener after the first transaction. If more transactions
 * follow, it encodes the combined update itself.
 */
import * as Y from 'yjs';
import { finish } from '../../../base/steps.js';
import { addRange, type DocChanges, encodeChanges } from '../../../crdt/doc/doc-encoder.js';

export class ChangeRecorder {
  readonly #doc: Y.Doc;
  /** The first transaction that changed the document, and the update that Yjs encoded for it. */
  #first: { readonly update: Uint8Array; readonly transaction: Y.Transaction } | undefined;
  /** The deletions of each later transaction. Insertions need no list, because they can be read from the document. */
  readonly #laterDeletions: Y.Transaction['deleteSet'][] = [];

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    doc.on('update', this.#noteFirst);
  }

  /** All changes so far; undefined if there are none. */
  update(): Uint8Array | undefined {
    if (this.#first === undefined || this.#laterDeletions.length === 0) return this.#first?.update;
    // Encode everything that was inserted since the first transaction began, and the deletions of all transactions.
    const { beforeState, deleteSet } = this.#first.transaction;
    // Each Yjs client (editor) numbers its insertions with a clock. `starts` has the first clock to encode per client.
    const changes: DocChanges = { starts: new Map(), deletions: new Map() };
    for (const client of this.#doc.store.clients.keys()) changes.starts.set(client, beforeState.get(client) ?? 0);
    for (const [client, ranges] of Y.mergeDeleteSets([deleteSet, ...this.#laterDeletions]).clients)
      for (const { clock, len } of ranges) addRange(changes.deletions, client, clock, clock + len);
    // `encodeChanges` is a generator that can pause. `finish` runs it to its end.
    return finish(encodeChanges(this.#doc, changes));
  }

  /** Stops recording. Must be called even if the change has failed. */
  end(): void {
    this.#doc.off('update', this.#noteFirst);
    this.#doc.off('afterTransactionCleanup', this.#noteLater);
  }

  readonly #noteFirst = (update: Uint8Array, _origin: unknown, doc: Y.Doc, transaction: Y.Transaction): void => {
    this.#first = { update, transaction };
    doc.off('update', this.#noteFirst);
    doc.on('afterTransactionCleanup', this.#noteLater);
  };

  readonly #noteLater = ({ deleteSet }: Y.Transaction): void => void this.#laterDeletions.push(deleteSet);
}
