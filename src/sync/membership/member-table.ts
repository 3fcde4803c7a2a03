/**
 * The member table: one row per node, for its newest *incarnation* (one run of its process, numbered by start time).
 * Rows spread by gossip and are merged, so all nodes end with the same table, in whichever order the rows arrive.
 *
 * A node signs its own row, so no other node can change it. Others can only add two marks: *suspect*, because they
 * receive nothing from the node, and *evicted*, because an operator declared that this incarnation will not return.
 *
 * Of two rows of a node, the first of these rules that applies selects the winner (`compareRows`):
 *
 *   1. the later incarnation;
 *   2. the larger public key, if two processes have the same incarnation;
 *   3. a closed row (the node has left) over any other, and an evicted row over the rest;
 *   4. the higher `version`, which only the node itself raises;
 *   5. a suspect row.
 *
 * A suspicion therefore holds until the node issues a newer row, and only a new incarnation can return after an
 * eviction. If a node was evicted while it was leaving, it counts as closed: all nodes accept its own signed statement,
 * but not all accept the mark.
 *
 * Example: `us` receives nothing from `eu`, and marks its row of version 4 as suspect. The marked row replaces the
 * unmarked one everywhere. When it reaches `eu`, that node issues version 5, which replaces both.
 *
 * Invariants: rows only ascend in that total order, so merging is commutative, associative and idempotent; equal tables
 * have equal hashes. Only forgetting.ts and saved-members.ts remove rows.
 * Cost: some 300 bytes per row; at most `capacity` rows, plus `MAX_CLOSED_MEMBERS` of nodes that have left.
 * Source: SWIM (Das, Gupta, Motivala 2002). Its incarnation number corresponds to the pair (`incarnation`, `version`).
 */
import { assert } from '../../base/assert.js';
import { MerganserError } from '../../base/error.js';
import { hashText } from '../../base/hash.js';
import { MAX_CLOSED_MEMBERS, MAX_MEMBERS } from '../../base/limits.js';
import type { ReusedActor } from '../../base/node-states.js';
import { compareUtf16 } from '../../base/text-order.js';

/**
 * The states that a node can announce. joining: it does not serve clients yet; stopping: its process is about to end,
 * and the node may return; leaving: it is about to leave the cluster; closed: it has left.
 */
export const OWN_STATES = ['joining', 'alive', 'stopping', 'leaving', 'closed'] as const;
export type OwnState = (typeof OWN_STATES)[number];

/** The marks that other nodes can add. */
export const MARKS = ['suspect', 'evicted'] as const;
export type Mark = (typeof MARKS)[number];

export type NodeState = OwnState | Mark;

/** Maximum version. Only a faulty peer reaches it. */
export const MAX_VERSION: number = 2 ** 48;

/** Names one run of a node, as operators refer to it. */
export interface IncarnationId {
  readonly node: string;
  /** The start time of the process, in milliseconds since 1970. */
  readonly incarnation: number;
}

/** Identifies a process beyond doubt: two processes can have the same name and start time, but not the same key. */
export interface ProcessId extends IncarnationId {
  /** The public key of the process, which signs its row and its handshakes (identity.ts). */
  readonly key: string;
}

/**
 * A node's proposal to delete the rows of ended processes that started at or before the time `upTo`. The rows are
 * deleted once all members have agreed (forgetting.ts).
 */
export interface Proposal {
  readonly upTo: number;
  /** `digestOfRunning(upTo)` at the proposing node. It shows whether the members agree on which rows stay. */
  readonly running: number;
}

