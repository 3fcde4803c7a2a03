/**
 * The sending side of a bulk transfer: a frame with many cells, encoded in slices while the store continues to change.
 *
 * A frame takes the peer from the version vector `base` to the version vector `top`. The peer *stages* the cells of a
 * transfer: it keeps them aside, and applies them all when the COMMIT message arrives.
 *
 *   chunk   one CHUNK message
 *   slice   the number of cells that one step may encode
 *   round   one pass over the cells that have changed
 *   part    a piece of one long cell
 *
 * send-scheduler.ts calls `encodeChunk` until `prepareLastStep` returns true, and then `encodeCommit`.
 *
 * The changes feed, which lists the cells in the order of their last change, is read from where the previous frame
 * ended (cell-cursor.ts). Each cell is sent in its current state. A cell that changes after it was sent moves to the
 * end of the feed and is sent again, in the next round. When the remaining cells fit into one slice, their chunks and
 * COMMIT are sent in one synchronous step, unless they are too long to be in transit at once. If writes are faster than
 * the link, the rounds do not get shorter; after ROUNDS rounds, all remaining cells are sent in one step, however many
 * they are. Over a slow link, that step comes as soon as a round has gained little (`endRoundsIfOutpaced`).
 *
 * Example: 50,000 cells have changed. While they are sent, 3,000 of them change again. While these are sent, 200 change
 * again, which fit into one slice and are sent in the same step as COMMIT.
 *
 * Why the result is correct: it must be the state at the time of COMMIT. `top` is the version vector of that time. At
 * any time, for each cell with changes that the peer lacks (changes beyond the `base` of the frame), one of these
 * holds:
 *
 * - (a) the cell is still to be sent: it is in the feed after the cursor, or the cursor has read it ahead;
 * - (b) the version that was sent last is the current one.
 *
 * This holds at the start, because the feed contains all such cells. Sending a cell changes (a) to (b), and every
 * change of a cell restores (a). At COMMIT no cell is in state (a). The receiver keeps the last version of each cell
 * and uses none before COMMIT (hole H6 in docs/internals/replication.md).
 *
 * During any transfer, four things can happen:
 *
 *   - The peer receives changes from elsewhere, so the base rises. Example: the peer has staged version 1 of a cell
 *     from this node, and then receives version 2 from another node. This node must send version 2 as well, or COMMIT
 *     would undo it.
 *   - A cell that was sent is removed. Its tombstone stays until COMMIT (`hasSent`). If it were dropped and the key
 *     written again, the new cell would count as never sent, and the older staged state would undo that write.
 *   - A cell that was sent loses its state without a tombstone, because a full frame of another node omits it. No
 *     message can withdraw the staged state, so the transfer must start again (`isOutdated`).
 *   - The link is lost. The cells of unconfirmed chunks are then sent again over the next link, in their current
 *     state (`resume`).
 *
 * A *long cell*, such as a large log or shared text, would take seconds to encode. So it is sent in parts, one per
 * chunk (`Crdt.divide`). The parts have no write that is later than the first of them; a later change puts the
 * cell back into state (a). The receiver merges the versions of a long cell instead of keeping the last one, so later
 * rounds send only the new entries. Example: for a log of 200 MB, the first round sends 8,000 parts, and the second
 * round sends the 50 entries that were appended meanwhile.
 *
 * Source: fuzzy checkpoints (Hagmann, ICDE 1986); pre-copy rounds of live migration (Clark et al., NSDI 2005).
 */
import { assert } from '../../base/assert.js';
import { Writer } from '../../base/bytes.js';
import { joinDotsInto } from '../../crdt/merge/chain.js';
import type { StateParts } from '../../crdt/crdt.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';
import type { Replica } from '../../store/replica/replica.js';
import { CellBitSet } from '../wire/cell-bit-set.js';
import { writeChunkStart } from './bulk-message.js';
import { CellCursor } from './cell-cursor.js';
import type { ActorFilter } from '../replication/sent-changes.js';
import { CellEncoder } from '../wire/cell-encoder.js';
import { type FrameHeader, writeFrameStart } from '../wire/frame.js';
import { COMMIT } from '../wire/message.js';
import { writeActors } from '../wire/actor-numbers.js';
import type { MemoryPort } from '../options.js';

/** Reused for all chunks of all transfers, because a new writer would allocate several times the size of a chunk. */
const sharedWriter = new Writer();
const KEPT_BYTES = 1 << 20;

