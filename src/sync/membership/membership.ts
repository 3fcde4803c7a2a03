/**
 * Membership of the cluster: admits links, merges the gossiped member table, and announces the state of this node in
 * it.
 *
 * Two records describe each node. Its *row* in the table is gossiped, and becomes the same everywhere
 * (member-table.ts). Its `Member` holds local observations, such as its link and its acknowledgements, and is never
 * sent (members.ts).
 *
 * A row describes one *process* of its node, identified by its start time (the *incarnation*) and its public key. The
 * process announces its own state in the signed field `announced`:
 *
 *   joining ──► alive ──► stopping              it serves clients while alive; a stopped node may return
 *                   └───► leaving ──► closed    it leaves the cluster for good
 *
 * Other nodes can add an unsigned *mark*: `suspect` if the process is silent, or `evicted` if it will not return. The
 * field `state` is the mark if there is one, and otherwise equals `announced`.
 *
 * The entry points:
 *
 *   a handshake is complete    `connect` accepts the peer's row, and attaches the link to the member
 *   a TABLE message arrives    `receive` accepts its rows
 *   a peer closes the link     `receiveGoodbye` acts on the reason
 *   a link has ended           `disconnected` detaches it from the member
 *   time passes                `tick` detects silent members, and sends changed rows
 *   this node changes state    the `announce…` methods sign a new row of this node (own-row.ts)
 *
 * Each received row passes `#acceptRow`, which verifies the signature and decides by the rules below whether the row
 * enters the table. Each change of the table calls `#onChange`, which updates the member, closes the link of an ended
 * incarnation, and queues the row for the peers (gossip.ts).
 *
 * Example: `eu-1` leaves for good, and signs a row with the state `closed`. `us-1` receives this row from `ap-1`. The
 * signature is valid, and the row is newer than the known one. So `us-1` stores it, stops waiting for acknowledgements
 * of `eu-1`, and passes the row on.
 *
 * No peer is trusted with more than it can know:
 *   - a row is accepted if its node has signed it, and each peer proves that it owns its key (admission.ts);
 *   - a running process keeps its name (name-ownership.ts);
 *   - a *newcomer*, a member that became known recently, can add unknown nodes only up to half of MAX_MEMBERS. If
 *     the table is full, further rows are skipped, and the link stays open;
 *   - no message evicts a node. Only an operator does, or this node if a temporary member stays down (evictions.ts);
 *   - a peer may claim that this process was evicted or replaced. The claim is ignored while another peer stays
 *     connected, and also if it comes from an unknown peer that has just connected (rejection.ts).
 */
import { INITIAL_ACTOR } from '../../base/actor.js';
import type { ReusedActor } from '../../base/node-states.js';
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { MAX_MEMBERS } from '../../base/limits.js';
import type { Engine } from '../../store/engine.js';
import type { Links, RefusalDetails } from '../links.js';
import type { Link } from '../link.js';
import { sumOf } from '../traffic.js';
import type { Goodbye } from '../wire/message.js';
import { Absences } from './absences.js';
import { ClusterSize, type SizeSettings } from './cluster-size.js';
import { DivergedPeers } from './diverged-peers.js';
import { Evictions } from './evictions.js';
import { Forgetting, type ForgettingOptions } from './forgetting.js';
import { Gossip } from './gossip.js';
import {
  hasLeftOrWasEvicted,
  isEnding,
  isSameProcess,
  type MemberRow,
  MemberTable,
  type NodeState,
  type ProcessId,
  statementOf,
  withMark,
  withoutMark,
} from './member-table.js';
import { isIndirectlyConnected, isLinked, isNewcomer, LONG_AGO, type Member } from './member.js';
import { Members } from './members.js';
import { type NameOwnershipOptions, NameOwnership } from './name-ownership.js';
import { OwnIncarnation, type OwnIncarnationOptions } from './own-incarnation.js';
import { OwnRow, type OwnRowOptions } from './own-row.js';
import { Rivals, type RivalsOptions } from './rivals.js';
import { SavedMembers } from './saved-members.js';
import { Rejection, type RejectionOptions } from './rejection.js';
import type { TableMessage } from './table-message.js';
import { ClusterId } from './cluster-id.js';
import { Layouts } from './layouts.js';

