/**
 * Announces the state of this node to the cluster, by its own row of the member table. The node signs this row, and no
 * other. Each announcement raises the row's version, so the new row replaces the earlier one at every member.
 */
import type { Identity } from '../wire/identity.js';
import { PROTOCOL } from '../wire/handshake.js';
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
      protocol: PROTOCOL,
      complete: false,
      temporary,
      searching: joining,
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

  /** Announces a later incarnation for this process, because peers regard its start time as outdated. */
  renumber(incarnation: number, now: number): void {
    this.#put({ ...this.current, incarnation, version: 1, reuses: undefined }, now);
  }

  #put(statement: Statement, now: number): void {
    const signature = this.#identity.sign(statementOf(statement));
    this.#table.put({ ...statement, signature, state: statement.announced }, now);
  }
}
