/**
 * Integrates updates into a Yjs document like `Y.applyUpdate`, but in steps and with a limited cost.
 *
 * To place an insertion, Yjs compares it with all concurrent insertions at the same position. An update of 14 kB can
 * therefore take seconds, and one of 100 kB minutes. Here each comparison is cheaper and is counted, so an update that
 * needs too many can be refused.
 *
 * The terms of Yjs: a *client* is one editor, and its *clock* numbers the units (such as characters) that it inserts. A
 * *struct* is one operation: an *item* with content, or a placeholder for deleted content. The *origin* and *right
 * origin* of an item were its neighbours when it was inserted. The *state* of a client is the next clock that the
 * document expects. A *type* is a shared text, array or map, and is the `parent` of its items.
 *
 * An insertion or deletion waits here until the operations that it refers to have arrived. Example: client 1 writes
 * `a`, and client 2 inserts `b` after it. If `b` arrives first, it waits for `a`.
 *
 * A caller prepares an update with `sortUpdate`, queues it with `add`, and then drives `run`, which calls:
 *
 *   `#integrateAll`           for each update: first the insertions, then the deletions
 *     `#insertAll`            chooses the order of the operations, by their dependencies
 *       `#tryInsertNext`      integrates one operation, or reports the client for which it waits
 *         `#linkNeighbours`   resolves its origins to items
 *         `#insertItem`       orders it among concurrent insertions (doc-placement.ts), and hands it to Yjs
 *     `#deleteAll`            applies the deleted ranges of one client
 *
 * A `yield` in these methods only offers a pause. `run` continues until the budget of the current *step* is used up,
 * and only then lets other work run.
 */
import * as Y from 'yjs';
import { collectInSteps, sortInSteps, type Steps } from '../../../base/steps.js';
import { type Range, rootOf } from '../../../crdt/doc/doc-update-writer.js';
import { hasConcurrentInsertions, Placement } from './doc-placement.js';
import { addSorted, compareRanges, compareStructs, type SortedUpdate, type Struct } from './doc-sorted-update.js';
import { deleteContent, detachContent } from './doc-deletion.js';
import { splitReplacedPairs } from './doc-surrogates.js';
import { DocTransactions } from './doc-transactions.js';

/** Receives an exception of Yjs; the operation is then skipped. It may throw to stop the work for good. */
type OnError = (error: unknown) => void;

