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
 * document expects.
 *
 * An insertion or deletion waits here until the operations that it refers to have arrived. Example: client 1 writes
 * `a`, and client 2 inserts `b` after it. If `b` arrives first, it waits for `a`.
 *
 * Example of concurrent insertions: in the text "xy", client 1 inserts `a` between the letters, and client 2 inserts
 * `b` there. The lower client number comes first on every replica: "xaby". If client 1 has also inserted `c` after its
 * `a`, `b` does not separate the two: "xacby".
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), with the rules of Yjs 13 for concurrent insertions.
 */
import * as Y from 'yjs';
import { MerganserError } from '../../base/error.js';
import { forEachInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import type { DecodedUpdate } from '../../crdt/doc-update.js';
import { valueBytes } from './doc-value-bytes.js';

/** A Yjs type of any class: the last item of each field, and the first item of its sequence. */
type Parent = Pick<Y.AbstractType<unknown>, '_map' | '_start'>;

type Struct = Y.Item | Y.GC;

/** Receives an exception of Yjs; the operation is then skipped. It may throw to stop the work. */
type OnError = (error: unknown) => void;

/** Operations of one Yjs client, from `clock` to `end` (exclusive). */
interface Range {
  readonly clock: number;
  readonly end: number;
}

const OPERATIONS_PER_STEP = 200;
/** This many comparisons count as one operation. */
const COMPARISONS_PER_OPERATION = 50;

/** The operations and deletions of an update by client, the next one last. */
export interface SortedUpdate {
  readonly structs: ReadonlyMap<number, Struct[]>;
  readonly deletions: ReadonlyMap<number, Range[]>;
  /** Approximate memory of its plain values. */
  readonly valueBytes: number;
}

/** Prepares an update for `DocIntegration.add`, which then takes no time for each operation. */
export function* sortUpdate(update: DecodedUpdate): Steps<SortedUpdate> {
  const sorted = { structs: new Map<number, Struct[]>(), deletions: new Map<number, Range[]>(), valueBytes: 0 };
  yield* forEachInSteps(update.structs, (struct) => {
    if (struct instanceof Y.Skip) return;
    sorted.valueBytes += valueBytes([struct]);
    const structs = sorted.structs.get(struct.id.client);
    if (structs === undefined) sorted.structs.set(struct.id.client, [struct]);
    else structs.push(struct);
  });
  // An update lists everything in ascending order, unless it is unusual. So the sort finds little to do.
  for (const structs of sorted.structs.values()) yield* sortInSteps(structs.reverse(), compareStructs);
  for (const [client, deleted] of update.ds.clients) {
    const ranges: Range[] = [];
    yield* forEachInSteps(deleted, ({ clock, len }) => ranges.push({ clock, end: clock + len }));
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

function addSorted<T>(all: Map<number, T[]>, added: ReadonlyMap<number, T[]>, compare: (a: T, b: T) => number): void {
  for (const [client, items] of added) all.set(client, all.get(client)?.concat(items).sort(compare) ?? items);
}

export class DocIntegration {
  readonly #doc: Y.Doc;
  /** Yjs client → operations that are not integrated yet, the next one last. */
  readonly #structs = new Map<number, Struct[]>();
  /** Yjs client → ranges to delete, in descending order of their clocks, so the next one is last. */
  readonly #deletions = new Map<number, Range[]>();
  /** Number of comparisons with concurrent insertions, and their limit. */
  comparisons = 0;
  limit: number = Number.POSITIVE_INFINITY;

  constructor(doc: Y.Doc) {
    this.#doc = doc;
  }

  /** Whether any operations are not integrated yet. */
  get isWaiting(): boolean {
    return this.#structs.size > 0 || this.#deletions.size > 0;
  }

  /** Number of operations that are not integrated yet. */
  get remaining(): number {
    let count = 0;
    for (const structs of this.#structs.values()) count += structs.length;
    for (const ranges of this.#deletions.values()) count += ranges.length;
    return count;
  }

  /** Adds an update, which `run` integrates. */
  add({ structs, deletions }: SortedUpdate): void {
    addSorted(this.#structs, structs, compareStructs);
    addSorted(this.#deletions, deletions, compareRanges);
  }

  /** Integrates everything that is possible. Each step is one transaction of the document. */
  *run(onError: OnError): Steps<void> {
    while (this.#transact((transaction) => this.#insertSome(transaction, onError), onError)) yield;
    while (this.#transact((transaction) => this.#deleteSome(transaction, onError), onError)) yield;
  }

  /**
   * Runs `work` in a transaction, and returns its result. The transaction is marked as local, because after a remote
   * one Yjs would search the whole text for redundant formats.
   */
  #transact(work: (transaction: Y.Transaction) => boolean, onError: OnError): boolean {
    const isLocal = true;
    let more = false;
    try {
      Y.transact(
        this.#doc,
        (transaction) => {
          more = work(transaction);
        },
        this,
        isLocal,
      );
    } catch (error) {
      // After an exception, this list would keep Yjs from completing any later transaction.
      this.#doc._transactionCleanups = [];
      onError(error);
    }
    return more;
  }

  /**
   * Integrates the insertions of one step. Returns whether there may be more to integrate. Clients with high numbers
   * come first, which places most insertions with the fewest comparisons.
   *
   * An operation may depend on one of another client, which may depend on a third one. The search follows these
   * dependencies to the first operation that can be integrated. If it finds a missing operation or a cycle, all clients
   * on the path are blocked.
   */
  #insertSome(transaction: Y.Transaction, onError: OnError): boolean {
    const clients = [...this.#structs.keys()].sort((a, b) => a - b);
    const blocked = new Set<number>();
    /** The chain of dependencies: each client waits for the client after it. */
    const path: number[] = [];
    for (let budget = OPERATIONS_PER_STEP; budget > 0;) {
      const client = path.at(-1) ?? clients.at(-1);
      if (client === undefined) return false;
      const structs = this.#structs.get(client);
      if (structs === undefined || blocked.has(client)) {
        (path.length > 0 ? path : clients).pop();
        continue;
      }
      const previousComparisons = this.comparisons;
      const required = this.#insertNext(transaction, structs, onError);
      if (required === undefined) {
        budget -= 1 + (this.comparisons - previousComparisons) / COMPARISONS_PER_OPERATION;
        if (structs.length === 0) this.#structs.delete(client);
        path.pop();
        continue;
      }
      const isMissing = required === client || !this.#structs.has(required);
      if (isMissing || blocked.has(required) || path.includes(required)) {
        for (const dependent of [client, ...path.splice(0)]) blocked.add(dependent);
      } else {
        if (path.length === 0) path.push(client);
        path.push(required);
      }
    }
    return true;
  }

  /** Integrates the next operation. Returns the client whose next operation must come first, if there is one. */
  #insertNext(transaction: Y.Transaction, structs: Struct[], onError: OnError): number | undefined {
    const struct = structs.at(-1) as Struct;
    /** How many units of the operation are integrated already; negative if earlier operations are missing. */
    const integrated = Y.getState(this.#doc.store, struct.id.client) - struct.id.clock;
    if (integrated < 0) return struct.id.client;
    try {
      if (integrated < struct.length) {
        const missing = struct instanceof Y.Item ? this.#prepare(transaction, struct, integrated) : null;
        if (missing !== null) return missing;
        struct.integrate(transaction, struct instanceof Y.Item ? 0 : integrated);
      }
    } catch (error) {
      onError(error);
    }
    structs.pop();
    return undefined;
  }

  /**
   * Finds the position of an item. Returns the client of a missing item that it refers to, or null.
   * @param integrated number of its units that are integrated already, and are cut off
   */
  #prepare(transaction: Y.Transaction, item: Y.Item, integrated: number): number | null {
    const { store } = this.#doc;
    // After decoding, the parent may be the name of a root instead of the type.
    if (typeof item.parent === 'string') item.parent = this.#doc.get(item.parent);
    const missing = item.getMissing(transaction, store);
    if (missing !== null) return missing;
    if (integrated > 0) {
      item.id.clock += integrated;
      const integratedPart = Y.getItemCleanEnd(transaction, store, Y.createID(item.id.client, item.id.clock - 1));
      item.left = integratedPart;
      item.origin = integratedPart.lastId;
      item.content = item.content.splice(integrated);
      item.length -= integrated;
    }
    // An item inserted into a deleted type has no parent.
    const parent = item.parent as unknown as Parent | null | undefined;
    if (parent !== null && parent !== undefined) this.#place(item, parent);
    return null;
  }

  /** Places an item among the concurrent insertions at the same position, so that Yjs has nothing left to compare. */
  #place(item: Y.Item, parent: Parent): void {
    const { left, right, origin, rightOrigin } = item;
    const areNeighbours = left === null ? right !== null && right.left === null : left.right === right;
    // No concurrent insertion lies between the item's two neighbours.
    if (areNeighbours) return;
    const first = left === null ? this.#firstSibling(item, parent) : left.right;
    /** Concurrent insertion → its index among them. */
    const indexes = new Map<Y.Item, number>();
    /** The last insertion that precedes the item, and the number of insertions up to it. */
    let place = left;
    let preceding = 0;
    for (let other = first, index = 0; other !== null && other !== right; other = other.right, index++) {
      this.#countComparison();
      indexes.set(other, index);
      let precedes = false;
      if (Y.compareIDs(origin, other.origin)) {
        // Of insertions at the same position, the one by the client with the lower number comes first.
        precedes = other.id.client < item.id.client;
        if (!precedes && Y.compareIDs(rightOrigin, other.rightOrigin)) break;
      } else {
        // `other` was inserted after another concurrent insertion, its origin, and stays on the same side of the item.
        const originIndex = other.origin === null ? undefined : indexes.get(Y.getItem(this.#doc.store, other.origin));
        if (originIndex === undefined) break;
        precedes = originIndex < preceding;
      }
      if (!precedes) continue;
      place = other;
      preceding = index + 1;
    }
    item.left = place;
    item.right = place === null ? first : place.right;
  }

  /** Errors: TOO_MANY_CONFLICTS. */
  #countComparison(): void {
    if (++this.comparisons <= this.limit) return;
    const message = `the update requires more than ${this.limit} comparisons with concurrent insertions`;
    throw new MerganserError('TOO_MANY_CONFLICTS', message);
  }

  /** The first item of the sequence to which an item belongs, or the first of the concurrent values of its field. */
  #firstSibling({ parentSub: field }: Y.Item, parent: Parent): Y.Item | null {
    if (field === null) return parent._start;
    let first = parent._map.get(field) ?? null;
    for (; first !== null && first.left !== null; first = first.left) this.#countComparison();
    return first;
  }

  /** Applies the deletions of one step. Returns whether there may be more to delete. */
  #deleteSome(transaction: Y.Transaction, onError: OnError): boolean {
    let budget = OPERATIONS_PER_STEP;
    for (const [client, ranges] of this.#deletions) {
      const state = Y.getState(this.#doc.store, client);
      /** The remainders of ranges that extend to operations which have not arrived yet. */
      const later: Range[] = [];
      for (; budget > 0 && (ranges.at(-1)?.clock ?? state) < state; budget--) {
        const { clock, end } = ranges.pop() as Range;
        const known = Math.min(end, state);
        let next = known;
        try {
          next = deleteNext(transaction, client, clock, known);
        } catch (error) {
          onError(error);
        }
        if (next < known) ranges.push({ clock: next, end });
        else if (end > state) later.push({ clock: state, end });
      }
      ranges.splice(countMissing(ranges, state), 0, ...later);
      if (ranges.length === 0) this.#deletions.delete(client);
      if (budget === 0) return true;
    }
    return false;
  }
}

/** The number of ranges that begin with a missing operation. They come first. */
function countMissing(ranges: readonly Range[], state: number): number {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as Range).clock >= state) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Deletes the item at the start of a range. Returns the start of the next one. */
function deleteNext(transaction: Y.Transaction, client: number, clock: number, end: number): number {
  const item = Y.getItemCleanStart(transaction, Y.createID(client, clock));
  if (item.deleted) return item.id.clock + item.length;
  // Splits the item if the range ends within it.
  if (clock + item.length > end) Y.getItemCleanStart(transaction, Y.createID(client, end));
  item.delete(transaction);
  return clock + item.length;
}