/**
 * The largest number of rounds. Under a steady write load, only the first rounds get shorter, so further rounds would
 * not help.
 */
const ROUNDS = 8;
/** A round has gained little if it leaves at least this share of its cells for the next one. */
const OUTPACED_SHARE = 0.6;
/** A shorter transfer may use all its rounds, which keeps its last step short. */
const SLOW_TRANSFER_MS = 5000;
/** The limits for a last step that comes early. */
const MAX_EARLY_STEP = { cells: 1e6, bytes: 256 << 20 };
/**
 * Number of cells that one chunk may skip because they were dropped, or have changed again and follow later. The limit
 * keeps a step short: a program that changes millions of keys one after the other causes millions of skips in a row.
 */
const SKIPPED_PER_CHUNK = 20_000;
/** The most that logs and windows should add to one step (`Crdt.weigh`). */
export const STEP_BYTES: number = 512 << 10;
/** A state of this length is not repeated whole, if the receiver merges its versions. */
const RESENT_BYTES = 2048;

/**
 * The transfer is frame number `seq` of `epoch` on its link. `confirmedDefinitions` counts the actor definitions that
 * the peer has confirmed; each message repeats the later ones.
 */
export type FramePosition = Pick<FrameHeader, 'epoch' | 'seq' | 'confirmedDefinitions'>;

/** The state of the peer's stream at the start of the transfer. */
interface StreamState {
  readonly full: boolean;
  /** Limits a full frame to these cells. The store must not change meanwhile. */
  readonly only?: Int32Array | undefined;
  /** Position in the changes feed where the previous frame ended. */
  readonly feedPosition: number;
  /** The cells that the peer knows by number, so that their keys need not be sent. */
  readonly definedCells: CellBitSet;
  /** Selects the actors for which this node sends changes at once. The peer has another source for the other actors. */
  eagerActors(): ActorFilter;
}

interface PartlySent {
  readonly cell: number;
  readonly rest: StateParts;
}

interface UnconfirmedChunk {
  readonly index: number;
  readonly bytes: number;
  readonly cells: Int32Array;
}

export class BulkSend {
  readonly id: number;
  /** Whether the frame contains all cells, instead of recent changes. */
  readonly full: boolean;
  /** The `eagerActors` at the start: the transfer includes their changes, and other nodes send the rest. */
  readonly isIncluded: ActorFilter;
  readonly startedAt: number;
  /** Number of cells to send, counted at the start. */
  readonly expectedCells: number;
  /** Number of chunks encoded so far. */
  chunks = 0;
  /** The cells whose keys the transfer has sent over its present link. Later messages refer to them by number. */
  definedCells: CellBitSet;
  /** The writes that the transfer omits, so the peer must have them to apply the frame. It can rise until COMMIT. */
  readonly base: VersionVector = new VersionVector();
  /** The total size of the chunks in flight. send-scheduler.ts uses it for flow control. */
  unconfirmedBytes = 0;
  /** Set if a cell that was sent has lost its state without a tombstone. The caller must then restart the transfer. */
  isOutdated = false;
  /** The version of the link; undefined for a file. */
  protocol: number | undefined;
  /** When the peer last confirmed a chunk. */
  progressAt: number;
  readonly #replica: Replica;
  readonly #cursor: CellCursor;
  readonly #sentCells = new CellBitSet();
  /** The cells in the chunk being encoded. The cursor can return a cell twice, but a chunk may contain it only once. */
  readonly #inChunk = new CellBitSet();
  /** `cells.end` at the start of the transfer. Cells with this number or a higher one were created later. */
  readonly #initialEnd: number;

  // The stages of a long cell. A cell that the cursor reaches before the last step skips stage 1.

  /** Stage 1: the long cells that `prepareLastStep` has queued. They are sent before the cursor's next cell. */
  readonly #longCellQueue: number[] = [];
  /** Every cell that was queued on the present link, so that no cell is queued twice. */
  readonly #everQueued = new CellBitSet();
  /** Stage 2: the one cell that is being sent in parts, with the parts that remain. */
  #partlySent: PartlySent | undefined;
  /** From stage 2 on: long cell → the writes that its parts contain, so that a later round sends only newer writes. */
  readonly #writesOfLongCells = new Map<number, VersionVector>();