export interface MembershipOptions
  extends
    OwnRowOptions,
    NameOwnershipOptions,
    OwnIncarnationOptions,
    ForgettingOptions,
    RejectionOptions,
    RivalsOptions,
    SizeSettings {
  /** A temporary member, one with a new name at each start, is evicted when it has been down for this long. */
  readonly temporaryMs: number;
  /** A member that has left has this long to close its link. */
  readonly silenceMs: number;
  /** How long a new member counts as a newcomer. */
  readonly newcomerMs: number;
  readonly heartbeatMs: number;
  readonly gossipMs?: number;
  readonly maxMembers: number;
  /** Whether a silent member need not be suspected (options.ts). */
  readonly isKnownAlive?: (member: Member) => boolean;
}

export class Membership {
  readonly clusterId: ClusterId = new ClusterId();
  readonly layouts: Layouts = new Layouts((node) => {
    const member = this.members.get(node);
    if (member === undefined) return this.savedMembers.unmet.some((row) => row.node === node);
    return !isLinked(member) && !(isIndirectlyConnected(member) && this.members.isAnyLinked);
  });
  readonly table: MemberTable;
  readonly members: Members;
  readonly size: ClusterSize;
  readonly gossip: Gossip;
  readonly absences: Absences;
  readonly rivals: Rivals;
  /** Decides which process of a peer may use the peer's name. */
  readonly nameOwnership: NameOwnership;
  /** Reacts if another process has used the name of this node. */
  readonly ownIncarnation: OwnIncarnation;
  readonly evictions: Evictions;
  /** The members that an earlier process of this node saved on disk. They are *awaited* until their data arrives. */
  readonly savedMembers: SavedMembers;
  readonly #store: Engine;
  readonly #options: MembershipOptions;
  readonly #links: Links;
  readonly #ownRow: OwnRow;
  /** Drops the rows of ended processes. All members agree on a start time up to which these are *forgotten*. */
  readonly #forgetting: Forgetting;
  /** Collects the refusals of peers, and stops the writes of this process if all peers refuse it. */
  readonly #rejection: Rejection;
  /** For each open link to a member that has left, when `#closeLinksOfFormerMembers` first noticed it. */
  readonly #leftAt = new WeakMap<Link, number>();
  /** The last value that was passed to `announceSearching`, so that `announceStaying` can restore it. */
  #isSearching = true;
  /**
   * An error message if this node has *diverged* writes: it holds old writes of a node that has restarted and given the
   * same write numbers (dots) to new writes. replicator.ts sets the field; this class does not read it.
   */
  divergence: string | undefined;
  readonly divergedPeers: DivergedPeers = new DivergedPeers();

  constructor(store: Engine, options: MembershipOptions, links: Links) {
    const table = new MemberTable(options.maxMembers);
    this.table = table;
    this.size = new ClusterSize(table, options);
    this.#store = store;
    this.#options = options;
    this.#links = links;
    const ownRow = new OwnRow(table, store.replica, options);
    const members = new Members(store.replica.actors, table);
    const gossip = new Gossip(table, links, store.replica.node);
    const evictions = new Evictions(table, members, ownRow, links, options.temporaryMs);
    const rivals = new Rivals(table, members, links, options, store.replica.node);
    this.members = members;
    this.rivals = rivals;
    this.gossip = gossip;
    this.absences = new Absences(members, ownRow, links);
    this.evictions = evictions;
    this.nameOwnership = new NameOwnership(options, links, { table, members, gossip, ownRow, evictions, rivals });
    this.ownIncarnation = new OwnIncarnation(store, options, links, { table, members, ownRow, evictions, rivals });
    this.savedMembers = new SavedMembers(table, members, ownRow, options);
    this.#ownRow = ownRow;
    this.#forgetting = new Forgetting(table, members, ownRow, options);
    this.#rejection = new Rejection(store, members, links, options);
    table.onChange = (row, before, now) => this.#onChange(row, before, now);
  }

  // The state of this node.

  /** This node's row of the member table. */
  get own(): MemberRow {
    return this.#ownRow.current;
  }

  /** Why all peers refuse this process, which then accepts no writes; undefined if they do not. */
  get rejection(): string | undefined {
    return this.#rejection.reason;
  }

  /** Number of this node's writes that no other node is known to have. */
  get unsynced(): number {
    const { dot, replica } = this.#store;
    // `dot` is the number of this node's last write. A restarted node can *reuse* its earlier actor (its identity as a
    // writer), and continue that numbering. The dots up to `since` are then writes of earlier processes, and do not
    // count.
    let lastElsewhere = replica.actors.since(replica.self);
    for (const { acknowledged } of this.members.currentAndFormer())
      lastElsewhere = Math.max(lastElsewhere, acknowledged.get(replica.self));
    return dot - lastElsewhere;
  }

