/**
 * Stops a synchronous call of an embedded program whose write needs a decision of the cluster. Such a call is allowed
 * if it is local, or if it stays within the claims (base/claims.ts) that the cluster has granted.
 */
import { type Claim, WRITES } from '../../base/claims.js';
import { MerganserError } from '../../base/error.js';
import { INTERNAL } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import type { WriteGuard } from './write-guard.js';

export class DecisionGuard {
  /** Whether other nodes could make a conflicting write. The node sets it. */
  isNeeded: () => boolean = () => false;
  readonly #replica: Replica;
  readonly #guard: WriteGuard;
  /** Set while calls are allowed, and has their claims. */
  #claims: Set<Claim> | undefined;
  /** The keys with generated ids, which no other write can concern. */
  readonly #newKeys = new Set<string>();

  constructor(replica: Replica, guard: WriteGuard) {
    this.#replica = replica;
    this.#guard = guard;
  }

  /** Call it before a write. Errors: NEEDS_DECISION. @param claimsOf returns none if the write needs no decision */
  check(what: string, claimsOf: () => readonly Claim[]): void {
    if (!this.isNeeded()) return;
    const claims = claimsOf();
    if (this.#claims !== undefined) for (const claim of claims) this.#claims.add(claim);
    else if (claims.length > 0)
      throw new MerganserError(
        'NEEDS_DECISION',
        `${what} needs a decision of the cluster, for which this call cannot wait: make it inside await node.transaction(…), or pass local: true`,
      );
  }

  /** Allows the calls of `work`. @param claims receives their claims */
  locally<T>(work: () => T, claims: Set<Claim> = new Set()): T {
    const outer = this.#claims;
    this.#claims = claims;
    try {
      return work();
    } finally {
      this.#claims = outer;
      this.#newKeys.clear();
    }
  }

  noteNewKey(key: string): void {
    if (this.#claims !== undefined) this.#newKeys.add(key);
  }

  /** Call it within `locally`, at the end of a transaction. It claims the keys that the transaction has changed. */
  claimChanges(): void {
    const replica = this.#replica;
    for (const cell of this.#guard.changedCells()) {
      const keyCell = replica.keyCellOf(cell);
      const key = replica.cells.name(keyCell);
      if (!replica.cells.hasFlag(keyCell, INTERNAL) && !this.#newKeys.has(key)) this.#claims?.add(`${WRITES}${key}`);
    }
  }
}
