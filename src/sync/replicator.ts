/**
 * The replication protocol of one node, as a state machine. Nodes send each other *frames*: the current state of the
 * cells that have changed, with the version vector that the receiver reaches by merging them.
 *
 * The replicator contains no sockets, timers, promises or random numbers. Its driver reports what happens (`open`,
 * `receive`, `closed`, `writable`) and that time passes (`tick`), and then executes the `outputs`. `now` is always in
 * milliseconds of a clock that never runs backwards.
 *
 * Example: a client increments a counter in `eu`.
 *
 *   eu   `tick`      encodes a FRAME with the counter; `outputs` returns it for sending
 *   us   `receive`   merges the frame
 *   us   `tick`      encodes an ACK
 *   eu   `receive`   records that `us` has the write
 *
 * This file only connects the parts: it passes each message to one class (`#dispatch`), and fixes the order of the
 * periodic work (`tick`). The classes write their messages and events to links.ts. Invalid input closes the link that
 * it came from, with a code, and never changes the data.
 *
 * A *link* is a connection to another node (link.ts). `link.member` is undefined until the handshake has admitted the
 * peer. `member.acknowledged` is the version vector of the writes that the peer is known to have. Any class can close a
 * link, so most calls are followed by `#cleanUpClosedLinks`, which informs the other classes.
 *
 * Source: delta-state anti-entropy by Almeida, Shoker, Baquero (JPDC 2018), algorithm 2; DottedDB (SRDS 2017); the
 * shape is that of etcd's raft library.
 */
import { ALWAYS, type HasTime } from '../base/steps.js';
import { Reader } from '../base/bytes.js';
import { asMerganserError, MerganserError } from '../base/error.js';
import { MAX_PEER_MESSAGE_BYTES } from '../base/limits.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Engine } from '../store/engine.js';
import { readResume } from './bulk/bulk-message.js';
import { Links } from './links.js';
import { Admission, checkProtocol, checkSameProcess } from './membership/admission.js';
import { Completeness } from './membership/completeness.js';
import type { Member } from './membership/member.js';
import { type Handover, planHandover } from './membership/handover.js';
import { Heartbeats } from './membership/heartbeats.js';
import { Membership } from './membership/membership.js';
import { readTable } from './membership/table-message.js';
import { Link } from './link.js';
import type { Output } from './events.js';
import { DEFAULTS, type ReplicatorOptions } from './options.js';
import { type ChannelItem, readItems } from './partitions/channel-message.js';
import { type PeerStatus, peerStatus, type PeerSupply, peerSupply } from './peer-status.js';
import { ActorReuse } from './replication/actor-reuse.js';
import { Urgency } from './replication/urgency.js';
import { Barriers } from './replication/barrier.js';
import { MemberClusterView } from './replication/cluster-view.js';
import { checkOwnWrites, DivergedWrites } from './replication/diverged-writes.js';
import { FeedCheckpoints } from './replication/feed-checkpoints.js';
import { FrameClaims } from './replication/frame-claims.js';
import { GhostCollection } from './replication/ghost-collection.js';
import { Inquiries } from './replication/inquiries.js';
import { Progress } from './replication/progress.js';
import { Receiver } from './replication/receiver.js';
import { Sender } from './replication/sender.js';
import { SourceSelection } from './replication/source-selection.js';
import { Scrub } from './scrub/scrub.js';
import * as wire from './wire/message.js';
import { readClusterIds, readHello, readProof } from './wire/handshake.js';
import { type MemoryReport, readHeartbeat } from './wire/heartbeat-message.js';

/**
 * A longer time between two ticks is a stall: the process was blocked or suspended, and messages wait in its sockets.
 */
const STALL_MS = 150;

interface LinkState {
  readonly peer: string;
  readonly isWritable: boolean;
  readonly rttMs: number;
  readonly hasSameTable: boolean;
}

