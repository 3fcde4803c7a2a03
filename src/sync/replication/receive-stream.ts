/**
 * The state of the frames (batches of changes) received from one peer. receiver.ts and frame-applier.ts make the
 * decisions, and update the public fields.
 *
 * An *epoch* is a run of consecutive frames. They are numbered from 0 and accepted in order only. An accepted frame is
 * *parked* in a queue until it is *applicable*: until this replica has all writes on which the frame builds. These
 * writes may have to come from other peers.
 *
 * A stream is in one of three states:
 *
 *   accepting   frames are accepted
 *   refused     a frame was missing, or had waited too long. All frames are ignored until the sender begins a later
 *               epoch, which a NACK requests
 *   postponed   there was no memory for a frame. The stream is refused, and the NACK is sent after a pause
 *
 * Example: the frames 0 and 1 have arrived, and then frame 3. Frame 2 was lost, so the epoch is refused, and the sender
 * starts again.
 */
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { BulkReceive } from '../bulk/bulk-receive.js';
import type { ActorNumbers } from '../wire/actor-numbers.js';
import { CellNumbers } from '../wire/cell-numbers.js';
import type { DecoderState } from '../wire/frame.js';
import { FragmentAssembler } from '../wire/fragment-message.js';
import { isApplicable, type ParkedFrame } from './parked-frames.js';
import type { Refetch } from './refetch.js';

export interface QueueLimits {
  /** How long a frame may wait for changes from other peers. */
  readonly parkMs: number;
  /** The number and the size of the frames that a correct peer sends without an acknowledgement. */
  readonly maxInFlight: number;
  readonly maxInFlightBytes: number;
}

/**
 * A *full* frame, one with all cells of its sender, can make this node inspect all local cells. A leaky bucket limits
 * this work per peer. Its capacity, MAX_INSPECTED, is a few times the cell count of the largest store. It drains by
 * INSPECTED_PER_MS cells per millisecond.
 */
const MAX_INSPECTED = 2 ** 28;
const INSPECTED_PER_MS = 1000;

/** A pause because this node had no memory for a frame. The next pause is twice as long if memory is still short. */
interface Postponement {
  /**
   * Set by receiver.ts if it ends the pause early because memory was freed. The next pause is then not doubled. Without
   * this exception, each garbage collection would end one pause and double the next. The pauses would grow to a minute
   * within seconds, and delay the peer's deletions for that long.
   */
  wasCutShort: boolean;
  /** Frames of this epoch and earlier ones are refused. */
  epoch: number;
  /** The end of the pause, and its length. */
  until: number;
  readonly waitMs: number;
  /** The used share of the memory when the pause began, from 0 to 1: the baseline for detecting freed memory. */
  readonly share: number;
}

/** The longest pause, as a multiple of the first. */
const MAX_PAUSE_FACTOR = 32;

/** Multiples of the in-flight limits that a queue may reach behind an applicable frame (see `isStuck`). */
const BACKLOG_FRAMES_FACTOR = 4;
const BACKLOG_BYTES_FACTOR = 8;
/**
 * The multiple of `maxInFlightBytes` that a queue may reach while its head is not applicable. It is above 1 because a
 * correct peer checks the limit before it encodes a frame, and so can exceed the limit by one frame.
 */
const WAITING_BYTES_FACTOR = 2;

export class ReceiveStream implements DecoderState {
  /** `actors` and `cells` translate the sender's actor numbers and cell numbers into local ones. */
  readonly actors: ActorNumbers;
  cells: CellNumbers = new CellNumbers();
  /** The sender's version vector in the last accepted frame. */
  top: VersionVector = new VersionVector();
  epoch = 0;
  /** The sequence number of the next frame. */
  nextSeq = 0;
  /** When a frame, or a part of one, last arrived. */
  receivedAt = 0;
  /** Accepted frames that are not applied yet, in order. */
  parked: ParkedFrame[] = [];
  parkedBytes = 0;
  /** The frame that is arriving as one long message, in fragments. */
  readonly fragments: FragmentAssembler = new FragmentAssembler();
  /** The frame that is arriving as a bulk transfer, in chunks of cells. */
  transfer: BulkReceive | undefined;
  /** The used share of the memory before `transfer` began. Discarding it returns there, which is no gain. */
  shareBeforeTransfer = 0;
  /** The peer's wall clock at that time. */
  peerTimeBeforeTransfer = 0;
  /** Ends the pauses after transfers that did not fit. It is cleared with `postponed`. */
  refetch: Refetch | undefined;
  /** Whether the stream is refused or postponed. */
  isRefused = false;
  /** The last NACK: all epochs up to this one were refused. */
  lastNack: { readonly epoch: number; readonly at: number } = { epoch: 0, at: 0 };
  /**
   * The current or last pause. It is kept after its end, because the backoff computes the next pause from it. It is
   * cleared when a frame is applied (frame-applier.ts), or when the peer has nothing left to send (receiver.ts).
   */
  postponed: Postponement | undefined;
  /** The version vector in the peer's first ACK: the writes that the peer had when the link began. */
  initialVector: VersionVector | undefined;
  /** Whether this replica has received all writes of `initialVector`. Until then, the peer's status is `syncing`. */
  isSynced = false;
  /** The level of the leaky bucket, in cells, and when it was computed. */
  #inspected = 0;
  #inspectedAt = 0;

  constructor(actors: ActorNumbers) {
    this.actors = actors;
  }

