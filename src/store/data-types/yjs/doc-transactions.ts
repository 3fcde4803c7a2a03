/**
 * Applies updates to a Yjs document in short *steps*, so that a large update does not block the node. Each step is one
 * Yjs transaction with a cost budget. doc-integration.ts supplies the work, and calls `run` once per step.
 *
 * The terms of Yjs:
 *
 *   client      one editor. `doc.store.clients` has an array of operations for each client
 *   operation   (or "struct") an item, or the placeholder of a garbage-collected item
 *   item        a run of units, such as characters, that one client has inserted
 *   clock       the sequence number of a unit among the units of its client
 *   state       the next clock of a client, which equals the number of its units
 *   type        a shared text, array or map
 *
 * In each transaction, Yjs does work that grows with the document and not with the update:
 *
 * - It reads the state of all clients at the start and at the end. `run` hides the clients at these two moments.
 * - It reports each change to all enclosing types. `dropEvents` prevents that.
 * - It copies a text or array to split or merge its item. `limitMerging` keeps long items from growing.
 * - A split or merge shifts all later operations in the client's array. `#chargeShift` counts that work, so that the
 *   step ends earlier.
 *
 * The first two shortcuts are taken only until the application gets access to the document (`isExposed`). With them, a
 * step runs as follows:
 *
 *   1. `run` hides the clients, so Yjs opens the transaction with an empty `beforeState`.
 *   2. `run` restores the clients and does the work. `insert` fills in `beforeState` for each client that it changes.
 *   3. `run` hides the clients again, so Yjs computes an empty `afterState`.
 *   4. The listener in the constructor restores the clients, and fills in `afterState` for the changed clients.
 */
import * as Y from 'yjs';
import { addRange, type DocChanges } from '../../../crdt/doc/doc-encoder.js';

/** The budget of a step. All costs are counted in insertions; one insertion takes a few microseconds. */
const COST_PER_STEP = 200;
/** Moving this many operations, or copying this many units of an item, costs as much as an insertion. */
const MOVED_PER_INSERTION = 1000;
const COPIED_PER_INSERTION = 24;
/** An item of at least this length is not merged with the next item. */
const MAX_MERGED_LENGTH = 4096;

/** Stands in for `doc.store.clients` while the clients are hidden from Yjs. */
const NO_CLIENTS: Y.Doc['store']['clients'] = new Map();

export class DocTransactions {
  readonly #doc: Y.Doc;
  /** The real `doc.store.clients`: client → its operations. */
  readonly #clients: Y.Doc['store']['clients'];
  /** Set by live-doc.ts once the application has access to the document. Its observers need ordinary transactions. */
  isExposed = false;
  /**
   * Each recorder collects the insertions and deletions of all steps. live-doc.ts adds one while it applies updates.
   */
  readonly recorders: Set<DocChanges> = new Set();
  /** The transaction of the present step. */
  current!: Y.Transaction;
  /** Client → its state before the present step, if the step has inserted something for it. */
  readonly #statesBefore = new Map<number, number>();
  /** The part of COST_PER_STEP that the present step has used. */
  #cost = 0;
  /** The number of splits in the present step that are counted already. */
  #chargedSplits = 0;
  /** The operation that the present step has deleted last. */
  #lastDeleted: Y.Item | undefined;

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    this.#clients = doc.store.clients;
    // This event fires at the end of a transaction, just after Yjs has computed `afterState`. Restore the hidden
    // clients, and fill in the states that the step has changed, so that Yjs merges the new operations.
    doc.on('beforeObserverCalls', ({ afterState }) => {
      if (doc.store.clients !== NO_CLIENTS) return;
      doc.store.clients = this.#clients;
      for (const client of this.#statesBefore.keys()) afterState.set(client, Y.getState(doc.store, client));
    });
  }

