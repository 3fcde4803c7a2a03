/**
 * Schedules the bulk transfers to all peers (bulk-send.ts): when one starts, how much it sends per step, and how long
 * it is kept after its link was lost.
 *
 * A *frame* is a batch of changed cells that a peer applies atomically; a *full* frame has all cells. A *bulk transfer*
 * sends a large frame over many steps: BEGIN, CHUNK messages, and COMMIT. Writes continue meanwhile, so a transfer
 * works in *rounds*: each round resends the cells that changed during the previous round, until the rest fits into one
 * step. The number of rounds is limited.
 *
 * Each step encodes chunks for one peer, with a bounded number of cells, so that the event loop is never blocked for
 * long; peers are served round-robin. The transfer to a peer passes through these states:
 *
 *   current       started by `trySendAsTransfer` or `begin`. `next` selects a peer, and `step` sends its chunks
 *   committed     `step` has sent COMMIT. `noteAcked` ends the transfer when the peer acknowledges the frame
 *   interrupted   the link was lost in one of these two states (`closed`). The transfer is kept for `keepMs`
 *
 * A peer reports which chunks it has with the message RESUME (`receiveResume`): during a transfer for flow control, and
 * on a new link so that `trySendAsTransfer` can make the interrupted transfer current again.
 *
 * All calls come from replication/sender.ts, which owns the `SendStream` of each link. The stream numbers the frames
 * (`seq`) within an *epoch*, a run of consecutive frames. It also records the writes that were `sent`, the position in
 * the changes feed, and the cells that the peer knows by number (`definedCells`). `#commit` advances the stream, as
 * sending a usual frame does.
 *
 * Example: two peers need a million cells each. One step sends some thousand cells to the first peer, the next step
 * sends as many to the second. If the first peer loses its link and returns, its transfer continues after the last
 * chunk that it has.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import type { MemoryPort } from '../options.js';
import { PerLink } from '../per-link.js';
import type { SendStream } from '../replication/send-stream.js';
import { writeActors } from '../wire/actor-numbers.js';
import { type Resume, writeBegin } from './bulk-message.js';
import { BulkSend, type FramePosition, STEP_BYTES } from './bulk-send.js';

/** Number of chunks per step. Each has up to `sliceCells` cells. */
const CHUNKS_PER_STEP = 2;
/** The longest values of small and medium cells (`#weightOf`). */
const SMALL_BYTES = 256;
const MEDIUM_BYTES = 1536;
/** The weight of a frame is estimated from about this many of its cells. */
const WEIGHED_CELLS = 256;
/** How long to wait for a peer's RESUME, in milliseconds. */
const RESUME_WAIT_MS = 2000;
/** A chunk ends with the cell that exceeds this fraction of `fragmentBytes`, so most chunks need no fragments. */
const CHUNK_FILL = 0.75;
/** The fraction of `maxInFlightBytes` that a node may have in transit although it is short of memory. */
const LOW_MEMORY_FRACTION = 0.25;
/** After this many milliseconds without a confirmed chunk, `isSendingSmallerTransfer` ignores a transfer. */
const STALLED_MS = 2000;

export interface SendSchedulerOptions {
  /** The most cells in a chunk, or in a frame that is sent in one step. */
  readonly sliceCells: number;
  readonly chunkCells: number;
  /** How many light cells count as one cell for `sliceCells` (`#fitsOneStep`). */
  readonly lightCells: number;
  /** A longer message is split into fragments of this size. */
  readonly fragmentBytes: number;
  /** The limit for the unconfirmed bytes per peer. */
  readonly maxInFlightBytes: number;
  /** How long an interrupted transfer is kept. */
  readonly keepMs: number;
  readonly memory: MemoryPort;
}

/** The transfers to one peer. */
interface Transfers {
  /** The transfer that is being sent. */
  current: BulkSend | undefined;
  /** The last transfer whose COMMIT was sent, until the peer acknowledges its frame. */
  committed: { readonly transfer: BulkSend; readonly seq: number } | undefined;
  /** The peer's report of the chunks that it has kept of an interrupted transfer. */
  resume: Resume | undefined;
}