export class Replicator {
  /** The gossiped member table, failure detection and evictions. */
  readonly membership: Membership;
  /** Orders, merges and acknowledges incoming frames. */
  readonly receiver: Receiver;
  /** Requests the version vectors of all members, and waits until this replica covers them. */
  readonly barriers: Barriers;
  readonly urgency: Urgency;
  readonly inquiries: Inquiries;
  /** Compares replicas in the background, and repairs damage. */
  readonly scrub: Scrub;
  /** Decides whether a restarted node may continue to write under its earlier identity (*actor*). */
  readonly actorReuse: ActorReuse;
  /** For the copy of a partition: the replicator of its node, which counts its frames and outlives it. */
  carrier: Replicator | undefined;
  readonly #store: Engine;
  readonly #options: Required<ReplicatorOptions>;
  readonly #links: Links;
  /** Runs the handshake of each new link. */
  readonly #admission: Admission;
  readonly #heartbeats: Heartbeats;
  /** Encodes outgoing frames. A frame that is too large for one step is sent in chunks, as a *bulk transfer*. */
  readonly #sender: Sender;
  /**
   * Maps version vectors to positions in the *changes feed*, which lists the cells in the order of their last change.
   */
  readonly #checkpoints: FeedCheckpoints;
  /** Measures the replication lag of each peer. */
  readonly #progress: Progress;
  /** Determines whether the member table names every node that has ever written. */
  readonly #completeness: Completeness;
  /** Answers the store's questions about other nodes, such as whether one of them has a given write. */
  readonly #clusterView: MemberClusterView;
  readonly #ghostCollection: GhostCollection;
  /** The time of the previous `tick`, to detect stalls. */
  #tickedAt: number | undefined;
  /** The kind of the last message, after its decompression. */
  receivedKind: number | undefined;
  /** The content of the CHANNELS message that `receive` is processing. */
  #channelItems: readonly ChannelItem[] | undefined;

  constructor(store: Engine, options: ReplicatorOptions) {
    const { replica } = store;
    const settings = { ...DEFAULTS, ...options };
    const links = new Links(settings);
    this.#store = store;
    this.#options = settings;
    this.#links = links;
    this.#checkpoints = new FeedCheckpoints(settings.feedCheckpoints);

    // Members.
    const membership = new Membership(store, settings, links);
    this.membership = membership;
    this.#admission = new Admission(replica, settings, links, membership);
    this.#completeness = new Completeness(membership, links, settings);
    this.#progress = new Progress(replica, this.#checkpoints, settings.wall);
    this.#heartbeats = new Heartbeats(links, this.#progress, settings);
    this.urgency = new Urgency(this.#links);
    this.barriers = new Barriers(replica, membership, links);

    // Frames.
    const sender = new Sender(replica, settings, links, this.#checkpoints);
    const regionOf = (node: string): string | undefined => membership.members.get(node)?.region;
    const isSourceFor = (peer: string, writer: string): boolean =>
      sender.isSourceFor(membership.members.get(peer), writer);
    const hasServed = membership.hasServed.bind(membership);
    const { node, actors } = replica;
    const sources = new SourceSelection(node, settings.region, actors, regionOf, isSourceFor, hasServed);
    const claims = new FrameClaims(replica, settings, links, this.barriers);
    const isSendingSmallerTransfer = sender.isSendingSmallerTransfer.bind(sender);
    this.#sender = sender;
    this.receiver = new Receiver(replica, settings, links, sources, claims, isSendingSmallerTransfer, membership);

    // Work in the background.
    this.scrub = new Scrub(replica, settings, links);
    const mayReuseActor = (): boolean => settings.mayReuseActor() && !store.rights.evicted.awaitsOwnCompany;
    const reuse = { ...settings, mayReuseActor, confirmNotices: () => store.rights.splitNotices.confirmEarlier() };
    this.actorReuse = new ActorReuse(replica, reuse, links, membership, this.barriers);
    this.inquiries = new Inquiries(store, membership, links, settings.heartbeatMs);
    this.#ghostCollection = new GhostCollection(
      replica,
      membership,
      this.inquiries.exposures,
      store.frontier,
      settings,
    );

    // Callbacks through which the store, a lower layer, reaches replication.
    this.#clusterView = new MemberClusterView(
      replica,
      membership,
      this.barriers,
      this.inquiries,
      settings,
      () => (this.carrier ?? this).membership.layouts,
    );
    store.host.cluster = this.#clusterView;
    store.frontier.memory = settings.memory;
    store.host.transfers = {
      checkMemoryForFrame: () => {
        // Requesting 0 more bytes tests whether memory is already exhausted.
        if (!settings.memory.hasRoomFor(0)) throw new MerganserError('OUT_OF_MEMORY', 'there is no memory for a frame');
      },
      isInTransfer: (cell) => sender.isInTransfer(cell),
    };
    replica.onDrop.add((dropped) => {
      this.receiver.noteDropped(dropped);
      sender.noteDropped(dropped);
    });
  }

