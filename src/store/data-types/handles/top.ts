/**
 * Top: estimates which items were added most often, such as search terms, in bounded memory (crdt/sketches/top.ts).
 *
 * It uses the Space-Saving algorithm. Each node counts in a table of limited size, in which a new item replaces the
 * rarest one. A read combines the tables of all nodes.
 */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { checkElement, AN_ELEMENT } from '../../../base/element.js';
import { checkWhole, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { DEFAULT_TOP_ITEMS, MAX_TOP_ITEM_BYTES } from '../../../base/limits.js';
import { LARGE_SUM } from '../../../crdt/scalars/counter.js';
import type { Estimate } from '../../../crdt/sketches/space-saving.js';
import { checkRanges } from '../../../crdt/settings.js';
import * as crdt from '../../../crdt/sketches/top.js';
import type { Access } from '../../writes/access.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { EffectKind } from '../../writes/effects.js';
import { Handle } from './handle.js';

export interface TopOptions {
  /**
   * Number of items that this region tracks, 1 to 10,000; default 1,000. A count is off by at most (total count here) ÷
   * items.
   */
  readonly items?: number;
}

export class Top extends Handle {
  readonly #maxItems: number;

  constructor(access: Access, key: string, options: TopOptions) {
    super(access, key, crdt.top.tag);
    this.#maxItems = checkRanges('top', options).items ?? DEFAULT_TOP_ITEMS;
  }

  /**
   * Counts an item `n` times. Errors: BAD_ARGUMENT, KEY_TOO_LONG, COUNTER_OVERFLOW, VALUE_TOO_LARGE, TYPE_CONFLICT;
   * then nothing has changed.
   */
  add(item: string, n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.add(item, n));
    const text = checkElement(item, AN_ELEMENT, MAX_TOP_ITEM_BYTES);
    if (!(Number.isSafeInteger(n) && n > 0)) throw wrongArgument('n must be a positive integer', n);
    // Check before `writableCell`, so that a refused write creates no cell.
    if (n > LARGE_SUM) throw new MerganserError('COUNTER_OVERFLOW', `a region can count up to ${LARGE_SUM}`);
    const { slots, self, cells } = this.access.replica;
    const cell = this.writableCell();
    // The tables of all nodes share one cell, which has a size limit.
    if (crdt.wouldExceed(slots, cells.head(cell), self, text, this.#maxItems, this.maxCellBytes))
      throw this.tooLarge('clear it, track fewer or shorter items');
    this.access.mutateActive(cell, (head, dot) => crdt.add(slots, head, self, dot, text, n, this.#maxItems));
    this.access.effects?.note(EffectKind.top, cell, n, text);
  }

  /**
   * The `n` most frequent items, most frequent first. Each was counted at most `count` and at least `count − error`
   * times.
   */
  largest(n = 10, options?: NoOptions): Estimate[] {
    refuseOptions(options);
    return crdt.largest(this.access.replica.slots, this.head, checkWhole('n', n, 0));
  }

  /** Total count of all items, tracked or not. */
  total(options?: NoOptions): number {
    refuseOptions(options);
    return crdt.total(this.access.replica.slots, this.head);
  }

  /** Deletes all counts, including concurrent ones elsewhere. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    const { slots, self } = this.access.replica;
    const { liveCell } = this;
    if (liveCell !== NO_CELL) this.access.mutate(liveCell, (head, dot) => crdt.clear(slots, head, self, dot));
  }
}
