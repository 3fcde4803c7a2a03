/**
 * Removes nodes that have left or were evicted from the member table, which would otherwise grow with every node that
 * ever existed.
 *
 * The row of an ended process cannot simply be dropped: the process could return with old data, or an old table in
 * which it still runs could bring the row back. The members therefore agree on a time T up to which all ended processes
 * are forgotten. An incarnation is the start time of its process, so T separates old processes from new ones:
 *
 *   1. When there are too many ended rows, a node proposes T in its own row, with a digest of all processes that
 *      started up to T and still run. From then on it admits no unknown process that started up to T; that process
 *      must take a later incarnation. `refusedUpTo` makes an exception for restarted members.
 *   2. Each other member publishes the same T, with the digest of its own table. Gossip makes the digests equal.
 *   3. Once all digests are equal, the members agree on every process up to T: those that are not in the table have
 *      ended. Each member publishes T as `forgotten`, and drops the ended rows up to T.
 *
 * The member table is gossiped, and has one row per node. The agreement uses these fields of a row:
 *
 *   forgetting.upTo      the T that the node proposes
 *   forgetting.running   the digest that belongs to this proposal
 *   forgotten            the last agreed T
 *
 * Example: the processes that started at the times 5 and 8 have left, and one that started at 6 still runs. The members
 * agree on T = 8, and drop the rows of 5 and 8. Later, a process that started at 5 returns. It is not in the table, and
 * started before T, so it is refused.
 *
 * A joining node takes over `forgotten` when its table equals that of a connected member.
 *
 * `excludes` handles races with the agreement. `revokeIfContradicted` and `revokeIfStillRunning` handle an agreement of
 * only a part of the cluster.
 *
 * Invariant: nothing is forgotten without the agreement of every member, because each node signs its own row. While a
 * member is away, the rows stay until it returns or is evicted.
 * Cost: each node changes its row twice per round; a round removes at least as many rows as are kept.
 */
import { assert } from '../../base/assert.js';
import { MAX_MEMBERS } from '../../base/limits.js';
import type { Link } from '../link.js';
import {
  compareRows,
  hasLeftOrWasEvicted,
  isSameProcess,
  type MemberRow,
  type MemberTable,
  type ProcessId,
  type Proposal,
  type Statement,
} from './member-table.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';

export interface ForgettingOptions {
  /** Number of ended members that stay in the table, for operators. */
  readonly keptMembers: number;
  /** The silence after which a member counts as down. */
  readonly downAfterMs: number;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: () => number;
}

/** This node's part in the agreement on T. */
export class Forgetting {
  readonly #table: MemberTable;
  /** This node's local state for each member. It needs the agreed T, to treat unknown older processes as ended. */
  readonly #members: Members;
  /** This node's row. `announce` signs a new version of the row, which gossip then spreads. */
  readonly #own: OwnRow;
  readonly #options: ForgettingOptions;
  /** The inputs of the last `tick`. While both are unchanged, `tick` has nothing to do. */
  #lastHash: number | undefined;
  #peerHadSameTable = false;
  /** When a peer has first shown an excluded process as running, by the keys of both. */
  readonly #sightings = new Map<string, number>();

  constructor(table: MemberTable, members: Members, own: OwnRow, options: ForgettingOptions) {
    this.#table = table;
    this.#members = members;
    this.#own = own;
    this.#options = options;
  }

  /**
   * Takes the next step of the agreement, and drops the rows of ended members when all members agree.
   * @param peerHasSameTable whether a connected member has the same table
   */
  tick(peerHasSameTable: boolean, now: number): void {
    const own = this.#own.current;
    const { hash } = this.#table;
    const isUnchanged = this.#lastHash === hash && this.#peerHadSameTable === peerHasSameTable;
    if (hasLeftOrWasEvicted(own) || isUnchanged) return;
    const change = this.#nextChange(own, peerHasSameTable);
    if (change !== undefined) {
      this.#own.announce(change, now);
      if (change.forgotten > own.forgotten) {
        // Without a proposal of its own, this node has adopted T from a member with the same table. That member has
        // dropped the ended rows already, so there are none to drop here.
        if (own.forgetting === undefined) this.#members.setForgotten(change.forgotten);
        else this.#dropEnded(change.forgotten);
      }
    }
    this.#lastHash = this.#table.hash;
    this.#peerHadSameTable = peerHasSameTable;
  }

