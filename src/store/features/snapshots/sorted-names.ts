/**
 * A set of names, sorted by their bytes. It stores them as keys in a private `Cells`, to reuse `KeyOrder`.
 */
import { MAX_CELLS } from '../../../base/limits.js';
import type { Steps } from '../../../base/steps.js';
import { Cells, LIVE, NO_CELL, NO_PARENT } from '../../replica/cells/cells.js';
import { KeyOrder } from '../../replica/indexes/key-order.js';
import { OrderTrees } from '../../replica/indexes/order-trees.js';

/** All cells of `SortedNames` have the same type. */
const ANY_TAG = 1;

export class SortedNames {
  /** Uses plain `ArrayBuffer`s, because V8 reports their size, so they count towards the node's memory limit. */
  readonly #cells = new Cells(MAX_CELLS, ArrayBuffer);
  readonly #order = new KeyOrder(this.#cells, new OrderTrees(this.#cells));

  add(name: Uint8Array): void {
    // `encodeBytes` puts the name into a scratch buffer, from which `find` and `create` read it.
    const length = this.#cells.encodeBytes(name, NO_PARENT);
    if (this.#cells.find(ANY_TAG, length, NO_PARENT) !== NO_CELL) return;
    this.#order.noteChange(this.#cells.create(ANY_TAG, length, NO_PARENT, LIVE));
  }

  page(prefix: string, after: string, limit: number): Steps<string[]> {
    return this.#order.page(prefix, after, limit);
  }
}