/** A transfer whose link was lost. */
interface Interrupted {
  readonly transfer: BulkSend;
  /** The incarnation of the receiver. */
  readonly incarnation: number;
  readonly expiresAt: number;
}

export class SendScheduler {
  readonly #replica: Replica;
  readonly #options: SendSchedulerOptions;
  readonly #links: Links;
  readonly #transfers = new PerLink<Transfers>(() => ({ current: undefined, committed: undefined, resume: undefined }));
  /** By node name. */
  readonly #interrupted = new Map<string, Interrupted>();
  /** The links that may have a `current` transfer. `canAdvance` runs after each message, so it visits only these. */
  readonly #sending = new Set<Link>();
  #lastTransferId = 0;
  /** The id of the link that was served last. */
  #lastServed = 0;

  constructor(replica: Replica, options: SendSchedulerOptions, links: Links) {
    this.#replica = replica;
    this.#options = options;
    this.#links = links;
  }

  /** The transfer that is being sent to a peer. */
  current(link: Link): BulkSend | undefined {
    return this.#transfers.of(link).current;
  }

  /**
   * Sends the next frame as a transfer if the frame is too large for one step, or if an interrupted transfer can
   * continue. Returns false if the caller must send a usual frame instead. Also returns true, without sending anything,
   * while the peer's RESUME may still arrive.
   */
  trySendAsTransfer(link: Link, stream: SendStream, now: number): boolean {
    const { hasAcked, openedAt } = stream;
    // A peer that has kept chunks sends RESUME just before its first ACK. So wait for that ACK, or for the timeout.
    const mayStillResume = !hasAcked && now - openedAt < RESUME_WAIT_MS && this.#interrupted.has(nodeOf(link));
    if (mayStillResume) return true;
    const resumed = this.#resumeInterrupted(link, stream, now);
    if (resumed !== undefined) this.#sendBegin(link, stream, resumed);
    else if (this.#fitsOneStep(stream)) return false;
    else this.begin(link, stream, now);
    return true;
  }

  /** Sends the next frame as a new transfer. */
  begin(link: Link, stream: SendStream, now: number): void {
    this.#sendBegin(link, stream, new BulkSend(this.#replica, ++this.#lastTransferId, stream, now));
  }

  /** Makes the transfer the current one, and sends BEGIN. */
  #sendBegin(link: Link, { epoch, seq }: SendStream, transfer: BulkSend): void {
    const { actors } = this.#replica;
    this.#transfers.of(link).current = transfer;
    transfer.protocol = link.protocol;
    this.#sending.add(link);
    const begin = {
      epoch,
      seq,
      full: transfer.full,
      id: transfer.id,
      keptChunks: transfer.chunks,
      expectedCells: transfer.expectedCells,
    };
    // BEGIN also defines the actor numbers that the peer has not confirmed yet.
    const message = writeBegin(begin, (w) => writeActors(w, actors, link.actors.confirmedDefinitions));
    this.#links.send(link, message);
  }

