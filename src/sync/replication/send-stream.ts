/**
 * The sender's bookkeeping for the frames (batches of changes) to one peer. sender.ts and bulk/send-scheduler.ts do the
 * sending, and update the public fields.
 *
 * An *epoch* is a run of consecutive frames. They are numbered from 0 and accepted in order only. When the peer refuses
 * a frame (NACK), the sender starts a new epoch from the version vector that the peer reports.
 *
 * Example: the peer has received the frames 0 and 1 of epoch 4, and refuses frame 2 because it has no memory. The
 * sender continues with frame 0 of epoch 5, which contains everything that the peer lacks.
 *
 * Invariant: once the peer has applied every frame of this epoch, it has all changes in `sent`. The next frame can
 * therefore omit them, without waiting for an acknowledgement.
 */
import { assert } from '../../base/assert.js';
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { CellBitSet } from '../wire/cell-bit-set.js';
import type { EncoderState } from '../wire/frame.js';
import type { LazyPush } from './lazy-push.js';
import { type ActorFilter, EVERY_ACTOR, SentChanges } from './sent-changes.js';

/** A frame that the peer has not acknowledged. */
interface Unacked {
  readonly seq: number;
  readonly bytes: number;
  readonly at: number;
}

export class SendStream implements EncoderState {
  /** The cells whose keys were sent in this epoch. Later frames refer to these cells only by number. */
  definedCells: CellBitSet = new CellBitSet();
  /** The changes that the peer will have once it has applied all frames in flight. */
  readonly sent: SentChanges = new SentChanges();
  /** This node's version vector in the previous frame. The next frame contains only the difference. */
  lastTop: VersionVector = new VersionVector();
  /** Where the previous frame ended in the changes feed: the list of cells in the order of their last change. */
  feedPosition = 0;
  epoch = 0;
  /** The sequence number of the next frame. */
  seq = 0;
  /** Whether the next frame is a *full* one, with all cells instead of recent changes. */
  full = false;
  /** Number of frames and chunks sent so far. It serves as the message id when a message is split into fragments. */
  messageCount = 0;
  /** Frames that the peer has not acknowledged. */
  unacked: Unacked[] = [];
  unackedBytes = 0;
  /** The start of the timeout in `isAckOverdue`: the last acknowledgement, or the first frame after an idle period. */
  progressAt = 0;
  readonly openedAt: number;
  /** Whether the peer has sent an ACK on this link. Until then, it may still ask to resume a bulk transfer. */
  hasAcked = false;
  restoredBytes = 0;
  nackedAt: number = Number.NEGATIVE_INFINITY;
  /** No patches are sent before this time. */
  patchesFrom: number = Number.NEGATIVE_INFINITY;
  /** Decides which actors' changes are omitted, because the peer receives them from another node. */
  readonly lazyPush: LazyPush;
  /**
   * Whether the peer still holds chunks of an abandoned bulk transfer. If so, a frame is due even without changes,
   * because the first frame of the new epoch makes the peer free these chunks.
   */
  #peerHasStaleChunks = false;

  constructor(lazyPush: LazyPush, now: number) {
    this.lazyPush = lazyPush;
    this.openedAt = now;
  }

  /**
   * Starts a new epoch from the peer's version vector, and forgets the frames in flight and the cell definitions.
   * @param feedPosition the position in the changes feed from which the first frame is encoded
   * @param hasAbandoned whether a bulk transfer was abandoned for the new epoch
   */
  startEpoch(peerVector: VersionVector, epoch: number, feedPosition: number, now: number, hasAbandoned = false): void {
    this.#peerHasStaleChunks ||= hasAbandoned;
    this.sent.reset(peerVector);
    this.lastTop = new VersionVector();
    this.definedCells = new CellBitSet();
    this.feedPosition = feedPosition;
    this.epoch = epoch;
    this.seq = 0;
    this.full = false;
    this.unacked = [];
    this.unackedBytes = 0;
    this.progressAt = now;
  }

  /** Selects the actors whose changes the next frame includes. */
  eagerActors(): ActorFilter {
    return this.full ? EVERY_ACTOR : this.lazyPush.eagerActors();
  }

  /** Whether a frame must be sent. @param vv this node's current version vector */
  isDue(vv: VersionVector): boolean {
    if (this.full || this.#peerHasStaleChunks) return true;
    const few = this.lazyPush.fewEagerActors();
    if (few !== undefined) return few.some((actor) => vv.get(actor) > this.sent.vv.get(actor));
    return this.sent.isMissingAny(this.lazyPush.eagerActors(), vv);
  }

  /**
   * Records that a frame was sent.
   * @param isIncluded selects the actors whose changes the frame contains
   * @param top the version vector up to which it contains them
   */
  noteSent(isIncluded: ActorFilter, top: VersionVector, bytes: number, now: number): void {
    assert(!this.full || this.seq === 0, 'a full frame is the first of its epoch');
    assert((this.unacked.at(-1)?.seq ?? this.seq - 1) === this.seq - 1, 'the frames in flight have no gap');
    if (this.unacked.length === 0) this.progressAt = now;
    this.unacked.push({ seq: this.seq, bytes, at: now });
    this.unackedBytes += bytes;
    this.seq++;
    this.full = false;
    this.#peerHasStaleChunks = false;
    // After a NACK, the sender sets this flag so that one frame omits no actor. That frame has now been sent.
    this.lazyPush.includesAll = false;
    this.sent.noteSent(isIncluded, top);
  }

  /**
   * Validates an ACK or NACK: `epoch` must have begun, and its frames before `next` must have been sent. Errors:
   * MALFORMED_MESSAGE.
   */
  checkSent(epoch: number, next = 0): void {
    if (epoch < this.epoch || (epoch === this.epoch && next <= this.seq)) return;
    throw new MerganserError('MALFORMED_MESSAGE', `frame ${next} of epoch ${epoch} was never sent`);
  }

  /** Processes an acknowledgement of all frames before `next`. Errors: MALFORMED_MESSAGE. */
  noteAcked(epoch: number, next: number, now: number): void {
    this.checkSent(epoch, next);
    if (epoch !== this.epoch) return;
    const firstLeft = this.unacked.findIndex(({ seq }) => seq >= next);
    const acked = this.unacked.splice(0, firstLeft === -1 ? this.unacked.length : firstLeft);
    for (const { bytes } of acked) this.unackedBytes -= bytes;
    if (acked.length > 0) this.progressAt = now;
  }

  /** Whether the peer has not acknowledged anything for longer than `ms` although frames are in flight. */
  isAckOverdue(now: number, ms: number): boolean {
    return this.unacked.length > 0 && now - this.progressAt > ms;
  }
}