/** The part of a row that its node states and signs. The names of the fields are also those on disk. */
export interface Statement extends ProcessId {
  /** Raised by the node with every change. */
  readonly version: number;
  readonly announced: OwnState;
  readonly region: string;
  /** URLs at which other nodes can dial it. */
  readonly addresses: readonly string[];
  /** The newest protocol version that it supports. A later release can delay a change until all members support it. */
  readonly protocol: number;
  /** Whether the node's table names every node that has ever written (completeness.ts). */
  readonly complete: boolean;
  /** Whether the name was generated for this process, so that no later one will use it. */
  readonly temporary: boolean;
  /**
   * For a joining node: whether it has found, or may still find, a member that has data. While this is set, no other
   * node concludes that the cluster is empty.
   * For a stopping or leaving node: whether it has never served clients, and so may lack the data.
   */
  readonly searching: boolean;
  /** The cutoff time for deleted rows, at first 0. A process that started by then and has no row has ended. */
  readonly forgotten: number;
  /** The node's proposal of a later `forgotten`, until all members have agreed. */
  readonly forgetting?: Proposal | undefined;
  /**
   * Set if the node continues, or is about to continue, the sequence of writes (the *actor*) of one of its earlier
   * incarnations, instead of starting a new sequence (actor-reuse.ts).
   */
  readonly reuses?: ReusedActor | undefined;
  /** The tags of the registered data types that it knows (known-types.ts). */
  readonly types?: readonly number[] | undefined;
  /** Hashes of the buckets whose backing store it can write to. Only such nodes are chosen for uploads. */
  readonly buckets?: readonly number[] | undefined;
}

export interface MemberRow extends Statement {
  readonly signature: string;
  /** The mark that other nodes have added, or else `announced`. Not signed. */
  readonly state: NodeState;
}

/** Whether the process is about to end, so that no other node may rely on it to keep data. */
export function isEnding({ state }: MemberRow): boolean {
  return state === 'stopping' || state === 'leaving';
}

/** Whether the node serves only the application that embeds it, and ends with it for good. */
export function endsWithApplication({ temporary, addresses }: MemberRow): boolean {
  return temporary && addresses.length === 0;
}

/** Whether this incarnation has *ended*: it is no longer a member. */
export function hasLeftOrWasEvicted({ state }: MemberRow): boolean {
  return state === 'closed' || state === 'evicted';
}

/** The row marked as suspect or evicted. The row of a node that has left takes no mark. */
export function withMark(row: MemberRow, mark: Mark): MemberRow {
  return row.announced === 'closed' ? withoutMark(row) : { ...row, state: mark };
}

/** The row as its node has announced it: neither suspect nor evicted. */
export function withoutMark(row: MemberRow): MemberRow {
  return { ...row, state: row.announced };
}

/** The text that the signature of a row covers: all fields of the statement, in a fixed order. */
export function statementOf(statement: Statement): string {
  const { node, incarnation, key, version, region, addresses, protocol, complete, temporary, searching, reuses } =
    statement;
  const { actorIncarnation, since } = reuses ?? {};
  const { upTo, running } = statement.forgetting ?? {};
  return JSON.stringify([
    'member',
    node,
    incarnation,
    key,
    version,
    statement.announced,
    region,
    addresses,
    protocol,
    complete,
    temporary,
    searching,
    statement.forgotten,
    upTo,
    running,
    actorIncarnation,
    since,
    ...(statement.types ?? []),
    ...(statement.buckets === undefined ? [] : [statement.buckets]),
  ]);
}

export class MemberTable {
  readonly #rows = new Map<string, MemberRow>();
  readonly #endedAt = new Map<string, number>();
  /** Called by `put` after it has stored a row, but not by `drop`. membership.ts sets this callback. */
  onChange: (row: MemberRow, before: MemberRow | undefined, now: number) => void = () => undefined;
  /** The XOR of the hashes of all rows, 32 bits. Peers compare it to find out whether their tables differ. */
  hash = 0;
  /** Number of rows whose process has ended. */
  endedCount = 0;
  /** Number of rows whose node has left. */
  #closedCount = 0;
  /** The most rows of running and evicted nodes. */
  readonly capacity: number;

  constructor(capacity: number = MAX_MEMBERS) {
    this.capacity = capacity;
  }

  get(node: string): MemberRow | undefined {
    return this.#rows.get(node);
  }

  /** When a member left or was evicted; undefined if this table has never had it as a member. */
  endedAt(node: string): number | undefined {
    return this.#endedAt.get(node);
  }

  all(): Iterable<MemberRow> {
    return this.#rows.values();
  }

  get size(): number {
    return this.#rows.size;
  }