  /**
   * Whether the next frame is small enough for one step: at most `sliceCells` cells. A cell is *light*, and counts
   * less, if it is small and the peer knows its key. Without this discount, a node at full speed would need a transfer
   * for every frame. That would be wasteful, because a transfer resends busy cells in each round, and sends their keys.
   *
   * Example with the defaults: the limit is 16,000 light cells, or 8,000 small ones with their keys.
   */
  #fitsOneStep({ full, seq, feedPosition, definedCells }: SendStream): boolean {
    const { changes, cells } = this.#replica;
    const { sliceCells, lightCells } = this.#options;
    const count = full ? cells.end : changes.countAfter(feedPosition);
    // A catch-up may have whole logs and windows.
    if ((full || seq === 0) && this.#replica.slots.chunks.bytes > STEP_BYTES) return false;
    if (count <= sliceCells) return true;
    const maxWeight = lightCells * sliceCells;
    // The first frame of an epoch is a catch-up, which should be resumable.
    if (full || seq === 0 || count > maxWeight) return false;
    // An odd stride avoids sampling only one of two alternating kinds of cells.
    const stride = Math.floor(count / WEIGHED_CELLS) | 1;
    let weight = 0;
    let toSkip = stride;
    changes.scan(feedPosition, (cell) => {
      if (--toSkip > 0) return;
      toSkip = stride;
      weight += stride * Math.min(lightCells, this.#weightOf(cell, definedCells.has(cell)));
    });
    return weight <= maxWeight;
  }

  /** The cost of a cell as a multiple of a light one; infinite if it is unknown. */
  #weightOf(cell: number, isDefined: boolean): number {
    if (this.#isWithin(cell, SMALL_BYTES)) return isDefined ? 1 : 2;
    return this.#isWithin(cell, MEDIUM_BYTES) ? 4 : Number.POSITIVE_INFINITY;
  }

  /** Whether the state of a cell consists of numbers, or of values up to this length. */
  #isWithin(cell: number, bytes: number): boolean {
    const { cells, slots } = this.#replica;
    const { content } = this.#replica.type(cell);
    const hasOnlyNumbers = content === undefined || content === 'pair per BASE';
    return hasOnlyNumbers || (content === 'bytes per slot' && slots.hasShortValues(cells.head(cell), bytes));
  }

