/**
 * The chaos workload for bounded counters. Clients of all regions seize and release the circuits of a telephone trunk,
 * and pay from an account. The room between a counter's value and its bounds is divided among the regions as quotas,
 * called *rights*. A region refuses an operation for which it lacks rights. The workload checks:
 *
 * - No region ever shows a value outside the bounds, or more rights than the value leaves room for.
 * - The acknowledged operations never exceed a bound, whichever of the unanswered ones were executed.
 * - In the end, the value equals the sum of the acknowledged operations.
 * - In the end, the rights of all regions together, with those that crashed nodes may have spent, fit into the bounds.
 *
 * The chaos runner calls `write` and `check` during the run. At the end it calls `judge` for each region, and
 * `judgeTogether` for all regions. The checks return one line per violation.
 */
import type { BoundedOptions } from '../../src/store/data-types/handles/bounded.js';
import type { Database } from '../../src/client/database.js';
import { MerganserError } from '../../src/base/error.js';
import type { WorkloadClient, Workload } from './workload.js';

type Side = 'up' | 'down';

interface Bounds extends BoundedOptions {
  readonly min: number;
}

const TRUNK: Bounds = { min: 0, max: 480 };
const ACCOUNT: Bounds = { min: 0 };
/** The largest amount of one operation on the trunk and on the account. They are large enough to reach the bounds. */
const SEIZED_MAX = 30;
const PAID_MAX = 10_000;
const GIVE_BACK_PERCENT = 45;
const DEPOSIT_PERCENT = 20;

/** The result of one read. */
interface Shown {
  readonly value: number;
  /** The region's rights: by how much it may decrement (`available`) and increment (`availableUp`) the counter. */
  readonly available: number;
  readonly availableUp: number;
}

export class Bounded implements Workload {
  readonly #key: string;
  readonly #bounds: Bounds;
  readonly #max: number;
  readonly #largestAmount: number;
  /** The direction in which taking moves the counter: up to seize circuits, down to pay. Giving back reverses it. */
  readonly #takeSide: Side;
  /** Amount taken and not yet returned, by the name of the client. */
  readonly #heldByClient = new Map<string, number>();
  /** The value that the acknowledged operations result in. */
  #expected: number;
  /** Amounts of the operations that were not answered yet. */
  readonly #unanswered = { up: 0, down: 0 };
  readonly #violations: string[] = [];

  private constructor(key: string, bounds: Bounds, largestAmount: number, takeSide: Side) {
    this.#key = key;
    this.#bounds = bounds;
    this.#max = bounds.max ?? Number.POSITIVE_INFINITY;
    this.#largestAmount = largestAmount;
    this.#takeSide = takeSide;
    this.#expected = bounds.min;
  }

  static trunk(): Bounded {
    return new Bounded('bounded/trunk', TRUNK, SEIZED_MAX, 'up');
  }

  static account(): Bounded {
    return new Bounded('bounded/account', ACCOUNT, PAID_MAX, 'down');
  }