  /** Announces that this node serves clients from now on. After that, it cannot reuse an earlier actor any more. */
  announceServing(now: number): void {
    const { state, reuses } = this.own;
    if (this.hasServed(this.own.node)) return;
    // Each process starts as the new actor INITIAL_ACTOR. If it still is that actor, withdraw any announced reuse.
    const hasReused = this.#store.replica.self !== INITIAL_ACTOR;
    const announced = state === 'joining' ? 'alive' : this.own.announced;
    this.#ownRow.announce({ announced, searching: false, reuses: hasReused ? reuses : undefined }, now);
  }

  /** Announces that this process is about to end. The node may return. */
  announceStopping(now: number): void {
    this.#announceEnding('stopping', now);
  }

  /** Announces that this node is about to leave the cluster. Errors: BAD_ARGUMENT. */
  announceLeaving(now: number): void {
    if (this.members.isEmpty) {
      throw new MerganserError(
        'BAD_ARGUMENT',
        'there is no other member that could keep the data; to stop the node, end its process',
      );
    }
    if (this.own.state === 'stopping') this.#ownRow.announce({ announced: 'leaving' }, now);
    else this.#announceEnding('leaving', now);
  }

  /** Withdraws the announcement that this node leaves. Its process is still about to end. */
  announceOnlyStopping(now: number): void {
    if (this.own.state === 'leaving') this.#ownRow.announce({ announced: 'stopping' }, now);
  }

  /** Withdraws the announcement that this node leaves or stops. */
  announceStaying(now: number): void {
    if (!isEnding(this.own)) return;
    if (this.hasServed(this.own.node)) this.#ownRow.announce({ announced: 'alive' }, now);
    else this.#ownRow.announce({ announced: 'joining', searching: this.#isSearching }, now);
  }

  /** Announces that this process no longer uploads objects to the backing store of any bucket. */
  withdrawBuckets(now: number): void {
    if (this.own.buckets !== undefined) this.#ownRow.announce({ buckets: undefined }, now);
  }

  /** Announces that this node has left the cluster. */
  announceClosed(now: number): void {
    this.#ownRow.announce({ announced: 'closed' }, now);
  }

  /** Announces that this process will write as the actor of an earlier incarnation; undefined withdraws that. */
  announceReuse(reuses: ReusedActor | undefined, now: number): void {
    this.#ownRow.announce({ reuses }, now);
  }

  /** Announces whether this node is *complete*: whether its table names every node that has ever written. */
  announceComplete(complete: boolean, now: number): void {
    // The node has learnt the members by now, so it does not need those on its disk.
    this.savedMembers.discard();
    this.#ownRow.announce({ complete }, now);
  }

  /**
   * Announces whether this joining node may still find a member that has data. While any node is searching, no other
   * node concludes that the cluster is empty.
   */
  announceSearching(searching: boolean, now: number): void {
    const { announced, searching: before } = this.own;
    this.#isSearching = searching;
    if (announced === 'joining' && before !== searching) this.#ownRow.announce({ searching }, now);
  }

  /** The other nodes that join and may still find a member that has data. */
  get searching(): string[] {
    const { node } = this.own;
    const isSearching = (row: MemberRow): boolean =>
      row.node !== node && row.announced === 'joining' && row.searching && this.members.get(row.node)?.down === false;
    return [...this.table.all()].filter(isSearching).map((row) => row.node);
  }

  /** Whether a node has begun to serve clients, and so has received the data of the cluster. */
  hasServed(node: string): boolean {
    const row = this.table.get(node);
    // In the row of a stopping or leaving node, `searching` means that the node ends without ever having served.
    return row !== undefined && row.announced !== 'joining' && !row.searching;
  }

  // Orders of an operator.

  /**
   * An operator declares that the current incarnation of a node will not return.
   * Errors: NOT_FOUND, BAD_ARGUMENT, MEMBER_ALIVE.
   * @param force evicts the node even if it seems to run
   */
  evict(node: string, force: boolean, now: number): MemberRow {
    // If the node is known only from the disk, add its row to the table first, so that the row can be marked.
    this.savedMembers.prepareEviction(node, force, now);
    return this.evictions.order(node, force, now);
  }