  /** The version vector in the previous chunk. The next chunk's vector is delta-encoded against it. */
  #lastChunkVector = new VersionVector();
  /** The chunks in flight, oldest first. `resume` sends their cells again if they were lost with the link. */
  #unconfirmed: UnconfirmedChunk[] = [];
  /** The totals of all chunks, for the mean size of a cell. */
  readonly #sent = { cells: 0, bytes: 0 };
  /** The latest round that `endRoundsIfOutpaced` has seen, with its cells at that time. */
  #seenRound: { readonly round: number; readonly cells: number };
  #hasEndedRounds = false;
  /** The remaining cells were too long for one step. They are weighed again when this many remain. */
  #weighedAgainAt = Number.POSITIVE_INFINITY;

  constructor(replica: Replica, id: number, sending: StreamState, now: number) {
    const { full, feedPosition, only } = sending;
    this.#replica = replica;
    this.#cursor = new CellCursor(replica, full && !only, only ? replica.changes.seal() : feedPosition);
    if (only) this.#cursor.repeat([only.toReversed()]);
    this.#initialEnd = replica.cells.end;
    this.id = id;
    this.full = full;
    this.isIncluded = freezeFilter(sending.eagerActors(), replica.actors.size);
    this.definedCells = new CellBitSet(sending.definedCells);
    this.startedAt = now;
    this.progressAt = now;
    this.expectedCells = this.remaining;
    this.#seenRound = { round: 0, cells: this.expectedCells };
  }

  /** Number of cells still to be processed if nothing else changes. */
  get remaining(): number {
    return this.#cursor.remaining + (this.#partlySent === undefined ? 0 : 1);
  }

  /** Whether the first round is over, so that only cells remain that have changed during the transfer. */
  get isRepeating(): boolean {
    return this.#cursor.round > 0;
  }

  /**
   * Whether cells change too fast for the transfer to catch up: it has used half of its rounds, or has more cells left
   * than at the start.
   */
  get isOutrun(): boolean {
    return this.#cursor.round >= ROUNDS / 2 || (this.isRepeating && this.remaining > this.expectedCells);
  }

  /** Whether the transfer has used all its rounds, and must send the remaining cells in one step. */
  get isOutOfRounds(): boolean {
    return this.#cursor.round >= ROUNDS || this.#hasEndedRounds;
  }

