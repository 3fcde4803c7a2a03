/**
 * The receiving side of a bulk transfer (bulk-send.ts), which carries a frame (an atomic batch of changed cells) that
 * is too large for one message. Chunks are decoded on arrival into a staging area. There, a later version of a cell
 * replaces the earlier one, and a long cell that was sent in parts is reassembled. Nothing becomes visible before
 * COMMIT, because a frame must be applied completely or not at all.
 *
 *   BEGIN                 the constructor, or `resume` if an interrupted transfer continues (receive-sessions.ts)
 *   CHUNK                 `spoolIfDue`, `receiveChunk`
 *   COMMIT                `prepare` if chunks have gone to a file (spooled-transfer.ts), then `finish`
 *   the transfer fails    `abandon`
 *
 * A cell is *defined* by the first message that has its key; later messages have only its number. A new cell is created
 * in the store, without state, as soon as it is defined. That is the most expensive part of the work, which is thus
 * spread over the chunks. If the transfer is abandoned, the empty cells are removed again.
 *
 * Invariants:
 *   - the caller passes the chunks in order, and refuses a transfer with a gap;
 *   - `top`, the version vector in COMMIT, covers all staged writes. Each chunk carries a *reference*: the sender's
 *     version vector when it encoded the chunk. The reference covers the chunk's writes, so `finish` only has to check
 *     that `top` covers all references.
 */
