/**
 * Applies received frames to the replica. They wait (are *parked*) in one queue per peer. A frame has four stages:
 *
 *   1. It waits until the replica covers its *base*, the version vector that it builds on. Usually that is at once.
 *   2. Its claims about other nodes, such as "eu has made 500 writes", are verified (frame-claims.ts).
 *   3. All of its cells are decoded and checked. The replica does not change yet.
 *   4. `Replica.apply` merges it (store/replica/frames/frame-merger.ts), and it becomes visible as a whole.
 *
 * `#applyHead` takes one frame through these stages. If a frame fails in stage 2 or 3, all parked frames of its peer
 * are discarded.
 *
 * Frames of several peers can wait for each other. Example: the frame of `us` brings the write us:5 and builds on eu:7,
 * while the frame of `eu` brings eu:7 and builds on us:5. `#applyJointly` takes both through each stage together.
 *
 * A *full* frame contains all cells of its sender instead of recent changes. It can also remove local cells that it
 * omits, because the sender may have dropped the tombstones of those cells. A *large* frame is a bulk transfer, or a
 * full frame for a large store. Merging it in one step would block the node. It becomes visible at once like any frame,
 * but each of its cells is merged only before its next use, or in the background (store/replica/frames/overlay.ts).
 */
import { assert } from '../../base/assert.js';
import { asMerganserError, type MerganserError } from '../../base/error.js';
import { Reader } from '../../base/bytes.js';
import { Slots } from '../../crdt/memory/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { DecodedFrame } from '../../store/replica/frames/decoded-frame.js';
import type { Link } from '../link.js';
import { decodeCells } from '../wire/frame.js';
import type { FrameClaims } from './frame-claims.js';
import { isApplicable, jointCover, type ParkedFrame } from './parked-frames.js';
import type { ReceiveStream } from './receive-stream.js';
import type { Steps } from '../../base/steps.js';
import type { BulkReceive } from '../bulk/bulk-receive.js';
import type { Verdict } from '../bulk/spooled-transfer.js';

/** The streams of all admitted peers, each with its queue of parked frames. */
type Streams = ReadonlyMap<Link, ReceiveStream>;
/** The streams that have parked frames. */
type Queues = readonly (readonly [Link, ReceiveStream])[];

/** The result for an applied frame, or for a peer with a frame that cannot be applied. */
export type Outcome =
  | { readonly kind: 'applied'; readonly link: Link; readonly top: VersionVector; readonly cells: number }
  /**
   * Frames abbreviate the names of cells with numbers, and this frame uses a number that is undefined here or no longer
   * valid; or it has a patch of a value that is not here. The receiver sends a NACK, so that the peer resends its changes
   * with definitions and whole values.
   */
  | { readonly kind: 'unusable'; readonly link: Link }
  /** The data would not fit into memory after the merge of a spooled frame. */
  | { readonly kind: 'too large'; readonly link: Link; readonly frame: ParkedFrame; readonly verdict: Verdict }
  /** Verifying or decoding the frame threw `error`. The replicator closes the link, unless memory was short. */
  | { readonly kind: 'invalid'; readonly link: Link; readonly error: MerganserError };

/** The result of stage 2 or 3 if the frame failed, and the peer's queue was discarded. */
const DISCARDED = 'discarded';
/** The result of stage 2 if the frame must wait for an answer of another node. */
const WAITING = 'waiting';
const VERIFIED = 'verified';

/** Whether this node is sending the peer a bulk transfer of which fewer than `cells` cells are left. */
export type IsSendingSmallerTransfer = (link: Link, cells: number, now: number) => boolean;

interface QueuedFrame {
  readonly link: Link;
  readonly stream: ReceiveStream;
  readonly frame: ParkedFrame;
}

/** A frame that has passed stage 3. */
interface ReadyFrame extends QueuedFrame {
  readonly decoded: DecodedFrame;
}