  /**
   * Proposes to forget the nodes that have data here but are not members. Called when an operator has declared that
   * their data comes from another cluster.
   */
  proposeUnknown(now: number): void {
    const upTo = this.#members.newestUnknown;
    if (upTo <= excludedUpTo(this.#own.current)) return;
    this.#own.announce({ forgetting: { upTo, running: this.#table.digestOfRunning(upTo) } }, now);
  }

  /**
   * Whether to ignore the received row of an unknown process, because the process started up to T and so counts as
   * ended. The row is accepted nevertheless if its sender has agreed on T too, and has still kept the row. Two races
   * lead to that:
   *
   * - The process ended just after the agreement. Its row must stay in all tables until the next agreement, but this
   *   node may have dropped it already.
   * - The sender learned of the process from a new node between steps 2 and 3, after this node had compared the
   *   digests. Both then agree on T with different tables, and the process remains a member.
   *
   * @param forgottenByPeer `forgotten` in the sender's row in the same message; 0 if the message lacks that row
   */
  excludes(row: MemberRow, forgottenByPeer: number): boolean {
    const { forgotten } = this.#own.current;
    const isKeptByPeer = forgottenByPeer >= forgotten;
    return row.incarnation <= forgotten && !isKeptByPeer;
  }

  /**
   * Revokes the agreement if a received row shows that only a part of the cluster has made it.
   *
   * Scenario: new nodes cannot reach the cluster yet, and agree on a T among themselves. That T would exclude the
   * cluster's older members. The new nodes are not `complete`: their tables may lack nodes that have written. So when
   * one of them meets a complete node that has not taken part, it revokes T, and accepts the cluster's members.
   * @param known the row of the same node in this node's table
   */
  revokeIfContradicted(row: MemberRow, known: MemberRow | undefined, now: number): void {
    if (contradictsForgetting(row, known, this.#own.current)) this.#revoke(now);
  }

  /**
   * Revokes the agreement of an incomplete node if a process that it excludes keeps running. Without a complete node on
   * either side, only this shows that the agreement has missed a member.
   *
   * One sighting proves nothing. A new process whose clock is behind takes a later incarnation, and a peer with an old
   * table soon marks the process as suspect. So the same peer must show it again after `downAfterMs`.
   * @param process a process that is not in the table, and that the peer of `link` is, or shows as running
   */
  revokeIfStillRunning({ key, incarnation }: ProcessId, link: Link, now: number): void {
    const own = this.#own.current;
    if (own.complete || incarnation > excludedUpTo(own)) return;
    const sighting = `${link.process?.key} ${key}`;
    const since = this.#sightings.get(sighting) ?? now;
    if (this.#sightings.size >= MAX_MEMBERS) this.#sightings.clear();
    this.#sightings.set(sighting, since);
    if (now - since >= this.#options.downAfterMs) this.#revoke(now);
  }

  #revoke(now: number): void {
    this.#own.announce({ forgotten: 0, forgetting: undefined }, now);
    this.#members.setForgotten(0);
  }

  /** The change that this node must make to its row next; undefined if there is none. */
  #nextChange(own: MemberRow, peerHasSameTable: boolean): Change | undefined {
    const others = [...this.#table.all()].filter((row) => row.node !== own.node && !hasLeftOrWasEvicted(row));

    // A node that has joined after an agreement adopts the agreed T. It distrusts a T in the future, which would
    // exclude all new processes, unless its own incarnation is at least T.
    const wall = this.#options.wall();
    const agreed = agreedBy(others);
    const isCredible = agreed <= Math.max(wall, own.incarnation);
    if (peerHasSameTable && isCredible && agreed > own.forgotten) return { forgotten: agreed, forgetting: undefined };
    return this.#proposeOrAgree(own, others, wall);
  }

  #proposeOrAgree(own: MemberRow, others: readonly MemberRow[], wall: number): Change | undefined {
    const { forgotten, forgetting } = own;
    // Steps 1 and 2: the node proposes a T of its own, or the latest one of the others. A T in the future is ignored.
    const proposedByOthers = others.map((row) => row.forgetting?.upTo ?? 0).filter((time) => time <= wall);
    const upTo = Math.max(forgetting?.upTo ?? this.#timeToPropose(own), ...proposedByOthers);
    if (upTo <= forgotten) return undefined;
    const proposal = { upTo, running: this.#table.digestOfRunning(upTo) };
    if (!proposes(own, proposal)) return { forgotten, forgetting: proposal };

    // Step 3: each member proposes the same, or has already seen the agreement.
    const isAgreed = others.every((row) => proposes(row, proposal) || row.forgotten >= upTo);
    return isAgreed ? { forgotten: upTo, forgetting: undefined } : undefined;
  }

  /** The T that would leave `keptMembers` ended rows. Returns 0 (no proposal) until there are over twice as many. */
  #timeToPropose(own: MemberRow): number {
    const { keptMembers } = this.#options;
    if (this.#table.endedCount <= 2 * keptMembers) return 0;
    const startTimes = [...this.#table.all()].filter(hasLeftOrWasEvicted).map(({ incarnation }) => incarnation);
    // A T in the future would exclude all new processes.
    const wall = this.#options.wall();
    const past = startTimes.filter((time) => time <= wall).sort((a, b) => a - b);
    if (past.length <= 2 * keptMembers) return 0;
    const newestToDrop = past.at(-keptMembers - 1) as number;
    // A new agreement needs a higher T than the last one. The rows to drop can all be older than the last T, if they
    // belong to long-running processes that ended after that agreement.
    return Math.max(own.forgotten + 1, newestToDrop);
  }

  #dropEnded(upTo: number): void {
    for (const row of this.#table.all())
      assert(
        excludedUpTo(row) >= upTo || hasLeftOrWasEvicted(row) || row.announced === 'joining',
        'nothing is forgotten without the agreement of every member',
      );
    const ended = [...this.#table.all()].filter((row) => hasLeftOrWasEvicted(row) && row.incarnation <= upTo);
    for (const row of ended) this.#table.drop(row);
    const nodes = ended.map(({ node }) => node);
    this.#members.forget(nodes, upTo);
  }
}

/** The fields of a row that the agreement uses. */
type Change = Pick<Statement, 'forgotten' | 'forgetting'>;

/** The latest T that a node has proposed or agreed on. It admits no unknown process that started up to then. */
export function excludedUpTo({ forgotten, forgetting }: Change): number {
  return Math.max(forgotten, forgetting?.upTo ?? 0);
}

/**
 * The start time up to which this node refuses an unknown process. This is normally `excludedUpTo`. For a restarted
 * member, a T that is only proposed applies only if the member's previous process has proposed it too. Otherwise the
 * agreement still needs that member, so the member must be admitted.
 * @param previous the row of the same node in this node's table
 */
export function refusedUpTo(own: Change, previous: MemberRow | undefined): number {
  const excluded = excludedUpTo(own);
  if (previous === undefined || hasLeftOrWasEvicted(previous)) return excluded;
  return Math.max(own.forgotten, Math.min(excluded, excludedUpTo(previous)));
}

/**
 * Whether a received row shows that this node has forgotten processes without the agreement of the whole cluster.
 * @param known the row of the same node in this node's table
 */
function contradictsForgetting(row: MemberRow, known: MemberRow | undefined, own: MemberRow): boolean {
  // Only an incomplete node revokes a proposal or an agreement, and only for the row of a complete, current member.
  if (own.complete || !row.complete || hasLeftOrWasEvicted(row) || excludedUpTo(own) === 0) return false;
  // A member that is unknown here cannot have taken part in the agreement.
  if (known === undefined) return true;
  // An outdated row proves nothing: it may come from before the agreement.
  if (compareRows(row, known) <= 0) return false;
  // The member runs as a process that has not taken part, or has never proposed this node's T.
  return !isSameProcess(row, known) || excludedUpTo(row) < own.forgotten;
}

/** The latest T that all of these members have agreed on, except those that are still joining; 0 if there is none. */
function agreedBy(rows: readonly MemberRow[]): number {
  const serving = rows.filter(({ announced }) => announced !== 'joining');
  return serving.length === 0 ? 0 : Math.min(...serving.map((row) => row.forgotten));
}

function proposes({ forgetting }: MemberRow, proposal: Proposal): boolean {
  return forgetting?.upTo === proposal.upTo && forgetting.running === proposal.running;
}