  /** Switches to a new epoch of the sender. */
  startEpoch(epoch: number): void {
    this.epoch = epoch;
    this.nextSeq = 0;
    this.isRefused = false;
    this.cells = new CellNumbers();
    this.top = new VersionVector();
    this.discard();
  }

  park(frame: ParkedFrame): void {
    this.parked.push(frame);
    this.parkedBytes += frame.bytes;
  }

  /** Removes the first `count` frames from the queue. */
  unpark(count: number): void {
    for (const { bytes } of this.parked.splice(0, count)) this.parkedBytes -= bytes;
  }

  /**
   * Refuses frames up to this epoch for a while, because there is no memory.
   * @param share the used share of the memory
   * @param firstMs length of the first pause
   */
  postpone(epoch: number, share: number, now: number, firstMs: number): void {
    this.isRefused = true;
    this.discard();
    if (this.joinRunningPause(epoch, now)) return;
    const previous = this.postponed;
    const growth = previous?.wasCutShort === true ? 1 : 2;
    const waitMs = previous === undefined ? firstMs : Math.min(MAX_PAUSE_FACTOR * firstMs, growth * previous.waitMs);
    this.postponed = {
      epoch: Math.max(epoch, this.epoch),
      until: now + waitMs,
      waitMs,
      share,
      wasCutShort: false,
    };
  }

  /**
   * If a pause is running, adds `epoch` to the epochs that the NACK after the pause will refuse, and returns true.
   * Otherwise changes nothing, and returns false.
   */
  joinRunningPause(epoch: number, now: number): boolean {
    const { postponed } = this;
    if (postponed === undefined || now >= postponed.until) return false;
    postponed.epoch = Math.max(postponed.epoch, epoch);
    return true;
  }

  /** Discards all frames, fragments and transfers that are not applied. */
  discard(): void {
    for (const { transfer } of this.parked) transfer?.abandon();
    this.transfer?.abandon();
    this.transfer = undefined;
    this.parked = [];
    this.parkedBytes = 0;
    this.fragments.discard();
  }

  /** Upper limit of the memory that unapplied bulk transfers use, in bytes. */
  get stagedBytes(): number {
    const arriving = this.transfer?.stagedBytes ?? 0;
    return this.parked.reduce((sum, { transfer }) => sum + (transfer?.stagedBytes ?? 0), arriving);
  }

  /**
   * Removes and returns the first unapplied bulk transfer, complete or not. Called when the link has closed, so that
   * the transfer can resume over the next link.
   */
  releaseTransfer(): BulkReceive | undefined {
    const firstComplete = this.parked.findIndex(({ transfer }) => transfer !== undefined);
    if (firstComplete !== -1) return this.parked.splice(firstComplete, 1)[0]?.transfer;
    const incomplete = this.transfer;
    this.transfer = undefined;
    return incomplete;
  }

  /**
   * Adds the local cells that a full frame makes this node inspect to the leaky bucket. The length of the frame is no
   * measure of this work. Errors: MESSAGE_TOO_LARGE if the bucket overflows.
   */
  noteInspected(cells: number, now: number): void {
    const drained = (now - this.#inspectedAt) * INSPECTED_PER_MS;
    this.#inspected = Math.max(0, this.#inspected - drained) + cells;
    this.#inspectedAt = now;
    if (this.#inspected > MAX_INSPECTED)
      throw new MerganserError('MESSAGE_TOO_LARGE', 'the peer sends too many full frames');
  }

  /**
   * Whether the epoch must be refused, because the queue is too long or its head has waited too long for other peers.
   * @param vv the version vector of this replica
   */
  isStuck(vv: VersionVector, now: number, { parkMs, maxInFlight, maxInFlightBytes }: QueueLimits): boolean {
    const [head] = this.parked;
    if (head === undefined) return false;
    if (!isApplicable(head, vv)) {
      const isLate = now - head.parkedAt > parkMs;
      return isLate || this.parked.length > maxInFlight || this.parkedBytes > WAITING_BYTES_FACTOR * maxInFlightBytes;
    }
    // The head is applicable, but may be a large frame that waits for its turn to be merged (frame-applier.ts). Such a
    // wait is no reason for a NACK, so there is no timeout. Refuse only a queue that is far longer than a correct peer
    // would make it.
    const bytesBehindHead = this.parkedBytes - head.bytes;
    return (
      this.parked.length > BACKLOG_FRAMES_FACTOR * maxInFlight ||
      bytesBehindHead > BACKLOG_BYTES_FACTOR * maxInFlightBytes
    );
  }

  /**
   * Extends the timeouts of parked frames by the time for which this process was blocked. The changes that they wait
   * for may have arrived meanwhile, and still be unread in the sockets.
   */
  excludeStall(stallMs: number): void {
    this.parked = this.parked.map((frame) => ({ ...frame, parkedAt: frame.parkedAt + stallMs }));
  }

  /** Whether the next frame is complete, and lies in a file. */
  get hasSpooledFrame(): boolean {
    return this.parked[0]?.transfer?.isSpooled === true;
  }

  /** The sequence number of the first frame that is not applied yet. */
  get firstUnapplied(): number {
    return this.parked[0]?.seq ?? this.nextSeq;
  }

  /** Whether a frame is the next one. */
  isNext(epoch: number, seq: number): boolean {
    return epoch === this.epoch && seq === this.nextSeq && !this.isRefused;
  }

  /** Whether a frame was accepted already, or belongs to an earlier epoch. */
  isOld(epoch: number, seq: number): boolean {
    return epoch < this.epoch || (epoch === this.epoch && seq < this.nextSeq);
  }
}