  /** Whether any transfer can continue now. */
  get canAdvance(): boolean {
    for (const link of this.#sending) {
      if (this.current(link) === undefined || this.#links.get(link.id) !== link) this.#sending.delete(link);
      else if (this.#canContinue(link)) return true;
    }
    return false;
  }

  /** Whether a transfer can continue and is past its first round. It must then outpace the writers to finish. */
  get isUrgent(): boolean {
    for (const link of this.#links.all()) if (this.current(link)?.isRepeating && this.#canContinue(link)) return true;
    return false;
  }

  /** Advances to the next peer with a transfer that can continue, and returns its link. */
  next(): Link | undefined {
    const ready = [...this.#links.all()].filter((link) => this.#canContinue(link));
    const next = ready.find(({ id }) => id > this.#lastServed) ?? ready[0];
    if (next !== undefined) this.#lastServed = next.id;
    return next;
  }

  /**
   * Sends the next chunks of the current transfer, and COMMIT after the last one. On 'must restart', the transfer can
   * no longer produce a correct frame: the caller must `abandon` it and begin a new epoch.
   */
  step(link: Link, stream: SendStream, now: number): 'sent' | 'must restart' {
    const transfer = this.current(link) as BulkSend;
    // `peerVector` covers the writes that the transfer omits: the peer has them, or receives them from another node.
    // `isIncluded` selects the actors for which this node sends the writes.
    const peerVector = stream.sent.baseOf(transfer.isIncluded, this.#replica.vv);
    // `ghostFloor` covers all removals with dropped tombstones. If the peer lacks any, only a full frame conveys them.
    if (!transfer.full && !peerVector.covers(this.#replica.ghostFloor)) return 'must restart';
    for (let i = 0; i < CHUNKS_PER_STEP; i++) {
      // `next` has checked the flow control for the first chunk.
      if (i > 0 && !this.#maySendMore(transfer)) break;
      transfer.endRoundsIfOutpaced(now, this.#options.memory);
      // The last step comes once the remaining cells fit into it, or the transfer is out of rounds. Very large cells
      // delay it, because they must first be sent in parts.
      const isLastStep = transfer.prepareLastStep(this.#options.sliceCells, this.#chunkBytes);
      if (isLastStep) {
        const hasSentAll = this.#sendRest(link, stream, transfer, peerVector);
        if (hasSentAll && !transfer.isOutdated) this.#commit(link, stream, transfer, now);
        break;
      }
      this.#sendChunk(link, stream, transfer, peerVector);
    }
    // Outdated: a cell that was sent has since vanished without a tombstone, and no message can withdraw it.
    return transfer.isOutdated ? 'must restart' : 'sent';
  }

  /** Processes RESUME: the peer confirms chunks of the running transfer, or offers to continue an interrupted one. */
  receiveResume(link: Link, resume: Resume, now: number): void {
    const transfers = this.#transfers.of(link);
    const transfer = transfers.current ?? transfers.committed?.transfer;
    if (transfer?.id === resume.id) transfer.noteConfirmed(resume.chunks, now);
    else if (transfers.current === undefined) transfers.resume = resume;
  }

  /** The peer has acknowledged all frames before `next`. */
  noteAcked(link: Link, next: number): void {
    const transfers = this.#transfers.of(link);
    if (transfers.committed !== undefined && transfers.committed.seq < next) transfers.committed = undefined;
  }

  /** Abandons the unacknowledged transfer to a peer. Returns whether there was one. */
  abandon(link: Link): boolean {
    const transfers = this.#transfers.of(link);
    const { current, committed } = transfers;
    transfers.current = undefined;
    transfers.committed = undefined;
    return current !== undefined || committed !== undefined;
  }

  /**
   * Whether a transfer to the peer makes progress and has fewer than `cells` cells left. If so, this node delays
   * merging the peer's larger transfer, because the merge would pause the outgoing one (`#canContinue`).
   */
  isSendingSmallerTransfer(link: Link, cells: number, now: number): boolean {
    const transfer = this.current(link);
    return transfer !== undefined && now - transfer.progressAt < STALLED_MS && transfer.remaining < cells;
  }

  /** Keeps the transfer of a lost link. */
  closed(link: Link, now: number): void {
    const { current, committed } = this.#transfers.of(link);
    const transfer = current ?? committed?.transfer;
    if (link.process === undefined || transfer === undefined || transfer.chunks === 0) return;
    const { node, incarnation } = link.process;
    this.#interrupted.set(node, { transfer, incarnation, expiresAt: now + this.#options.keepMs });
  }

  /** Drops transfers of lost links that were kept long enough. */
  expire(now: number): void {
    for (const [node, { expiresAt }] of this.#interrupted) if (expiresAt < now) this.#interrupted.delete(node);
  }

  /** Whether a current transfer has sent the cell, whose tombstone must then be kept. */
  isInTransfer(cell: number): boolean {
    for (const link of this.#sending)
      if (this.current(link)?.hasSent(cell) === true && this.#links.get(link.id) === link) return true;
    return false;
  }

  /**
   * Handles cells whose tombstones were dropped here. An interrupted or committed transfer that has sent such a cell
   * can no longer send it again, so it cannot be resumed.
   */
  noteDropped(dropped: ReadonlySet<number>): void {
    const hasSentAny = (transfer: BulkSend): boolean => [...dropped].some((cell) => transfer.hasSent(cell));
    for (const [node, { transfer }] of this.#interrupted) if (hasSentAny(transfer)) this.#interrupted.delete(node);
    for (const link of this.#links.all()) {
      const transfers = this.#transfers.of(link);
      const { current, committed } = transfers;
      if (committed !== undefined && hasSentAny(committed.transfer)) transfers.committed = undefined;
      // The numbers of dropped cells are reused, so the next cell with such a number must be sent with its key.
      if (current !== undefined) for (const cell of dropped) current.definedCells.delete(cell);
    }
  }

  /**
   * Whether the link has a transfer that may send now. Transfers pause under backpressure. They also pause while a
   * received large frame is being merged, because the changes feed lacks the unmerged cells.
   */
  #canContinue(link: Link): boolean {
    const transfer = this.current(link);
    if (transfer === undefined || !link.writable || this.#replica.unmergedCells > 0) return false;
    return this.#maySendMore(transfer);
  }

  /** Whether more chunks may be in transit. They take memory, so a node that is short of memory sends fewer. */
  #maySendMore({ unconfirmedBytes }: BulkSend): boolean {
    const { maxInFlightBytes, memory } = this.#options;
    if (unconfirmedBytes < maxInFlightBytes * LOW_MEMORY_FRACTION) return true;
    return memory.hasRoomFor(unconfirmedBytes) && unconfirmedBytes < maxInFlightBytes;
  }

  /**
   * Resumes the interrupted transfer to the peer, if the peer has its first chunks and the writes that the transfer
   * omits (its `base`). Otherwise drops the transfer.
   */
  #resumeInterrupted(link: Link, stream: SendStream, now: number): BulkSend | undefined {
    const node = nodeOf(link);
    const interrupted = this.#interrupted.get(node);
    const transfers = this.#transfers.of(link);
    const { resume } = transfers;
    transfers.resume = undefined;
    this.#interrupted.delete(node);
    if (interrupted === undefined || resume === undefined || resume.id !== interrupted.transfer.id) return undefined;
    const { transfer, incarnation, expiresAt } = interrupted;
    if (incarnation !== link.process?.incarnation || expiresAt < now) return undefined;
    // A full transfer is always usable. A transfer of changes is usable only if the peer does not need a full frame,
    // and has all writes that the transfer omits.
    const suitsPeer = transfer.full || (!stream.full && stream.sent.vv.covers(transfer.base));
    if (!suitsPeer) return undefined;
    const hasResumed = transfer.resume(resume.chunks, stream.definedCells, now);
    return hasResumed ? transfer : undefined;
  }

  get #chunkBytes(): number {
    return this.#options.fragmentBytes * CHUNK_FILL;
  }

  #sendChunk(link: Link, stream: SendStream, transfer: BulkSend, peerVector: VersionVector): void {
    const applied = peerVector.clone();
    applied.meet(link.admittedMember.acknowledged);
    const chunk = transfer.encodeChunk(
      positionOf(link, stream),
      peerVector,
      this.#chunkBytes,
      Math.min(this.#options.sliceCells, this.#options.chunkCells),
      applied,
    );
    if (chunk !== undefined) this.#sendInFragments(link, stream, chunk);
  }

  /**
   * Sends all remaining cells. Returns false if it stops early because too many bytes are in flight. A transfer that is
   * out of rounds ignores that limit, because it would otherwise never end under a steady write load.
   */
  #sendRest(link: Link, stream: SendStream, transfer: BulkSend, peerVector: VersionVector): boolean {
    while (transfer.remaining > 0) {
      if (!transfer.isOutOfRounds && !this.#maySendMore(transfer)) return false;
      this.#sendChunk(link, stream, transfer, peerVector);
    }
    return true;
  }

  /** Sends COMMIT, and records in the stream that the frame was sent. */
  #commit(link: Link, stream: SendStream, transfer: BulkSend, now: number): void {
    const { vv, changes } = this.#replica;
    const base = stream.sent.baseOf(transfer.isIncluded, vv);
    const bytes = transfer.encodeCommit(stream.lastTop, positionOf(link, stream), base);
    // The next frame starts at the current end of the changes feed.
    stream.feedPosition = changes.seal();
    stream.definedCells.join(transfer.definedCells);
    const transfers = this.#transfers.of(link);
    transfers.current = undefined;
    transfers.committed = { transfer, seq: stream.seq };
    stream.noteSent(transfer.isIncluded, vv, bytes.length + transfer.unconfirmedBytes, now);
    this.#sendInFragments(link, stream, bytes);
  }

  #sendInFragments(link: Link, stream: SendStream, message: Uint8Array): void {
    this.#links.sendInFragments(link, message, stream.epoch, stream.messageCount++);
  }
}

function nodeOf({ process }: Link): string {
  return process?.node ?? '';
}

function positionOf({ actors }: Link, { epoch, seq }: SendStream): FramePosition {
  return { epoch, seq, confirmedDefinitions: actors.confirmedDefinitions };
}
