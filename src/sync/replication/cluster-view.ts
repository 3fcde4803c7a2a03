/**
 * Gives the store the facts about other nodes that its background work needs: which nodes have a write of this node,
 * which writes of other nodes have arrived here, and which node takes over the work of a node that has ended.
 *
 * Example: each node has a quota, its *rights*, by which it may change a bounded counter. It may spend rights only
 * after another node has the write that announces the spending. The store calls `ensureBackedUp` with the sequence
 * number (`dot`) of that write, and the acknowledgements of the members give the answer.
 *
 * An answer about "all nodes" would be wrong if this node did not know all members. A node is *complete* once its
 * member table names every node that has ever written (membership/completeness.ts).
 *
 * The answers come from two sources:
 *
 * - `table` has the gossiped row of each node; `own` is the row of this node. A node announces its state (`announced`):
 *   `joining`, `alive` (serving clients), `stopping` (it may return), `leaving` (for good) or `closed`. `state` is the
 *   same, unless other nodes have marked the row `suspect` or `evicted`. *Ending* means stopping or leaving.
 * - `members` has this node's own observations of each other member: its link, whether it is `down`, and the version
 *   vector that it has `acknowledged`.
 *
 * A *temporary* node has a generated name, so it never returns after it has stopped. All other nodes are *permanent*.
 * An *incarnation* is one process of a node, and an *actor* is the identity under which a process writes.
 */
