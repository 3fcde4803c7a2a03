/**
 * Sends *frames*, the batches of changed cells, to all peers. There is no queue per peer, only its position in the
 * *changes feed*, which lists the cells in the order of their last change. While a peer has too many unacknowledged
 * frames, none is encoded for it. The next frame contains the current state of every cell that changed meanwhile, once.
 *
 * Example: a peer is slow while a counter is incremented a thousand times. When the peer has acknowledged enough, one
 * frame brings it the sum.
 *
 * Frames are numbered from 0 within an *epoch* (send-stream.ts). A new epoch begins when the peer refuses frames, or
 * when it needs a *full* frame: one with all cells. A frame of very many cells is sent over many steps, as a *bulk
 * transfer* (bulk/send-scheduler.ts).
 *
 * The changes of an actor are *eager* if this node sends them at once, and *lazy* if it holds them back because the
 * peer receives them from another node (lazy-push.ts).
 *
 * To save bytes, frames refer to cells and actors by number. A *definition* tells the peer the name behind a number. A
 * cell is defined when an epoch first sends it (`definedCells`). The definition of an actor is repeated until an ACK
 * confirms it (`confirmedDefinitions`).
 *
 * The replicator calls these methods:
 *
 *   each step of the driver   `tick`, then `flush`: encodes and sends at most one frame
 *   between steps             `advance`: continues a bulk transfer
 *   ACK                       `receiveAck`: makes room for further frames
 *   NACK                      `receiveNack`: begins a new epoch from the peer's version vector
 *   WANT                      `receiveWant`: the peer selects whose changes are eager
 *   RESUME                    `receiveResume`: the peer reports how much of a bulk transfer it has
 */
import { assert } from '../../base/assert.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import { SendScheduler } from '../bulk/send-scheduler.js';
import type { Resume } from '../bulk/bulk-message.js';
import type { Links } from '../links.js';
import { unknownType } from '../membership/known-types.js';
import type { Member } from '../membership/member.js';
import type { Link } from '../link.js';
import type { ReplicatorOptions } from '../options.js';
import { encodeShortFrame } from '../wire/frame.js';
import type { Ack, Nack, Want } from '../wire/message.js';
import type { FeedCheckpoints } from './feed-checkpoints.js';
import { LazyPush } from './lazy-push.js';
import { SendStream } from './send-stream.js';
import type { ActorFilter } from './sent-changes.js';

const FIRST_EPOCH = 0;
/** The position in the changes feed before all changes. */
const FEED_START = 0;
/**
 * A frame that is longer than this fraction of `maxInFlightBytes` becomes a bulk transfer, however few cells it has. As
 * one message, it could be as large as the store, which would double the memory use of both nodes.
 */
const FRAME_FRACTION = 0.5;
/**
 * After two NACKs within this time, values are sent whole for as long. A patch without its base delays all changes by a
 * round trip, which regions that keep writing the same keys would otherwise cause with every other frame.
 */
const PATCH_PAUSE_MS = 10_000;
/**
 * A frame may patch values of this many times `maxInFlightBytes`. At worst the peer copies and hashes each of them in one
 * step, which is still about a tenth of the work of receiving them.
 */
const PATCHED_FACTOR = 8;

export class Sender {
  readonly #replica: Replica;
  readonly #options: Required<ReplicatorOptions>;
  readonly #links: Links;
  /** Maps a version vector to a position in the changes feed. A peer with that vector has all earlier changes. */
  readonly #checkpoints: FeedCheckpoints;
  readonly #bulk: SendScheduler;
  /**
   * The sending state for each admitted peer: its epoch, its feed position, the frames in flight (`unacked`), and the
   * changes that the peer will have once it has applied them (`sent`).
   */
  readonly #streams = new Map<Link, SendStream>();

  constructor(replica: Replica, options: Required<ReplicatorOptions>, links: Links, checkpoints: FeedCheckpoints) {
    this.#replica = replica;
    this.#options = options;
    this.#links = links;
    this.#checkpoints = checkpoints;
    this.#bulk = new SendScheduler(replica, options, links);
  }

