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
 * Example of concurrent insertions: in the text "xy", client 1 inserts `a` between the letters, and client 2 inserts
 * `b` there. The lower client number comes first on every replica: "xaby". If client 1 has also inserted `c` after its
 * `a`, `b` does not separate the two: "xacby".
 *
 * A caller prepares an update with `sortUpdate`, queues it with `add`, and then drives `run`, which calls:
 *
 *   `#integrateAll`           for each update: first the insertions, then the deletions
 *     `#insertAll`            chooses the order of the operations, by their dependencies
 *       `#tryInsertNext`      integrates one operation, or reports the client for which it waits
 *         `#linkNeighbours`   resolves its origins to items
 *         `#insertItem`       orders it among concurrent insertions (`#place`), and hands it to Yjs
 *     `#deleteAll`            applies the deleted ranges of one client
 *
 * A `yield` in these methods only offers a pause. `run` continues until the budget of the current *step* is used up,
 * and only then lets other work run.
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), with the rules of Yjs 13 for concurrent insertions.
 */
import * as Y from 'yjs';
import { MerganserError } from '../../base/error.js';
import { collectInSteps, forEachInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import { type Range, rootOf } from '../../crdt/doc-encoder.js';
import type { DecodedUpdate } from '../../crdt/doc-update.js';
import { valueBytes } from './doc-value-bytes.js';
import { deleteContent, detachContent, type TypeContent } from './doc-deletion.js';
import { Landmarks } from './doc-landmarks.js';
import { splitReplacedPairs } from './doc-surrogates.js';
import { DocTransactions } from './doc-transactions.js';

type Struct = Y.Item | Y.GC;

/** Receives an exception of Yjs; the operation is then skipped. It may throw to stop the work for good. */
type OnError = (error: unknown) => void;

/** The cost of a comparison, in insertions: the unit in which doc-transactions.ts limits the work of a step. */
const COMPARISON_COST = 1 / 10;
const COMPARISONS_PER_PAUSE = 512;
/** `#firstSibling` caches its result if it had to walk over more values of a field than this. */
const MANY_VALUES = 16;
/** An insertion that needed more comparisons than this becomes a *landmark*: a starting point for later searches. */
const MANY_COMPARISONS = 16;

/** The operations and deletions of an update, by client. Each list descends by clock, so `pop` takes the earliest. */
export interface SortedUpdate {
  readonly structs: ReadonlyMap<number, Struct[]>;
  readonly deletions: ReadonlyMap<number, Range[]>;
  /** Client → the clock of its first operation. */
  readonly starts: ReadonlyMap<number, number>;
  /** The total numbers of operations and of deleted ranges in the update. */
  readonly structCount: number;
  readonly rangeCount: number;
  /** Approximate memory of its plain values. */
  readonly valueBytes: number;
}

/** Prepares an update for `DocIntegration.add`. */
export function* sortUpdate(update: DecodedUpdate): Steps<SortedUpdate> {
  const sorted = {
    structs: new Map<number, Struct[]>(),
    deletions: new Map<number, Range[]>(),
    starts: new Map<number, number>(),
    structCount: 0,
    rangeCount: 0,
    valueBytes: yield* valueBytes([update.structs]),
  };
  yield* forEachInSteps(update.structs, (struct) => {
    // A skip only marks a gap in the clocks.
    if (struct instanceof Y.Skip) return;
    sorted.structCount++;
    const structs = sorted.structs.get(struct.id.client);
    if (structs === undefined) sorted.structs.set(struct.id.client, [struct]);
    else structs.push(struct);
  });
  // An update normally lists everything in ascending order, so after `reverse` the sorts have little to do.
  for (const [client, structs] of sorted.structs) {
    yield* sortInSteps(structs.reverse(), compareStructs);
    sorted.starts.set(client, (structs.at(-1) as Struct).id.clock);
  }
  for (const [client, deleted] of update.ds.clients) {
    const ranges: Range[] = [];
    yield* forEachInSteps(deleted, ({ clock, len }) => ranges.push({ clock, end: clock + len }));
    sorted.rangeCount += ranges.length;
    sorted.deletions.set(client, yield* sortInSteps(ranges.reverse(), compareRanges));
  }
  return sorted;
}

function compareStructs(a: Struct, b: Struct): number {
  return b.id.clock - a.id.clock || a.length - b.length;
}

function compareRanges(a: Range, b: Range): number {
  return b.clock - a.clock;
}

/** Adds each client's list in `added` to the same client's list in `all`, and keeps that list sorted. */
function* addSorted<T>(
  all: Map<number, T[]>,
  added: ReadonlyMap<number, T[]>,
  compare: (a: T, b: T) => number,
): Steps<void> {
  for (const [client, items] of added) {
    const earlier = all.get(client);
    if (earlier === undefined) all.set(client, items);
    else {
      yield* forEachInSteps(items, (item) => earlier.push(item));
      yield* sortInSteps(earlier, compare);
    }
    yield;
  }
}

export class DocIntegration {
  readonly #doc: Y.Doc;
  /** Runs each step as one Yjs transaction, and keeps its budget. `charge` spends some of that budget. */
  readonly transactions: DocTransactions;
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
  /** Yjs map → field → the last result of `#firstSibling`. The next search in that field begins there. */
  readonly #firstValues = new WeakMap<object, Map<string, Y.Item>>();
  /**
   * Items of the current update that were expensive to place. `#place` starts at such a *landmark* if it precedes the
   * new item, instead of repeating all comparisons before it.
   */
  #landmarks: Landmarks | undefined;
  /** Number of operations and ranges that are not integrated yet. */
  remaining = 0;
  /** Number of comparisons with concurrent insertions. live-doc.ts resets it before it applies an editor's update. */
  comparisons = 0;
  /** The maximum of `comparisons`. live-doc.ts sets it only for an editor's update; stored updates have no limit. */
  maxComparisons: number = Number.POSITIVE_INFINITY;
  /** The number of surrogate pairs that `#tryInsertNext` has replaced with U+FFFD. */
  replacedPairs = 0;

  constructor(doc: Y.Doc) {
    this.#doc = doc;
    this.transactions = new DocTransactions(doc);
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
      this.#landmarks = undefined;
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
    const { transactions, comparisons: comparisonsBefore } = this;
    // Run the search for the item's place up to its first pause. A short search is finished by then.
    const isPlaced = !hasConcurrentInsertions(item) || this.#place(item).next().done === true;
    if (!isPlaced) {
      // The search needs several steps, and holds references to items across them. But at the end of a step, Yjs merges
      // adjacent items that the step has inserted or split, which would invalidate these references. So:
      //   1. Discard this attempt, and end the step by using up its budget. Yjs does its merges now.
      //   2. In the new step, find the neighbours again. That can split items, so forbid merging them (`keepSplits`).
      //   3. Search again, this time with pauses.
      this.comparisons = comparisonsBefore;
      transactions.charge(Number.POSITIVE_INFINITY);
      yield;
      this.#linkNeighbours(item, /* integrated */ 0);
      transactions.keepSplits();
      if (hasConcurrentInsertions(item)) yield* this.#place(item);
    }
    const { left, parent, parentSub } = item;
    // An item that becomes the last value of a map field (`parentSub`) makes Yjs delete the previous value. If that
    // value is a nested type, detach its content first, and delete the content in steps.
    const replacesValue = parent !== null && parentSub !== null && left?.right === null && !left.deleted;
    const replacedContent = replacesValue ? detachContent(left) : undefined;
    transactions.insert(item, /* skipped */ 0);
    if (this.comparisons - comparisonsBefore > MANY_COMPARISONS) {
      this.#landmarks ??= new Landmarks();
      this.#landmarks.add(item);
    }
    if (replacedContent !== undefined) yield* deleteContent(replacedContent, transactions);
  }

  /**
   * Finds the place of an item among the concurrent insertions between its neighbours. Sets `item.left` and
   * `item.right` to the two adjacent items at that place, so that Yjs has nothing left to compare.
   */
  *#place(item: Y.Item): Steps<void> {
    const { left, right, origin, rightOrigin } = item;
    const landmark = this.#landmarks?.before(item, this.#doc);
    const first = landmark ?? (left === null ? yield* this.#firstSibling(item) : left.right);
    /** Concurrent insertion → its index among them. */
    const indexes = new Map<Y.Item, number>();
    /** The last insertion that is known to precede the item. */
    let predecessor = left;
    /** The number of visited insertions up to and including `predecessor`. */
    let precedingCount = 0;
    for (let other = first, index = 0; other !== null && other !== right; other = other.right, index++) {
      this.#countComparison();
      if ((index + 1) % COMPARISONS_PER_PAUSE === 0) yield;
      indexes.set(other, index);
      let precedes = false;
      if (Y.compareIDs(origin, other.origin)) {
        // Of insertions at the same position, the one by the client with the lower number comes first.
        precedes = other.id.client < item.id.client;
        // If the right origins are equal too, the client numbers alone decide, so the item belongs before `other`.
        if (!precedes && Y.compareIDs(rightOrigin, other.rightOrigin)) break;
      } else {
        // If the origin of `other` is a visited insertion, `other` stays on the same side of the item as that origin,
        // like `c` in the header's example. Any other origin lies further left, which ends the search.
        const originIndex = other.origin === null ? undefined : indexes.get(Y.getItem(this.#doc.store, other.origin));
        if (originIndex === undefined) break;
        precedes = originIndex < precedingCount;
      }
      if (!precedes) continue;
      predecessor = other;
      precedingCount = index + 1;
    }
    item.left = predecessor;
    item.right = predecessor === null ? first : predecessor.right;
  }

  /** Errors: TOO_MANY_CONFLICTS. */
  #countComparison(): void {
    this.transactions.charge(COMPARISON_COST);
    if (++this.comparisons <= this.maxComparisons) return;
    const message = `the update requires more than ${this.maxComparisons} comparisons with concurrent insertions`;
    throw new MerganserError('TOO_MANY_CONFLICTS', message);
  }

  /** The first item of the sequence to which an item belongs, or the first of the concurrent values of its field. */
  *#firstSibling({ parent, parentSub: field }: Y.Item): Steps<Y.Item | null> {
    const { _start, _map } = parent as unknown as TypeContent;
    if (field === null) return _start;
    const known = this.#firstValues.get(_map);
    // The values of a field form a linked list, and `_map` points to the last one. Walk left from there.
    let first = known?.get(field) ?? _map.get(field) ?? null;
    let count = 1;
    for (; first !== null && first.left !== null; first = first.left, count++) {
      this.#countComparison();
      if (count % COMPARISONS_PER_PAUSE === 0) yield;
    }
    // Cache only an item without an origin. Yjs never merges such an item into its left neighbour, so it stays valid.
    if (count > MANY_VALUES && first?.origin === null)
      this.#firstValues.set(_map, (known ?? new Map<string, Y.Item>()).set(field, first));
    return first;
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

/** Whether other items may lie between the two neighbours of an item. */
function hasConcurrentInsertions({ left, right, parent }: Y.Item): boolean {
  // An item that was inserted into a deleted type has no parent, and needs no place.
  if (parent === null || (parent as unknown) === undefined) return false;
  if (left !== null) return left.right !== right;
  // The item was inserted at the beginning. Only a right neighbour that is still the first item rules out a conflict.
  return right === null || right.left !== null;
}