  /** Starts one random operation without awaiting it. `track` reports a violation if the operation throws. */
  write(client: WorkloadClient): void {
    const { name, db, random, track } = client;
    const held = this.#heldByClient.get(name) ?? 0;
    const holdsTooMuch = held > 4 * this.#largestAmount;
    const givesBack = holdsTooMuch || (held > 0 && random.chance(GIVE_BACK_PERCENT));
    const n = random.between(1, givesBack ? Math.min(this.#largestAmount, held) : this.#largestAmount);
    // The account starts at its lower bound, so payments can succeed only after deposits.
    const isAccount = this.#takeSide === 'down';
    if (isAccount && random.chance(DEPOSIT_PERCENT)) track(this.#key, this.#payIn(db, n));
    else track(this.#key, givesBack ? this.#giveBack(client, n) : this.#take(client, n));
  }

  async check(db: Database): Promise<string[]> {
    return this.#checkShown(await this.#read(db));
  }

  async judge(db: Database): Promise<string[]> {
    const shown = await this.#read(db);
    const { value } = shown;
    const [key, expected] = [this.#key, this.#expected];
    return [
      ...this.#violations.splice(0),
      ...this.#checkShown(shown),
      ...(value === expected ? [] : [`${key} is ${value}, not ${expected} (${value - expected})`]),
    ];
  }

  /**
   * Checks that the counter would stay within its bounds if all regions spent all their rights. This includes the
   * `lost` rights, which crashed nodes may have spent.
   */
  async judgeTogether(regions: readonly Database[]): Promise<string[]> {
    const remaining = { down: 0, up: 0 };
    let value = 0;
    for (const db of regions) {
      const shown = await this.#read(db);
      const lost = await db.bounded(this.#key, this.#bounds).lost();
      value = shown.value;
      remaining.down += shown.available + lost.down;
      remaining.up += this.#bounds.max === undefined ? 0 : shown.availableUp + lost.up;
    }
    if (remaining.down <= value - this.#bounds.min && remaining.up <= this.#max - value) return [];
    return [`${this.#key} is ${value}, and regions can take ${remaining.down} away and add ${remaining.up}`];
  }

  async #payIn(db: Database, n: number): Promise<void> {
    await this.#change(db, 'up', n);
  }

  async #take({ name, db }: WorkloadClient, n: number): Promise<void> {
    const isAccepted = await this.#change(db, this.#takeSide, n);
    if (isAccepted) this.#heldByClient.set(name, (this.#heldByClient.get(name) ?? 0) + n);
  }

  /** Deducts `n` from the held amount first, so that it is not given back twice. Restores it after a refusal. */
  async #giveBack({ name, db }: WorkloadClient, n: number): Promise<void> {
    this.#heldByClient.set(name, (this.#heldByClient.get(name) ?? 0) - n);
    const isAccepted = await this.#change(db, this.#takeSide === 'up' ? 'down' : 'up', n);
    if (!isAccepted) this.#heldByClient.set(name, (this.#heldByClient.get(name) ?? 0) + n);
  }

  /** Changes the counter by `n`. Returns false if the region refuses for lack of rights. */
  async #change(db: Database, side: Side, n: number): Promise<boolean> {
    const counter = db.bounded(this.#key, this.#bounds);
    this.#unanswered[side] += n;
    try {
      await (side === 'up' ? counter.increment(n) : counter.decrement(n));
      this.#expected += side === 'up' ? n : -n;
      return true;
    } catch (error) {
      if (error instanceof MerganserError && error.code === 'INSUFFICIENT_RIGHTS') return false;
      throw error;
    } finally {
      this.#unanswered[side] -= n;
      this.#checkBounds();
    }
  }

  /**
   * Records a violation if the acknowledged operations exceed a bound, and the operations in flight could not bring the
   * value back within it.
   */
  #checkBounds(): void {
    const { up, down } = this.#unanswered;
    if (this.#expected - down <= this.#max && this.#expected + up >= this.#bounds.min) return;
    this.#violations.push(`${this.#key} was brought to ${this.#expected}, with ${up} up and ${down} down still open`);
  }

  #checkShown({ value, available, availableUp }: Shown): string[] {
    const [toMin, toMax] = [value - this.#bounds.min, this.#max - value];
    return [
      ...(toMin < 0 || toMax < 0 ? [`${this.#key} shows ${value}`] : []),
      ...(available > toMin || availableUp > toMax
        ? [`${this.#key} shows ${value}, and that ${available} can be taken away and ${availableUp} added`]
        : []),
    ];
  }

  /**
   * Reads the value and the rights. A busy node can execute writes between these reads, so the value is read before and
   * after the rights, and everything is retried if it has changed.
   */
  async #read(db: Database): Promise<Shown> {
    const counter = db.bounded(this.#key, this.#bounds);
    const [value, available, availableUp, valueAfter] = await Promise.all([
      counter.value(),
      counter.available(),
      counter.availableUp(),
      counter.value(),
    ]);
    if (valueAfter !== value) return this.#read(db);
    return { value, available, availableUp };
  }
}