  // Inputs from the driver.

  /**
   * A link was opened.
   * @param dialled whether this node opened it
   * @param isTrusted whether an operator configured the address that was dialled
   * @param certifiedNodes the node names that the peer's certificate allows it to use; undefined if it may use any name
   * @param address the address that was dialled
   */
  open(
    id: number,
    dialled: boolean,
    now: number,
    isTrusted: boolean = dialled,
    certifiedNodes?: ReadonlySet<string>,
    address?: string,
  ): void {
    // A dialled address that no operator has configured came from the member table.
    const memberAddress = isTrusted ? undefined : address;
    const seedAddress = isTrusted ? address : undefined;
    const link = new Link(id, { dialled, isTrusted, certifiedNodes, memberAddress, seedAddress }, this.#store.replica);
    this.#links.add(link);
    this.#heartbeats.noteReceived(link, now);
    this.#admission.open(link, this.membership.size.isLarge, now);
  }

  /** A member has begun or ended a long command, during which it sends no heartbeats. */
  noteBusy(id: number, isBusy: boolean, now: number): void {
    const link = this.#links.get(id);
    if (link?.isCurrent === true) this.#heartbeats.noteBusy(link, isBusy, now);
  }

  /**
   * A message arrived. Invalid input closes the link and throws nothing. If the message is for the partitions of this
   * node, returns its content.
   */
  receive(id: number, bytes: Uint8Array, now: number): readonly ChannelItem[] | undefined {
    this.receivedKind = undefined;
    const link = this.#links.get(id);
    if (link === undefined) return undefined;
    this.#heartbeats.noteReceived(link, now);
    // `#links.receive` counts the traffic and decompresses the message.
    const isValid = this.#tryPeerInput(link, now, () => this.#dispatch(link, this.#links.receive(link, bytes), now));
    if (!isValid) return undefined;
    this.#applyFrames(now);
    // The message is a sign of life of the member, unless the link has just been closed or replaced.
    if (link.isCurrent) this.membership.members.noteMessage(link.admittedMember, now);
    const items = this.#channelItems;
    this.#channelItems = undefined;
    return items;
  }

  /** Sends a CHANNELS or RELAY message. Does nothing if the link has ended. */
  sendChannels(id: number, message: Uint8Array): void {
    const link = this.#links.get(id);
    if (link !== undefined) this.#links.send(link, message);
  }

  /** A link was closed by the peer or the network. */
  closed(id: number, now: number): void {
    const link = this.#links.get(id);
    if (link !== undefined) this.#links.noteClosed(link, now);
    this.#cleanUpClosedLinks();
  }

  /** Reports whether the transport of a link accepts data. While it does not, no frame is encoded for the peer. */
  writable(id: number, isWritable: boolean): void {
    const link = this.#links.get(id);
    if (link !== undefined) link.writable = isWritable;
  }

  /** Whether a peer lacks changes that this node must send. */
  get hasDueFrame(): boolean {
    return this.#sender.hasDueFrame;
  }

  /** Whether `advance` has work to do. */
  get canAdvance(): boolean {
    return this.#sender.canAdvance || this.receiver.applier.isDue;
  }

  /**
   * Whether `advance` should be called with priority. That is the case while a bulk transfer resends cells that have
   * changed since its start, because the transfer must outpace the writers to finish.
   */
  get hasUrgentTransfer(): boolean {
    return this.#sender.hasUrgentTransfer;
  }

  /** Continues bulk transfers for a few milliseconds. They finish sooner the more often this is called. */
  advance(now: number): void {
    this.#sender.advance(now);
    this.#applyFrames(now);
  }

  /**
   * Must be called after local writes and at least every STALL_MS: sends frames and acknowledgements, and detects
   * failures.
   * @param scrubs false if the caller calls `runScrub` itself
   */
  tick(now: number, scrubs = true): void {
    const { replica } = this.#store;
    this.membership.size.update(this.#sender.peerCount);
    this.#clusterView.tick(now);
    this.#completeness.tick(now);
    this.#excludeStall(now);
    const { memory } = this;
    for (const link of this.#links.all()) this.#tickPeer(link, memory, now);
    this.#cleanUpClosedLinks();
    this.receiver.finishTick(now);
    // Discard the interrupted bulk transfers that were not resumed in time.
    this.#sender.expire(now);
    // `seal` returns the present end of the changes feed. Record it with the present version vector, so that the sender
    // can later find the position from which a peer needs the feed.
    this.#checkpoints.note(replica.changes.seal(), replica.vv);
    this.actorReuse.tick(now);
    this.membership.tick(now);
    this.inquiries.tick(now);
    if (this.receiver.missingValues?.blocker === undefined) this.scrub.tick(now);
    if (scrubs) this.runScrub(now, ALWAYS);
    this.#cleanUpClosedLinks();
  }

  /** Reads cells for the comparisons with peers. Returns whether more can be read now. */
  runScrub(now: number, hasTime: HasTime): boolean {
    if (this.receiver.missingValues?.blocker !== undefined) return false;
    this.scrub.run(now, hasTime);
    return this.scrub.hasWork;
  }

  /** Must be called in place of a skipped `tick`. The gap would otherwise count as a stall, and extend the timeouts. */
  noteRunning(now: number): void {
    this.#excludeStall(now);
  }

  /**
   * Drops the tombstones (*ghosts*) that no node needs any more. Must be called after watchers were notified, because
   * dropped cells can no longer be reported to them.
   * @param journaled covers the removals that may be dropped: those that watchers and the journal have received
   */
  collectGhosts(now: number, journaled: VersionVector = this.#store.replica.vv, hasTime: HasTime = ALWAYS): void {
    this.#ghostCollection.collect(now, journaled, hasTime);
  }

  /** Whether `collectGhosts` has left tombstones to inspect. */
  get isInspectingGhosts(): boolean {
    return this.#ghostCollection.isInRound;
  }

  /** Whether `collectGhosts` has left tombstones that it can probably drop now. */
  get hasGhostBacklog(): boolean {
    return this.#ghostCollection.hasBacklog;
  }

  /** Sends the last changes and closes all links, because this node stops. */
  stop(now: number): void {
    const { replica } = this.#store;
    const neverRetry = Number.POSITIVE_INFINITY;
    // No frame can be encoded while a received large frame is only partly merged.
    replica.finishMerging();
    for (const link of this.#links.all()) {
      if (link.member !== undefined) this.#sender.flush(link, now);
      this.membership.gossip.send(link, now, neverRetry);
      this.#links.close(link, 'PEER_LEFT', `${replica.node} stops`, now);
    }
    this.#cleanUpClosedLinks();
  }

  /** Returns the work for the driver since the last call, in order. */
  outputs(): Output[] {
    this.#cleanUpClosedLinks();
    return this.#links.takeOutputs();
  }

  // Queries.

  /** Describes an open link to an admitted peer. */
  linkState(id: number): LinkState | undefined {
    const link = this.#links.get(id);
    if (link?.member === undefined) return undefined;
    const hasSameTable = this.membership.gossip.hasSameTable(link);
    return { peer: link.member.node, isWritable: link.writable, rttMs: this.#heartbeats.rttMs(link), hasSameTable };
  }

  /** The round trip to the nearest peer; Infinity if none is known. */
  get nearestRttMs(): number {
    let nearest = Number.POSITIVE_INFINITY;
    for (const { leastRttMs } of this.#links.all()) nearest = Math.min(nearest, leastRttMs);
    return nearest;
  }

  /** Whether a message is an ACK that can only report the writes of third nodes. */
  isRoutineAck(id: number, message: Uint8Array): boolean {
    const link = message[0] === wire.ACK ? this.#links.get(id) : undefined;
    if (link?.member === undefined || this.#sender.awaitsAck(link)) return false;
    return link.member.acknowledged.get(this.#store.replica.self) >= this.#store.dot;
  }

  /** The memory use that this node reports to its peers. While one member is full, all members refuse writes. */
  get memory(): MemoryReport {
    const { share, isFull } = this.#options.memory;
    // The receiver *postpones* the frames of a peer when it has no memory to merge them.
    const lacksMemory = isFull || this.receiver.isPostponingAny;
    // A joining node never reports itself as full: if it is too small for the data, that must not stop all writes.
    return { share, isFull: lacksMemory && this.membership.own.state !== 'joining' };
  }

  /** A connected member that is short of memory, according to its last heartbeat. */
  get fullMember(): { readonly node: string; readonly region: string; readonly share: number } | undefined {
    for (const link of this.#links.all()) {
      const memory = this.#heartbeats.lastReport(link)?.memory;
      if (link.member === undefined || memory?.isFull !== true) continue;
      return { node: link.member.node, region: link.member.region, share: memory.share };
    }
    return undefined;
  }

  /**
   * Reports which members can keep the data if this node stops, and whether one of them has all writes up to `vv`.
   * @param isLeaving whether this node leaves the cluster for good
   */
  handover(vv: VersionVector, isLeaving: boolean, isSibling?: (node: string) => boolean): Handover {
    return planHandover(
      vv,
      isLeaving || this.membership.own.announced === 'leaving',
      this.membership,
      this.#links,
      isSibling,
    );
  }

  /** The status of every other member in the member table. */
  peers(now: number): PeerStatus[] {
    return this.statusOf(this.membership.members.others(), now);
  }

  supplyOf(member: Member): PeerSupply {
    return peerSupply(member, this.#links.to(member), this.receiver);
  }

  statusOf(members: Iterable<Member>, now: number): PeerStatus[] {
    const parts = {
      links: this.#links,
      heartbeats: this.#heartbeats,
      ownTypes: this.#options.types,
      progress: this.#progress,
      receiver: this.receiver,
      replica: this.#store.replica,
      scrub: this.scrub,
      sender: this.#sender,
    };
    return [...members].map((member) => peerStatus(member, parts, now));
  }

  /** The number of other regions that are known to have this node's writes up to `dot`. */
  countRegionsCovering(dot: number): number {
    return this.membership.members.countRegionsCovering(this.#store.replica.self, dot, this.#options.region);
  }

  /** The other regions with a member, up or down. Includes members that a restarted node knows only from its disk. */
  get otherRegions(): string[] {
    const { members, savedMembers } = this.membership;
    const regions = new Set([...members.others()].map(({ region }) => region));
    for (const region of savedMembers.regions) regions.add(region);
    regions.delete(this.#options.region);
    return [...regions].sort();
  }

  /** Whether every connected peer has acknowledged everything. */
  get isQuiet(): boolean {
    return this.#sender.isQuiet;
  }

  // Received messages.

  /** Passes a message to the class that handles its kind. Errors: any that the message causes. */
  #dispatch(link: Link, bytes: Uint8Array, now: number): void {
    if (bytes.length > MAX_PEER_MESSAGE_BYTES) {
      throw new MerganserError(
        'MESSAGE_TOO_LARGE',
        `a message of ${bytes.length} bytes; the limit is ${MAX_PEER_MESSAGE_BYTES}`,
      );
    }
    const r = new Reader(bytes);
    const kind = (this.receivedKind = r.byte());
    const { member, actors } = link;
    if (kind === wire.GOODBYE) return this.#onGoodbye(link, wire.readGoodbye(r), now);
    if (member === undefined) {
      const peerVector = this.#admission.receive(link, kind, r, now);
      if (peerVector !== undefined) this.#startReplication(link, peerVector, now);
      return;
    }
    if (kind === wire.RELAY) return;
    if (kind === wire.CHANNELS && this.#options.hasChannels) {
      this.#channelItems = readItems(r);
      return;
    }
    switch (kind) {
      case wire.FRAME:
      case wire.FRAGMENT:
      case wire.BEGIN:
      case wire.CHUNK:
      case wire.COMMIT:
        return this.receiver.receive(link, kind, r, now);
      case wire.ACK:
        return this.#onAck(link, wire.readAck(r, actors), now);
      case wire.NACK:
        return this.#onNack(link, wire.readNack(r, actors), now);
      // The peer selects the changes that it needs from this node.
      case wire.WANT:
        return this.#sender.receiveWant(link, wire.readWant(r), now);
      // Continues a bulk transfer that a broken link has interrupted.
      case wire.RESUME:
        return this.#sender.receiveResume(link, readResume(r), now);
      case wire.HEARTBEAT:
        return this.#heartbeats.receive(link, readHeartbeat(r), now);
      case wire.BARRIER:
        return this.barriers.receive(link, r);
      case wire.URGENCY:
        return this.urgency.receive(link, r);
      case wire.CLUSTER_ID:
        return this.membership.clusterId.adopt(readClusterIds(r));
      case wire.ABSENCES:
        return this.membership.absences.receive(r, now);
      case wire.RIVALS:
        return this.membership.rivals.receive(r, now);
      case wire.INQUIRY:
        return this.inquiries.receive(link, r);
      case wire.DIGEST:
        return this.scrub.receive(link, r, now);
      case wire.TABLE:
        return this.membership.receive(link, readTable(r), now);
      // A duplicate of a handshake message is ignored, provided that it names the same process.
      case wire.HELLO:
        return checkSameProcess(readHello(r), member);
      case wire.PROOF:
        return checkSameProcess(readProof(r).row, member);
      default:
        throw new MerganserError('MALFORMED_MESSAGE', `unknown message kind ${kind}`);
    }
  }

  /** Starts replication with a peer that has just been admitted. */
  #startReplication(link: Link, peerVector: VersionVector, now: number): void {
    // This link may replace an older link. The older link first releases its bulk transfers, so that this one can
    // resume them.
    this.#cleanUpClosedLinks();
    this.#sender.open(link, peerVector, this.#hasOtherSources(link), now);
    // Send the member table before any frame. A restarted peer must know all members by the time that it has the data,
    // because it needs the answers of all of them to reuse its earlier actor (actor-reuse.ts).
    this.membership.gossip.send(link, now, this.#options.heartbeatMs);
    this.receiver.open(link, now);
  }

  /**
   * Whether the peer may receive changes from a third node: another member that is up, or a node that is just
   * connecting. While this node is joining, the answer is always yes, because it may not know all members yet.
   */
  #hasOtherSources(link: Link): boolean {
    const { members, own } = this.membership;
    if (own.state === 'joining') return true;
    if ([...members.others()].some((member) => member !== link.member && !member.down)) return true;
    return [...this.#links.all()].some((other) => other !== link && other.member === undefined);
  }

  #onAck(link: Link, ack: wire.Ack, now: number): void {
    // Throws if the peer claims writes of this node that this node has not made.
    checkOwnWrites(ack.vv, this.#store.replica);
    this.#sender.receiveAck(link, ack, now);
    link.admittedMember.acknowledged.join(ack.vv);
    this.receiver.noteAck(link, ack.vv);
  }

  /** The peer has refused a frame. The sender starts again from the version vector in the NACK. */
  #onNack(link: Link, nack: wire.Nack, now: number): void {
    checkOwnWrites(nack.vv, this.#store.replica);
    link.admittedMember.acknowledged.join(nack.vv);
    link.admittedMember.refusesFrames = this.#heartbeats.lastReport(link)?.memory.isFull === true;
    this.#sender.receiveNack(link, nack, now);
  }

  #onGoodbye(link: Link, goodbye: wire.Goodbye, now: number): void {
    const { code, message } = goodbye;
    this.membership.receiveGoodbye(link, goodbye, now);
    // From an admitted peer, PEER_LEFT announces an orderly stop. During the handshake, it is a refusal.
    const isNormalEnd = code === 'DUPLICATE_LINK' || (code === 'PEER_LEFT' && link.member !== undefined);
    if (!isNormalEnd) this.#links.report('refused', link.member?.node ?? '?', message, link, code);
    this.#links.closeSilently(link, 'PEER_LEFT', message, now);
  }

  /** Applies waiting frames, except those of links that have ended, and records the senders' version vectors. */
  #applyFrames(now: number): void {
    this.#cleanUpClosedLinks();
    for (const outcome of this.receiver.apply(now)) {
      const { link } = outcome;
      if (outcome.kind === 'invalid') this.#handleError(link, outcome.error, now);
      if (outcome.kind !== 'applied') continue;
      // `top` is the version vector that the frame leads to. The peer sent the frame, so it has all of these writes.
      link.admittedMember.acknowledged.join(outcome.top);
      this.#sender.noteReceived(link, outcome.top);
      const traffic =
        this.carrier?.membership.members.get(link.admittedMember.node)?.traffic ?? this.#links.traffic(link);
      traffic.receivedFrames++;
      traffic.receivedCells += outcome.cells;
    }
    this.#cleanUpClosedLinks();
  }

  // Periodic work.

  #tickPeer(link: Link, memory: MemoryReport, now: number): void {
    const { member } = link;
    const silentMs = this.#heartbeats.silentMs(link, now);
    if (silentMs > this.#options.silenceMs)
      return this.#links.close(link, 'PEER_SILENT', `no message for ${Math.round(silentMs)} ms`, now);
    if (member === undefined) return this.#continueHandshake(link, now);
    const mayReplicate = this.#tryPeerInput(link, now, () => {
      checkProtocol(link, this.#store.replica);
      // A node that lost its last writes in a crash may have reused their dots. If the peer still has the lost writes,
      // this check throws and the link is closed (diverged-writes.ts).
      link.actors.recheckDivergedWrites(member.acknowledged);
    });
    if (!mayReplicate) return;
    // Answer barriers first, because sending frames can fill the link, and backpressure would then delay the answers.
    this.barriers.answer(link);
    this.membership.clusterId.tick(link, this.#links);
    this.#sender.tick(link, now);
    this.receiver.tick(link, now);
    if (this.#links.get(link.id) === link) this.#heartbeats.tick(link, memory, now);
  }

  /** Continues a handshake that waits until the earlier process of the peer's node has ended (admission.ts). */
  #continueHandshake(link: Link, now: number): void {
    this.#tryPeerInput(link, now, () => {
      const peerVector = this.#admission.trySendProof(link, now);
      if (peerVector !== undefined) this.#startReplication(link, peerVector, now);
    });
  }

  /**
   * Extends all timeouts by the time for which this process was stalled. Example: after a garbage collection of 6 s,
   * all peers seem silent, although their messages wait in the sockets. (Idea: Lifeguard, Dadgar et al. 2018.)
   */
  #excludeStall(now: number): void {
    const stallMs = now - (this.#tickedAt ?? now);
    this.#tickedAt = now;
    if (stallMs <= STALL_MS) return;
    this.receiver.excludeStall(stallMs);
    this.#sender.excludeStall(stallMs);
    // The timeouts of failure detection are extended only after a stall of more than two heartbeats.
    if (stallMs <= 2 * this.#options.heartbeatMs) return;
    this.#heartbeats.excludeStall(stallMs, now);
    this.membership.members.excludeStall(stallMs, now);
  }

  // Closed links and errors.

  /** Lets the other classes clean up after links that have ended. */
  #cleanUpClosedLinks(): void {
    for (const { link, closedAt } of this.#links.takeClosed()) {
      this.#sender.closed(link, closedAt);
      this.receiver.closed(link, closedAt);
      this.membership.disconnected(link, closedAt);
    }
  }

  /**
   * Calls `run`, which processes input of a peer, and returns whether it succeeded. Errors go to `#handleError`.
   *
   * The exception is an error in the middle of a scrub repair. It is rethrown, because the data is half changed and
   * must not be replicated. A failed merge would also leave half-changed data, so `#applyFrames` runs outside this
   * method.
   */
  #tryPeerInput(link: Link, now: number, run: () => void): boolean {
    try {
      run();
      return true;
    } catch (error) {
      if (this.#store.replica.isRepairing) throw error;
      this.#handleError(link, asMerganserError(error), now);
      this.#cleanUpClosedLinks();
      return false;
    }
  }

  /**
   * Reacts to a failed message. If memory is short, the link stays and refuses frames for a while. Otherwise the peer
   * sent invalid input: reports the cause to the operator and closes the link.
   */
  #handleError(link: Link, error: MerganserError, now: number): void {
    const { code, message } = error;
    const { member } = link;
    if (code === 'OUT_OF_MEMORY' && member !== undefined) return this.receiver.postpone(link, now);
    if (error instanceof DivergedWrites) {
      // A node has reused the dots of writes that it lost in a crash. `holder` is the node that still has the lost
      // writes.
      const { holder } = error;
      if (holder === this.#store.replica.node) this.membership.divergence = message;
      else this.membership.divergedPeers.add(holder, link.seedAddress);
      this.#links.report('diverged', holder, message);
    }
    // An evicted or outdated peer receives a signed refusal. For other errors, there are no details.
    const details = this.membership.refusalDetails(link, code);
    this.#links.close(link, code, member === undefined ? message : `${member.node}: ${message}`, now, details);
  }
}