  /**
   * Declares that all unknown writers have ended. An unknown writer is a node that is no member, but has writes in this
   * replica. An operator orders this if the writes come from another cluster. Takes effect once all members agree
   * (forgetting.ts).
   */
  endUnknown(now: number): void {
    this.#forgetting.proposeUnknown(now);
  }

  // Links and messages.

  /**
   * Attaches a link to its member, after the peer has proven its identity and sent its row. If the member already has a
   * link, one of the two is closed (`keepsOlder`). Returns the member, or undefined if the new link was closed.
   * Errors: as `receive`; STALE_INCARNATION.
   */
  connect(link: Link, row: MemberRow, now: number): Member | undefined {
    const { node } = row;
    // Throws if the process is unknown, and so old that it may be a forgotten member.
    this.nameOwnership.refuseForgotten(row, this.table.get(node));
    this.#acceptRow(row, link, now);
    const member = this.members.get(node);
    const known = this.table.get(node);
    if (member === undefined || known === undefined || !isSameProcess(row, known))
      throw new MerganserError('STALE_INCARNATION', `another process has replaced this one as ${node}`);
    // A peer is *trusted* if an operator has configured its address. Backdate `knownAt`, so that the peer does not
    // count as a newcomer.
    if (link.isTrusted) member.knownAt = LONG_AGO;
    this.divergedPeers.noteAdmitted(node);
    const older = this.#links.to(member);
    if (older !== undefined) {
      if (keepsOlder(older, link, this.own.node, node)) {
        this.#links.close(link, 'DUPLICATE_LINK', `${node} is linked already`, now);
        return undefined;
      }
      // Detach the older link first, so that `disconnected` does not report a lost connection.
      member.linkId = undefined;
      this.#links.close(older, 'DUPLICATE_LINK', `${node} linked again`, now);
    }
    member.linkId = link.id;
    member.wasConnected = true;
    link.member = member;
    this.members.noteMessage(member, now);
    return member;
  }

  /** Notes that the peer of a link is a running process, or shows one. This node may have taken it for ended. */
  noteRunning(process: ProcessId, link: Link, now: number): void {
    if (this.table.get(process.node) === undefined && !this.evictions.remembers(process))
      this.#forgetting.revokeIfStillRunning(process, link, now);
  }

  /** Detaches a link that has ended from its member. */
  disconnected(link: Link, now: number): void {
    const { member } = link;
    if (member === undefined) return;
    member.traffic = sumOf(member.traffic, this.#links.traffic(link));
    // A member from the disk is exempt from the newcomer checks only until its data has arrived (saved-members.ts).
    const hasAllDataOfMember = this.#store.replica.vv.covers(member.acknowledged);
    if (hasAllDataOfMember) this.savedMembers.noteArrived(member.node);
    // Another link to the same node has replaced this one.
    if (member.linkId !== link.id) return;
    member.linkId = undefined;
    member.contactAt = now;
    this.#links.report('lost', member.node, `the connection to ${member.node} is lost`);
  }

  /** Processes a TABLE. Errors: MALFORMED_MESSAGE for an accepted row without a valid signature; TOO_MANY_MEMBERS. */
  receive(link: Link, message: TableMessage, now: number): void {
    // The peer's own row states up to which start time the peer has forgotten ended processes (forgetting.ts).
    const forgottenByPeer = message.rows.find(({ node }) => node === link.member?.node)?.forgotten ?? 0;
    const acceptsNew = this.#mayIntroduce(link, message.rows, now);
    for (const row of message.rows) {
      // A row for which the table has no room is skipped, and the peer sends it again later. An error would end the
      // link, although the peer has only forwarded the row.
      const hasPlace = !this.table.needsRoom(row) || (acceptsNew && this.table.hasRoomFor([row]));
      if (hasPlace) this.#acceptRow(row, link, now, forgottenByPeer);
    }
    // If the peer shows a current member as evicted, this node may have missed the operator's order. Request it.
    if (message.rows.some((row) => this.evictions.hasMissedOrder(row))) this.evictions.fetchOrders(link);
    this.gossip.noteReceived(link, message);
  }

  /**
   * Whether the rows of a message that need room may enter the table. A newcomer may fill the table only up to half of
   * MAX_MEMBERS. Errors: TOO_MANY_MEMBERS if no honest peer would send so many of these rows in one message.
   */
  #mayIntroduce(link: Link, rows: readonly MemberRow[], now: number): boolean {
    const count = rows.filter((row) => this.table.needsRoom(row)).length;
    if (count >= MAX_MEMBERS) throw new MerganserError('TOO_MANY_MEMBERS', `the peer names ${count} unknown nodes`);
    return this.#isEstablished(link, now) || this.table.size + count <= MAX_MEMBERS / 2;
  }

