/**
 * Announces the state of this node to the cluster, by its own row of the member table. The node signs this row, and no
 * other. Each announcement raises the row's version, so the new row replaces the earlier one at every member.
 */
import type { Identity } from '../wire/identity.js';
import {
  hasLeftOrWasEvicted,
  type IncarnationId,
  MAX_VERSION,
  type MemberRow,
  type MemberTable,
  type Statement,
  statementOf,
} from './member-table.js';

export interface OwnRowOptions {
  readonly identity: Identity;
  readonly region: string;
  readonly protocol: number;
  /** URLs at which other nodes can dial this one. */
  readonly addresses: readonly string[];
  /** Whether the node starts without serving clients (`Membership.announceServing`). */
  readonly joining: boolean;
  /** Whether its name was generated for this process. */
  readonly temporary: boolean;
  /** The tags of the registered data types that the process knows. */
  readonly types: readonly number[];
  /** Hashes of the buckets whose backing store it can write to. */
  readonly buckets: readonly number[];
}

export class OwnRow {
  readonly #table: MemberTable;
  readonly #identity: Identity;
  readonly #node: string;

  constructor(table: MemberTable, { node, incarnation }: IncarnationId, options: OwnRowOptions) {
    const { identity, region, addresses, joining, temporary, types, buckets } = options;
    this.#table = table;
    this.#identity = identity;
    this.#node = node;
    const first: Statement = {
      node,
      incarnation,
      key: identity.key,
      version: 1,
      announced: joining ? 'joining' : 'alive',
      region,
      addresses,
      protocol: options.protocol,
      // The node does not know yet whether its table names all members.
      complete: false,
      temporary,
      // A joining node is looking for a member with data. Meanwhile no other node concludes that the cluster is empty.
      searching: joining,
      // The cutoff time up to which the rows of ended processes were deleted: none so far.
      forgotten: 0,
      types,
      ...(buckets.length > 0 && { buckets }),
    };
    // The time 0 is a dummy: the table only passes it to its `onChange` callback, which is not set yet.
    this.#put(first, 0);
  }

  get current(): MemberRow {
    return this.#table.get(this.#node) as MemberRow;
  }

  /** Signs and stores a new version of the row, which gossip spreads. Does nothing after leaving or an eviction. */
  announce(change: Partial<Statement>, now: number): void {
    const { current } = this;
    if (hasLeftOrWasEvicted(current)) return;
    this.#put({ ...current, ...change, version: Math.min(MAX_VERSION, current.version + 1) }, now);
  }

  /** Shows that this process runs: the same row with a higher version replaces one that is marked as suspect. */
  refuteSuspicion(now: number): void {
    this.announce({}, now);
  }

  /**
   * Announces a later incarnation (start time) for this process, because peers regard the current one as outdated. Also
   * withdraws `reuses`, the announcement that this process continues the write sequence of an earlier process.
   */
  renumber(incarnation: number, now: number): void {
    this.#put({ ...this.current, incarnation, version: 1, reuses: undefined }, now);
  }

  /**
   * Signs and stores a row. The `Statement` is its signed part. `state` is not signed: it starts as the announced
   * state, and other nodes can change it to `suspect` or `evicted`.
   */
  #put(statement: Statement, now: number): void {
    const signature = this.#identity.sign(statementOf(statement));
    this.#table.put({ ...statement, signature, state: statement.announced }, now);
  }
}
