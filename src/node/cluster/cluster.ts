/**
 * Administration of the cluster: lists the members, reports problems of the membership, and evicts members. To evict a
 * member is to remove it from the cluster because it will not return.
 *
 * A member that has been down for `dropAfterMs` is no longer listed among the peers, and rarely dialled. It remains a
 * member until it leaves or is evicted, so the other nodes keep the tombstones that it has not seen.
 */
import type { NodeLog } from '../runtime/log.js';
import { compareUtf16 } from '../../base/text-order.js';
import { formatSeconds } from '../../base/units.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Engine } from '../../store/engine.js';
import { isDownFor, type Member } from '../../sync/membership/member.js';
import type { Membership } from '../../sync/membership/membership.js';
import { type NodeState, withMark } from '../../sync/membership/member-table.js';
import { OLDEST_PROTOCOL } from '../../base/protocol-version.js';
import type { Driver } from './driver.js';

export interface MemberStatus {
  readonly node: string;
  readonly region: string;
  /** Identifies the present run of the node: usually its start time, in milliseconds since 1970. */
  readonly incarnation: number;
  /** The state in the member table; `down` if the member has been suspected for too long. */
  readonly state: NodeState | 'down';
  /** The version of the protocol between nodes that it uses. */
  readonly protocol: number;
  /** URLs at which other nodes can dial it. */
  readonly addresses: readonly string[];
  /** Whether this node is linked to it. */
  readonly linked: boolean;
  /** Milliseconds since its last message to this node; 0 while it is linked, and for the node itself. */
  readonly silentMs: number;
  /** The number of writes in this replica, from any origin, that the member has not acknowledged; 0 for this node. */
  readonly missingWrites: number;
}

export interface LeaveOptions {
  /** Leave even if no other member can take the data. */
  readonly force?: boolean;
  /**
   * How long to wait until another member has the data, in milliseconds; 30 s by default. For the transfer of objects
   * this is an idle timeout: the transfer continues as long as it makes progress.
   */
  readonly timeoutMs?: number;
}

/** How long `status` reports that the node could not leave. */
const LEAVE_FAILURE_REPORTED_MS = 600_000;

export class ClusterAdmin {
  readonly #store: Engine;
  readonly #membership: Membership;
  readonly #driver: Driver;
  readonly #log: NodeLog;
  /** After a member has been down for this many milliseconds, `problems` recommends its eviction. */
  readonly dropAfterMs: number;
  /** Why the node could not leave, and when. */
  #leaveFailure: { readonly message: string; readonly at: number } | undefined;

  constructor(store: Engine, membership: Membership, driver: Driver, log: NodeLog, dropAfterMs: number) {
    this.#store = store;
    this.#membership = membership;
    this.#driver = driver;
    this.#log = log;
    this.dropAfterMs = dropAfterMs;
  }

