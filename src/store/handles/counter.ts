/**
 * Counter: integers that all regions can add to concurrently without losing an increment (crdt/counter.ts). A counter
 * with a `scale` counts in units of 10^-scale, such as cents, so that sums of decimals are exact. The scale is stored
 * in a replicated register under a reserved name, which scale-cleanup.ts deletes once the counter is gone.
 *
 * A handle with a scale compares it with the stored scale before its first use, and again whenever a stored scale has
 * changed (scale-conflicts.ts). In between, the scale is *confirmed*. A handle without a scale never compares.
 *
 * Example: with the scale 2, `increment(1.5)` adds 150 units. A handle without a scale reads 150, and a handle with the
 * scale 3 throws CONFIG_CONFLICT.
 */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import { unitsOf } from '../../base/decimal.js';
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { clamp } from '../../base/exact-sum.js';
import * as crdt from '../../crdt/counter.js';
import { checkRanges } from '../../crdt/settings.js';
import { type Access, checkCount } from '../access.js';
import { LIVE, NO_CELL } from '../cells.js';
import { scaleName } from '../scale-conflicts.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import { Handle } from './handle.js';
import { Register } from './register.js';
import { SessionSums } from './session-sums.js';

/** The value of `#confirmedVersion` before the scale was first compared with the stored one. */
const UNCONFIRMED = -1;

export interface CounterOptions {
  /**
   * Decimal places, 0 to 9; must be the same in every region and cannot change while the counter exists. A handle
   * without a scale counts in units.
   */
  readonly scale?: number;
}

export class Counter extends Handle {
  readonly #scale: number;
  /**
   * The value of `scaleConflicts.changes` when `#scale` last matched the stored scale. That number rises whenever the
   * stored scale of any counter may have changed, which invalidates the confirmation.
   */
  #confirmedVersion = UNCONFIRMED;
  #sessionSums: SessionSums | undefined;

  /** Errors: BAD_ARGUMENT. */
  constructor(access: Access, key: string, options?: CounterOptions) {
    super(access, key, crdt.counter.tag);
    this.#scale = options === undefined ? 0 : (checkRanges('counter', options).scale ?? 0);
  }

  /**
   * Adds a number with at most `scale` decimal places. Errors: BAD_ARGUMENT, COUNTER_OVERFLOW, CONFIG_CONFLICT (another
   * scale, or conflicting ones), TYPE_CONFLICT; then nothing has changed.
   */
  increment(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.increment(n));
    this.incrementUnits(this.#scale === 0 ? n : unitsOf(n, this.#scale));
  }

  decrement(n = 1, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.decrement(n));
    this.incrementUnits(-(this.#scale === 0 ? checkCount(n) : unitsOf(n, this.#scale)));
  }

  /** Adds a safe integer of the smallest unit; clients send amounts in this form. Errors: as `increment`. */
  incrementUnits(n: number): void {
    // Try the fast path. It usually succeeds if this handle has cached the cell (`lastCell`), and this node has
    // incremented the counter before. Otherwise `incrementFast` changes nothing, and returns false.
    if (this.#isScaleConfirmed && this.access.incrementFast(this.lastCell, n)) return;
    checkCount(n);
    if (!this.#isScaleConfirmed) this.#confirmScale();
    // While memory is short, `writableCell` may refuse the write. So first try to add to this node's existing sum,
    // which needs no memory.
    const mustAvoidMemory = this.#isScaleConfirmed && this.access.guard.mayLackMemory;
    if (mustAvoidMemory && this.access.incrementInPlace(this.readableCell(), n)) return;
    // The scale is still unconfirmed only if none is stored yet.
    const lacksScale = !this.#isScaleConfirmed;
    this.access.incrementCell(this.writableCell(), n);
    if (lacksScale) this.#storeScale();
  }

  /**
   * The sum over all regions, clamped to the safe integers of units. Errors: CONFIG_CONFLICT (another scale, or
   * conflicting ones).
   */
  value(options?: NoOptions): number {
    refuseOptions(options);
    if (!this.#isScaleConfirmed) this.#confirmScale();
    const units = this.#units();
    return this.#scale === 0 ? units : units / 10 ** this.#scale;
  }

  /**
   * Resets to zero everything that this replica has seen; concurrent increments survive exactly. Resolves conflicting
   * scales in favour of this handle's scale.
   */
  reset(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.readableCell();
    const { cells, scaleConflicts, slots, self } = this.access.replica;
    // The scale is disputed if regions have stored different scales concurrently. A new write replaces all of them.
    if (this.#scale !== 0 && scaleConflicts.disputed.has(this.key)) this.#scaleRegister.set(this.#scale);
    if (cell === NO_CELL || !cells.hasFlag(cell, LIVE)) return;
    this.access.mutate(cell, (head, dot) => crdt.reset(slots, head, self, dot));
    // Also reset the increments of `exactlyOnce` sessions. Skip the lookup if no counter of the replica has any.
    if (this.access.replica.sessionSums.size > 0) this.#sums.reset();
  }

  /** Same as `reset`: a counter without increments does not exist. */
  delete(options?: NoOptions): void {
    refuseOptions(options);
    this.reset();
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

  get #isScaleConfirmed(): boolean {
    return this.#scale === 0 || this.#confirmedVersion === this.access.replica.scaleConflicts.changes;
  }

  /** The register that stores the scale. */
  get #scaleRegister(): Register<number> {
    return new Register<number>(this.access, scaleName(this.key));
  }

  /** Compares the scale of this handle with the stored one, if there is one. Errors: CONFIG_CONFLICT, KEY_TOO_LONG. */
  #confirmScale(): void {
    const { scaleConflicts } = this.access.replica;
    const scale = this.#scaleRegister.get();
    const disputedScales = scaleConflicts.disputed.get(this.key);
    if (disputedScales !== undefined) {
      const message = `${describeValue(this.key)} was counted with the scales ${disputedScales.join(' and ')} at the same time: reset it`;
      throw new MerganserError('CONFIG_CONFLICT', message);
    }
    if (scale === undefined) return;
    if (scale !== this.#scale)
      throw new MerganserError(
        'CONFIG_CONFLICT',
        `${describeValue(this.key)} has the scale ${scale}, not ${this.#scale}`,
      );
    this.#confirmedVersion = scaleConflicts.changes;
  }

  /** Stores the scale. Called only after the first increment has succeeded, so that a refused write stores nothing. */
  #storeScale(): void {
    this.#scaleRegister.set(this.#scale);
    this.#confirmedVersion = this.access.replica.scaleConflicts.changes;
  }
}
