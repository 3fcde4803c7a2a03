/**
 * Counter: integers that all regions can add to concurrently without losing an increment (crdt/scalars/counter.ts). A counter
 * with a `scale` counts in units of 10^-scale, such as cents, so that sums of decimals are exact. The scale is stored
 * in a replicated register under a reserved name, which scale-cleanup.ts deletes once the counter is gone.
 *
 * A handle compares its scale with the stored one before its first use, and again whenever a stored scale has changed
 * (scale-conflicts.ts). In between, the scale is *confirmed*. A handle with the scale 0 never compares.
 *
 * Example: with the scale 2, `increment(1.5)` adds 150 units. A handle with the scale 0 reads 150. One with the scale 3,
 * or without a scale, throws CONFIG_CONFLICT.
 */
import { checkBoolean } from '../../../base/argument.js';
import { WRITES } from '../../../base/claims.js';
import { checkKnown, NO_OPTIONS, type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { unitsOf } from '../../../base/decimal.js';
import { clamp } from '../../../base/exact-sum.js';
import * as crdt from '../../../crdt/scalars/counter.js';
import { checkRanges } from '../../../crdt/settings.js';
import { type Access, checkCount } from '../../writes/access.js';
import { LIVE, NO_CELL } from '../../replica/cells/cells.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { Handle } from './handle.js';
import { SessionSums } from './session-sums.js';
import { IN_UNITS, KeyScale } from './key-scale.js';
import { parseFixed } from '../../../base/fixed-point.js';
import { Register } from './register.js';
import { hasSessionTotals } from '../counters/session-totals.js';

export interface CounterOptions {
  /**
   * Decimal places, 1 to 9; must be the same in every program and cannot change while the counter exists. With 0, the
   * handle counts in units of the last place, whatever the scale of the counter is.
   */
  readonly scale?: number;
  /** Lets this `scale` apply to a counter that has a sum without one. That sum then counts as units of the last place. */
  readonly raise?: boolean;
}

export interface TakeTotalOptions {
  /** Takes what this node shows without asking the others, so that several nodes can each take the same amount. */
  readonly local?: boolean | undefined;
}

export class Counter extends Handle {
  /** Undefined if the handle counts units. */
  readonly #scale: KeyScale | undefined;
  readonly #places: number;
  readonly #raises: boolean;
  #sessionSums: SessionSums | undefined;

  /** Errors: BAD_ARGUMENT. */
  constructor(access: Access, key: string, options: CounterOptions = NO_OPTIONS) {
    super(access, key, crdt.counter.tag);
    const { scale, raise = false } =
      options === NO_OPTIONS || options === IN_UNITS ? options : checkRanges('counter', options);
    this.#scale = scale === 0 ? undefined : new KeyScale(access, key, scale);
    this.#places = scale ?? 0;
    this.#raises = raise;
  }

  /**
   * Adds a number with at most `scale` decimal places. Errors: BAD_ARGUMENT, COUNTER_OVERFLOW, CONFIG_CONFLICT (another
   * scale, or conflicting ones), TYPE_CONFLICT; then nothing has changed.
   */
  increment(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.increment(n));
    this.incrementUnits(this.#places === 0 ? n : unitsOf(n, this.#places));
  }

  decrement(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.decrement(n));
    this.incrementUnits(-(this.#places === 0 ? checkCount(n) : unitsOf(n, this.#places)));
  }

  /** Adds a safe integer of the smallest unit; clients send amounts in this form. Errors: as `increment`. */
  incrementUnits(n: number): void {
    // Try the fast path. It usually succeeds if this handle has cached the cell (`lastCell`), and this node has
    // incremented the counter before. Otherwise `incrementFast` changes nothing, and returns false.
    const scale = this.#scale;
    if ((scale === undefined || scale.isConfirmed) && this.access.incrementFast(this.lastCell, n)) return;
    checkCount(n);
    const lacksScale = this.#lacksScale();
    // While memory is short, `writableCell` may refuse the write. So first try to add to this node's existing sum,
    // which needs no memory.
    const mustAvoidMemory = !lacksScale && this.access.guard.mayLackMemory;
    if (mustAvoidMemory && this.access.incrementInPlace(this.readableCell(), n)) return;
    this.access.incrementCell(this.writableCell(), n);
    // Last, so that a refused write stores nothing.
    if (lacksScale) scale?.store();
  }

  /** Whether the key has yet to store the scale of this handle. Errors: CONFIG_CONFLICT. */
  #lacksScale(): boolean {
    if (this.#scale === undefined || this.#scale.confirm()) return false;
    // A negative sum can be the correction of a duplicate that was taken, after which the scale was forgotten.
    if (!this.#raises && this.#units() > 0) throw this.#scale.refusalOfSum();
    return true;
  }

  /**
   * The sum over all regions, clamped to the safe integers of units; or the number in a register, as Redis clients
   * write it. Errors: CONFIG_CONFLICT (another scale, or conflicting ones), TYPE_CONFLICT.
   */
  value(options?: NoOptions): number {
    refuseOptions(options);
    const written = this.#numberInRegister();
    if (written !== undefined) return written;
    // A deleted counter is 0 in any scale.
    if (this.#places > 0 || this.liveCell !== NO_CELL) this.#lacksScale();
    return this.#units() / 10 ** this.#places;
  }

  /**
   * Resets to zero everything that this replica has seen; concurrent increments survive exactly. Resolves conflicting
   * scales in favour of this handle's scale.
   */
  reset(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.readableCell();
    const { cells, slots, self } = this.access.replica;
    this.#scale?.settleDispute();
    if (cell === NO_CELL || !cells.hasFlag(cell, LIVE)) return;
    this.access.mutate(cell, (head, dot) => crdt.reset(slots, head, self, dot));
    // Also reset the increments of `exactlyOnce` sessions. Skip the lookup if no counter of the replica has any.
    if (hasSessionTotals(this.access.replica)) this.#sums.reset();
  }

  /**
   * Returns the value, and removes exactly that, as GETDEL does. Concurrent increments stay. Errors: as `value`;
   * NEEDS_DECISION in a cluster, unless it is `local`.
   */
  take(options: TakeTotalOptions = NO_OPTIONS): number {
    const { access, key } = this;
    const { local = false } = checkKnown(options, { local: true });
    if (!checkBoolean('local', local)) access.decisionGuard.check('a take', () => [`${WRITES}${key}`]);
    return access.guard.atomically(() => {
      const value = this.value();
      access.ids?.noteRemoval('take', key);
      if (access.typeOf(key) === 'register') new Register(access, key).delete();
      else this.reset();
      return value;
    });
  }

  /** Same as `reset`: a counter without increments does not exist. */
  delete(options?: NoOptions): void {
    refuseOptions(options);
    this.reset();
  }

  #numberInRegister(): number | undefined {
    const { access, key, lastCell } = this;
    if (lastCell !== NO_CELL && access.isUsable(lastCell)) return undefined;
    access.guard.checkReadable();
    if (access.typeOf(key) !== 'register') return undefined;
    const value = new Register(access, key).lazyGet();
    const isNumber = typeof value === 'number' || (typeof value === 'string' && parseFixed(value) !== undefined);
    return isNumber && Number.isFinite(Number(value)) ? Number(value) : undefined;
  }

  /** The value in units: the sums of the nodes, plus the sums of `exactlyOnce` sessions if the counter exists. */
  #units(): number {
    const { replica } = this.access;
    const { slots } = replica;
    if (!hasSessionTotals(replica)) return crdt.value(slots, this.head);
    if (this.liveCell === NO_CELL) return 0;
    return clamp(BigInt(crdt.value(slots, this.head)) + this.#sums.total());
  }

  /** The increments of client sessions with `exactlyOnce`, which are stored outside the counter's cell. */
  get #sums(): SessionSums {
    return (this.#sessionSums ??= new SessionSums(this.access, this.key));
  }
}
