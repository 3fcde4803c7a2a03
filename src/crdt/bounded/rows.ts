/** The rows of a bounded counter by actor, and what is derived from all of them. Rows are replaced, but never removed. */
import type { ActorTable } from '../../base/actor.js';
import { addExactly, type ExactSum } from '../../base/exact-sum.js';
import { type Bounds, type RightsByActor, type Row, SIDES } from './escrow.js';
import { Ledger } from './ledger.js';

/** With up to this many rows, a ledger would double the memory of a counter, and is quickly built again. */
const FEW_ROWS = 16;

interface Derived {
  readonly ledger: Ledger;
  /** The result of `holdersOf`, and the bounds for which it holds. */
  holders: { readonly actors: ReadonlySet<number>; readonly bounds: Bounds } | undefined;
}

export class Rows extends Map<number, Row> {
  /** The only counter with few rows that keeps its ledger. */
  static #lastSmall: Rows | undefined;
  /** The sum of all changes. */
  net: ExactSum = 0;
  /** Whether any row is durable-only. That is the setting `durableOnly` of the counter. */
  isDurableOnly = false;
  #derived: Derived | undefined;

  override set(actor: number, row: Row): this {
    const before = this.get(actor);
    this.net = addExactly(addExactly(this.net, 0 - (before?.net ?? 0)), row.net);
    this.isDurableOnly ||= row.isDurableOnly;
    if (before?.parts !== row.parts || !haveSameTransfers(before, row)) this.#derived = undefined;
    else if (this.#derived?.holders?.actors.has(actor) === false) this.#derived.holders = undefined;
    return super.set(actor, row);
  }

  derived(actors: ActorTable): Derived {
    return (this.#derived ??= Rows.#derive(this, actors));
  }

  copy(): Rows {
    const copy = new Rows();
    for (const [actor, row] of this) copy.set(actor, row);
    return copy;
  }

  static #derive(rows: Rows, actors: ActorTable): Derived {
    if (rows.size <= FEW_ROWS) {
      if (Rows.#lastSmall !== undefined) Rows.#lastSmall.#derived = undefined;
      Rows.#lastSmall = rows;
    }
    return { ledger: new Ledger(rows, actors), holders: undefined };
  }
}

export function haveSameTransfers(a: Row, b: Row): boolean {
  return SIDES.every(
    (side) => areEqual(a[side].given, b[side].given) && areEqual(a[side].takenOver, b[side].takenOver),
  );
}

function areEqual(a: RightsByActor, b: RightsByActor): boolean {
  return a === b || (a.size === b.size && [...a].every(([actor, n]) => b.get(actor) === n));
}

export function countTransfers({ down, up }: Row): number {
  return down.given.size + down.takenOver.size + up.given.size + up.takenOver.size;
}

/** The row with the gifts and takeovers of another one. */
export function withTransfersOf(row: Row, { down, up }: Row): Row {
  return {
    ...row,
    down: { ...row.down, given: down.given, takenOver: down.takenOver },
    up: { ...row.up, given: up.given, takenOver: up.takenOver },
  };
}