  /**
   * Gives up the further rounds if writes outpace the link. Each would take as long as the last one, and the peer can
   * use nothing before COMMIT.
   * @param memory must have room for the remaining cells, which then wait in the link's buffer
   */
  endRoundsIfOutpaced(now: number, memory: MemoryPort): void {
    const { round } = this.#cursor;
    const previous = this.#seenRound;
    if (round === previous.round) return;
    const cells = this.remaining;
    this.#seenRound = { round, cells };
    const bytes = (cells * this.#sent.bytes) / Math.max(1, this.#sent.cells);
    const isOutpaced =
      round > 0 && now - this.startedAt >= SLOW_TRANSFER_MS && cells >= OUTPACED_SHARE * previous.cells;
    const isSmall = cells <= MAX_EARLY_STEP.cells && bytes <= MAX_EARLY_STEP.bytes;
    this.#hasEndedRounds ||= isOutpaced && isSmall && memory.hasRoomFor(2 * bytes);
  }

  /**
   * Returns whether the caller should now send all remaining cells and COMMIT in one step.
   *
   * Cells longer than `chunkBytes` would make that step slow. If any remain, this method adds them to `#longCellQueue`
   * for the next chunks, and returns false. They cannot wait for their turn, because a log that changes all the time
   * keeps moving to the end of the feed. To guarantee that the transfer ends, a cell is queued at most once, and only
   * if it existed at the start.
   */
  prepareLastStep(sliceCells: number, chunkBytes: number): boolean {
    if (this.#partlySent !== undefined || this.#longCellQueue.length > 0) return false;
    if (!this.isOutOfRounds && this.remaining > Math.min(sliceCells, this.#weighedAgainAt)) return false;
    const replica = this.#replica;
    const { cells, slots } = replica;
    const peerHas = this.full ? undefined : this.base;
    let bytes = 0;
    this.#cursor.forEachRemaining((cell) => {
      if (cells.exists(cell) && !this.#writesOfLongCells.has(cell))
        bytes += replica.type(cell).weigh?.(slots, cells.head(cell), peerHas) ?? 0;
      if (cell >= this.#initialEnd || !cells.exists(cell) || this.#everQueued.has(cell)) return;
      // `divide` returns undefined if the state fits into one part.
      const isLong = replica.type(cell).divide?.(slots, cells.head(cell), replica.vv, chunkBytes) !== undefined;
      if (!isLong) return;
      this.#everQueued.add(cell);
      this.#longCellQueue.push(cell);
    });
    if (this.#longCellQueue.length > 0) return false;
    if (bytes <= STEP_BYTES || this.isOutOfRounds) return true;
    this.#weighedAgainAt = Math.floor(0.75 * this.remaining);
    return false;
  }

  /**
   * Encodes a chunk of about `bytes` from up to `maxCells` cells. Returns undefined if none of them had anything to
   * send.
   * @param peerVector the peer's version vector
   * @param applied the part of it that the peer has certainly merged (`CellEncoder.applied`)
   */
  encodeChunk(
    { epoch, seq, confirmedDefinitions }: FramePosition,
    peerVector: VersionVector,
    bytes: number,
    maxCells: number,
    applied?: VersionVector,
  ): Uint8Array | undefined {
    const replica = this.#replica;
    const w = sharedWriter;
    w.restart(KEPT_BYTES);
    // `writeChunkStart` modifies the reference. Pass a copy, because the chunk is discarded if it stays empty.
    const reference = this.#lastChunkVector.clone();
    const start = { epoch, seq, index: this.chunks };
    writeChunkStart(w, start, (to) => writeActors(to, replica.actors, confirmedDefinitions), reference, replica.vv);
    const encoder = new CellEncoder(replica, w, this.definedCells, bytes);
    encoder.protocol = this.protocol;
    encoder.appliedToRows = applied;
    const cells =
      this.#partlySent === undefined
        ? this.#writeNextCells(encoder, peerVector, bytes, maxCells)
        : this.#writeNextPart(encoder, this.#partlySent);
    this.#markCellsSent(cells);
    // The encoder may have omitted writes that `peerVector` covers, so the frame now depends on them.
    this.base.join(peerVector);
    if (cells.length === 0) return undefined;
    this.#lastChunkVector = reference;
    const message = w.take(KEPT_BYTES);
    this.#unconfirmed.push({ index: this.chunks++, bytes: message.length, cells: Int32Array.from(cells) });
    this.unconfirmedBytes += message.length;
    this.#sent.cells += cells.length;
    this.#sent.bytes += message.length;
    return message;
  }

  /**
   * Encodes COMMIT. Call it in the same step as the last `encodeChunk`, so that no cell can change in between.
   * @param lastTop the `top` of the previous frame, against which this frame's `top` is delta-encoded
   */
  encodeCommit(lastTop: VersionVector, position: FramePosition, base: VersionVector): Uint8Array {
    assert(this.remaining === 0, 'all cells are sent before COMMIT');
    const replica = this.#replica;
    const w = new Writer();
    w.byte(COMMIT);
    w.uint(this.chunks);
    writeFrameStart(w, replica, lastTop, { ...position, full: this.full, base });
    this.base.join(base);
    return w.finish();
  }

  /** Fills a chunk, and returns its cells. The first part of a long cell ends the chunk. */
  #writeNextCells(encoder: CellEncoder, peerVector: VersionVector, bytes: number, maxCells: number): number[] {
    const cells: number[] = [];
    const endLength = sharedWriter.length + bytes;
    const skipLimit = this.#cursor.skipped + SKIPPED_PER_CHUNK;
    for (let left = maxCells; left > 0 && sharedWriter.length < endLength && encoder.rest === undefined; left--) {
      const cell = this.#takeLongCell() ?? this.#cursor.next(skipLimit);
      if (cell === NO_CELL) break;
      if (this.#writeCell(encoder, cell, peerVector)) cells.push(cell);
    }
    return cells;
  }

  /** A further part gets a chunk of its own: the cursor could return the same cell next, if it has changed. */
  #writeNextPart(encoder: CellEncoder, { cell, rest }: PartlySent): number[] {
    encoder.writePart(cell, rest);
    if (encoder.rest === undefined) this.#partlySent = undefined;
    return [cell];
  }

  /** Dequeues a long cell, skipping cells that were dropped while they waited. Undefined if the queue is empty. */
  #takeLongCell(): number | undefined {
    let cell = this.#longCellQueue.pop();
    while (cell !== undefined && !this.#replica.cells.exists(cell)) cell = this.#longCellQueue.pop();
    return cell;
  }

  /** Adds a cell to the chunk if the peer needs it. Returns whether it did. */
  #writeCell(encoder: CellEncoder, cell: number, peerVector: VersionVector): boolean {
    if (this.#inChunk.has(cell)) return false;
    const wasSent = this.hasSent(cell);
    // The peer has staged a state of this cell, but the cell no longer has any state that could replace it.
    if (this.#sentCells.has(cell) && this.#replica.cells.head(cell) === NO_SLOT && !this.#replica.isContainer(cell))
      this.isOutdated = true;
    // Omit the writes that the peer has, unless this is a full frame. For a long cell, also omit the writes that an
    // earlier round has sent. If `omitted` is undefined, the encoder writes the whole state.
    const peerHas = this.full ? undefined : peerVector;
    const sentWrites = wasSent ? this.#writesOfLongCells.get(cell) : undefined;
    if (peerHas !== undefined) sentWrites?.join(peerHas);
    const omitted = sentWrites ?? peerHas;
    // Resend a cell even if the peer has its latest change from elsewhere, to replace the version that it has staged.
    const start = sharedWriter.length;
    const isWritten = encoder.write(cell, omitted, /* isRequired */ wasSent);
    if (!isWritten) return false;
    this.#inChunk.add(cell);
    const { rest } = encoder;
    if (rest !== undefined) this.#partlySent = { cell, rest };
    // A cell is long if it is divided now, was divided before, or was queued by `prepareLastStep`.
    const isLong = rest !== undefined || sentWrites !== undefined || this.#everQueued.has(cell);
    const isWorthDeltas = sharedWriter.length - start > RESENT_BYTES && this.#replica.type(cell).divide !== undefined;
    if (isLong || isWorthDeltas) this.#recordSentWrites(cell);
    return true;
  }

  /** Records the writes that a long cell has now, all of which its parts will deliver. */
  #recordSentWrites(cell: number): void {
    const { slots, cells } = this.#replica;
    const changes = new VersionVector();
    joinDotsInto(slots, cells.head(cell), changes);
    this.#writesOfLongCells.set(cell, changes);
  }

  #markCellsSent(cells: readonly number[]): void {
    for (const cell of cells) {
      this.#inChunk.delete(cell);
      this.#sentCells.add(cell);
    }
  }

  /** Processes a confirmation of the first `chunks` chunks. */
  noteConfirmed(chunks: number, now: number): void {
    while (this.#unconfirmed.length > 0 && (this.#unconfirmed[0] as UnconfirmedChunk).index < chunks) {
      this.unconfirmedBytes -= (this.#unconfirmed.shift() as UnconfirmedChunk).bytes;
      this.progressAt = now;
    }
  }

  /**
   * Continues over a new link, to a peer that has the first `chunks` chunks. Returns false if that is impossible.
   * @param definedCells the cells that are defined on the new link
   */
  resume(chunks: number, definedCells: CellBitSet, now: number): boolean {
    // The peer must still have all chunks that it has confirmed, because their cell lists were discarded here.
    const confirmedChunks = this.#unconfirmed[0]?.index ?? this.chunks;
    if (chunks < confirmedChunks || chunks > this.chunks) return false;
    this.noteConfirmed(chunks, now);
    const lost = this.#unconfirmed.map(({ cells }) => cells);
    if (this.#partlySent !== undefined) lost.push(Int32Array.of(this.#partlySent.cell));
    this.#partlySent = undefined;
    this.#longCellQueue.length = 0;
    this.#everQueued.clear();
    // If any part of a long cell was lost, send the whole cell again.
    if (this.#writesOfLongCells.size > 0) {
      for (const cells of lost) for (const cell of cells) this.#writesOfLongCells.delete(cell);
    }
    this.#cursor.repeat(lost);
    this.#hasEndedRounds = false;
    this.#unconfirmed = [];
    this.unconfirmedBytes = 0;
    this.progressAt = now;
    this.chunks = chunks;
    this.#lastChunkVector = new VersionVector();
    this.definedCells = new CellBitSet(definedCells);
    return true;
  }

  /** Whether the peer may have staged the cell. If so, the cell's tombstone must be kept until COMMIT. */
  hasSent(cell: number): boolean {
    // Only a map that was sent as a row, or for its unfolded fields, is both sent and a parent.
    return this.#sentCells.has(cell) || this.#sentCells.has(this.#replica.cells.parent(cell));
  }
}

/** Returns a snapshot of a filter. Actors that become known after the snapshot count as included. */
function freezeFilter(isIncluded: ActorFilter, actors: number): ActorFilter {
  const included = Array.from({ length: actors }, (_, actor) => isIncluded(actor));
  return (actor) => included[actor] ?? true;
}