  /**
   * Runs one step: calls `work` until it returns false or the budget is used up. Each call costs one insertion, plus
   * the costs that it charges itself. Errors: those of `work` and of observers.
   */
  run(work: () => boolean): void {
    const doc = this.#doc;
    this.#cost = this.#chargedSplits = 0;
    this.#lastDeleted = undefined;
    this.#statesBefore.clear();
    // Declare the transaction local. After a remote one, Yjs would search the whole text for redundant formats.
    const isLocal = true;
    const hideClients = (): void => {
      if (!this.isExposed) doc.store.clients = NO_CLIENTS;
    };
    const step = (transaction: Y.Transaction): void => {
      doc.store.clients = this.#clients;
      this.current = transaction;
      while (this.#cost < COST_PER_STEP && work()) {
        this.#chargeSplits();
        this.#cost++;
      }
      // Clear the cached item indexes of each changed type. Yjs updates them only for edits through its own methods.
      for (const type of transaction.changed.keys()) type._searchMarker?.splice(0);
      if (!this.isExposed) dropEvents(transaction);
      hideClients();
    };
    try {
      hideClients();
      Y.transact(doc, step, this, isLocal);
    } catch (error) {
      // Clear Yjs's list of unfinished transactions. A leftover entry would keep all later ones from completing.
      doc._transactionCleanups = [];
      throw error;
    } finally {
      doc.store.clients = this.#clients;
      for (const changes of this.recorders) this.#recordStepIn(changes);
    }
  }

  /** Counts work against the budget of the present step. */
  charge(insertions: number): void {
    this.#cost += insertions;
  }

  /**
   * Keeps Yjs from merging the items that this step has split so far. The caller needs this if it holds references to
   * items across steps, because a merge would invalidate them.
   */
  keepSplits(): void {
    this.#chargedSplits = 0;
    this.current._mergeStructs.length = 0;
  }

  /**
   * Inserts an operation whose neighbours the caller has determined.
   * @param skipped the number of its leading units that the document already has
   */
  insert(struct: Y.Item | Y.GC, skipped: number): void {
    const { client, clock } = struct.id;
    struct.integrate(this.current, skipped);
    if (!this.#statesBefore.has(client)) {
      this.#statesBefore.set(client, clock + skipped);
      if (!this.isExposed) this.current.beforeState.set(client, clock + skipped);
    }
    if (!(struct instanceof Y.Item)) return;
    limitMerging(struct.left);
    if (hasContentToCopy(struct)) this.#cost += struct.length / COPIED_PER_INSERTION;
    // A new value of a map field (`parentSub`) deletes the previous value, which is its left neighbour.
    if (struct.parentSub !== null && struct.left !== null) this.chargeDeletion(struct.left);
  }

  /**
   * Charges for merging a deleted item with its neighbours. Yjs merges a run of adjacent deleted items at once, so only
   * the first item of a run is charged.
   */
  chargeDeletion(item: Y.Item): void {
    const last = this.#lastDeleted;
    this.#lastDeleted = item;
    const continuesRun = last !== undefined && (follows(item, last) || follows(last, item));
    if (!continuesRun) this.#chargeShift(item);
  }

  /** Charges for the items that were split since the last call. Yjs lists their right parts in `_mergeStructs`. */
  #chargeSplits(): void {
    const rightParts = this.current._mergeStructs;
    for (; this.#chargedSplits < rightParts.length; this.#chargedSplits++) {
      const right = rightParts[this.#chargedSplits] as Y.Item;
      limitMerging(right);
      this.#chargeShift(right);
      if (hasContentToCopy(right)) this.#cost += (right.length + (right.left?.length ?? 0)) / COPIED_PER_INSERTION;
    }
  }

  /** Charges for shifting all operations after this item in its client's array. */
  #chargeShift({ id }: Y.Item): void {
    const structs = this.#clients.get(id.client) ?? [];
    if (structs.length < MOVED_PER_INSERTION) return;
    this.#cost += (structs.length - Y.findIndexSS(structs, id.clock)) / MOVED_PER_INSERTION;
  }

  /** Adds the changes of this step to a recorder: the first new clock of each client, and the deleted ranges. */
  #recordStepIn({ starts, deletions }: DocChanges): void {
    for (const [client, clock] of this.#statesBefore) if (!starts.has(client)) starts.set(client, clock);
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

/** Whether the item has the same client as `earlier`, and begins at the clock where `earlier` ends. */
function follows({ id }: Y.Item, earlier: Y.Item): boolean {
  return id.client === earlier.id.client && id.clock === earlier.id.clock + earlier.length;
}

/** Whether Yjs copies the content to split or merge the item. */
function hasContentToCopy({ content }: Y.Item): boolean {
  return content instanceof Y.ContentString || content instanceof Y.ContentAny || content instanceof Y.ContentJSON;
}

/**
 * Keeps Yjs from merging the next item into a long item. Deleting the item replaces its content object, so deleted
 * items can be merged again.
 */
function limitMerging(item: Y.Item | null): void {
  if (item !== null && item.length >= MAX_MERGED_LENGTH && hasContentToCopy(item))
    item.content.mergeWith = refuseToMerge;
}

function refuseToMerge(): boolean {
  return false;
}