import type { FieldName } from '../../crdt/row/names.js';
import { SpooledNames } from '../../crdt/row/spooled-names.js';
import { assert } from '../../base/assert.js';
import type { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import { type DecodedFrame, frameOf } from '../../store/replica/frames/decoded-frame.js';
import type { StagingArea } from '../../store/replica/frames/staging-area.js';
import { CellNumbers } from '../wire/cell-numbers.js';
import { type Begin, readReference } from './bulk-message.js';
import { stageCells } from '../wire/cell-decoder.js';
import type { FrameVectors } from '../wire/frame.js';
import { checkOwnWrites } from '../replication/diverged-writes.js';
import type { ActorNumbers } from '../wire/actor-numbers.js';
import { isActorKind, NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import type { Steps } from '../../base/steps.js';
import type { SpoolPort } from '../../store/replica/frames/spool.js';
import { SpooledTransfer, type Verdict } from './spooled-transfer.js';
import type { SurveyedFrame } from './survey.js';
import { checkCapacity } from '../../store/replica/cells/capacity.js';

/**
 * How often a transfer may repeat each cell, on average. The sender repeats the cells that change during the transfer,
 * but only for a few rounds on each link (bulk-send.ts). Only a faulty sender repeats more.
 */
const MAX_REPEATS = 64;
/** MAX_REPEATS is applied as if the transfer had this many more cells, so that small transfers never reach it. */
const SLACK_CELLS = 4096;
/** One more repetition is allowed per this many received bytes, because each part of a long cell counts as one. */
const BYTES_PER_REPEAT = 4096;

/**
 * The hash index of the cells is enlarged in advance, for this many times the number of cells created so far, but not
 * for more than the sender announced. A peer that announces more than it sends therefore costs little memory.
 */
const RESERVE_FACTOR = 8;

/** Translates the sender's actor and cell numbers on a link. `finish` adds the transfer's definitions to `cells`. */
interface ReceiveNumbers {
  readonly actors: ActorNumbers;
  cells: CellNumbers;
}

export class BulkReceive {
  readonly id: number;
  /** Number of cells that the sender announced. */
  readonly expected: number;
  /** The position of the resulting frame in the sender's stream: `seq` counts from 0 within each `epoch`. */
  epoch: number;
  seq: number;
  /** Number of chunks received so far, which is also the index of the next one. */
  chunks = 0;
  /** Number of chunks that receive-sessions.ts last confirmed to the sender, and the time of that confirmation. */
  confirmedChunks = 0;
  confirmedAt: number = Number.NEGATIVE_INFINITY;
  /** Number of bytes received so far. */
  bytes = 0;
  /** The numbers of the cells that the transfer has defined on its current link (connection). */
  cellNumbers: CellNumbers = new CellNumbers();
  /** Sees each decoded state before it is staged. */
  observer: { note(cell: number, slots: Slots, head: number): void } | undefined;
  /** Cells and chunks received so far, repeated ones included. */
  #receivedCount = 0;
  /** Number of cells that the transfer has created here, and the number at which the index is enlarged again. */
  #createdCount = 0;
  /** The fields of new rows, which count towards the limit of cells once they are merged. */
  #addedFields = 0;
  readonly #sharedNames = new Map<string, FieldName>();
  #enlargeAtCount = 1;
  readonly #replica: Replica;
  readonly #keepsKnownValues: boolean;
  /** Holds the received cells. None is merged before COMMIT, so `unmerged` is the number of distinct cells so far. */
  readonly #staging: StagingArea;
  /** The version vector of the sender when it encoded the last chunk. */
  #reference = new VersionVector();
  /** The maximum of the references that arrived over earlier links. On each link, the references start from empty. */
  readonly #earlierReferences = new VersionVector();
  /** Undefined if a file would not help: an empty replica has nothing to replace. */
  readonly #spools: SpoolPort | undefined;
  #spooled: SpooledTransfer | undefined;
  /** The size of the message for which no file could be begun. */
  #refusedBytes: number | undefined;

  constructor(replica: Replica, begin: Begin, keepsKnownValues = false) {
    this.#keepsKnownValues = keepsKnownValues;
    this.#replica = replica;
    this.#spools = !keepsKnownValues && replica.vv.dots.some((n) => n > 0) ? replica.host.spools : undefined;
    this.#staging = replica.merger.openStagingArea();
    this.id = begin.id;
    this.expected = begin.expectedCells;
    this.epoch = begin.epoch;
    this.seq = begin.seq;
  }

  /** Progress of the transfer. */
  get progress(): { readonly cells: number; readonly expected: number; readonly bytes: number } {
    return { cells: this.#staging.unmerged, expected: this.expected, bytes: this.bytes };
  }

  /**
   * An upper bound of the memory in use, in bytes. `slots` holds the decoded cell states. Keys and values take at most
   * as many bytes as were received.
   */
  get stagedBytes(): number {
    return this.#staging.slots.bytes + this.bytes;
  }

  get isSpooled(): boolean {
    return this.#spooled !== undefined;
  }

  /** If the transfer needed a file, and no disk had room: a size that no disk would take now. */
  get refusedByDisk(): number | undefined {
    return this.#spooled?.hasDiskFailed === true ? this.bytes : this.#refusedBytes;
  }

  /** Call it before each message with cells. Returns whether the message will go to a file, and so needs no memory. */
  spoolIfDue(bytes: number): boolean {
    const port = this.#spools;
    const mayBegin = port !== undefined && !this.isSpooled && this.#refusedBytes === undefined;
    if (mayBegin && (!port.hasMemoryFor(bytes) || port.isDue(this.stagedBytes))) {
      if (port.hasDiskFor(bytes))
        this.#spooled = new SpooledTransfer(this.#replica, this.#staging, port, this.expected);
      else this.#refusedBytes = bytes;
    }
    return this.isSpooled && this.refusedByDisk === undefined;
  }

  /** For a spooled transfer: takes the cells in COMMIT, and finds out whether the frame fits. */
  *prepare(r: Reader, actors: ActorNumbers, frame: SurveyedFrame, sliceCells: number): Steps<Verdict> {
    assert(this.#spooled !== undefined, 'only a spooled transfer is prepared');
    this.#checkReferences(frame.top);
    this.#stage(r, actors, frame.top);
    return yield* this.#spooled.prepare(frame, sliceCells);
  }

  /** Continues the transfer over another link. */
  resume({ epoch, seq }: Begin): void {
    this.epoch = epoch;
    this.seq = seq;
    this.cellNumbers = new CellNumbers();
    this.#earlierReferences.join(this.#reference);
    this.#reference = new VersionVector();
  }

  /**
   * Decodes the next chunk into the staging area. Returns false if it uses an undefined cell number. Throws if the
   * chunk is invalid.
   * @param r positioned after `readChunkStart`
   * @param bytes the size of the message
   */
  receiveChunk(r: Reader, actors: ActorNumbers, bytes: number): boolean {
    this.bytes += bytes;
    const reference = readReference(r, actors, this.#reference);
    // Throws if the sender claims writes of this node that this node has not made.
    checkOwnWrites(reference, this.#replica);
    if (!this.#stage(r, actors, reference)) return false;
    this.#reference = reference;
    this.chunks++;
    return true;
  }

  /**
   * Handles COMMIT: stages any cells in it, and returns all staged cells as one frame for the caller to apply. Returns
   * undefined if COMMIT uses an undefined cell number. May be called more than once.
   * @param removesOmitted whether the frame lists all of the sender's cells, so that omitted cells count as removed
   */
  finish(
    r: Reader,
    receiver: ReceiveNumbers,
    { top, ghostFloor }: FrameVectors,
    removesOmitted: boolean,
  ): DecodedFrame | undefined {
    this.#checkReferences(top);
    const frame = frameOf(this.#staging, top, removesOmitted, ghostFloor);
    const spooled = this.#spooled;
    const passNumbers = (): void => void (receiver.cells = receiver.cells.mergeWithTransfer(this.cellNumbers));
    if (spooled === undefined) {
      if (!this.#stage(r, receiver.actors, top)) return undefined;
      passNumbers();
      return frame;
    }
    spooled.finish();
    const makeRoom = (): void => {
      spooled.makeRoom(frame);
      passNumbers();
    };
    return { ...frame, makeRoom };
  }

  #checkReferences(top: VersionVector): void {
    if (!top.covers(this.#reference) || !top.covers(this.#earlierReferences))
      throw new MerganserError('MALFORMED_MESSAGE', 'a chunk contains later writes than its frame');
  }

  /** Discards the staged cells, because the transfer will not be applied. */
  abandon(): void {
    this.#replica.merger.abandon(this.#staging);
  }

  /** Whether this is the transfer of frame `seq`, and exactly `chunks` chunks have arrived. */
  isAtChunk(seq: number, chunks: number): boolean {
    return this.seq === seq && this.chunks === chunks;
  }

  /** Decodes the cells of a message into the staging area. Returns false if they use an undefined cell number. */
  #stage(r: Reader, actors: ActorNumbers, top: VersionVector): boolean {
    if (this.#spooled !== undefined) {
      this.#spooled.append(
        r.rest(),
        { top, names: new SpooledNames(this.#sharedNames), shapes: [], actor: (remote) => actors.toLocal(remote) },
        this.cellNumbers,
      );
      this.#receivedCount++;
      this.#checkRepeats();
      return true;
    }
    const { slots } = this.#staging;
    const { cells } = this.#replica;
    // `room` is the number of cells that can still be created, so its decrease counts the new cells.
    const roomBefore = cells.room;
    const staged = stageCells(
      this.#replica,
      { actors, cells: this.cellNumbers, keepsKnownValues: this.#keepsKnownValues },
      r,
      top,
      slots,
    );
    if (staged === undefined) return false;
    // The message itself counts as one, so that a flood of empty chunks reaches the limit too.
    this.#receivedCount += 1 + staged.cells.length;
    this.#growIndexAfterCreating(roomBefore - cells.room);
    // Pin the containers (such as the cell of a set). They are empty until the frame is applied, and could be dropped.
    for (const cell of staged.containers) this.#staging.pin(cell);
    // `heads[i]` locates the decoded state of `cells[i]` in `slots`.
    staged.cells.forEach((cell, i) => {
      if (this.#replica.verifies) assertCovered(slots, staged.heads[i] as number, top);
      this.observer?.note(cell, slots, staged.heads[i] as number);
      if (!this.#staging.has(cell))
        this.#addedFields += this.#replica.rows.addedFields(cell, { slots, head: staged.heads[i] as number });
      this.#staging.add(cell, staged.heads[i] as number);
    });
    if (this.#addedFields > 0) checkCapacity(cells, this.#addedFields);
    this.#checkRepeats();
    return true;
  }

  /** Throws if the sender has exceeded MAX_REPEATS, so that a faulty sender cannot keep a transfer going forever. */
  #checkRepeats(): void {
    const distinctCells = this.#staging.unmerged;
    const maxReceivedCount = MAX_REPEATS * (distinctCells + SLACK_CELLS) + this.bytes / BYTES_PER_REPEAT;
    if (this.#receivedCount > maxReceivedCount)
      throw new MerganserError('MESSAGE_TOO_LARGE', 'a bulk transfer repeats its cells too often');
  }

  /** Counts new cells, and enlarges the index in advance (RESERVE_FACTOR). */
  #growIndexAfterCreating(count: number): void {
    this.#createdCount += count;
    if (this.#createdCount < this.#enlargeAtCount) return;
    this.#enlargeAtCount = RESERVE_FACTOR * this.#createdCount;
    const stillExpected = Math.max(0, this.expected - this.#receivedCount);
    this.#replica.cells.reserve(Math.min(stillExpected, this.#enlargeAtCount));
  }
}

function assertCovered(slots: Slots, head: number, top: VersionVector): void {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (isActorKind(slots.actor(slot)))
      assert(slots.dot(slot) <= top.get(slots.actor(slot)), 'the reference of a chunk covers its writes');
}