  /** Processes the reason for which a peer closes the link. */
  receiveGoodbye(link: Link, goodbye: Goodbye, now: number): void {
    const { code, message } = goodbye;
    switch (code) {
      case 'DUPLICATE_NODE':
        this.ownIncarnation.receiveDuplicate(link, message, now);
        break;
      case 'STALE_INCARNATION':
        // The peer knows a later incarnation of this node. The refusal stands unless this process can take an even
        // later incarnation.
        if (!this.#overcomesRefusal(link, goodbye, now)) this.#rejection.noteRefusal(link, code, goodbye, now);
        break;
      case 'EVICTED':
        // The peer's claim evicts nothing by itself. If the peer is trusted, fetch the operator's order from it.
        this.evictions.fetchOrders(link);
        this.#rejection.noteRefusal(link, code, goodbye, now);
        break;
      case 'PEER_LEFT':
        this.#noteStopped(link.member, message, now);
        break;
    }
  }

  #overcomesRefusal(link: Link, goodbye: Goodbye, now: number): boolean {
    if (this.ownIncarnation.receiveRefusal(link, goodbye, now) === 'resolved') return true;
    const isNameFree = goodbye.isNameFree === true && this.#rejection.isCredible(link, goodbye, now);
    return isNameFree && this.ownIncarnation.followEndedProcess(link, goodbye, now);
  }

  /** The extra fields of a GOODBYE that refuses the peer as outdated or evicted; undefined for other codes. */
  refusalDetails(link: Link, code: ErrorCode): RefusalDetails | undefined {
    const { process } = link;
    if (process === undefined || (code !== 'STALE_INCARNATION' && code !== 'EVICTED')) return undefined;
    // `process` is the identity that the peer has claimed in its handshake.
    const signature = this.#rejection.sign(process);
    if (code === 'EVICTED') return { newestIncarnation: 0, signature };
    // An outdated process learns the known incarnations of its node, so that it can take a later one.
    return {
      ...this.nameOwnership.knownIncarnations(process.node),
      isNameFree: this.nameOwnership.isNameFreeFor(link),
      signature,
    };
  }

  /** Detects silent members, and sends changed rows. */
  tick(now: number): void {
    const { downAfterMs, gossipMs = 0, heartbeatMs, isKnownAlive } = this.#options;
    const isExempt = (member: Member): boolean =>
      isKnownAlive?.(member) === true || this.size.awaitsFirstLink(member, now);
    for (const { node } of this.members.checkSilence(now, downAfterMs, isExempt))
      this.#links.report('down', node, `${node} counts as down`);
    // Stop waiting for the acknowledgements of joining members that do not catch up.
    this.members.checkJoiners(this.#store.replica.vv, (node) => this.hasServed(node), now);
    this.evictions.evictTemporary(now);
    this.savedMembers.tick(now);
    this.#closeLinksOfFormerMembers(now);
    const isTableShared = [...this.#links.all()].some((link) => this.gossip.hasSameTable(link));
    this.#forgetting.tick(isTableShared, now);
    for (const link of this.#links.all()) {
      if (this.gossip.mayWait(link, now, gossipMs)) continue;
      this.gossip.send(link, now, heartbeatMs + 2 * gossipMs);
      this.absences.sendOnce(link, now);
      this.rivals.send(link);
    }
    if (!hasLeftOrWasEvicted(this.own)) this.#rejection.tick(now);
  }

  /**
   * Closes the link of a member that has left, but has kept the link open for `silenceMs`. The former member could
   * otherwise go on writing, and an operator could not stop it, because only current members can be evicted.
   */
  #closeLinksOfFormerMembers(now: number): void {
    for (const link of this.#links.all()) {
      const { member } = link;
      if (member === undefined || this.members.get(member.node) === member) continue;
      const leftAt = this.#leftAt.get(link) ?? now;
      this.#leftAt.set(link, leftAt);
      if (now - leftAt > this.#options.silenceMs)
        this.#links.close(
          link,
          'STALE_INCARNATION',
          `incarnation ${member.incarnation} of ${member.node} has left`,
          now,
        );
    }
  }

  #announceEnding(announced: 'stopping' | 'leaving', now: number): void {
    const { state } = this.own;
    // The new state overwrites 'joining', so `searching` records that the node has never served (see `hasServed`).
    if (state === 'joining' || state === 'alive')
      this.#ownRow.announce({ announced, searching: state === 'joining' }, now);
  }

