/**
 * Answers the store's questions about other nodes: which of them have a write of this node, which node cleans up after
 * an ended one, and up to which time all writes of the others have arrived. store/cluster-view.ts defines each
 * question.
 *
 * Example: a bounded counter may spend rights only after another node has the write that announces this. The store asks
 * `ensureBackedUp`, and the acknowledgements of the members give the answer.
 *
 * An answer about "all nodes" would be wrong if this node did not know all members. A node is *complete* once its
 * member table names every node that has ever written (membership/completeness.ts).
 */
import type { Actor } from '../../base/actor.js';
import { DEFAULT_MAX_SKEW_MS } from '../../base/limits.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { ClusterView, Horizon } from '../../store/cluster-view.js';
import type { Replica } from '../../store/replica.js';
import { isAcknowledging, isLinked, isRemote, type Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { DiskPort } from '../options.js';
import { endsWithApplication, hasLeftOrWasEvicted, isEnding, type MemberRow } from '../membership/member-table.js';
import type { Barriers } from './barrier.js';
import { isFinal, knowsAllWriters } from './finality.js';
import { horizonOf } from './horizon.js';
import { WriteBackup } from './write-backup.js';

/** The shortest time between two requests for the version vectors of all members. */
const REQUEST_INTERVAL_MS = 1000;
/** Two clocks that differ by at most this much count as agreeing. */
const SAME_TIME_MS = DEFAULT_MAX_SKEW_MS;

export class MemberClusterView implements ClusterView {
  readonly #replica: Replica;
  readonly #membership: Membership;
  readonly #barriers: Barriers;
  readonly #backup: WriteBackup;
  /** The time of the last tick. The store passes no time with its questions. */
  #now = 0;
  /** When the version vectors of all members were last requested. */
  #requestedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, membership: Membership, barriers: Barriers, disk: DiskPort) {
    this.#replica = replica;
    this.#membership = membership;
    this.#barriers = barriers;
    this.#backup = new WriteBackup(replica, membership, disk);
  }

  tick(now: number): void {
    this.#now = now;
    this.#backup.tick(now);
  }

  // Which nodes have the writes of this node.

  ensureBackedUp(dot: number): boolean {
    return this.#backup.ensure(dot);
  }

  /** Whether every member has this node's write `dot`, and all writes that the members had then have arrived here. */
  isKnownToAll(dot: number): boolean {
    const { self, vv } = this.#replica;
    const { members, table } = this.#membership;
    for (const row of table.all()) if (!hasLeftOrWasEvicted(row) && !row.complete) return false;
    for (const { acknowledged } of members.others())
      if (acknowledged.get(self) < dot || !vv.covers(acknowledged)) return false;
    return knowsAllWriters(this.#replica, this.#membership);
  }

  acknowledged(vv: VersionVector): VersionVector {
    return this.#membership.members.seenByAll(vv, isAcknowledging);
  }

  // Which writes of other processes have arrived here.

  /** Whether all writes of this node's earlier processes are here. Asks the members if that is not known yet. */
  confirmEarlierWrites(): boolean {
    const { members, own } = this.#membership;
    // A joining node may still reuse an earlier actor; once it has written, it does not.
    const hasJoined = own.state === 'alive' || own.state === 'leaving';
    if (!hasJoined || !knowsAllWriters(this.#replica, this.#membership)) return false;
    // Each member must also know of this process. Otherwise it could still receive writes of an earlier one.
    const hasNothingMore = (member: Member): boolean =>
      this.#barriers.knewTable(member) && this.#replica.vv.covers(member.acknowledged);
    if ([...members.others()].every(hasNothingMore)) return true;
    if (this.isLinkedToAll()) this.requestFinality();
    return false;
  }

  isFinal(node: string, incarnation: number): boolean {
    return isFinal(this.#replica, this.#membership, this.#barriers, node, incarnation);
  }

  /** Requests the version vectors of all members, which `isFinal` needs. */
  requestFinality(): void {
    if (this.#now - this.#requestedAt < REQUEST_INTERVAL_MS) return;
    this.#requestedAt = this.#now;
    // Only the requests are needed: `Barriers` records the answers even after the barrier has ended.
    this.#barriers.end(this.#barriers.begin());
  }

  horizon(members: 'all' | 'linked'): Horizon | undefined {
    const onlyLinked = members === 'linked';
    return horizonOf(this.#replica, this.#membership, onlyLinked, this.#now);
  }

  /** Whether a connected member's clock shows about `wall`, according to a heartbeat from the time `since` or later. */
  confirmsTime(wall: number, since = 0): boolean {
    for (const member of this.#membership.members.others()) {
      const { last } = member.writeTimeline;
      if (!isLinked(member) || last === undefined || last.at < since) continue;
      const memberWall = last.wall + this.#now - last.at;
      if (Math.abs(memberWall - wall) <= SAME_TIME_MS) return true;
    }
    return false;
  }

  // The members.

  knowsAllNodes(): boolean {
    return this.#membership.own.complete;
  }

  isServing(): boolean {
    return this.#membership.own.state === 'alive';
  }

  isEnding(): boolean {
    const { own } = this.#membership;
    return isEnding(own) && this.#membership.hasServed(own.node);
  }

  joining(): string[] {
    const { members, table } = this.#membership;
    return [...members.others()].map(({ node }) => node).filter((node) => table.get(node)?.announced === 'joining');
  }

  isLinkedToAll(): boolean {
    for (const member of this.#membership.members.others()) if (!isLinked(member)) return false;
    return true;
  }

  /** The members that are connected neither to this node nor, as far as it knows, to another. */
  unreachable(): string[] {
    const members = [...this.#membership.members.others()];
    return members.filter((member) => !isLinked(member) && !isRemote(member)).map(({ node }) => node);
  }

  /**
   * Whether this node cleans up after the ended processes of `node`. The current process of `node` does that if it is
   * up. Otherwise the serving node with the lowest name does.
   */
  isSelfOrHeirOf(node: string): boolean {
    if (!this.isServing()) return false;
    for (const row of this.#membership.table.all()) if (this.#precedesAsHeir(row, node)) return false;
    return true;
  }

  /** Whether the node of this row, rather than this node, cleans up after `node`. */
  #precedesAsHeir(row: MemberRow, node: string): boolean {
    const { members, own } = this.#membership;
    if (row.node === own.node || members.get(row.node)?.down === true) return false;
    const isServing = row.state === 'alive' || row.state === 'suspect';
    if (row.node === node) return isServing || row.state === 'joining';
    return isServing && own.node !== node && row.node < own.node;
  }

  /** The actors of the other members that serve clients. A permanent node leaves out the temporary ones. */
  servers(also?: 'ending'): Actor[] {
    const { members, own, table } = this.#membership;
    const servers: Actor[] = [];
    for (const row of table.all()) {
      const { node, incarnation, state, temporary, reuses } = row;
      const counts = state === 'alive' || (also === 'ending' && isEnding(row));
      const isServing = node !== own.node && counts && members.get(node)?.down === false;
      if (!isServing || (temporary && !own.temporary)) continue;
      servers.push({ node, incarnation: reuses?.actorIncarnation ?? incarnation });
    }
    return servers;
  }

  memberWithoutType(tag: number): string | undefined {
    for (const row of this.#membership.table.all())
      if (!hasLeftOrWasEvicted(row) && row.types?.includes(tag) !== true) return row.node;
    return undefined;
  }

  mayInheritRights(): boolean {
    const { own, table } = this.#membership;
    // A temporary node that is closed has the state `stopping`, and gives its rights away too.
    const mayGive = (row: MemberRow): boolean => (own.temporary ? row.state === 'leaving' : isEnding(row));
    return !endsWithApplication(own) && [...table.all()].some(mayGive);
  }

  receiversOfRights(only?: 'lasting'): number[] {
    const { actors, vv } = this.#replica;
    const { members, own, table } = this.#membership;
    const [permanent, temporary, away, leaving]: [number[], number[], number[], number[]] = [[], [], [], []];
    for (const { node, incarnation, down } of members.others()) {
      const actor = actors.actorOfIncarnation(node, incarnation);
      const row = table.get(node) as MemberRow;
      if (actor === undefined || vv.get(actor) === 0) continue;
      const mayVanish = endsWithApplication(row) || (row.temporary && (down || row.state === 'stopping'));
      if (only === 'lasting' && mayVanish && !own.temporary) continue;
      if (!down && !isEnding(row)) (row.temporary ? temporary : permanent).push(actor);
      else (row.temporary || row.announced === 'leaving' ? leaving : away).push(actor);
    }
    // The last of several leaving nodes stays.
    return [permanent, temporary, away].find((group) => group.length > 0) ?? leaving;
  }
}