  /**
   * Begins to send to a peer that the handshake has just admitted.
   * @param hasOtherSources whether the peer may also receive changes from a third node
   */
  open(link: Link, peerVector: VersionVector, hasOtherSources: boolean, now: number): void {
    const stream = new SendStream(new LazyPush(this.#replica.actors, link.process, hasOtherSources, now), now);
    this.#streams.set(link, stream);
    this.#beginEpoch(link, stream, peerVector, FIRST_EPOCH, now);
  }

  closed(link: Link, now: number): void {
    if (this.#streams.delete(link)) this.#bulk.closed(link, now);
  }

  /** Sends the peer the changes that it lacks. */
  tick(link: Link, now: number): void {
    const stream = this.#stream(link);
    const { lateAfterMs } = this.#options;
    const { acknowledged } = link.admittedMember;
    // Changes of third nodes that the peer lacks for too long are *late*, and this node sends them too (lazy-push.ts).
    // While the peer acknowledges nothing, sending more would not help, so the waiting time starts again.
    if (stream.isAckOverdue(now, lateAfterMs / 2)) stream.lazyPush.restartWaiting(now);
    else stream.lazyPush.findLate(this.#replica.vv, acknowledged, now, lateAfterMs);
    this.flush(link, now);
  }

  get hasDueFrame(): boolean {
    for (const stream of this.#streams.values()) if (stream.isDue(this.#replica.vv)) return true;
    return false;
  }

  /** Sends a frame if the peer lacks something and accepts more. */
  flush(link: Link, now: number): void {
    const stream = this.#stream(link);
    if (!this.#canSend(link, stream) || !this.#isFrameDue(stream, now)) return;
    const wanted = stream.lazyPush.eagerActors();
    // The version vector that the peer needs in order to apply the frame. It covers the omitted, lazy changes too.
    const base = stream.sent.baseOf(wanted, this.#replica.vv);
    this.#selectCells(link, stream, wanted, base, now);
    // A frame with many cells is sent as a bulk transfer instead, which `advance` continues.
    if (this.#bulk.trySendAsTransfer(link, stream, now)) return;
    // Get the actors again, because `#selectCells` may have made this a full frame, which includes all actors.
    const included = stream.eagerActors();
    const { epoch, seq, full } = stream;
    const { confirmedDefinitions } = link.actors;
    const applied = base.clone();
    applied.meet(link.admittedMember.acknowledged);
    const { protocol } = link;
    // The first frame of an epoch may be the answer to a patch without its base.
    const mayPatch = seq > 0 && now >= stream.patchesFrom;
    const maxRestoredBytes = mayPatch ? this.#options.maxInFlightBytes * PATCHED_FACTOR : undefined;
    const header = { epoch, seq, full, confirmedDefinitions, base, applied, protocol, maxRestoredBytes };
    const bytes = encodeShortFrame(this.#replica, stream, header, this.#options.maxInFlightBytes * FRAME_FRACTION);
    // The frame has few cells but exceeds the byte limit, so send it as a bulk transfer after all.
    if (bytes === undefined) return this.#bulk.begin(link, stream, now);
    // The peer's journal takes whole values, however short their patches are.
    stream.noteSent(included, this.#replica.vv, bytes.length + stream.restoredBytes, now);
    this.#links.sendInFragments(link, bytes, epoch, stream.messageCount++);
  }

  /** Whether the next frame can be encoded, and its peer can apply it. */
  #canSend(link: Link, stream: SendStream): boolean {
    const { maxInFlight, maxInFlightBytes } = this.#options;
    // Send nothing if this replica uses a data type that the peer does not know, because the peer could not decode it.
    if (unknownType(this.#replica, link.admittedMember.types) !== undefined) return false;
    if (link.isIsolated || !link.canCarry(this.#replica)) return false;
    // A frame must not overtake a bulk transfer in progress. And while a large received frame is only partly merged,
    // the changes feed lacks changes that the version vector already covers.
    if (this.#bulk.current(link) !== undefined || this.#replica.unmergedCells > 0) return false;
    return link.writable && stream.unacked.length < maxInFlight && stream.unackedBytes < maxInFlightBytes;
  }

  /** Whether the peer lacks something and has not requested to wait. */
  #isFrameDue(stream: SendStream, now: number): boolean {
    return stream.isDue(this.#replica.vv) && !stream.lazyPush.isOnHold(now, this.#options.lateAfterMs);
  }

  /**
   * Processes an ACK: the peer confirms the frames of `epoch` before `nextSeq`, and reports its version vector. Errors:
   * MALFORMED_MESSAGE.
   */
  receiveAck(link: Link, { receivedDefinitions, epoch, nextSeq, vv }: Ack, now: number): void {
    const stream = this.#stream(link);
    // After its first ACK, the peer can no longer ask to resume a bulk transfer of an earlier link.
    stream.hasAcked = true;
    link.actors.noteConfirmed(receivedDefinitions);
    stream.noteAcked(epoch, nextSeq, now);
    if (epoch === stream.epoch) this.#bulk.noteAcked(link, nextSeq);
    stream.sent.notePeerHas(vv);
  }

  /** Processes a NACK: starts again from the peer's version vector, and includes the changes of all actors. */
  receiveNack(link: Link, { epoch, vv }: Nack, now: number): void {
    const stream = this.#stream(link);
    // Throws if the peer names an epoch that has not begun.
    stream.checkSent(epoch);
    // Ignore an outdated NACK: a later epoch has already begun.
    if (epoch < stream.epoch) return;
    this.#beginEpoch(link, stream, vv, epoch + 1, now);
    stream.lazyPush.includesAll = true;
    if (now - stream.nackedAt < PATCH_PAUSE_MS) stream.patchesFrom = now + PATCH_PAUSE_MS;
    stream.nackedAt = now;
  }

  receiveWant(link: Link, want: Want, now: number): void {
    this.#stream(link).lazyPush.receive(want, now);
  }

  /** Whether the peer requests the changes of this writer from this node. */
  isSourceFor(peer: Member | undefined, writer: string): boolean {
    const link = peer && this.#links.to(peer);
    return link !== undefined && this.#streams.get(link)?.lazyPush.isSourceOf(writer) === true;
  }

  /** The number of links to admitted peers. */
  get peerCount(): number {
    return this.#streams.size;
  }

  receiveResume(link: Link, resume: Resume, now: number): void {
    this.#bulk.receiveResume(link, resume, now);
  }

  /** Records that a frame of the peer was applied, so its changes need not be sent back. */
  noteReceived(link: Link, top: VersionVector): void {
    this.#stream(link).sent.notePeerHas(top);
  }

  /** Whether a bulk transfer can continue now. */
  get canAdvance(): boolean {
    return this.#bulk.canAdvance;
  }

  /** Whether a bulk transfer is resending cells that changed meanwhile, and must outpace the writers to finish. */
  get hasUrgentTransfer(): boolean {
    return this.#bulk.isUrgent;
  }

  /** Continues a bulk transfer for a few milliseconds. */
  advance(now: number): void {
    const link = this.#bulk.next();
    // The next tick closes a link that is too old for the data.
    if (link === undefined || !link.canCarry(this.#replica)) return;
    const stream = this.#stream(link);
    assert(this.#replica.unmergedCells === 0, 'no chunk is encoded while a large frame is merged');
    const result = this.#bulk.step(link, stream, now);
    if (result === 'must restart') this.#beginEpochAtFeedStart(link, stream, now);
  }

  /** Whether a bulk transfer to the peer is in progress and has fewer than `cells` cells left. */
  isSendingSmallerTransfer(link: Link, cells: number, now: number): boolean {
    return this.#bulk.isSendingSmallerTransfer(link, cells, now);
  }

  /** Drops interrupted bulk transfers that were not resumed in time. */
  expire(now: number): void {
    this.#bulk.expire(now);
  }

  /** Whether a bulk transfer in progress has sent the cell. The store must not drop the cell while this is true. */
  isInTransfer(cell: number): boolean {
    return this.#bulk.isInTransfer(cell);
  }

  /** Forgets the definitions of cells that were dropped here, because their numbers will be reused for other cells. */
  noteDropped(dropped: ReadonlySet<number>): void {
    this.#bulk.noteDropped(dropped);
    for (const { definedCells } of this.#streams.values()) for (const cell of dropped) definedCells.delete(cell);
  }

  /** Extends all timeouts by the time for which this process was blocked. */
  excludeStall(stallMs: number): void {
    for (const { lazyPush } of this.#streams.values()) lazyPush.excludeStall(stallMs);
  }

  /**
   * Age in milliseconds of the oldest frame that the peer has not acknowledged, or of the bulk transfer in progress.
   */
  lagMs(link: Link, now: number): number {
    const oldest = this.#streams.get(link)?.unacked[0]?.at ?? this.#bulk.current(link)?.startedAt ?? now;
    return Math.max(0, now - oldest);
  }

  /** Whether frames to the peer are unacknowledged, or the peer has not sent its first ACK. */
  awaitsAck(link: Link): boolean {
    const stream = this.#streams.get(link);
    return stream?.hasAcked !== true || stream.unacked.length > 0;
  }

  /** Whether all peers have acknowledged everything. */
  get isQuiet(): boolean {
    const { vv } = this.#replica;
    return [...this.#streams.values()].every((stream) => stream.unacked.length === 0 && !stream.isDue(vv));
  }

  #stream(link: Link): SendStream {
    return this.#streams.get(link) as SendStream;
  }

  /**
   * Selects the cells of the next frame by setting `stream.feedPosition` (the cells from there on) or `stream.full`
   * (all cells). If this node has dropped the tombstones of removals that the peer may lack, the peer can learn of them
   * only from a full frame (hole H8 in docs/internals/replication.md).
   * @param wanted the actors whose changes the peer wants from this node
   * @param base the version vector that the peer will have before the frame
   */
  #selectCells(link: Link, stream: SendStream, wanted: ActorFilter, base: VersionVector, now: number): void {
    const { sent, feedPosition } = stream;
    // `ghostFloor` is a version vector that covers all removals with dropped tombstones (ghosts).
    const needsFullFrame = !base.covers(this.#replica.ghostFloor);
    if (needsFullFrame) {
      // A full frame must be the first of its epoch.
      if (stream.seq > 0) this.#beginEpochAtFeedStart(link, stream, now);
    } else {
      // Usually the position stays. It moves back if changes that earlier frames omitted as lazy are now wanted.
      stream.feedPosition = sent.scanFrom(feedPosition, wanted, base, this.#checkpoints);
      this.#skipKnownCells(stream);
    }
    stream.full = needsFullFrame;
  }

  /**
   * Moves `stream.feedPosition` past cells that the peer has received from other nodes, if they are too many for a
   * usual frame. A node that rarely writes sends few frames, so its position falls far behind. Without this skip, its
   * next write would wait for a scan of all cells that other nodes have changed meanwhile.
   */
  #skipKnownCells(stream: SendStream): void {
    const { changes, ghosts } = this.#replica;
    // The largest number of cells that a frame can have without becoming a bulk transfer.
    const maxCells = this.#options.sliceCells * this.#options.lightCells;
    const cells = changes.countAfter(stream.feedPosition);
    if (cells <= maxCells) return;
    const position = this.#checkpoints.positionFor(stream.sent.vv);
    const skippedCells = cells - changes.countAfter(position);
    if (skippedCells <= maxCells) return;
    stream.feedPosition = position;
    // The peer may drop a removed cell and forget its number. The scan therefore deletes each removed cell from
    // `definedCells`, so that it is defined again on its next use. The skipped cells escape that scan, so if any
    // removed cells (ghosts) exist, forget all definitions.
    if (ghosts.count > 0) stream.definedCells.clear();
  }

  /** Starts an epoch from the peer's version vector. */
  #beginEpoch(link: Link, stream: SendStream, peerVector: VersionVector, epoch: number, now: number): void {
    const hasAbandoned = this.#bulk.abandon(link);
    stream.startEpoch(peerVector, epoch, this.#checkpoints.positionFor(peerVector), now, hasAbandoned);
  }

  /** Starts an epoch at the beginning of the changes feed. Its first frame is a full one if the peer needs that. */
  #beginEpochAtFeedStart(link: Link, stream: SendStream, now: number): void {
    const hasAbandoned = this.#bulk.abandon(link);
    stream.startEpoch(stream.sent.vv, stream.epoch + 1, FEED_START, now, hasAbandoned);
  }
}
