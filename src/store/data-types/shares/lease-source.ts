/** What a store needs of leases (leases.ts). The copy of a partition uses those of its node. */

export interface LeaseStatus {
  readonly name: string;
  /** The milliseconds until it lapses. */
  readonly ttl: number;
}

export interface LeaseSource {
  /** No lease lapses after this time. Infinite, except during a split. */
  pausedAt: number;
  /** The clock of the background work, to notice a suspension before its next step. */
  monotonic: (() => number) | undefined;
  /** The valid leases, by name. */
  list(prefix: string): LeaseStatus[];
  /** The name of the lease of each valid grant. */
  namesOfGrants(): Map<string, string>;
  renew(name: string, ms: number): boolean;
  /** Whether a member may not know yet that this node has just ended a lease. */
  readonly isEndInTransit: boolean;
  /** Whether a node of this region lacks a lease that this one has just created. */
  readonly isCreationInTransit: boolean;
  has(name: string): boolean;
  /** Whether any lease is known, also one that has lapsed. */
  readonly isInUse: boolean;
  /** The grant for a new member. Errors: NOT_FOUND. */
  grantOf(name: string): string;
  /** As of the last `refresh`. */
  isValid(grant: string): boolean;
  /** The time up to which a grant was renewed, as of the last `refresh`; -Infinity if it is unknown or was ended. */
  endOf(grant: string): number;
  /** Takes writes and the clock into account, and tells the listeners which grants have changed. */
  refresh(): void;
  /** Returns a function that ends the calls. */
  listen(changed: (grant: string) => void): () => void;
  /** Tells for each grant the time up to which its renewals have arrived. All clocks have passed it. */
  settledTimes(): (grant: string) => number;
}
