/**
 * Keeps a record of each other member of the cluster (member.ts), detects which members are down, and tells which
 * writes all of them have. The gossiped member table (member-table.ts) determines which nodes are members.
 *
 * Failure detection, for a member without a link:
 *
 *   silent     since its last message, or since this node began to observe it (`silentSince`)
 *   suspected  after half of `downAfterMs`: this node marks it in the table (`suspectedAt`). Only the suspected
 *              node can refute that, by a newer row of its own
 *   down       after the other half, times `suspicionFactor`. Its shares of gauges and presences are hidden until its
 *              next message or row
 *
 * Not all members have links to each other. If an unlinked member refutes a suspicion, it must have a link to some
 * other member, which will notice its failure. So this node stops *observing* it: `silentSince` stays undefined, and
 * the member is not suspected again and again. Observation resumes after a message from the member, or when another
 * member goes down or ends, because that may have been its only link.
 *
 * Example with a `downAfterMs` of 3 seconds: the link to `eu-1` breaks, although `eu-1` runs. After 1.5 seconds this
 * node suspects it. `eu-1` learns of that through another member, and refutes it. If it had crashed, it would be down
 * after 3 seconds.
 *
 * Each member reports its version vector (`acknowledged`). These acknowledgements decide when the tombstone of a
 * removal may be dropped: once every member has the removal (`seenByAll`).
 *
 *   - Only acknowledgements that a member sent itself, in its current incarnation, count (hole H9 in
 *     docs/internals/replication.md).
 *   - A member that is down remains a member, so removals that it has not seen are kept.
 *   - Nothing is kept for a node that has left or was evicted. That is safe, because every node that learns of an
 *     eviction first closes its link. Later writes of the evicted process can only arrive through nodes that do not
 *     know of the eviction yet. Those nodes still have the removals, and send them together with the writes.
 */
import { type ActorTable, INITIAL_ACTOR } from '../../base/actor.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { absentSince, isLinked, MAX_EARLIER_RUNS, type Member, newMember } from './member.js';
import { hasLeftOrWasEvicted, isSameProcess, withMark, type MemberTable, type MemberRow } from './member-table.js';

/** The time to refute a suspicion doubles after each late refutation, up to this factor. */
const MAX_SUSPICION_FACTOR = 8;
/** A joining member that lags behind for this long is a *late joiner* (`checkJoiners`). */
const LATE_JOIN_MS = 30_000;

export class Members {
  /** The replica's actors. This class keeps `#actors.nodes` current, where the store sees which nodes are down. */
  readonly #actors: ActorTable;
  readonly #table: MemberTable;
  readonly #current = new Map<string, Member>();
  /** Former members, which may return as a new incarnation. */
  readonly #former = new Map<string, Member>();

  constructor(actors: ActorTable, table: MemberTable) {
    this.#actors = actors;
    this.#table = table;
  }

  get(node: string): Member | undefined {
    return this.#current.get(node);
  }

  /** All members except this node. */
  others(): Iterable<Member> {
    return this.#current.values();
  }

  /** Whether this node is the only member that it knows. */
  get isEmpty(): boolean {
    return this.#current.size === 0;
  }