  /** Number of further running nodes that fit into the table. */
  get room(): number {
    return roomOf(this.capacity, this.size, this.#closedCount);
  }

  /** Whether `put` would need room for the row: its node is unknown, or has left and now returns as a new process. */
  needsRoom(row: MemberRow): boolean {
    const known = this.#rows.get(row.node);
    if (known === undefined) return true;
    return known.state === 'closed' && row.state !== 'closed' && compareRows(row, known) > 0;
  }

  /** Whether `put` has room for all these rows, which belong to different nodes. */
  hasRoomFor(rows: readonly MemberRow[]): boolean {
    let { size } = this;
    let closedCount = this.#closedCount;
    for (const row of rows) {
      if (!this.needsRoom(row)) continue;
      const replacesClosedRow = this.#rows.has(row.node);
      if (replacesClosedRow) closedCount--;
      else size++;
      if (row.state === 'closed') closedCount++;
    }
    return roomOf(this.capacity, size, closedCount) >= 0;
  }

  /** Stores a row if it is new or wins by `compareRows`, and returns whether it did. Errors: TOO_MANY_MEMBERS. */
  put(row: MemberRow, now: number): boolean {
    const before = this.#rows.get(row.node);
    if (before !== undefined && compareRows(row, before) <= 0) return false;
    assert(before === undefined || compareRows(before, row) < 0, 'rows ascend in a total order');
    if (!this.hasRoomFor([row])) throw this.#tooManyMembers(row);
    this.#rows.set(row.node, row);
    if (before !== undefined) this.#updateTotals(before, -1);
    this.#updateTotals(row, 1);
    if (before !== undefined && !hasLeftOrWasEvicted(before) && hasLeftOrWasEvicted(row))
      this.#endedAt.set(row.node, now);
    this.onChange(row, before, now);
    return true;
  }

  /** Removes a row from this table. The removal is not gossiped. */
  drop(row: MemberRow): void {
    this.#endedAt.delete(row.node);
    if (this.#rows.delete(row.node)) this.#updateTotals(row, -1);
  }

  /** A digest of the processes that were started up to this time and have not ended, 32 bits. */
  digestOfRunning(upTo: number): number {
    let digest = 0;
    for (const row of this.#rows.values())
      if (row.incarnation <= upTo && !hasLeftOrWasEvicted(row))
        digest ^= hashText(`${row.node} ${row.incarnation} ${row.key}`);
    return digest >>> 0;
  }

  #tooManyMembers(row: MemberRow): MerganserError {
    const silent = [...this.#rows.values()].filter(({ state }) => state === 'suspect').length;
    const remedy = silent === 0 ? '' : `; ${silent} of them do not answer: if some are gone for good, evict those`;
    const message = `${this.#rows.size} nodes are known, and ${row.node} is one too many${remedy}`;
    return new MerganserError('TOO_MANY_MEMBERS', message);
  }

  /** Adds a row to `hash` and the counts, or removes it from them. */
  #updateTotals(row: MemberRow, by: 1 | -1): void {
    this.hash = (this.hash ^ hashOf(row)) >>> 0;
    if (hasLeftOrWasEvicted(row)) this.endedCount += by;
    if (row.state === 'closed') this.#closedCount += by;
  }
}

/** The room for running nodes in a table. Closed rows take some of it only once their own room is used up. */
function roomOf(capacity: number, size: number, closedCount: number): number {
  return capacity - size + Math.min(closedCount, MAX_CLOSED_MEMBERS);
}

/** Whether two rows of a node belong to the same process. */
export function isSameProcess(a: ProcessId, b: ProcessId): boolean {
  return a.incarnation === b.incarnation && a.key === b.key;
}

/** Compares two rows of one node by the rules in the header. Positive if `a` wins. */
export function compareRows(a: MemberRow, b: MemberRow): number {
  return (
    a.incarnation - b.incarnation ||
    compareUtf16(a.key, b.key) ||
    Number(a.state === 'closed') - Number(b.state === 'closed') ||
    Number(a.state === 'evicted') - Number(b.state === 'evicted') ||
    a.version - b.version ||
    Number(a.state === 'suspect') - Number(b.state === 'suspect') ||
    // Only a faulty node signs two different rows with one version.
    compareUtf16(a.signature, b.signature)
  );
}

function hashOf({ node, signature, state }: MemberRow): number {
  return hashText(`${node} ${state} ${signature}`);
}