  /** Marks a member as down at once, because it has announced its stop. Ignores a member that has left. */
  #noteStopped(member: Member | undefined, message: string, now: number): void {
    if (member === undefined || this.members.get(member.node) !== member) return;
    this.members.noteStopped(member, now);
    this.#links.report('down', member.node, message);
  }

  /**
   * Verifies a received row, and adds it to the table if the rules in the header allow that. Errors: MALFORMED_MESSAGE,
   * TOO_MANY_MEMBERS.
   * @param forgottenByPeer the start time up to which the sender has forgotten ended processes; 0 if unknown
   */
  #acceptRow(received: MemberRow, from: Link, now: number, forgottenByPeer = 0): void {
    const known = this.table.get(received.node);
    this.#verifySignature(received, known);
    // Strip the mark `evicted`. It is not signed, so it does not prove that an operator has ordered the eviction.
    const row = received.state === 'evicted' ? withoutMark(received) : received;
    if (row.node === this.own.node) return this.#receiveOwnRow(row, from, now);
    // The row can reveal that only a part of the cluster has agreed to forget old processes. Revoke the agreement then.
    this.#forgetting.revokeIfContradicted(row, known, now);
    if (known !== undefined && isSameProcess(row, known)) {
      const isEvicted = known.state === 'evicted';
      const hasPeerMissedEviction = isEvicted && !hasLeftOrWasEvicted(received);
      if (hasPeerMissedEviction) this.evictions.relay(from, known);
      // An eviction applies to the process, so it also marks a later version of the row.
      this.table.put(isEvicted ? withMark(row, 'evicted') : row, now);
      return;
    }
    if (row.state !== 'suspect' && !hasLeftOrWasEvicted(received)) this.noteRunning(row, from, now);
    // The row belongs to an unknown process. Ignore it if the process is so old that it counts as ended and forgotten.
    // If that process was evicted and the peer has missed the order, send the order again.
    if (this.#forgetting.excludes(row, forgottenByPeer)) return this.evictions.relayIfMissed(from, received);
    this.#acceptNewProcess(row, known, from, now);
  }

  /** A new process gets the node's name only if the known process, if any, no longer runs. */
  #acceptNewProcess(row: MemberRow, known: MemberRow | undefined, from: Link, now: number): void {
    if (!this.nameOwnership.decideReplacement(row, known, now)) return;
    const mayBeOldMember = this.#introducesOldMembers(from, now);
    if (!this.table.put(row, now)) return;
    const member = this.members.get(row.node);
    if (member !== undefined && mayBeOldMember) member.knownAt = LONG_AGO;
  }

  /**
   * Whether the processes that become known through this link are exempt from being newcomers. A joining node learns of
   * all members at once and cannot know which of them are new, so it relies on its established peers, such as seeds.
   * While its store is empty it relies on any peer, because a node that restarts without seeds knows no member at all.
   */
  #introducesOldMembers(link: Link, now: number): boolean {
    if (this.own.state !== 'joining') return false;
    return this.#isEstablished(link, now) || this.#store.replica.vv.dots.every((writes) => writes === 0);
  }

  /** Whether the peer is an admitted member, and no newcomer. */
  #isEstablished({ member }: Link, now: number): boolean {
    return member !== undefined && !isNewcomer(member, now, this.#options.newcomerMs);
  }

  #verifySignature(row: MemberRow, known: MemberRow | undefined): void {
    const statement = statementOf(row);
    // The same signature of the same statement was verified when the known row arrived.
    if (known?.signature === row.signature && statementOf(known) === statement) return;
    if (!this.#options.identity.verify(row.key, statement, row.signature))
      throw new MerganserError('MALFORMED_MESSAGE', `the row of ${row.node} has no valid signature`);
  }

  /** Processes a received row of this node. Errors: STALE_INCARNATION if this process takes a later incarnation. */
  #receiveOwnRow(row: MemberRow, from: Link, now: number): void {
    const { own } = this;
    if (isSameProcess(row, own)) {
      // If a peer has marked the current row as suspect, sign a newer version, which replaces the marked row.
      const isCurrentSuspicion = row.state === 'suspect' && row.version === own.version;
      if (isCurrentSuspicion) this.#ownRow.refuteSuspicion(now);
      return;
    }
    // The row belongs to another process with this node's name. Unless that process is older, try to take a later
    // incarnation, so that this process wins in the table.
    if (row.incarnation < own.incarnation) return;
    const isRenumbered = this.ownIncarnation.takeIncarnationAfter(row.incarnation, from, now);
    // The error closes the link, because the peer knows this process by its previous incarnation.
    if (isRenumbered)
      throw new MerganserError('STALE_INCARNATION', `${own.node} continues as incarnation ${this.own.incarnation}`);
  }

  /** Applies a changed row of the table to the member, and closes the link of an incarnation that has ended. */
  #onChange(row: MemberRow, before: MemberRow | undefined, now: number): void {
    const { node, state, incarnation, reuses } = row;
    this.gossip.queueRow(node);
    if (node === this.own.node) {
      if (state === 'evicted') this.#stopAsEvicted(now);
      return;
    }
    if (state === 'evicted') this.evictions.remember(row);
    // If the process announces that it continues an earlier actor, late writes of that actor are refused from now on.
    const pendingReuse = hasLeftOrWasEvicted(row) || reuses === undefined ? undefined : { ...reuses, incarnation };
    this.#store.replica.actors.nodes.setPendingReuse(node, pendingReuse);
    // `update` creates, resets or removes the member. If that ends a process, it returns the link of that process.
    const endedLinkId = this.members.update(row, now);
    const member = this.members.get(node);
    // Stop awaiting the data of a node that will not return.
    if (hasLeftOrWasEvicted(row)) this.savedMembers.noteArrived(node);
    // A member that was saved on disk is no newcomer, although this process has just met it (saved-members.ts).
    if (member !== undefined && this.savedMembers.isAwaited(node)) member.knownAt = LONG_AGO;
    if (endedLinkId !== undefined) this.#closeEndedLink(endedLinkId, row, before, now);
    this.#reportChange(row, before);
  }

  /** Closes the link to the process of `before`, which `row` evicts or replaces. */
  #closeEndedLink(linkId: number, row: MemberRow, before: MemberRow | undefined, now: number): void {
    const link = this.#links.get(linkId);
    if (link === undefined) return;
    const code: ErrorCode = row.state === 'evicted' ? 'EVICTED' : 'STALE_INCARNATION';
    const message = `incarnation ${before?.incarnation} of ${row.node} is over`;
    this.#links.close(link, code, message, now, { newestIncarnation: row.incarnation });
  }

  #reportChange({ node, region, incarnation, state }: MemberRow, before: MemberRow | undefined): void {
    const hasBecome = (other: NodeState): boolean =>
      state === other && (before?.state !== other || before.incarnation !== incarnation);
    if (hasBecome('evicted')) this.#links.report('evicted', node, `incarnation ${incarnation} of ${node} was evicted`);
    else if (hasBecome('closed')) this.#links.report('left', node, `${node} has left for good`);
    else if (before === undefined) this.#links.report('joined', node, `${node} in ${region} is a member`);
    else if (incarnation > before.incarnation) {
      this.#links.report('restarted', node, `${node} is a new incarnation, the earlier one is closed`);
    }
  }

  /** Reacts to the eviction of this process: makes the store refuse all writes, and closes all links. */
  #stopAsEvicted(now: number): void {
    const { node, incarnation } = this.own;
    const message = `incarnation ${incarnation} of ${node} was evicted`;
    this.#store.rights.prepareForEviction();
    this.#store.fence(new MerganserError('EVICTED', message));
    for (const link of this.#links.all()) this.#links.close(link, 'PEER_LEFT', message, now);
    this.#links.report('fenced', node, message);
  }
}

/**
 * Decides between two links to the same peer: whether the older one stays. If different sides opened them, both keep
 * the one opened by the node with the lower name. If the same side opened both, the newer one stays, because that side
 * has given up the older one.
 */
function keepsOlder(older: Link, newer: Link, ownName: string, peerName: string): boolean {
  if (older.dialled === newer.dialled) return false;
  return older.dialled ? ownName < peerName : peerName < ownName;
}
