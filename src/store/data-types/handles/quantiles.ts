/**
 * The store's API for the type `quantiles`: a sketch that estimates the quantiles of a distribution, with a relative
 * error of 1 %. This file validates arguments and finds the key's cell; crdt/sketches/quantiles.ts implements the sketch.
 *
 * The state is a linked list in `slots` that begins at `head`. A write goes through `access.mutate`, which supplies the
 * head and the write's sequence number (`dot`), and records the change for replication. `self` is this node's actor,
 * the author of the write.
 */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { checkArray, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_QUANTILES } from '../../../base/limits.js';
import { LARGE_SUM } from '../../../crdt/scalars/counter.js';
import { LARGEST } from '../../../crdt/sketches/ddsketch.js';
import * as type from '../../../crdt/sketches/quantiles.js';
import type { Access } from '../../writes/access.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { EffectKind } from '../../writes/effects.js';
import { Handle } from './handle.js';

export class Quantiles extends Handle {
  constructor(access: Access, key: string) {
    super(access, key, type.quantiles.tag);
  }

  /**
   * Adds a value between −1e15 and 1e15, `n` times. Absolute values below 1e-9 count as 0. Errors: BAD_ARGUMENT,
   * COUNTER_OVERFLOW, TYPE_CONFLICT; then nothing has changed.
   */
  add(value: number, n = 1, options?: ExpiryOptions): void {
    // `expiring` runs the write and sets the key's expiry, atomically.
    if (options !== undefined) return this.expiring(options, () => this.add(value, n));
    if (!(typeof value === 'number' && Math.abs(value) <= LARGEST))
      throw wrongArgument('value must be a number from -1e15 to 1e15', value);
    if (!(Number.isSafeInteger(n) && n > 0)) throw wrongArgument('n must be a positive integer', n);
    // `type.add` checks this limit (2^37) too, but by then `writableCell` would have created a cell for a refused
    // write.
    if (n > LARGE_SUM) throw new MerganserError('COUNTER_OVERFLOW', `a region can count up to ${LARGE_SUM}`);
    const { slots, self } = this.access.replica;
    const cell = this.writableCell();
    this.access.mutateActive(cell, (head, dot) => type.add(slots, head, self, dot, value, n));
    this.access.effects?.note(EffectKind.quantiles, cell, n, value);
  }

  /**
   * The value at a quantile: 0.5 is the median, 0 the minimum, 1 the maximum. Undefined if there are no values. Errors:
   * BAD_ARGUMENT.
   */
  quantile(share: number, options?: NoOptions): number | undefined {
    refuseOptions(options);
    checkShare('share', share);
    return this.quantiles([share])?.[0];
  }

  /** Several quantiles in one pass; undefined without values. */
  quantiles(shares: readonly number[], options?: NoOptions): number[] | undefined {
    refuseOptions(options);
    checkArray(`shares must be an array of up to ${MAX_QUANTILES} numbers`, shares, MAX_QUANTILES);
    for (const share of shares) checkShare('each of shares', share);
    // `valuesAt` needs ascending quantiles. Its results are then mapped back to the caller's order.
    const ascending = [...new Set(shares)].sort((a, b) => a - b);
    const values = type.valuesAt(this.access.replica.slots, this.head, ascending);
    return values && shares.map((share) => values[ascending.indexOf(share)] as number);
  }

  /** Count, sum, minimum and maximum, exact except for rounding of the sum. Undefined if there are no values. */
  summary(options?: NoOptions): type.Summary | undefined {
    refuseOptions(options);
    return type.summary(this.access.replica.slots, this.head);
  }

  /** Deletes all values, including those that are added concurrently elsewhere. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    const { slots, self } = this.access.replica;
    const { liveCell } = this;
    if (liveCell !== NO_CELL) this.access.mutate(liveCell, (head, dot) => type.clear(slots, head, self, dot));
  }
}

/** Errors: BAD_ARGUMENT. */
function checkShare(name: string, share: number): void {
  if (!(typeof share === 'number' && share >= 0 && share <= 1))
    throw wrongArgument(`${name} must be a number from 0 to 1`, share);
}
