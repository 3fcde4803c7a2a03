/**
 * Runs each step of an integration (doc-integration.ts) as a Yjs transaction, and keeps it short. Much of the work of
 * Yjs is hidden in the end of a transaction, and depends on the document and not on the update:
 *
 *   Yjs                                                        here
 *   lists all editors twice                                    sees only those of the step
 *   reports a change to all enclosing types                    reports nothing, unless the application may observe
 *   copies a text or array to split or merge its item          long items are not merged
 *   moves all later operations of the editor to do so          the step ends earlier
 *
 * The terms are those of doc-integration.ts. The cost of a step is counted in insertions, which take some microseconds.
 */
import * as Y from 'yjs';
import { addRange, type DocChanges } from '../../crdt/doc-encoder.js';

const COST_PER_STEP = 200;
/** Moving this many operations, or copying this many units of an item, costs as much as an insertion. */
const MOVED_PER_INSERTION = 1000;
const COPIED_PER_INSERTION = 24;
/** An item of this length takes no further content. */
const MAX_MERGED_LENGTH = 4096;

const NO_CLIENTS: Y.Doc['store']['clients'] = new Map();

export class DocTransactions {
  readonly #doc: Y.Doc;
  readonly #clients: Y.Doc['store']['clients'];
  /** Whether the application has had access to the document. Its observers need ordinary transactions. */
  isExposed = false;
  /** Each of these collects the changes of all steps. */
  readonly recorders: Set<DocChanges> = new Set();
  /** The transaction of the present step. */
  current!: Y.Transaction;
  /** Client → its state before the present step, if the step has inserted something for it. */
  readonly #starts = new Map<number, number>();
  #cost = 0;
  /** The number of splits in the present step that are counted already. */
  #splits = 0;
  /** The operation that the present step has deleted last. */
  #lastDeleted: Y.Item | undefined;

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    this.#clients = doc.store.clients;
    // Yjs has listed the editors for the second time, and will now merge their new operations.
    doc.on('beforeObserverCalls', ({ afterState }) => {
      if (doc.store.clients !== NO_CLIENTS) return;
      doc.store.clients = this.#clients;
      for (const client of this.#starts.keys()) afterState.set(client, Y.getState(doc.store, client));
    });
  }

  /**
   * Calls `work` until it returns false or the step is full. Each call costs one insertion, and what it charges. Errors:
   * those of `work` and of observers.
   */
  run(work: () => boolean): void {
    const doc = this.#doc;
    this.#cost = this.#splits = 0;
    this.#lastDeleted = undefined;
    this.#starts.clear();
    // After a transaction that is not local, Yjs would search the whole text for redundant formats.
    const isLocal = true;
    const hideClients = (): void => {
      if (!this.isExposed) doc.store.clients = NO_CLIENTS;
    };
    const step = (transaction: Y.Transaction): void => {
      doc.store.clients = this.#clients;
      this.current = transaction;
      for (; this.#cost < COST_PER_STEP && work(); this.#cost++) this.#chargeSplits();
      // Yjs remembers the indexes of some items, and corrects them only for changes through its own methods.
      for (const type of transaction.changed.keys()) type._searchMarker?.splice(0);
      if (!this.isExposed) dropEvents(transaction);
      hideClients();
    };
    try {
      hideClients();
      Y.transact(doc, step, this, isLocal);
    } catch (error) {
      // After an exception, this list would keep Yjs from completing any later transaction.
      doc._transactionCleanups = [];
      throw error;
    } finally {
      doc.store.clients = this.#clients;
      for (const changes of this.recorders) this.#record(changes);
    }
  }

  charge(insertions: number): void {
    this.#cost += insertions;
  }

  /** Keeps the end of the step from merging the items that the step has split. */
  keepSplits(): void {
    this.current._mergeStructs.length = this.#splits = 0;
  }

  /** Inserts an operation whose position is known. @param skipped the number of its units that exist already */
  insert(struct: Y.Item | Y.GC, skipped: number): void {
    const { client, clock } = struct.id;
    struct.integrate(this.current, skipped);
    if (!this.#starts.has(client)) {
      this.#starts.set(client, clock + skipped);
      if (!this.isExposed) this.current.beforeState.set(client, clock + skipped);
    }
    if (!(struct instanceof Y.Item)) return;
    limitMerging(struct.left);
    if (isCopied(struct)) this.#cost += struct.length / COPIED_PER_INSERTION;
    // The item has replaced the value of a field.
    if (struct.parentSub !== null && struct.left !== null) this.chargeDeletion(struct.left);
  }

  /** Counts that Yjs may merge a deleted item with its neighbours, which it does once for adjacent items. */
  chargeDeletion(item: Y.Item): void {
    const last = this.#lastDeleted;
    this.#lastDeleted = item;
    if (last === undefined || !(follows(item, last) || follows(last, item))) this.#chargeMove(item);
  }

  #chargeSplits(): void {
    const rightParts = this.current._mergeStructs;
    for (; this.#splits < rightParts.length; this.#splits++) {
      const right = rightParts[this.#splits] as Y.Item;
      limitMerging(right);
      this.#chargeMove(right);
      if (isCopied(right)) this.#cost += (right.length + (right.left?.length ?? 0)) / COPIED_PER_INSERTION;
    }
  }

  #chargeMove({ id }: Y.Item): void {
    const structs = this.#clients.get(id.client) ?? [];
    if (structs.length < MOVED_PER_INSERTION) return;
    this.#cost += (structs.length - Y.findIndexSS(structs, id.clock)) / MOVED_PER_INSERTION;
  }

  #record({ starts, deletions }: DocChanges): void {
    for (const [client, clock] of this.#starts) if (!starts.has(client)) starts.set(client, clock);
    for (const [client, ranges] of this.current.deleteSet.clients)
      for (const { clock, len } of ranges) addRange(deletions, client, clock, clock + len);
  }
}

/** Keeps Yjs from reporting the changes, and from destroying each deleted subdocument in a further transaction. */
function dropEvents({ doc, changed, subdocsRemoved }: Y.Transaction): void {
  changed.clear();
  for (const subdocument of subdocsRemoved) doc.subdocs.delete(subdocument);
  subdocsRemoved.clear();
}

function follows({ id }: Y.Item, earlier: Y.Item): boolean {
  return id.client === earlier.id.client && id.clock === earlier.id.clock + earlier.length;
}

/** Whether Yjs copies the content to split or merge the item. */
function isCopied({ content }: Y.Item): boolean {
  return content instanceof Y.ContentString || content instanceof Y.ContentAny || content instanceof Y.ContentJSON;
}

/** Keeps a long item from taking the content of the next one. Its deletion replaces the content, which ends this. */
function limitMerging(item: Y.Item | null): void {
  if (item !== null && item.length >= MAX_MERGED_LENGTH && isCopied(item)) item.content.mergeWith = refuseToMerge;
}

function refuseToMerge(): boolean {
  return false;
}
