/**
 * Orders an insertion among concurrent ones, and counts the comparisons. doc-integration.ts explains the terms.
 *
 * Example of concurrent insertions: in the text "xy", client 1 inserts `a` between the letters, and client 2 inserts
 * `b` there. The lower client number comes first on every replica: "xaby". If client 1 has also inserted `c` after its
 * `a`, `b` does not separate the two: "xacby".
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), with the rules of Yjs 13 for concurrent insertions.
 */
import * as Y from 'yjs';
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import type { TypeContent } from './doc-deletion.js';
import { Landmarks } from './doc-landmarks.js';
import type { DocTransactions } from './doc-transactions.js';

/** The cost of a comparison, in insertions: the unit in which doc-transactions.ts limits the work of a step. */
const COMPARISON_COST = 1 / 10;
const COMPARISONS_PER_PAUSE = 512;
/** `#firstSibling` caches its result if it had to walk over more values of a field than this. */
const MANY_VALUES = 16;
/** An insertion that needed more comparisons than this becomes a *landmark*: a starting point for later searches. */
const MANY_COMPARISONS = 16;

export class Placement {
  readonly #doc: Y.Doc;
  readonly #transactions: DocTransactions;
  /** Yjs map → field → the last result of `#firstSibling`. The next search in that field begins there. */
  readonly #firstValues = new WeakMap<object, Map<string, Y.Item>>();
  /**
   * Items of the current update that were expensive to place. `place` starts at such a *landmark* if it precedes the
   * new item, instead of repeating all comparisons before it.
   */
  #landmarks: Landmarks | undefined;
  /** Number of comparisons with concurrent insertions. live-doc.ts resets it before it applies an editor's update. */
  comparisons = 0;
  /** The maximum of `comparisons`. live-doc.ts sets it only for an editor's update; stored updates have no limit. */
  maxComparisons: number = Number.POSITIVE_INFINITY;

  constructor(doc: Y.Doc, transactions: DocTransactions) {
    this.#doc = doc;
    this.#transactions = transactions;
  }

  noteInserted(item: Y.Item, comparisonsForItem: number): void {
    if (comparisonsForItem <= MANY_COMPARISONS) return;
    this.#landmarks ??= new Landmarks();
    this.#landmarks.add(item);
  }

  forgetLandmarks(): void {
    this.#landmarks = undefined;
  }

  /**
   * Finds the place of an item among the concurrent insertions between its neighbours. Sets `item.left` and
   * `item.right` to the two adjacent items at that place, so that Yjs has nothing left to compare.
   */
  *place(item: Y.Item): Steps<void> {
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
    this.#transactions.charge(COMPARISON_COST);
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
}

/** Whether other items may lie between the two neighbours of an item. */
export function hasConcurrentInsertions({ left, right, parent }: Y.Item): boolean {
  // An item that was inserted into a deleted type has no parent, and needs no place.
  if (parent === null || (parent as unknown) === undefined) return false;
  if (left !== null) return left.right !== right;
  // The item was inserted at the beginning. Only a right neighbour that is still the first item rules out a conflict.
  return right === null || right.left !== null;
}