export class FrameApplier {
  /** Selects the parked frames that are applied together. The simulator replaces it, to reintroduce a known bug. */
  selectJoint: typeof jointCover = jointCover;
  readonly #replica: Replica;
  /** A full frame counts as large if the store has more cells than this. */
  readonly #maxCellsPerStep: number;
  readonly #claims: FrameClaims;
  readonly #isSendingSmallerTransfer: IsSendingSmallerTransfer;
  /** Holds the decoded states of a small frame until they are merged. Reused for each frame. */
  #scratchSlots: Slots | undefined;
  /** Collects the results during one call of `apply`. */
  #outcomes: Outcome[] = [];
  /** True if `selectJoint` last found no frames. This skips the search until another frame is parked or merged. */
  #hasNoJointFrames = false;
  /**
   * Set when a large frame is applied. `noteStep` clears it once the frame is merged and this node has had a step to
   * send its own writes. Until then, `#mustWait` delays further large frames.
   */
  #awaitsSendStep = false;
  /**
   * Whether the caller must call `apply` although no message has arrived: frames that waited for a large frame
   * (`#mustWait`) can be applied now.
   */
  isDue = false;
  /** Only one spooled frame is prepared at a time, because two could count on freeing the same data. */
  #preparation: { readonly frame: ParkedFrame; readonly steps: Steps<Verdict> } | undefined;

  constructor(
    replica: Replica,
    maxCellsPerStep: number,
    claims: FrameClaims,
    isSendingSmallerTransfer: IsSendingSmallerTransfer,
  ) {
    this.#claims = claims;
    this.#replica = replica;
    this.#maxCellsPerStep = maxCellsPerStep;
    this.#isSendingSmallerTransfer = isSendingSmallerTransfer;
  }

  /** Must be called when a frame was added to a queue. */
  noteParked(): void {
    this.#hasNoJointFrames = false;
  }