  /** All nodes in the member table, including those that left or were evicted, and the members known only from disk. */
  members(): MemberStatus[] {
    const { members, savedMembers, table } = this.#membership;
    const now = this.#driver.now();
    const others = new Map(this.#others(now).map((member) => [member.node, member]));
    const lacking = members.membersLacking(this.#store.replica.vv, others.values());
    const missingWrites = new Map(lacking.map(({ node, dots }) => [node, dots]));
    // `unmet` members are saved on disk, but this run has not heard of them yet. They are shown as suspect.
    const rows = [...table.all(), ...savedMembers.unmet.map((row) => withMark(row, 'suspect'))];
    const all = rows.map(({ node, region, incarnation, state, protocol, addresses }) => {
      // Undefined for this node, and for nodes that have left or were evicted.
      const member = others.get(node);
      const linked = member?.linkId !== undefined;
      return {
        node,
        region,
        incarnation,
        state: member?.down === true ? ('down' as const) : state,
        protocol,
        addresses,
        linked,
        silentMs: member === undefined || linked ? 0 : Math.round(now - member.receivedAt),
        missingWrites: missingWrites.get(node) ?? 0,
      };
    });
    return all.sort((a, b) => compareUtf16(a.region, b.region) || compareUtf16(a.node, b.node));
  }

  /** The running members that are too old to link with this node. Those that only its disk names may be upgraded by now. */
  outdatedMembers(): string[] {
    const { members, table } = this.#membership;
    const isOutdated = (node: string): boolean => (table.get(node)?.protocol ?? OLDEST_PROTOCOL) < OLDEST_PROTOCOL;
    return [...members.others()].filter(({ node, down }) => !down && isOutdated(node)).map(({ node }) => node);
  }

  /** The other members, including those that this node knows only from its disk. */
  #others(now: number): Member[] {
    const { members, savedMembers } = this.#membership;
    return [...members.others(), ...savedMembers.unmetMembers(now)];
  }

  /** Problems of the membership, as `status` shows them to the operator. */
  problems(): string[] {
    return [...this.#exclusionProblems(), ...this.#leaveProblems(), ...this.#downMemberProblems()];
  }

  /** Why the cluster refuses this process; undefined if the cluster accepts it. A refused process serves no clients. */
  get refusal(): string | undefined {
    // `own` is the entry of this node in the member table.
    const { own, rejection, ownIncarnation } = this.#membership;
    if (own.state === 'evicted') {
      // `unsynced` counts the writes of this node that no other node is known to have.
      const lost = this.#membership.unsynced;
      const loss = lost === 0 ? '' : `; no other node has ${lost} of its writes`;
      return `EVICTED: incarnation ${own.incarnation} takes no more writes${loss}. Restart the node`;
    }
    // `duplicate` is set if another process runs under the name of this node.
    if (ownIncarnation.duplicate !== undefined) return `DUPLICATE_NODE: ${ownIncarnation.duplicate}`;
    // `rejection` is the reason if all peers refuse to link to this process.
    if (rejection === undefined) return undefined;
    const { unsynced } = this.#membership;
    const rescue = unsynced === 0 ? '' : `. They may lack ${unsynced} of its writes: take a backup before you stop it`;
    return `${rejection}. All other nodes refuse this process, so it takes no writes${rescue}`;
  }

  /** The reasons why other nodes do not accept this process or its writes. */
  #exclusionProblems(): string[] {
    const { own, divergence, evictions } = this.#membership;
    const { refusal } = this;
    const problems = refusal === undefined ? [] : [refusal];
    const opponent = evictions.mutuallyEvictedNode(this.#driver.now());
    if (opponent !== undefined) {
      const cause = `${own.node} and ${opponent} have evicted each other, so they exchange no data`;
      problems.push(
        `EVICTED: ${cause}. Restart one of them; with --data none, back it up first and restore that afterwards`,
      );
    }
    // `divergence` is set if this node has old writes whose dots a restarted process has reused for other writes.
    if (divergence !== undefined) problems.push(`DIVERGED_WRITES: ${divergence}`);
    return problems;
  }

  #leaveProblems(): string[] {
    const problems: string[] = [];
    const failure = this.#leaveFailure;
    if (failure !== undefined && this.#driver.now() - failure.at < LEAVE_FAILURE_REPORTED_MS)
      problems.push(`TIMEOUT: ${failure.message}`);
    if (this.#membership.own.state === 'leaving') problems.push('the node is leaving its cluster for good');
    return problems;
  }

  /** Recommends the eviction of members that have been down for `dropAfterMs`, unless a split is under way. */
  #downMemberProblems(): string[] {
    const splitRemedy = this.#store.replica.cluster.splitRemedy();
    if (splitRemedy !== undefined) return [`WRONG_CLUSTER: ${splitRemedy}`];
    const now = this.#driver.now();
    const down = this.#others(now).filter((member) => isDownFor(member, this.dropAfterMs, now));
    if (down.length === 0) return [];
    const longest = formatSeconds(Math.round(Math.max(...down.map(({ downAt }) => now - downAt)) / 1000));
    const names = down
      .map(({ node }) => node)
      .sort(compareUtf16)
      .join(', ');
    const have = down.length === 1 ? 'member has' : 'members have';
    return [`${down.length} ${have} been down for ${longest}: only if they are gone for good, evict ${names}`];
  }

  /** Removes a member from the cluster, and returns its new status. Errors: NOT_FOUND, BAD_ARGUMENT, MEMBER_ALIVE. */
  evict(node: string, force: boolean): MemberStatus {
    this.#driver.changeMembership((membership, now) => membership.evict(node, force, now));
    this.#log.warn({ node, force }, 'evicted');
    return this.members().find((member) => member.node === node) as MemberStatus;
  }

  /** Marks this node as leaving. Errors: BAD_ARGUMENT. */
  announceLeave(): void {
    this.#leaveFailure = undefined;
    this.#driver.changeMembership((membership, now) => membership.announceLeaving(now));
  }

  /** Records why the node could not leave, so that `problems` reports it for a while. */
  noteLeaveFailure(message: string): void {
    this.#leaveFailure = { message, at: this.#driver.now() };
  }

  /**
   * Logs the members that still lack writes. Called just before the node stops.
   * @param isDataSafe whether another node or the disk has all data; if not, the line is logged as an error
   */
  logDataAtRisk(isDataSafe: boolean): void {
    const { unsynced } = this.#membership;
    const { vv } = this.#store.replica;
    const lacking = describeLacking(this.#membership, vv);
    if (!isDataSafe) this.#log.error({ lacking, unsynced }, 'stopping although no other running node has all data');
    else if (lacking.length > 0) this.#log.warn({ lacking, unsynced }, 'stopping before every member has all data');
  }
}

/** Describes each member that lacks writes up to `vv`, with the number of these writes: `us-1: 3 (not linked)`. */
export function describeLacking(membership: Membership, vv: VersionVector): string[] {
  return membership.members
    .membersLacking(vv)
    .map(({ node, dots, linked }) => `${node}: ${dots}${linked ? '' : ' (not linked)'}`);
}