export class DocIntegration {
  readonly #doc: Y.Doc;
  /** Runs each step as one Yjs transaction, and keeps its budget. `charge` spends some of that budget. */
  readonly transactions: DocTransactions;
  readonly placement: Placement;
  /** Updates that are not yet in `#structs` and `#deletions`. */
  readonly #arrived: SortedUpdate[] = [];
  /** Yjs client → operations that are not integrated yet, the next one last. */
  readonly #structs = new Map<number, Struct[]>();
  /** Yjs client → ranges to delete, in descending order of their clocks, so the next one is last. */
  readonly #deletions = new Map<number, Range[]>();
  /**
   * The running `#integrateAll`, if any. It yields after each operation, and `run` groups several operations into one
   * step. It is kept here so that a later call of `run` can finish the work of an interrupted call.
   */
  #work: Steps<void> | undefined;
  /** The error callback of the `run` call that executes the current step. */
  #onError!: OnError;
  /** Number of operations and ranges that are not integrated yet. */
  remaining = 0;
  /** The number of surrogate pairs that `#tryInsertNext` has replaced with U+FFFD. */
  replacedPairs = 0;

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    this.transactions = new DocTransactions(doc);
    this.placement = new Placement(doc, this.transactions);
  }

  /** Whether any operations are not integrated yet. */
  get isWaiting(): boolean {
    return this.remaining > 0;
  }

  /** The operations that are not integrated yet, in several lists. */
  *waitingOperations(): Generator<readonly Struct[], void> {
    yield* this.#structs.values();
    for (const { structs } of this.#arrived) yield* structs.values();
  }

  /** The operations and deletions that wait for missing ones. Call it after `run`. */
  get waiting(): Pick<SortedUpdate, 'structs' | 'deletions'> {
    return { structs: this.#structs, deletions: this.#deletions };
  }

  /** Adds an update, which `run` integrates. */
  add(update: SortedUpdate): void {
    this.#arrived.push(update);
    this.remaining += update.structCount + update.rangeCount;
  }

  /** Integrates the added updates, except for operations that must wait. Each step is one Yjs transaction. */
  *run(onError: OnError): Steps<void> {
    // Runs `#work` up to its next `yield`, and returns whether work remains. `transactions.run` calls this repeatedly.
    const advanceWork = (): boolean => {
      this.#work ??= this.#integrateAll();
      if (this.#work.next().done === true) this.#work = undefined;
      return this.#work !== undefined;
    };
    for (;;) {
      this.#onError = onError;
      try {
        this.transactions.run(advanceWork);
      } catch (error) {
        onError(error);
      }
      if (this.#work === undefined) return;
      yield;
    }
  }

  *#integrateAll(): Steps<void> {
    for (let update = this.#arrived.shift(); update !== undefined; update = this.#arrived.shift()) {
      yield* addSorted(this.#structs, update.structs, compareStructs);
      yield* addSorted(this.#deletions, update.deletions, compareRanges);
      yield* this.#insertAll();
      this.placement.forgetLandmarks();
      for (const [client, ranges] of this.#deletions) {
        yield* this.#deleteAll(client, ranges);
        yield;
      }
    }
  }

  /**
   * Integrates the insertions. Clients with high numbers come first, which places most insertions with the fewest
   * comparisons.
   *
   * An operation may depend on one of another client, which may depend on a third one. The search follows these
   * dependencies to the first operation that can be integrated. If it finds a missing operation or a cycle, all clients
   * on the path are blocked.
   *
   * Example: the next operation of client 9 needs one of client 4. Client 9 goes onto `path`, and one operation of
   * client 4 is integrated. Then client 9 is tried again. If client 4 has no pending operation, client 9 is blocked
   * until the next update.
   */
  *#insertAll(): Steps<void> {
    const clients = yield* sortInSteps(yield* collectInSteps(this.#structs.keys()), (a, b) => a - b);
    /** The clients that are blocked or on the path. */
    const waiting = new Set<number>();
    /** The chain of dependencies: each client waits for the client after it, and the last one for `client`. */
    const path: number[] = [];
    // Setting `client` to undefined continues with the highest remaining client.
    for (let client = clients.at(-1); client !== undefined; client ??= clients.at(-1)) {
      const structs = this.#structs.get(client);
      if (structs === undefined || waiting.has(client)) {
        // This client is finished or blocked.
        if (client === clients.at(-1)) clients.pop();
        client = undefined;
      } else {
        const requiredClient: number | undefined = yield* this.#tryInsertNext(structs);
        if (requiredClient === undefined) {
          // The operation is done. Return to the client that was waiting for this client, if there is one.
          if (structs.length === 0) this.#structs.delete(client);
          client = path.pop();
          if (client !== undefined) waiting.delete(client);
        } else {
          // Follow the dependency. If that is impossible, give up the path: its clients stay in `waiting`.
          waiting.add(client);
          const isBlocked: boolean = waiting.has(requiredClient) || !this.#structs.has(requiredClient);
          if (isBlocked) path.length = 0;
          else path.push(client);
          client = isBlocked ? undefined : requiredClient;
        }
      }
      yield;
    }
  }

  /**
   * Integrates the next operation of one client, removes it from `structs`, and returns undefined. If the operation
   * depends on one that the document lacks, it stays in `structs`, and the result is the client of that dependency.
   */
  *#tryInsertNext(structs: Struct[]): Steps<number | undefined> {
    const struct = structs.at(-1) as Struct;
    /** How many units of the operation are integrated already; negative if earlier operations are missing. */
    const integrated = Y.getState(this.#doc.store, struct.id.client) - struct.id.clock;
    if (integrated < 0) return struct.id.client;
    try {
      // If the document already has the beginning of this item, the two texts can differ, because Yjs turns a split
      // surrogate pair into U+FFFD. Let U+FFFD win, so that replicas agree regardless of which version arrived first.
      if (integrated > 0 && struct instanceof Y.Item)
        this.replacedPairs += yield* splitReplacedPairs(struct, integrated, this.transactions);
      if (integrated < struct.length && struct instanceof Y.Item) {
        const missing = this.#linkNeighbours(struct, integrated);
        if (missing !== null) return missing;
        yield* this.#insertItem(struct);
      } else if (integrated < struct.length) {
        // A placeholder for deleted content has no neighbours.
        this.transactions.insert(struct, integrated);
      }
    } catch (error) {
      this.#onError(error);
    }
    structs.pop();
    this.remaining--;
    return undefined;
  }

  /**
   * Sets `left`, `right` and `parent` of an item from the ids that it refers to, and returns null. If the document
   * lacks one of these ids, returns the client of that id instead.
   * @param integrated the number of leading units that the document has already. They are cut off the item
   */
  #linkNeighbours(item: Y.Item, integrated: number): number | null {
    const { store } = this.#doc;
    const transaction = this.transactions.current;
    // After decoding, the parent may be the name of a root instead of the type.
    if (typeof item.parent === 'string') item.parent = rootOf(this.#doc, item.parent);
    // Despite its name, `getMissing` also sets the neighbours and the parent, and splits items at the origins.
    const missing = item.getMissing(transaction, store);
    if (missing !== null || integrated === 0) return missing;
    // Cut off the known units, and attach the rest directly after them. `getItemCleanEnd` returns the item that ends at
    // an id, and splits a longer item if necessary.
    item.id.clock += integrated;
    const integratedPart = Y.getItemCleanEnd(transaction, store, Y.createID(item.id.client, item.id.clock - 1));
    item.left = integratedPart;
    item.origin = integratedPart.lastId;
    item.content = item.content.splice(integrated);
    item.length -= integrated;
    return null;
  }

  /** Inserts an item into the document. `#linkNeighbours` must have succeeded for it in the same step. */
  *#insertItem(item: Y.Item): Steps<void> {
    const { transactions, placement } = this;
    const comparisonsBefore = placement.comparisons;
    // Run the search for the item's place up to its first pause. A short search is finished by then.
    const isPlaced = !hasConcurrentInsertions(item) || placement.place(item).next().done === true;
    if (!isPlaced) {
      // The search needs several steps, and holds references to items across them. But at the end of a step, Yjs merges
      // adjacent items that the step has inserted or split, which would invalidate these references. So:
      //   1. Discard this attempt, and end the step by using up its budget. Yjs does its merges now.
      //   2. In the new step, find the neighbours again. That can split items, so forbid merging them (`keepSplits`).
      //   3. Search again, this time with pauses.
      placement.comparisons = comparisonsBefore;
      transactions.charge(Number.POSITIVE_INFINITY);
      yield;
      this.#linkNeighbours(item, /* integrated */ 0);
      transactions.keepSplits();
      if (hasConcurrentInsertions(item)) yield* placement.place(item);
    }
    const { left, parent, parentSub } = item;
    // An item that becomes the last value of a map field (`parentSub`) makes Yjs delete the previous value. If that
    // value is a nested type, detach its content first, and delete the content in steps.
    const replacesValue = parent !== null && parentSub !== null && left?.right === null && !left.deleted;
    const replacedContent = replacesValue ? detachContent(left) : undefined;
    transactions.insert(item, /* skipped */ 0);
    placement.noteInserted(item, placement.comparisons - comparisonsBefore);
    if (replacedContent !== undefined) yield* deleteContent(replacedContent, transactions);
  }

  /** Deletes ranges of one client's units. Deletions of units that have not arrived yet stay in `ranges`. */
  *#deleteAll(client: number, ranges: Range[]): Steps<void> {
    const state = Y.getState(this.#doc.store, client);
    /** The parts of ranges beyond `state` cannot be deleted yet. They are put back as one range that ends here. */
    let deferredEnd = state;
    /** The next clock to delete. It carries over from range to range, because the ranges can overlap. */
    let next = 0;
    // Take each range that begins at a unit which the document has.
    while ((ranges.at(-1)?.clock ?? state) < state) {
      const { clock, end } = ranges.pop() as Range;
      this.remaining--;
      deferredEnd = Math.max(deferredEnd, end);
      const arrivedEnd = Math.min(end, state);
      try {
        for (next = Math.max(next, clock); next < arrivedEnd;) {
          next = yield* this.#deleteNext(client, next, arrivedEnd);
          yield;
        }
      } catch (error) {
        this.#onError(error);
      }
      yield;
    }
    if (deferredEnd > state) {
      ranges.push({ clock: state, end: deferredEnd });
      this.remaining++;
    }
    if (ranges.length === 0) this.#deletions.delete(client);
  }

  /** Deletes the first item in the range from `clock` to `end`. Returns the clock after that item. */
  *#deleteNext(client: number, clock: number, end: number): Steps<number> {
    const transaction = this.transactions.current;
    const found = Y.getItem(this.#doc.store, Y.createID(client, clock));
    if (found.deleted) return found.id.clock + found.length;
    const item = Y.getItemCleanStart(transaction, Y.createID(client, clock));
    // Splits the item if the range ends within it.
    if (clock + item.length > end) Y.getItemCleanStart(transaction, Y.createID(client, end));
    const next = clock + item.length;
    // Yjs would delete a nested type in one go. Detach its content, so that it can be deleted in steps.
    const content = detachContent(item);
    item.delete(transaction);
    this.transactions.chargeDeletion(item);
    if (content !== undefined) yield* deleteContent(content, this.transactions);
    return next;
  }
}