  /** Must be called in each step, after this node has sent its frames. */
  noteStep(): void {
    if (!this.#awaitsSendStep || this.#replica.unmergedCells > 0) return;
    this.#awaitsSendStep = false;
    this.isDue = true;
  }

  /** Applies all frames that are applicable. */
  apply(streams: Streams, now: number): readonly Outcome[] {
    this.isDue = false;
    const queues = [...streams].filter(([, { parked }]) => parked.length > 0);
    const prepared = this.#preparation?.frame.body;
    if (prepared && !queues.some(([, { parked }]) => parked[0]?.body === prepared)) this.#preparation = undefined;
    if (queues.length === 0) return [];
    // Frames that were applied jointly can unblock single frames, so the two alternate until nothing changes.
    this.#applySingly(queues, now);
    while (this.#applyJointly(queues, now)) this.#applySingly(queues, now);
    const outcomes = this.#outcomes;
    this.#outcomes = [];
    return outcomes;
  }

  /** Applies all frames that wait for no other one. Each of them can make further frames applicable. */
  #applySingly(queues: Queues, now: number): void {
    for (let hasChanged = true; hasChanged;) {
      hasChanged = false;
      for (const [link, stream] of queues) while (this.#applyHead(link, stream, now)) hasChanged = true;
    }
  }

  /**
   * Applies the first frame of a queue by itself. Returns whether the queue changed: the frame was applied, or the
   * queue was discarded.
   */
  #applyHead(link: Link, stream: ReceiveStream, now: number): boolean {
    const [frame] = stream.parked;
    if (frame === undefined || !isApplicable(frame, this.#replica.vv) || this.#mustWait(link, frame, now)) return false;
    let verdict = this.#verifyClaims(link, stream, frame, now);
    if (verdict === VERIFIED && frame.transfer?.isSpooled === true)
      verdict = this.#prepare({ link, stream, frame }, frame.transfer, now);
    if (verdict === WAITING) return false;
    if (verdict === DISCARDED) return true;
    // A large frame needs its decoded states until all of its cells are merged, so it cannot use `#scratchSlots`.
    const isLarge = this.#isLarge(frame);
    const slots = isLarge ? new Slots(this.#replica.actors) : (this.#scratchSlots ??= new Slots(this.#replica.actors));
    const decoded = this.#decode(link, stream, frame, slots, now);
    if (decoded === DISCARDED) return true;
    stream.unpark(1);
    this.#merge([{ link, stream, frame, decoded }], isLarge);
    return true;
  }

  /** Stage 3 for a spooled frame, one step for each call. */
  #prepare(
    { link, stream, frame }: QueuedFrame,
    transfer: BulkReceive,
    now: number,
  ): typeof VERIFIED | typeof WAITING | typeof DISCARDED {
    if (this.#preparation === undefined) {
      const omitted = this.#removesOmitted(frame) ? frame.ghostFloor : undefined;
      // An outgoing transfer would keep the removed cells from being dropped.
      if (omitted && this.#isSendingSmallerTransfer(link, Number.POSITIVE_INFINITY, now)) return WAITING;
      const surveyed = { top: frame.top, omitted, sentAt: stream.peerTimeBeforeTransfer };
      const steps = transfer.prepare(new Reader(frame.body), stream.actors, surveyed, this.#maxCellsPerStep);
      this.#preparation = { frame, steps };
    }
    const { steps, frame: prepared } = this.#preparation;
    if (prepared.transfer !== transfer) return WAITING;
    const step = this.#discardOnError(link, stream, () => steps.next());
    this.isDue = true;
    if (step !== DISCARDED && step.done !== true) return WAITING;
    this.#preparation = undefined;
    if (step === DISCARDED) return DISCARDED;
    if (step.value.fits) return VERIFIED;
    this.#outcomes.push({ kind: 'too large', link, frame, verdict: step.value });
    stream.discard();
    return DISCARDED;
  }

  /** Applies frames that wait for each other. Returns whether a queue changed, so that another attempt may succeed. */
  #applyJointly(queues: Queues, now: number): boolean {
    if (this.#hasNoJointFrames) return false;
    // For each queue, the number of leading frames that are applied together.
    const counts = this.selectJoint(
      queues.map(([, { parked }]) => beforeSpooled(parked)),
      this.#replica.vv,
    );
    this.#hasNoJointFrames = counts.every((n) => n === 0);
    if (this.#hasNoJointFrames) return false;
    const frames = queues.flatMap(([link, stream], i) =>
      stream.parked.slice(0, counts[i]).map((frame) => ({ link, stream, frame })),
    );
    if (frames.some(({ link, frame }) => this.#mustWait(link, frame, now))) return false;
    for (const { link, stream, frame } of frames) {
      const verdict = this.#verifyClaims(link, stream, frame, now);
      if (verdict === WAITING) return false;
      if (verdict === DISCARDED) return true;
    }
    const ready = this.#decodeAll(frames, queues, now);
    if (ready === DISCARDED) return true;
    queues.forEach(([, stream], i) => stream.unpark(counts[i] as number));
    const isLarge = ready.some(({ frame }) => this.#isLarge(frame));
    this.#merge(ready, isLarge);
    return true;
  }

  /** Stage 3 for frames that are applied jointly. */
  #decodeAll(frames: readonly QueuedFrame[], queues: Queues, now: number): ReadyFrame[] | typeof DISCARDED {
    const ready: ReadyFrame[] = [];
    for (const { link, stream, frame } of frames) {
      const decoded = this.#decode(link, stream, frame, new Slots(this.#replica.actors), now);
      if (decoded === DISCARDED) {
        // The frames in `ready` are decoded, but cannot be applied without the failed frame. They cannot stay queued
        // either: decoding has changed the cell numbers of their streams, and cannot be repeated. Discard them too.
        for (const [otherLink, other] of queues)
          if (other !== stream && ready.some((each) => each.stream === other))
            this.#discardAsUnusable(otherLink, other);
        return DISCARDED;
      }
      ready.push({ link, stream, frame, decoded });
    }
    return ready;
  }

  /** Stage 4: merges the frames into the replica atomically, and records an outcome for each. */
  #merge(ready: readonly ReadyFrame[], isLarge: boolean): void {
    const frames = ready.map(({ decoded }) => decoded);
    assert(!isLarge || this.#replica.unmergedCells === 0, 'a large frame waits until the previous one is merged');
    this.#replica.apply(frames, isLarge);
    if (isLarge) this.#awaitsSendStep = this.#replica.unmergedCells > 0;
    this.#hasNoJointFrames = false;
    for (const { link, stream, frame, decoded } of ready) {
      // There was memory for this frame, so the receiver can stop postponing the peer's frames (receiver.ts).
      stream.postponed = stream.refetch = undefined;
      this.#replica.clock.observe(frame.hlc);
      // Count the cells for the traffic statistics. A bulk transfer keeps its cells in `area` instead of `cells`.
      const cells = decoded.area?.unmerged ?? decoded.cells.length;
      this.#outcomes.push({ kind: 'applied', link, top: decoded.top, cells });
    }
  }

  /**
   * Whether cells that a full frame omits may have to be removed here. That is so only if the sender has dropped the
   * tombstones of removals that this replica has not seen; `ghostFloor` covers the sender's dropped tombstones.
   */
  #removesOmitted({ full, ghostFloor }: ParkedFrame): boolean {
    return full && !this.#replica.vv.covers(ghostFloor);
  }

  /** Whether merging takes more than one step. */
  #isLarge({ transfer, full }: ParkedFrame): boolean {
    return transfer !== undefined || (full && this.#replica.cells.end > this.#maxCellsPerStep);
  }

  /**
   * Whether a bulk transfer or full frame must wait. Both wait until the previous large frame is merged, and then for
   * one more step, in which this node sends its own writes. It can send none while a large frame is being merged, so a
   * series of large frames would otherwise hold them back.
   *
   * A received bulk transfer also waits while this node sends a smaller transfer to the same peer, as is usual after a
   * partition. Applying the received transfer would change the cells that both sides have written, and the outgoing
   * transfer would then have to send these cells again.
   */
  #mustWait(link: Link, { transfer, full }: ParkedFrame, now: number): boolean {
    if (transfer === undefined && !full) return false;
    if (this.#replica.unmergedCells > 0 || this.#awaitsSendStep) return true;
    if (transfer === undefined || transfer === this.#preparation?.frame.transfer) return false;
    return this.#isSendingSmallerTransfer(link, transfer.progress.cells, now);
  }

  /** Stage 2: verifies the frame's claims about the writes and removals of other nodes. */
  #verifyClaims(
    link: Link,
    stream: ReceiveStream,
    frame: ParkedFrame,
    now: number,
  ): typeof VERIFIED | typeof WAITING | typeof DISCARDED {
    return this.#discardOnError(link, stream, () => (this.#claims.verify(link, frame, now) ? VERIFIED : WAITING));
  }

  /** Stage 3: decodes the cells of a frame into `slots`. */
  #decode(
    link: Link,
    stream: ReceiveStream,
    frame: ParkedFrame,
    slots: Slots,
    now: number,
  ): DecodedFrame | typeof DISCARDED {
    return this.#discardOnError(link, stream, () => {
      // Throws for *diverged* writes: a node has lost them in a crash, and reuses their dots for other writes.
      for (const { actor, top } of frame.entries) stream.actors.checkRaised(actor, top);
      const r = new Reader(frame.body);
      const removesOmitted = this.#removesOmitted(frame);
      // A frame that removes omitted cells causes a scan of all local cells. `noteInspected` limits the rate of these
      // scans for each peer.
      if (removesOmitted) stream.noteInspected(this.#replica.cells.end, now);
      const decoded = frame.transfer
        ? frame.transfer.finish(r, stream, frame, removesOmitted)
        : decodeCells(this.#replica, stream, r, frame, removesOmitted, slots);
      // The frame uses a cell number that is undefined here.
      if (decoded === undefined) {
        this.#discardAsUnusable(link, stream);
        return DISCARDED;
      }
      if (removesOmitted) this.#claims.verifyOmitted(link, decoded, now);
      return decoded;
    });
  }

  /** Discards the peer's queue and reports it as unusable, so that the receiver requests the changes again (NACK). */
  #discardAsUnusable(link: Link, stream: ReceiveStream): void {
    this.#outcomes.push({ kind: 'unusable', link });
    stream.discard();
  }

  /** Returns the result of `process`. If it throws, discards the peer's queue and reports the peer as invalid. */
  #discardOnError<T>(link: Link, stream: ReceiveStream, process: () => T): T | typeof DISCARDED {
    try {
      return process();
    } catch (error) {
      this.#outcomes.push({ kind: 'invalid', link, error: asMerganserError(error) });
      stream.discard();
      this.#scratchSlots?.clear();
      return DISCARDED;
    }
  }
}

/** A spooled frame is applied only by itself. If it waits in vain, the peer sends one that depends on no other. */
function beforeSpooled(parked: readonly ParkedFrame[]): readonly ParkedFrame[] {
  const first = parked.findIndex(({ transfer }) => transfer?.isSpooled === true);
  return first === -1 ? parked : parked.slice(0, first);
}
