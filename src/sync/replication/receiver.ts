/**
 * Receives *frames*: the batches of changed cells that peers send. A frame takes this path:
 *
 *   1. `receive` checks that the frame is the next one of its peer, and adds it to the peer's queue (*parks* it).
 *   2. `apply` lets frame-applier.ts decode and merge each frame, once the changes that it builds on have arrived.
 *   3. `tick` lets feedback.ts acknowledge the frame.
 *
 * A long frame arrives in several FRAGMENT messages. A frame of very many cells arrives as a *bulk transfer*: BEGIN,
 * many CHUNK messages, and COMMIT, which is then parked like a FRAME.
 *
 * A peer numbers its frames from 0 within an *epoch*. If a frame is missing, or waits too long for changes from other
 * peers, this node *refuses* the epoch with a NACK. The peer then begins the next epoch from this node's version
 * vector. If memory is short, the peer's frames are *postponed*: this node ignores them, and sends the NACK only after
 * a pause. A transfer first tries a file (bulk/spooled-transfer.ts). A node never stops reading a link.
 *
 * Each link has a `ReceiveStream`, with the queue of parked frames. It is in one of these states:
 *
 *   state       marked by                           ends when
 *   receiving   not `isRefused`                     a frame is missing, unusable or stuck, or memory is short
 *   paused      `postponed.until` is in the future  that time comes, or memory is freed; the NACK is then sent
 *   refused     `isRefused`, after a NACK           frame 0 of a later epoch arrives
 */
import { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import { readBegin, readChunkStart } from '../bulk/bulk-message.js';
import { ReceiveSessions } from '../bulk/receive-sessions.js';
import type { ClusterSize } from '../membership/cluster-size.js';
import type { Membership } from '../membership/membership.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import type { ReplicatorOptions } from '../options.js';
import { type FrameStart, readFrameStart, readFrameVectors } from '../wire/frame.js';
import * as wire from '../wire/message.js';
import { type Fragment, readFragment } from '../wire/fragment-message.js';
import { Feedback } from './feedback.js';
import { FrameApplier, type IsSendingSmallerTransfer, type Outcome } from './frame-applier.js';
import { type QueueLimits, ReceiveStream } from './receive-stream.js';
import type { FrameClaims } from './frame-claims.js';
import type { SourceSelection } from './source-selection.js';
import { BulkReceive } from '../bulk/bulk-receive.js';
import { isApplicable } from './parked-frames.js';
import { receivedThrough } from './progress.js';
import { FREED_FRACTION, Refetch } from './refetch.js';
import { STALLED_MS, StalledLinks } from './stalled-links.js';
import { isLinked } from '../membership/member.js';
import type { MissingValues } from './missing-values.js';

/**
 * A peer omits the changes that other peers should deliver, until they are `lateAfterMs` old. If its frame has waited
 * this fraction of `lateAfterMs` for omitted changes, this node requests the changes of all nodes from that peer.
 */
const LONG_WAIT_FRACTION = 0.2;

/** The place of a frame in its stream. */
type FramePlace = Pick<FrameStart, 'epoch' | 'seq' | 'full'>;

export class Receiver {
  readonly applier: FrameApplier;
  missingValues: MissingValues | undefined;
  readonly #members: Membership['members'];
  readonly #stalledLinks: StalledLinks;
  /** When a part of any transfer last arrived. Other peers may be on hold for it. */
  #chunkAt = 0;
  readonly #replica: Replica;
  readonly #options: Required<ReplicatorOptions>;
  readonly #links: Links;
  readonly #size: ClusterSize;
  /** Selects, for each node, the peer (*source*) that should deliver its changes. */
  readonly #sources: SourceSelection;
  /** Sends the ACKs, and tells each peer for which nodes it is the source. */
  readonly #feedback: Feedback;
  /** Starts bulk transfers, confirms their chunks, and keeps interrupted transfers for a while so they can resume. */
  readonly #bulk: ReceiveSessions;
  /**
   * The queue limits without the timeout `parkMs`, for the check when a frame arrives. Just after a *stall*, in which
   * this process was blocked, parked frames would time out wrongly. So only `tick` checks the timeout, after
   * `excludeStall` has extended it.
   */
  readonly #limitsWithoutTimeout: QueueLimits;
  /** The streams of all admitted peers. */
  readonly #streams = new Map<Link, ReceiveStream>();
  /** Those of them that may have parked frames. */
  readonly #waiting = new Map<Link, ReceiveStream>();
  /** The streams of lost links with a complete frame in a file, which needs its sender no more. */
  readonly #orphans = new Map<Link, ReceiveStream>();

  constructor(
    replica: Replica,
    options: Required<ReplicatorOptions>,
    links: Links,
    sources: SourceSelection,
    claims: FrameClaims,
    isSendingSmallerTransfer: IsSendingSmallerTransfer,
    membership: Pick<Membership, 'members' | 'size'>,
  ) {
    const { size } = membership;
    this.#members = membership.members;
    this.#stalledLinks = new StalledLinks(replica);
    this.#size = size;
    this.#replica = replica;
    this.#options = options;
    this.#limitsWithoutTimeout = { ...options, parkMs: Number.POSITIVE_INFINITY };
    this.#links = links;
    this.#sources = sources;
    this.#feedback = new Feedback(replica, options, links, sources, size);
    this.#bulk = new ReceiveSessions(replica, options, links);
    this.applier = new FrameApplier(replica, options.sliceCells, claims, isSendingSmallerTransfer);
  }

  /** Begins to receive from a peer that the handshake has just admitted. */
  open(link: Link, now: number): void {
    const stream = new ReceiveStream(link.actors);
    this.#streams.set(link, stream);
    this.#releaseOrphans(now);
    this.#bulk.open(link);
    link.isIsolated = this.missingValues?.isolates(link) === true;
    // The first ACK has the whole version vector. A new link also changes which peer is the best source for each node.
    this.#feedback.ackAll(link, stream, now);
    this.#sources.noteLinkChange(link.member?.node);
    // In a large cluster, the next tick selects once for all links that have opened meanwhile.
    if (!this.#size.isLarge) this.#feedback.requestSources(this.#streams, now);
  }

  closed(link: Link, now: number): void {
    const stream = this.#streams.get(link);
    if (stream === undefined) return;
    this.#streams.delete(link);
    this.#waiting.delete(link);
    if (stream.hasSpooledFrame) this.#orphans.set(link, stream);
    else this.#bulk.closed(link, stream, now);
    this.#sources.noteLinkChange();
  }

  /** Nothing may arrive from a process once it is evicted or replaced. Over a new link, it resumes its transfer. */
  #releaseOrphans(now: number): void {
    for (const [link, stream] of this.#orphans) {
      const member = this.#members.get(link.admittedMember.node);
      const isAway = member !== undefined && member.incarnation === link.process?.incarnation && !isLinked(member);
      if (isAway && stream.hasSpooledFrame && isApplicable(stream.parked[0]!, this.#replica.vv)) continue;
      this.#orphans.delete(link);
      this.#bulk.closed(link, stream, now);
    }
  }

  /** Processes FRAME, FRAGMENT and the messages of a bulk transfer. Errors: MALFORMED_MESSAGE, MESSAGE_TOO_LARGE. */
  receive(link: Link, kind: number, r: Reader, now: number): void {
    const stream = this.#streamOf(link);
    stream.receivedAt = now;
    if (kind === wire.CHUNK) this.#chunkAt = now;
    if (kind === wire.FRAGMENT) this.#receiveFragment(link, stream, readFragment(r), now);
    else if (kind === wire.BEGIN) this.#receiveBegin(link, stream, r, now);
    else if (kind === wire.CHUNK) this.#receiveChunk(link, stream, r, now);
    else this.#receiveFrame(link, stream, kind, r, now);
  }

  /** Applies all frames that are applicable now. The caller must close the links of peers with invalid frames. */
  apply(now: number): readonly Outcome[] {
    for (const [link, { parked }] of this.#waiting) if (parked.length === 0) this.#waiting.delete(link);
    // Each message leads here, so a large cluster cannot afford a look at all streams.
    const streams = this.#size.isLarge ? this.#waiting : this.#streams;
    this.#releaseOrphans(now);
    const outcomes =
      this.#orphans.size === 0
        ? this.applier.apply(streams, now)
        : this.applier.apply(new Map([...streams, ...this.#orphans]), now).filter(({ link }) => streams.has(link));
    for (const outcome of outcomes) {
      const { link, kind } = outcome;
      const stream = this.#streamOf(link);
      if (kind === 'applied') this.#feedback.ackSoon(link);
      // An unusable frame abbreviates a cell's name with a number that is invalid here. A new epoch defines it again.
      else if (kind === 'unusable') this.#refuseEpoch(link, stream, stream.epoch, now);
      else if (outcome.kind === 'too large') this.#refuseSurveyed(outcome, now);
    }
    return outcomes;
  }

  #refuseSurveyed(
    { link, frame: { top, transfer }, verdict: { renewed } }: Outcome & { kind: 'too large' },
    now: number,
  ): void {
    link.admittedMember.acknowledged.join(top);
    this.#postponeEpoch(link, this.#streamOf(link).epoch, now, transfer);
    if (renewed === undefined) return;
    // The survey shows which keys the members have extended, so the other expired ones need not wait for the frame.
    for (const member of this.#members.others()) {
      const through = receivedThrough({ actors: this.#replica.actors, vv: top }, member);
      if (through !== undefined && top.covers(member.brought)) member.surveyed = { through, renewed };
    }
  }

  /** Records the version vector in the peer's first ACK. `isSynced` is true once this node covers that vector. */
  noteAck(link: Link, vv: VersionVector): void {
    this.#streamOf(link).initialVector ??= vv;
  }

  /** Whether this node has everything that the peer had when the link began. */
  isSynced(link: Link): boolean {
    return this.#streams.get(link)?.isSynced === true;
  }

  /** Handles parked frames that have waited too long, and acknowledges applied frames. */
  tick(link: Link, now: number): void {
    const stream = this.#streamOf(link);
    this.#reportIfSynced(link, stream);
    const { lateAfterMs } = this.#options;
    const [head] = stream.parked;
    const hasWaitedLong = head !== undefined && now - head.parkedAt > LONG_WAIT_FRACTION * lateAfterMs;
    this.#resumePostponed(link, stream, now);
    // A stream is stuck if its queue is too long, or if its first frame has timed out.
    if (stream.isStuck(this.#replica.vv, now, this.#options)) this.#refuseEpoch(link, stream, stream.epoch, now);
    else if (hasWaitedLong) this.#sources.requestAll(link.admittedMember.node, now, lateAfterMs);
    this.#feedback.tick(link, stream, now);
    this.#bulk.confirm(link, stream, now);
    const lacksType = link.admittedMember.types.some((tag) => !this.#options.types.includes(tag));
    if (stream.hasSpooledFrame) this.#chunkAt = now;
    const excusedAt = lacksType || stream.postponed !== undefined ? now : Math.max(stream.receivedAt, this.#chunkAt);
    if (this.#stalledLinks.poll(link, excusedAt, now))
      this.#links.close(link, 'PEER_SILENT', `heartbeats, but no data for ${STALLED_MS} ms`, now);
  }

  /** Does the periodic work that concerns all peers. Must be called after `tick` was called for each link. */
  finishTick(now: number): void {
    this.applier.noteStep();
    this.missingValues?.tick((node, message) => this.#links.report('different', node, message));
    for (const link of this.#streams.keys()) link.isIsolated &&= this.missingValues?.isolates(link) === true;
    if (this.#orphans.size > 0) this.applier.isDue = true;
    this.#bulk.expire(now);
    this.#feedback.requestSources(this.#streams, now);
  }

  /** Refuses the peer's frames for a while, because there is no memory for them. */
  postpone(link: Link, now: number): void {
    this.#postponeEpoch(link, this.#streamOf(link).epoch, now);
  }

  /** Whether the frames of this peer are refused for lack of memory. */
  isPostponing(link: Link): boolean {
    return this.#streams.get(link)?.postponed !== undefined;
  }

  /** Whether the frames of any peer are refused for lack of memory. */
  get isPostponingAny(): boolean {
    for (const { postponed } of this.#streams.values()) if (postponed !== undefined) return true;
    return false;
  }

  /** Progress of the bulk transfer that is arriving from a peer. */
  bulkProgress(link: Link): { readonly cells: number; readonly expected: number; readonly bytes: number } | undefined {
    return this.#streams.get(link)?.transfer?.progress;
  }

  /** Excludes a stall, in which this process was blocked, from all waiting times. The peers did not cause it. */
  excludeStall(stallMs: number): void {
    for (const stream of this.#streams.values()) stream.excludeStall(stallMs);
  }

  /** Called when cells were dropped here. Invalidates the short numbers by which the peers' frames refer to them. */
  noteDropped(dropped: ReadonlySet<number>): void {
    for (const { cells, transfer } of [...this.#streams.values(), ...this.#orphans.values()]) {
      cells.forget(dropped);
      transfer?.cellNumbers.forget(dropped);
    }
  }

  /** Postpones the peer's frames for lack of memory, up to `epoch` or the current epoch, whichever is later. */
  #postponeEpoch(link: Link, epoch: number, now: number, transfer = this.#streamOf(link).transfer): void {
    const { memory, postponeMs } = this.#options;
    const stream = this.#streamOf(link);
    // The rest of a refused epoch is no new failure.
    if (stream.isRefused && epoch <= (stream.postponed?.epoch ?? -1)) return;
    // `memory.share` is the used fraction of the memory limit. `#resumePostponed` compares it to detect freed memory.
    stream.postpone(epoch, transfer === undefined ? memory.share : stream.shareBeforeTransfer, now, postponeMs);
    if (transfer === undefined || this.#replica.host.spools === undefined || link.isIsolated) return;
    stream.postponed!.until = Number.POSITIVE_INFINITY;
    stream.refetch ??= new Refetch(this.#replica, link.admittedMember, this.#options);
    stream.refetch.noteFailure(stream.shareBeforeTransfer, transfer.refusedByDisk, now);
  }

  #streamOf(link: Link): ReceiveStream {
    return this.#streams.get(link) as ReceiveStream;
  }

  /** FRAGMENT: collects the fragments of a large message. */
  #receiveFragment(link: Link, stream: ReceiveStream, fragment: Fragment, now: number): void {
    // The complete message; or 'more' if further fragments follow, 'gap' if one is missing.
    const message = stream.fragments.add(fragment);
    // `fragment.length` is the length of the whole message, so memory is checked only at the first fragment.
    // The reserve of the node suffices for one message on its way to a file.
    const maySpool = this.#replica.host.spools !== undefined && fragment.length <= this.#options.maxInFlightBytes;
    if (fragment.index === 0 && !maySpool && !this.#options.memory.hasRoomFor(fragment.length))
      return this.#postponeEpoch(link, fragment.epoch, now);
    if (message === 'gap') return this.#refuseEpoch(link, stream, fragment.epoch, now);
    if (message === 'more') return;
    const r = new Reader(message);
    const kind = r.byte();
    if (kind !== wire.FRAME && kind !== wire.CHUNK && kind !== wire.COMMIT)
      throw new MerganserError('MALFORMED_MESSAGE', `a message of kind ${kind} cannot be sent in fragments`);
    this.receive(link, kind, r, now);
  }

  /** BEGIN: the next frame arrives as a bulk transfer. */
  #receiveBegin(link: Link, stream: ReceiveStream, r: Reader, now: number): void {
    const begin = readBegin(r, link.actors);
    if (stream.isOld(begin.epoch, begin.seq)) return;
    this.#enterEpochIfNew(link, stream, begin);
    if (!stream.isNext(begin.epoch, begin.seq)) return this.#refuseEpoch(link, stream, begin.epoch, now);
    checkFullIsFirst(begin);
    this.#noteTransferStart(link, stream);
    // This fails if the peer tries to resume a transfer from chunks that this node has not kept.
    const hasBegun = this.#bulk.begin(link, stream, begin);
    if (!hasBegun) this.#refuseEpoch(link, stream, begin.epoch, now);
  }

  /** CHUNK: a part of a bulk transfer. */
  #receiveChunk(link: Link, stream: ReceiveStream, r: Reader, now: number): void {
    const { memory } = this.#options;
    const bytes = r.left;
    const { epoch, seq, index } = readChunkStart(r, link.actors);
    if (stream.isOld(epoch, seq)) return;
    const { transfer } = stream;
    if (transfer?.spoolIfDue(bytes) !== true && !memory.hasRoomFor(bytes)) return this.#postponeEpoch(link, epoch, now);
    const hasBegun = transfer?.epoch === epoch && transfer.seq === seq && !stream.isRefused;
    const followsGap = !hasBegun || index > transfer.chunks;
    if (followsGap) return this.#refuseEpoch(link, stream, epoch, now);
    const isRepeated = index < transfer.chunks;
    if (isRepeated) return;
    // A chunk is unusable if it has a cell number without a definition.
    const isUsable = transfer.receiveChunk(r, link.actors, bytes);
    if (!isUsable) return this.#refuseEpoch(link, stream, epoch, now);
    this.#enforceStagingLimit(stream);
  }

  /** Chunks are held in memory (*staged*) until their transfer is applied. Errors: MESSAGE_TOO_LARGE. */
  #enforceStagingLimit(stream: ReceiveStream): void {
    const { maxStagedBytes } = this.#options;
    const { stagedBytes } = stream;
    if (stagedBytes <= maxStagedBytes) return;
    stream.discard();
    throw new MerganserError(
      'MESSAGE_TOO_LARGE',
      `bulk transfers of ${stagedBytes} bytes; the limit is ${maxStagedBytes}`,
    );
  }

  /** FRAME, or the COMMIT of a bulk transfer: adds a frame to the queue. */
  #receiveFrame(link: Link, stream: ReceiveStream, kind: number, r: Reader, now: number): void {
    const isCommit = kind === wire.COMMIT;
    const bytes = r.left;
    const sentChunks = isCommit ? r.uint() : 0;
    const start = readFrameStart(r, link.actors);
    const { epoch, seq } = start;
    checkFullIsFirst(start);

    // Is this the next frame? A frame that was accepted before is only acknowledged again, because its ACK may have
    // been lost.
    if (stream.isOld(epoch, seq) && !stream.isRefused) return this.#feedback.ackSoon(link);
    this.#enterEpochIfNew(link, stream, start);
    const lacksChunks = isCommit && stream.transfer?.isAtChunk(seq, sentChunks) !== true;
    if (!stream.isNext(epoch, seq) || lacksChunks) return this.#refuseEpoch(link, stream, epoch, now);
    if (link.isIsolated) return this.#postponeEpoch(link, epoch, now);

    // Is there room for it? The length of the queue is checked here, and not only in `tick`: each new frame causes a
    // search through all parked ones (`jointCover`), so a burst of frames would take quadratic time.
    const hasRoom = this.#options.memory.hasRoomFor(bytes);
    // The first frame of an epoch defines all its cells, and so can pass for the COMMIT of a transfer without chunks.
    const needsFile = !hasRoom && !isCommit && seq === 0 && this.#replica.host.spools !== undefined;
    if (needsFile) this.#beginWithoutChunks(link, stream, start);
    const transfer = isCommit || needsFile ? stream.transfer : undefined;
    if (!hasRoom && transfer?.spoolIfDue(bytes) !== true) return this.#postponeEpoch(link, epoch, now);
    if (stream.isStuck(this.#replica.vv, now, this.#limitsWithoutTimeout))
      return this.#refuseEpoch(link, stream, epoch, now);

    // Accept the frame. Only its version vectors are decoded now (`top` is the sender's); the cells stay encoded.
    const vectors = readFrameVectors(this.#replica, stream, r, start.full);
    stream.nextSeq++;
    stream.top = vectors.top;
    stream.park({
      ...vectors,
      ...start,
      bytes,
      body: r.rest(),
      parkedAt: now,
      ...(transfer !== undefined && { transfer }),
    });
    if (transfer !== undefined) stream.transfer = undefined;
    this.#waiting.set(link, stream);
    this.applier.noteParked();
  }

  #beginWithoutChunks(link: Link, stream: ReceiveStream, place: FramePlace): void {
    this.#noteTransferStart(link, stream);
    stream.transfer?.abandon();
    stream.transfer = new BulkReceive(this.#replica, { ...place, id: 0, keptChunks: 0, expectedCells: 0 });
  }

  #noteTransferStart({ admittedMember }: Link, stream: ReceiveStream): void {
    stream.shareBeforeTransfer = this.#options.memory.share;
    stream.peerTimeBeforeTransfer = admittedMember.writeTimeline.last?.wall ?? 0;
  }

  /** Switches to a later epoch of the sender if this is its first frame. */
  #enterEpochIfNew(link: Link, stream: ReceiveStream, { epoch, seq }: FramePlace): void {
    if (epoch <= stream.epoch || seq !== 0) return;
    stream.startEpoch(epoch);
    this.#feedback.repeatAll(link);
  }

  /**
   * Sends a NACK, which makes the peer begin a new epoch, and ignores the rest of this epoch. The NACK is repeated once
   * per heartbeat at most. While frames are postponed for lack of memory, `#resumePostponed` sends it later.
   */
  #refuseEpoch(link: Link, stream: ReceiveStream, epoch: number, now: number): void {
    // During a pause, only record the epoch for the NACK that follows the pause.
    const isDeferred = stream.joinRunningPause(epoch, now);
    if (isDeferred) return;
    const refusedEpoch = Math.max(epoch, stream.epoch);
    const { lastNack } = stream;
    const isReported = stream.isRefused && refusedEpoch <= lastNack.epoch;
    if (isReported && now - lastNack.at < this.#options.heartbeatMs) return;
    stream.isRefused = true;
    stream.lastNack = { epoch: refusedEpoch, at: now };
    stream.discard();
    const { vv, actors } = this.#replica;
    this.#links.send(link, wire.writeNack({ epoch: refusedEpoch, vv }, actors, link.actors.confirmedDefinitions));
  }

  /** Reports once that this node has everything that the peer had when the link began. */
  #reportIfSynced(link: Link, stream: ReceiveStream): void {
    const { initialVector, isSynced } = stream;
    if (isSynced || initialVector === undefined || !this.#replica.vv.covers(initialVector)) return;
    stream.isSynced = true;
    const { node } = link.admittedMember;
    this.#links.report('synced', node, `this node has everything that ${node} had`, link);
  }

  /** Requests postponed frames again when the pause is over or memory was freed. */
  #resumePostponed(link: Link, stream: ReceiveStream, now: number): void {
    const { postponed } = stream;
    if (postponed === undefined) return;
    const mayEndEarly =
      postponed.until === Number.POSITIVE_INFINITY
        ? stream.refetch?.poll(now) === true
        : this.#options.memory.share < postponed.share - FREED_FRACTION;
    if (mayEndEarly && now < postponed.until) {
      postponed.until = now;
      postponed.wasCutShort = true;
    }
    if (now < postponed.until) return;
    // This NACK was delayed by the pause. It makes the peer send the frames again.
    if (stream.isRefused) this.#refuseEpoch(link, stream, postponed.epoch, now);
    // Usually the next applied frame ends the postponement (frame-applier.ts). But no frame comes if other peers have
    // sent all changes meanwhile. So the postponement also ends once the NACK is sent and this node has all the peer's
    // data.
    const isRequested = !stream.isRefused || stream.lastNack.at >= postponed.until;
    if (isRequested && this.#replica.vv.covers(link.admittedMember.acknowledged))
      stream.postponed = stream.refetch = undefined;
  }
}

/** A frame with all cells of its sender (a *full* frame) must begin an epoch. Errors: MALFORMED_MESSAGE. */
function checkFullIsFirst({ full, seq }: FramePlace): void {
  if (full && seq !== 0) throw new MerganserError('MALFORMED_MESSAGE', 'a full frame is not the first of its epoch');
}
