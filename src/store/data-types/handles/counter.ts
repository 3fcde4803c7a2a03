/**
 * Counter: integers that all regions can add to concurrently without losing an increment (crdt/scalars/counter.ts). A counter
 * with a `scale` counts in units of 10^-scale, such as cents, so that sums of decimals are exact. The scale is stored
 * in a replicated register under a reserved name, which scale-cleanup.ts deletes once the counter is gone.
 *
 * A handle with a scale compares it with the stored scale before its first use, and again whenever a stored scale has
 * changed (scale-conflicts.ts). In between, the scale is *confirmed*. A handle without a scale never compares.
 *
 * Example: with the scale 2, `increment(1.5)` adds 150 units. A handle without a scale reads 150, and a handle with the
 * scale 3 throws CONFIG_CONFLICT.
 */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { unitsOf } from '../../../base/decimal.js';
import { clamp } from '../../../base/exact-sum.js';
import * as crdt from '../../../crdt/scalars/counter.js';
import { checkRanges } from '../../../crdt/settings.js';
import { type Access, checkCount } from '../../writes/access.js';
import { LIVE, NO_CELL } from '../../replica/cells/cells.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { Handle } from './handle.js';
import { SessionSums } from './session-sums.js';
import { KeyScale } from './key-scale.js';
import { parseFixed } from '../../../base/fixed-point.js';
import { Register } from './register.js';

export interface CounterOptions {
  /**
   * Decimal places, 0 to 9; must be the same in every region and cannot change while the counter exists. A handle
   * without a scale counts in units.
   */
  readonly scale?: number;
}

export class Counter extends Handle {
  /** Undefined for whole numbers. */
  readonly #scale: KeyScale | undefined;
  #sessionSums: SessionSums | undefined;

  /** Errors: BAD_ARGUMENT. */
  constructor(access: Access, key: string, options?: CounterOptions) {
    super(access, key, crdt.counter.tag);
    const places = options === undefined ? 0 : (checkRanges('counter', options).scale ?? 0);
    this.#scale = places === 0 ? undefined : new KeyScale(access, key, places);
  }

  /**
   * Adds a number with at most `scale` decimal places. Errors: BAD_ARGUMENT, COUNTER_OVERFLOW, CONFIG_CONFLICT (another
   * scale, or conflicting ones), TYPE_CONFLICT; then nothing has changed.
   */
  increment(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.increment(n));
    this.incrementUnits(this.#scale === undefined ? n : unitsOf(n, this.#scale.places));
  }

  decrement(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.decrement(n));
    this.incrementUnits(-(this.#scale === undefined ? checkCount(n) : unitsOf(n, this.#scale.places)));
  }

  /** Adds a safe integer of the smallest unit; clients send amounts in this form. Errors: as `increment`. */
  incrementUnits(n: number): void {
    // Try the fast path. It usually succeeds if this handle has cached the cell (`lastCell`), and this node has
    // incremented the counter before. Otherwise `incrementFast` changes nothing, and returns false.
    const scale = this.#scale;
    if ((scale === undefined || scale.isConfirmed) && this.access.incrementFast(this.lastCell, n)) return;
    checkCount(n);
    const lacksScale = scale?.confirm() === false;
    // While memory is short, `writableCell` may refuse the write. So first try to add to this node's existing sum,
    // which needs no memory.
    const mustAvoidMemory = !lacksScale && this.access.guard.mayLackMemory;
    if (mustAvoidMemory && this.access.incrementInPlace(this.readableCell(), n)) return;
    this.access.incrementCell(this.writableCell(), n);
    // Last, so that a refused write stores nothing.
    if (lacksScale) scale.store(/* hadSum */ this.#units() !== n);
  }

  /**
   * The sum over all regions, clamped to the safe integers of units; or the number in a register, as Redis clients
   * write it. Errors: CONFIG_CONFLICT (another scale, or conflicting ones), TYPE_CONFLICT.
   */
  value(options?: NoOptions): number {
    refuseOptions(options);
    const written = this.#numberInRegister();
    if (written !== undefined) return written;
    this.#scale?.confirm();
    const units = this.#units();
    return this.#scale === undefined ? units : units / 10 ** this.#scale.places;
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
    if (this.access.replica.sessionSums.size > 0) this.#sums.reset();
  }

  /** Returns the value, and removes exactly that, as GETDEL does. Concurrent increments stay. Errors: as `value`. */
  take(options?: NoOptions): number {
    const { access, key } = this;
    return access.guard.atomically(() => {
      const value = this.value(options);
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
    const { sessionSums, slots } = this.access.replica;
    if (sessionSums.size === 0) return crdt.value(slots, this.head);
    if (this.liveCell === NO_CELL) return 0;
    return clamp(BigInt(crdt.value(slots, this.head)) + this.#sums.total());
  }

  /** The increments of client sessions with `exactlyOnce`, which are stored outside the counter's cell. */
  get #sums(): SessionSums {
    return (this.#sessionSums ??= new SessionSums(this.access, this.key));
  }
}
