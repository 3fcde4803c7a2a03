/**
 * Sums the transfers of rights in all rows of a bounded counter by actor, so that an operation need not visit the rows
 * of past writers. It is valid until a row's parts, gifts or takeovers change (rows.ts).
 */
import type { ActorTable } from '../../base/actor.js';
import { addExactly, type ExactSum } from '../../base/exact-sum.js';
import { type Row, type Side, SIDES } from './escrow.js';
import { NO_PARTS, type PartSet, withoutParts } from './escrow-parts.js';

interface Transfers {
  /** Gifts and takeovers: to the actor, less those from it. */
  balance: ExactSum;
  received: number;
  /** The actors that have given to this one, and from which another node has taken over. */
  readonly giversWithHeir: number[];
}

const NO_TRANSFERS: Transfers = { balance: 0, received: 0, giversWithHeir: [] };

export class Ledger {
  /** The actors with a row, and then those that have only received rights. */
  readonly participants: Set<number>;
  readonly takenParts: PartSet = NO_PARTS;
  /** The pairs of actors that have taken the same part. */
  readonly rivals: { readonly winner: number; readonly loser: number }[] = [];
  readonly #parts = new Map<number, PartSet>();
  readonly #transfers: Record<Side, Map<number, Transfers>> = { down: new Map(), up: new Map() };

  constructor(rows: ReadonlyMap<number, Row>, actors: ActorTable) {
    this.participants = new Set(rows.keys());
    // Two actors can have taken the same part only if one was evicted, or in separate clusters. The first name then owns it.
    const takers = [...rows].filter(([, { parts }]) => parts !== NO_PARTS).sort(([a], [b]) => actors.compare(a, b));
    for (const [actor, { parts }] of takers) {
      for (const [winner, won] of this.#parts)
        if ((won & parts) !== NO_PARTS) this.rivals.push({ winner, loser: actor });
      this.#parts.set(actor, withoutParts(parts, this.takenParts));
      this.takenParts |= parts;
    }
    for (const side of SIDES) this.#addSide(rows, actors, side);
  }

  partsOf(actor: number): PartSet {
    return this.#parts.get(actor) ?? NO_PARTS;
  }

  transfersOf(actor: number, side: Side): Readonly<Transfers> {
    return this.#transfers[side].get(actor) ?? NO_TRANSFERS;
  }

  #addSide(rows: ReadonlyMap<number, Row>, actors: ActorTable, side: Side): void {
    const withHeir = new Set<number>();
    for (const [taker, row] of rows)
      for (const [from, n] of row[side].takenOver) {
        this.#book(from, side, -n);
        this.#book(taker, side, n);
        if (actors.get(taker).node !== actors.get(from).node) withHeir.add(from);
      }
    for (const [giver, row] of rows)
      for (const [to, n] of row[side].given) {
        this.#book(giver, side, -n);
        const receiver = this.#book(to, side, n);
        receiver.received += n;
        if (withHeir.has(giver)) receiver.giversWithHeir.push(giver);
        this.participants.add(to);
      }
  }

  #book(actor: number, side: Side, n: number): Transfers {
    const transfers = this.#transfers[side].get(actor) ?? { balance: 0, received: 0, giversWithHeir: [] };
    this.#transfers[side].set(actor, transfers);
    transfers.balance = addExactly(transfers.balance, n);
    return transfers;
  }
}