  get isAnyLinked(): boolean {
    for (const member of this.#current.values()) if (isLinked(member)) return true;
    return false;
  }

  /** Current and former members. */
  *currentAndFormer(): Iterable<Member> {
    yield* this.#current.values();
    yield* this.#former.values();
  }

  // Changes of the member table.

  /** Applies a changed row of the member table. Returns the id of the link to close, if an incarnation has ended. */
  update(row: MemberRow, now: number): number | undefined {
    const { node, incarnation } = row;
    this.#actors.nodes.setMember(node, incarnation, hasLeftOrWasEvicted(row));
    const known = this.#current.get(node);
    if (hasLeftOrWasEvicted(row)) return this.#endMember(row, known, now);
    const member = known ?? this.#former.get(node) ?? newMember(row, now);
    this.#current.set(node, member);
    this.#former.delete(node);
    member.region = row.region;
    // A new process has replaced the known one. Reset the record, except for the traffic counters and the earlier runs.
    if (!isSameProcess(member, row)) {
      const { linkId, traffic } = member;
      const replaced = { incarnation: member.incarnation, since: absentSince(member) ?? now };
      const earlierRuns = [...member.earlierRuns, replaced].slice(-MAX_EARLIER_RUNS);
      Object.assign(member, newMember(row, now), { traffic, earlierRuns });
      this.#actors.nodes.setDown(node, false);
      return linkId;
    }
    // Other nodes mark a row as 'suspect'. Any other changed row comes from the member itself, and shows that it runs.
    if (row.state === 'suspect') member.suspectedAt ??= now;
    else this.#noteRefutation(member, now);
    return undefined;
  }

  /**
   * Removes the ended nodes that the member table has dropped (forgetting.ts).
   * @param upTo a start time (incarnation). From now on, every unknown process that started by then counts as ended
   */
  forget(nodes: readonly string[], upTo: number): void {
    for (const node of nodes) {
      this.#current.delete(node);
      this.#former.delete(node);
    }
    this.#actors.nodes.forget(nodes, upTo);
  }

  /** Records that every unknown process that started up to this time has ended, without removing any node. */
  setForgotten(upTo: number): void {
    this.forget([], upTo);
  }

  // Writers that are not in the member table.

  /** Whether every node that has written anything is this one, a member, or known to have ended. */
  knowsAllWriters(ownName: string): boolean {
    for (let actor = 0; actor < this.#actors.size; actor++) if (this.#isUnknownWriter(actor, ownName)) return false;
    return true;
  }

  /** The nodes for which `knowsAllWriters` is false, once for each of their actors. */
  *unknownWriters(ownName: string): Iterable<string> {
    for (let actor = 0; actor < this.#actors.size; actor++)
      if (this.#isUnknownWriter(actor, ownName)) yield this.#actors.get(actor).node;
  }

  /** Whether the node of an actor is neither this one, nor a member, nor known to have ended. */
  #isUnknownWriter(actor: number, ownName: string): boolean {
    const { node } = this.#actors.get(actor);
    if (node === ownName || this.#current.has(node)) return false;
    const row = this.#table.get(node);
    if (row !== undefined) return !hasLeftOrWasEvicted(row);
    // The row may have been forgotten. Check whether the last process that wrote as the actor is known to have ended.
    return this.#actors.newestIssuer(actor).incarnation > this.#actors.nodes.endedUpTo(node);
  }

  /** The newest incarnation among the unknown writers (`#isUnknownWriter`); 0 if there are none. */
  get newestUnknown(): number {
    const actors = this.#actors;
    const ownName = actors.get(INITIAL_ACTOR).node;
    let newest = 0;
    for (let actor = 0; actor < actors.size; actor++)
      if (this.#isUnknownWriter(actor, ownName)) newest = Math.max(newest, actors.newestIssuer(actor).incarnation);
    return newest;
  }

  // Failure detection.

  /**
   * Whether the member's process is presumed to have ended. Either it is down, or this node has had no contact with it
   * for `ms`, and it has been suspected for `ms` without refuting that.
   */
  isPresumedDead({ down, linkId, contactAt, suspectedAt }: Member, now: number, ms: number): boolean {
    if (down) return true;
    const isOutOfContact = linkId === undefined && now - contactAt >= ms;
    const hasFailedToRefute = suspectedAt !== undefined && now - suspectedAt >= ms;
    return isOutOfContact && hasFailedToRefute;
  }

  /** Suspects a member without a link at once, so that it refutes the suspicion if it runs. */
  probe(member: Member, now: number): void {
    if (member.linkId === undefined && member.suspectedAt === undefined) this.#suspect(member, now);
  }

  /**
   * Records that a message from the member arrived. Only messages set `receivedAt`. The end of a link also sets
   * `contactAt`, and a new row of the member also sets `aliveAt`.
   */
  noteMessage(member: Member, now: number): void {
    member.receivedAt = now;
    member.contactAt = now;
    member.aliveAt = now;
    member.silentSince = now;
    member.suspicionFactor = 1;
    if (member.suspectedAt !== undefined || member.down) this.#clearSuspicion(member);
  }

  /**
   * Called after this process was blocked for `stallMs` and read no messages. Moves the timestamps forward, so that the
   * stall does not count as silence of the members.
   */
  excludeStall(stallMs: number, now: number): void {
    for (const member of this.#current.values()) {
      member.contactAt = Math.min(now, member.contactAt + stallMs);
      member.downAt = Math.min(now, member.downAt + stallMs);
    }
  }

  /**
   * Suspects silent members after half of `downAfterMs`, and marks them as down after all of it. Returns the members
   * that have gone down in this call.
   */
  checkSilence(now: number, downAfterMs: number, isKnownAlive?: (member: Member) => boolean): Member[] {
    const newlyDown: Member[] = [];
    for (const member of this.#current.values()) {
      if (member.down || isLinked(member)) continue;
      // The member has this long to show a sign of life, and as long again to refute the suspicion.
      const patienceMs = downAfterMs / 2;
      if (msSince(member.silentSince, now) >= patienceMs && isKnownAlive?.(member) !== true) this.#suspect(member, now);
      const hasFailedToRefute = msSince(member.suspectedAt, now) >= patienceMs * member.suspicionFactor;
      if (hasFailedToRefute && now - member.contactAt >= downAfterMs) newlyDown.push(member);
    }
    for (const member of newlyDown) this.#markDown(member, now);
    return newlyDown;
  }

  /** Marks a member as down without waiting for a timeout, because it has announced its orderly stop. */
  noteStopped(member: Member, now: number): void {
    // Ignore a node that is no longer a member.
    if (this.#current.get(member.node) !== member) return;
    member.stoppedAt = now;
    if (member.down) return;
    this.#suspect(member, now);
    this.#markDown(member, now);
  }

  // Which writes the members have.

  /**
   * Updates `isLateJoiner` of each member, so that this node stops waiting for the acknowledgements of a joining member
   * that does not catch up, for example for lack of memory. A serving member needs no such check: if it lacks memory,
   * all nodes stop writing. They do not stop for a joining member, so it could stay linked and fall behind for ever.
   *
   * Each joining member gets this node's version vector `vv` as a target (`awaited`), and a new target whenever it has
   * reached the last one. It is late if a target stays unacknowledged for LATE_JOIN_MS.
   * @param hasServed whether a member has finished joining
   */
  checkJoiners(vv: VersionVector, hasServed: (node: string) => boolean, now: number): void {
    for (const member of this.#current.values()) {
      const { node, awaited, acknowledged } = member;
      if (hasServed(node)) member.awaited = undefined;
      else if (awaited === undefined || acknowledged.covers(awaited.vv))
        member.awaited = isLinked(member) ? { vv: vv.clone(), since: now } : undefined;
      member.isLateJoiner = isLinked(member) && msSince(member.awaited?.since, now) >= LATE_JOIN_MS;
    }
  }

  /** The writes in `vv` that every member has acknowledged. Members for which `counts` returns false are ignored. */
  seenByAll(vv: VersionVector, counts: (member: Member) => boolean = () => true): VersionVector {
    const seen = vv.clone();
    for (const member of this.#current.values()) if (counts(member)) seen.meet(member.acknowledged);
    return seen;
  }

  /**
   * The *stable* writes: every node that can write has seen them, and all writes that it made before seeing them have
   * arrived here. So no write that is concurrent with a stable write is still in transit. The result is empty while
   * that is unknown for any node.
   */
  stableVector(vv: VersionVector, ownName: string): VersionVector {
    if (!this.knowsAllWriters(ownName)) return new VersionVector();
    const stable = vv.clone();
    for (const { node, incarnation, acknowledged, brought } of this.#current.values()) {
      // A node that returns brings writes of its earlier process, which are as concurrent as its own.
      if (!vv.covers(brought)) return new VersionVector();
      const actor = this.#actors.actorOfIncarnation(node, incarnation);
      // If the member has reported writes of its own that have not arrived here, they may be concurrent with any write.
      if (actor !== undefined && acknowledged.get(actor) > vv.get(actor)) return new VersionVector();
      stable.meet(acknowledged);
    }
    return stable;
  }

  /** The number of other regions with a member that has dot `n` of `actor`. */
  countRegionsCovering(actor: number, n: number, ownRegion: string): number {
    const regions = new Set<string>();
    for (const member of this.#current.values()) {
      if (member.region !== ownRegion && member.acknowledged.get(actor) >= n) regions.add(member.region);
    }
    return regions.size;
  }

  /** Members that lack writes up to `vv`, with the number of these writes. */
  membersLacking(
    vv: VersionVector,
    among: Iterable<Member> = this.others(),
  ): { readonly node: string; readonly dots: number; readonly linked: boolean }[] {
    const missing = (acknowledged: VersionVector): number =>
      vv.dots.reduce((sum, n, actor) => sum + Math.max(0, n - acknowledged.get(actor)), 0);
    return [...among]
      .map(({ node, acknowledged, linkId }) => ({ node, dots: missing(acknowledged), linked: linkId !== undefined }))
      .filter(({ dots }) => dots > 0);
  }

  /** The names of the members that have reported writes beyond `vv`. */
  membersAhead(vv: VersionVector): string[] {
    return [...this.others()].filter(({ acknowledged }) => !vv.covers(acknowledged)).map(({ node }) => node);
  }

  /** Removes a member that has left or was evicted. Returns the id of the link to close. */
  #endMember({ node, state, incarnation }: MemberRow, known: Member | undefined, now: number): number | undefined {
    if (known === undefined) return undefined;
    this.#current.delete(node);
    this.#former.set(node, known);
    // The ended member may have been the only link to other members.
    if (known.wasConnected && !known.down) this.#observeUnlinked(now);
    // A node that leaves closes its links itself, after its last messages. membership.ts limits the time for that.
    const closesLinkItself = state !== 'evicted' && known.incarnation === incarnation;
    return closesLinkItself ? undefined : known.linkId;
  }

  /** Records that the member has published a new row, which refutes any suspicion. */
  #noteRefutation(member: Member, now: number): void {
    member.aliveAt = now;
    // The member was declared down although it runs, so give it more time to refute the next suspicion.
    if (member.down) member.suspicionFactor = Math.min(2 * member.suspicionFactor, MAX_SUSPICION_FACTOR);
    this.#clearSuspicion(member);
  }

  #clearSuspicion(member: Member): void {
    member.suspectedAt = undefined;
    member.reportedDownAt = undefined;
    if (!member.down) return;
    member.down = false;
    this.#actors.nodes.setDown(member.node, false);
  }

  #suspect(member: Member, now: number): void {
    // Stop observing the member (see the header).
    member.silentSince = undefined;
    member.suspectedAt ??= now;
    const row = this.#table.get(member.node);
    if (row !== undefined && !hasLeftOrWasEvicted(row)) this.#table.put(withMark(row, 'suspect'), now);
  }

  #markDown(member: Member, now: number): void {
    member.down = true;
    // A temporary member is evicted after some time, which can lose its writes. A peer's word must not hasten that.
    const isTemporary = this.#table.get(member.node)?.temporary === true;
    member.downAt = isTemporary ? now : (member.reportedDownAt ?? now);
    this.#actors.nodes.setDown(member.node, true);
    this.#observeUnlinked(now);
  }

  /** Observes the members without a link again, because the member that was connected to them may be gone. */
  #observeUnlinked(now: number): void {
    for (const other of this.#current.values()) if (other.linkId === undefined && !other.down) other.silentSince = now;
  }
}

/** The time since a stage of failure detection began; 0 if the member is not in that stage. */
function msSince(start: number | undefined, now: number): number {
  return start === undefined ? 0 : now - start;
}
