/**
 * Records a change by the application as one update, together with the edits that its observers make.
 *
 * Each such edit is a Yjs transaction, whose update would repeat the operations of all later ones. Merging these would
 * take half a minute for 2,000 edits, so Yjs encodes only the first transaction.
 */
import * as Y from 'yjs';
import { finish } from '../../base/steps.js';
import { addRange, type DocChanges, encodeChanges } from '../../crdt/doc-encoder.js';

export class ChangeRecorder {
  readonly #doc: Y.Doc;
  #first: { readonly update: Uint8Array; readonly transaction: Y.Transaction } | undefined;
  /** The deletions of each later transaction. */
  readonly #later: Y.Transaction['deleteSet'][] = [];

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    doc.on('update', this.#noteFirst);
  }

  /** All changes so far; undefined if there are none. */
  update(): Uint8Array | undefined {
    if (this.#first === undefined || this.#later.length === 0) return this.#first?.update;
    const { beforeState, deleteSet } = this.#first.transaction;
    const changes: DocChanges = { starts: new Map(), deletions: new Map() };
    for (const client of this.#doc.store.clients.keys()) changes.starts.set(client, beforeState.get(client) ?? 0);
    for (const [client, ranges] of Y.mergeDeleteSets([deleteSet, ...this.#later]).clients)
      for (const { clock, len } of ranges) addRange(changes.deletions, client, clock, clock + len);
    return finish(encodeChanges(this.#doc, changes));
  }

  end(): void {
    this.#doc.off('update', this.#noteFirst);
    this.#doc.off('afterTransactionCleanup', this.#noteLater);
  }

  readonly #noteFirst = (update: Uint8Array, _origin: unknown, doc: Y.Doc, transaction: Y.Transaction): void => {
    this.#first = { update, transaction };
    doc.off('update', this.#noteFirst);
    doc.on('afterTransactionCleanup', this.#noteLater);
  };

  readonly #noteLater = ({ deleteSet }: Y.Transaction): void => void this.#later.push(deleteSet);
}