import type { Actor } from '../../base/actor.js';
import { hashText } from '../../base/hash.js';
import { DEFAULT_MAX_SKEW_MS } from '../../base/limits.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { ClusterView, Horizon, HorizonScope } from '../../store/replica/cluster-view.js';
import type { Replica } from '../../store/replica/replica.js';
import { isAcknowledging, isLinked, isIndirectlyConnected, type Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { DiskPort } from '../options.js';
import { endsWithApplication, hasLeftOrWasEvicted, isEnding, type MemberRow } from '../membership/member-table.js';
import { completeThrough, settle } from './member-progress.js';
import type { Barriers } from './barrier.js';
import { isFinal, knowsAllWriters } from './finality.js';
import { forNewKeys, horizonOf } from './horizon.js';
import type { Inquiries } from './inquiries.js';
import { WriteBackup } from './write-backup.js';
import type { Layouts } from '../membership/layouts.js';

/** The shortest time between two requests for the version vectors of all members. */
const REQUEST_INTERVAL_MS = 1000;
/** Two clocks that differ by at most this much count as agreeing. */
const SAME_TIME_MS = DEFAULT_MAX_SKEW_MS;

export class MemberClusterView implements ClusterView {
  readonly #replica: Replica;
  readonly #membership: Membership;
  /** Requests the version vectors of all members, and records the answers. One round of requests is a *barrier*. */
  readonly #barriers: Barriers;
  readonly #inquiries: Inquiries;
  /** For the copy of a partition, those that its node has seen. */
  readonly #layouts: () => Layouts;
  readonly #mayLackMembers: () => boolean;
  readonly #backup: WriteBackup;
  /** The time of the last `tick`. It serves as the current time, because the store's calls have no `now` parameter. */
  #now = 0;
  /** The hash of the member table under which this node was last confirmed as the heir. */
  #heirOfTable: number | undefined;
  #evicted: { readonly hash: number; readonly rows: readonly MemberRow[] } | undefined;
  /** The members that the data folder named at the start. */
  #saved: readonly MemberRow[] = [];
  #witnesses: { readonly ofTable: number; readonly hash: number } | undefined;
  /** When the version vectors of all members were last requested. */
  #requestedAt = Number.NEGATIVE_INFINITY;

  constructor(
    replica: Replica,
    membership: Membership,
    barriers: Barriers,
    inquiries: Inquiries,
    { disk, mayLackMembers }: { readonly disk: DiskPort; readonly mayLackMembers: () => boolean },
    layouts: () => Layouts,
  ) {
    this.#layouts = layouts;
    this.#mayLackMembers = mayLackMembers;
    this.#replica = replica;
    this.#membership = membership;
    this.#barriers = barriers;
    this.#inquiries = inquiries;
    this.#backup = new WriteBackup(replica, membership, disk);
  }

  tick(now: number): void {
    this.#now = now;
    this.#backup.tick(now);
    if (this.#saved.length === 0) this.#saved = this.#membership.savedMembers.unmet;
  }

  // Which nodes have the writes of this node.

  /** Whether another node has the write `dot`, or no other node exists. May request a sync of the disk. */
  ensureBackedUp(dot: number): boolean {
    return this.#backup.ensure(dot);
  }

  isAtAnotherNode(actor: number, dot: number): boolean {
    return [...this.#membership.members.others()].some(({ acknowledged }) => acknowledged.get(actor) >= dot);
  }

  /**
   * Whether this node's write `dot` is causally stable: every member has it, and all writes concurrent with it have
   * arrived here. False while any node is not complete.
   */
  isKnownToAll(dot: number): boolean {
    for (const row of this.#membership.table.all()) if (!hasLeftOrWasEvicted(row) && !row.complete) return false;
    return this.#isStableAmongMembers(dot);
  }

  isKnownToMembers(dot: number): boolean {
    return (
      this.#isStableAmongMembers(dot) && this.#membership.savedMembers.unmet.length === 0 && !this.#mayLackMembers()
    );
  }

  #isStableAmongMembers(dot: number): boolean {
    const { self, vv } = this.#replica;
    for (const { acknowledged } of this.#membership.members.others())
      if (acknowledged.get(self) < dot || !vv.covers(acknowledged)) return false;
    // The loop covers only known members, so make sure that the data contains no writes of an unknown node.
    return knowsAllWriters(this.#replica, this.#membership);
  }

  hasReachedRegion(dot: number): boolean {
    const { members, own } = this.#membership;
    const near = [...members.others()].filter((member) => member.region === own.region && isLinked(member));
    return near.every(({ acknowledged }) => acknowledged.get(this.#replica.self) >= dot);
  }

  stable(vv: VersionVector): VersionVector {
    const { members, savedMembers } = this.#membership;
    if (savedMembers.unmet.length > 0 || this.#mayLackMembers()) return new VersionVector();
    return members.stableVector(vv, this.#replica.node);
  }

  hasWritesOfEarlierRuns(): boolean {
    const { members, savedMembers } = this.#membership;
    if (savedMembers.unmet.length > 0 || this.#mayLackMembers()) return false;
    return [...members.others()].every((member) => completeThrough(this.#replica, member) !== undefined);
  }

  settled(vv: VersionVector, only?: 'present'): VersionVector {
    const { members, savedMembers } = this.#membership;
    if (only === undefined && (savedMembers.unmet.length > 0 || this.#mayLackMembers())) return new VersionVector();
    const settled = vv.clone();
    for (const member of members.others())
      if (only === undefined || !member.down)
        settled.meet(vv.covers(member.brought) ? settle(this.#replica, member) : new VersionVector());
    return settled;
  }

  /** The part of `vv` that all connected members have acknowledged. Joining members that lag behind are ignored. */
  acknowledged(vv: VersionVector): VersionVector {
    return this.#membership.members.seenByAll(vv, isAcknowledging);
  }

  // Which writes of other processes have arrived here.

  /**
   * Whether all writes of this node's earlier processes have arrived here. If that is not known yet, requests the
   * version vectors of the members, so that a later call can return true.
   */
  confirmEarlierWrites(): boolean {
    const { members, own } = this.#membership;
    // Return false while joining. The caller may write after a confirmation, and a node that has written can no longer
    // reuse the actor of its earlier process (actor-reuse.ts).
    const hasJoined = own.state === 'alive' || own.state === 'leaving';
    if (!hasJoined || !knowsAllWriters(this.#replica, this.#membership)) return false;
    // A member that does not know of this process could still accept writes from an earlier process. So trust a
    // member's version vector only if the member had the same member table as this node when it reported the vector.
    const hasNothingMore = (member: Member): boolean =>
      this.#barriers.answeredWithCurrentTable(member) && this.#replica.vv.covers(member.acknowledged);
    if ([...members.others()].every(hasNothingMore)) return true;
    if (this.isLinkedToAll()) this.requestFinality();
    return false;
  }

  hashOfWitnesses(): number | undefined {
    const { members, own, table } = this.#membership;
    if (members.isEmpty) return undefined;
    if (this.#witnesses?.ofTable === table.hash) return this.#witnesses.hash;
    const forgotten = this.#forgotten();
    const processes = [...table.all(), ...this.#strangers()]
      .filter(({ node }) => node !== own.node)
      .map((row) => `${row.node} ${row.incarnation} ${row.key} ${hasLeftOrWasEvicted(row)}`);
    this.#witnesses = { ofTable: table.hash, hash: hashText(JSON.stringify([forgotten, processes.sort()])) };
    return this.#witnesses.hash;
  }

  hasStrangers(): boolean {
    return this.#strangers().length > 0;
  }

  /** A node that joined during a network partition may be known only to the data folder of this one. */
  #strangers(): readonly MemberRow[] {
    const [{ table }, forgotten] = [this.#membership, this.#forgotten()];
    return this.#saved.filter((row) => table.get(row.node) === undefined && row.incarnation > forgotten);
  }

  #forgotten(): number {
    return Math.max(...[...this.#membership.table.all()].map((row) => row.forgotten));
  }

  /** Whether the incarnation has ended, and this replica has all of its writes that exist anywhere. */
  isFinal(node: string, incarnation: number): boolean {
    return isFinal(this.#replica, this.#membership, this.#barriers, node, incarnation);
  }

  /** Requests the version vectors of all members, which `isFinal` needs. */
  requestFinality(): void {
    if (this.#now - this.#requestedAt < REQUEST_INTERVAL_MS) return;
    this.#requestedAt = this.#now;
    // Beginning a barrier sends the requests. End the barrier at once, because no caller waits for it, and `Barriers`
    // records the answers anyway.
    this.#barriers.end(this.#barriers.begin());
  }

  /** The time up to which all writes of the other members have arrived here; undefined if it is unknown. */
  horizon(scope: HorizonScope): Horizon | undefined {
    if (scope === 'all' && this.#mayLackMembers()) return undefined;
    const horizon = horizonOf(this.#replica, this.#membership, scope, this.#now);
    return scope === 'present' ? horizon && forNewKeys(horizon, this.#inquiries, this.#now) : horizon;
  }

  /**
   * Whether the wall clock of any connected member roughly agrees with `wall`, in milliseconds since 1970.
   * @param since heartbeats that arrived before this monotonic time are ignored
   */
  confirmsTime(wall: number, since = 0): boolean {
    for (const member of this.#membership.members.others()) {
      const { last: heartbeat } = member.writeTimeline;
      if (!isLinked(member) || heartbeat === undefined || heartbeat.at < since) continue;
      // Extrapolate the clock in the member's last heartbeat to the present.
      const memberWall = heartbeat.wall + this.#now - heartbeat.at;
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

  /** Whether this node has served clients, and is now stopping or leaving. */
  isEnding(): boolean {
    const { own } = this.#membership;
    return isEnding(own) && this.#membership.hasServed(own.node);
  }

  joining(): string[] {
    const { members, table } = this.#membership;
    return [...members.others()].map(({ node }) => node).filter((node) => table.get(node)?.announced === 'joining');
  }

  absent(): string[] {
    const { members, savedMembers } = this.#membership;
    return [...members.others(), ...savedMembers.unmetMembers(this.#now)]
      .filter(({ down }) => down)
      .map(({ node }) => node);
  }

  unreachableRegions(): string[] {
    const { members, savedMembers, own } = this.#membership;
    const others = [...members.others(), ...savedMembers.unmetMembers(this.#now)];
    if (!others.some(({ down }) => down)) return [];
    const regions = new Set(others.map(({ region }) => region));
    for (const { region, down } of others) if (!down) regions.delete(region);
    regions.delete(own.region);
    return [...regions].sort();
  }

  otherRuns(only?: 'cut off'): Actor[] {
    const runs: Actor[] = [];
    for (const member of this.#membership.members.others())
      if (only === undefined || member.down || (!isLinked(member) && member.suspectedAt !== undefined))
        runs.push(member);
    for (const { node } of this.#membership.savedMembers.unmet) runs.push({ node, incarnation: 0 });
    return runs;
  }

  isCutOff(): boolean {
    const { members, savedMembers } = this.#membership;
    return !members.isAnyLinked && (!members.isEmpty || savedMembers.unmet.length > 0);
  }

  serversByRegion(): { own: Actor[]; others: Actor[][] } {
    const { own, table } = this.#membership;
    const regions = new Map<string | undefined, Actor[]>([[own.region, []]]);
    for (const server of this.servers().sort((a, b) => (a.node < b.node ? -1 : 1))) {
      const region = table.get(server.node)?.region;
      if (regions.get(region)?.push(server) === undefined) regions.set(region, [server]);
    }
    const [here = [], ...others] = regions.values();
    return { own: here, others };
  }

  departureOf(actor: number): ReturnType<ClusterView['departureOf']> {
    const { actors, node: own } = this.#replica;
    const { node } = actors.get(actor);
    if (node === own || actors.newestIssuer(actor).incarnation > actors.nodes.endedUpTo(node)) return undefined;
    const row = this.#membership.table.get(node);
    if (row === undefined) return 'forgotten';
    if (!hasLeftOrWasEvicted(row)) return undefined;
    return row.state === 'evicted' && row.temporary ? 'presumed' : 'declared';
  }

  incarnationOf(node: string): number | undefined {
    return this.#membership.table.get(node)?.incarnation;
  }

  evicted(): readonly MemberRow[] {
    const { table } = this.#membership;
    if (this.#evicted?.hash !== table.hash)
      this.#evicted = { hash: table.hash, rows: [...table.all()].filter(({ state }) => state === 'evicted') };
    return this.#evicted.rows;
  }

  /** The member with the lowest name, preferably a permanent one. */
  heir(): string | undefined {
    let heir: MemberRow | undefined;
    for (const row of this.#membership.table.all()) {
      if (hasLeftOrWasEvicted(row)) continue;
      if (heir === undefined || (row.temporary === heir.temporary ? row.node < heir.node : heir.temporary)) heir = row;
    }
    return heir?.node;
  }

  confirmHeir(): boolean {
    const { own, savedMembers, table } = this.#membership;
    if (!this.isServing() || !own.complete) return false;
    if (this.#heirOfTable === table.hash) return true;
    const isConfirmed = this.heir() === own.node && savedMembers.unmet.length === 0 && this.confirmEarlierWrites();
    this.#heirOfTable = isConfirmed ? table.hash : undefined;
    return isConfirmed;
  }

  isLinkedToAll(): boolean {
    for (const member of this.#membership.members.others()) if (!isLinked(member)) return false;
    return true;
  }

  isLinkedToAllKnown(): boolean {
    return this.isLinkedToAll() && this.#membership.savedMembers.unmet.length === 0;
  }

  /** The members that are connected neither to this node nor, as far as it knows, to another. */
  unreachable(): string[] {
    const members = [...this.#membership.members.others()];
    return members.filter((member) => !isLinked(member) && !isIndirectlyConnected(member)).map(({ node }) => node);
  }

  /**
   * Whether this node must remove the expired keys and ended presences of `node`. If `node` is up, it removes them
   * itself. Otherwise its *heir* does: the serving node with the lowest name.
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
    // `node` itself has precedence, even while it is still joining.
    if (row.node === node) return isServing || row.state === 'joining';
    return isServing && own.node !== node && row.node < own.node;
  }

  /**
   * The actors of the other members that serve clients. Temporary members count only if this node is temporary too.
   * @param also `ending` includes the members that are stopping or leaving
   */
  servers(also?: 'ending'): Actor[] {
    const { members, own, table } = this.#membership;
    const servers: Actor[] = [];
    for (const row of table.all()) {
      const { node, incarnation, state, temporary, reuses } = row;
      const hasWantedState = state === 'alive' || (also === 'ending' && isEnding(row));
      const isServing = node !== own.node && hasWantedState && members.get(node)?.down === false;
      if (!isServing || (temporary && !own.temporary)) continue;
      // A restarted process that reuses an earlier actor writes under the incarnation of that actor.
      servers.push({ node, incarnation: reuses?.actorIncarnation ?? incarnation });
    }
    return servers;
  }

  /** The name of a node that does not know the data type `tag`; undefined if all nodes know it. */
  memberWithoutType(tag: number): string | undefined {
    for (const row of this.#membership.table.all())
      if (!hasLeftOrWasEvicted(row) && row.types?.includes(tag) !== true) return row.node;
    return undefined;
  }

  splitRemedy(): string | undefined {
    return this.#layouts().remedy;
  }

  awaitsOwnSplit(): boolean {
    return this.#layouts().isBehind;
  }

  membersBelow(version: number): string[] {
    const { table, savedMembers } = this.#membership;
    const rows = [...table.all(), ...savedMembers.unmet];
    return rows.filter((row) => !hasLeftOrWasEvicted(row) && row.protocol < version).map(({ node }) => node);
  }

  /**
   * Whether any node is ending, and may pass its rights to this node. Always false if this node is embedded in an
   * application and ends with it.
   */
  mayInheritRights(): boolean {
    const { own, table } = this.#membership;
    // A permanent node also counts the state `stopping`, because a temporary node gives its rights away in that state.
    const mayGive = (row: MemberRow): boolean => (own.temporary ? row.state === 'leaving' : isEnding(row));
    return !endsWithApplication(own) && [...table.all()].some(mayGive);
  }

  /**
   * The actors that may receive this node's rights in bounded counters when it leaves. The members are grouped by how
   * likely they are to stay, and the first group that is not empty is returned:
   *
   * - `permanent`: permanent members that are up and not about to end
   * - `temporary`: temporary members that are up and not about to end
   * - `away`: permanent members that are down or stopping, and can return
   * - `leaving`: all other members
   *
   * @param only with `lasting`, a permanent node skips the temporary members that could vanish with the rights
   */
  receiversOfRights(only?: 'lasting'): number[] {
    const { actors, vv } = this.#replica;
    const { members, own, table } = this.#membership;
    const [permanent, temporary, away, leaving]: [number[], number[], number[], number[]] = [[], [], [], []];
    for (const { node, incarnation, down } of members.others()) {
      const actor = actors.actorOfIncarnation(node, incarnation);
      const row = table.get(node) as MemberRow;
      // Rights are given to an actor, and a member's actor is known only after its first write.
      if (actor === undefined || vv.get(actor) === 0) continue;
      // A temporary member is gone for good once it stops. If it is embedded in an application, it can stop at any
      // time.
      const mayVanish = endsWithApplication(row) || (row.temporary && (down || row.state === 'stopping'));
      if (only === 'lasting' && mayVanish && !own.temporary) continue;
      const isStaying = !down && !isEnding(row);
      const canReturn = !row.temporary && row.announced !== 'leaving';
      if (isStaying && !row.temporary) permanent.push(actor);
      else if (isStaying) temporary.push(actor);
      else if (canReturn) away.push(actor);
      else leaving.push(actor);
    }
    // Leaving members are the last resort: if all nodes leave at the same time, the last of them stays.
    return [permanent, temporary, away].find((group) => group.length > 0) ?? leaving;
  }
}
