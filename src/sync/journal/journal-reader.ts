/**
 * Applies the messages of a journal (journal-writer.ts) to a replica that has just started, or those of a backup to
 * any replica.
 *
 * A journal uses the replication protocol. It is a sequence of *frames*, atomic batches of changed cells. A small frame
 * is one FRAME message. A *large* frame is a BEGIN, several CHUNK messages and a COMMIT. A *full* frame, such as a
 * checkpoint, has all cells rather than only the changed ones.
 *
 * Example: a journal has a checkpoint with all cells, two frames with later changes, and the first chunks of a third
 * frame, which a crash has interrupted. The replica gets the state after the second frame.
 *
 * Invariant: a frame is applied completely or not at all, so the replica always has a state that the writer had.
 * Cost: as for frames of a peer.
 */
import { assert } from '../../base/assert.js';
import { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { Slots } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { DecodedFrame } from '../../store/replica/frames/decoded-frame.js';
import { versionMarkedBy } from '../../store/writes/version-gate.js';
import { BulkReceive } from '../bulk/bulk-receive.js';
import { readBegin, readChunkStart } from '../bulk/bulk-message.js';
import { isApplicable } from '../replication/parked-frames.js';
import { ActorNumbers } from '../wire/actor-numbers.js';
import { CellNumbers } from '../wire/cell-numbers.js';
import { decodeCells, type FrameVectors, readFrameStart, readFrameVectors } from '../wire/frame.js';
import { BEGIN, CHUNK, COMMIT, FRAME } from '../wire/message.js';
import { DeletedKeys } from './deleted-keys.js';
import { finish, type Steps } from '../../base/steps.js';

const SURVEYED_TOGETHER = 2000;

export class JournalReader {
  /** Gets the version of a backup's newest mark before the merge, and refuses the backup by throwing. */
  checkMark: ((version: number) => void) | undefined;
  #newestMark = 0;
  readonly #replica: Replica;
  readonly #isBackup: boolean;
  /** Holds the decoded cell states of a FRAME until they are merged. */
  readonly #staging: Slots;
  /**
   * The decoding state: the numbers that stand for actors and cells in this journal, and the version vector of the last
   * frame, against which the next frame is delta-encoded.
   */
  readonly #decoder: {
    readonly actors: ActorNumbers;
    cells: CellNumbers;
    top: VersionVector;
    readonly keepsKnownValues: boolean;
  };
  /** Collects the chunks of the large frame that is being read, from BEGIN to COMMIT. */
  #transfer: BulkReceive | undefined;
  /** The sequence number of the next frame. */
  #seq = 0;
  #deletedKeys: DeletedKeys | undefined;

  constructor(replica: Replica, { isBackup = false }: { readonly isBackup?: boolean } = {}) {
    this.#replica = replica;
    this.#isBackup = isBackup;
    this.#staging = new Slots(replica.actors);
    this.#decoder = {
      actors: new ActorNumbers(replica),
      cells: new CellNumbers(),
      top: new VersionVector(),
      // Counting the deleted keys of a backup needs their values.
      keepsKnownValues: isBackup,
    };
  }

  /** Number of frames applied so far. */
  get frames(): number {
    return this.#seq;
  }

  /** The writer's version vector at the last frame. */
  get writes(): VersionVector {
    return this.#decoder.top;
  }

  /** The number of keys in a backup that the replica has deleted since. */
  get deletedKeys(): number {
    return this.#deletedKeys?.count ?? 0;
  }

  /** Processes the next message. If it is invalid, throws (MALFORMED_MESSAGE, for example) and applies none of it. */
  read(message: Uint8Array): void {
    finish(this.readInSteps(message));
  }

  /** Like `read`. It pauses while it prepares a frame that does not fit beside the data of the earlier ones. */
  *readInSteps(message: Uint8Array): Steps<void> {
    const r = new Reader(message);
    const kind = r.byte();
    if (this.#isBackup && (kind === FRAME || kind === BEGIN)) this.#deletedKeys = new DeletedKeys(this.#replica);
    if (kind === FRAME) yield* this.#applyFrame(r);
    else if (kind === BEGIN) this.#readBegin(r);
    else if (kind === CHUNK) this.#readChunk(r);
    else if (kind === COMMIT) yield* this.#readCommit(r);
    else throw new MerganserError('MALFORMED_MESSAGE', `message ${kind} does not belong into a journal`);
  }

  /** Ends reading. A large frame whose end is missing is dropped. */
  close(): void {
    this.#transfer?.abandon();
    this.#transfer = undefined;
  }

  /** Begins a large frame. Drops an unfinished previous one, which the writer has abandoned. */
  #readBegin(r: Reader): void {
    this.close();
    this.#transfer = new BulkReceive(this.#replica, readBegin(r, this.#decoder.actors), this.#isBackup);
    if (this.#isBackup) this.#transfer.observer = { note: (cell, slots, head) => this.#note(cell, slots, head) };
  }

  #note(cell: number, slots: Slots, head: number): void {
    if (this.#isBackup) this.#newestMark = Math.max(this.#newestMark, versionMarkedBy(this.#replica, cell) ?? 0);
    this.#deletedKeys?.note(cell, slots, head);
  }

  #readChunk(r: Reader): void {
    const { actors } = this.#decoder;
    const bytes = r.left;
    const { seq, index } = readChunkStart(r, actors);
    const transfer = this.#transfer;
    // All chunks before this one must have been read.
    if (transfer?.isAtChunk(seq, index) !== true) throw missingPart();
    transfer.spoolIfDue(bytes);
    const areCellsDefined = transfer.receiveChunk(r, actors, bytes);
    if (!areCellsDefined) throw missingPart();
    this.checkMark?.(this.#newestMark);
  }

  *#readCommit(r: Reader): Steps<void> {
    const transfer = this.#transfer;
    if (transfer === undefined) throw missingPart();
    const writtenChunks = r.uint();
    if (!transfer.isAtChunk(this.#seq, writtenChunks)) throw missingPart();
    yield* this.#applyFrame(r, transfer);
    this.#transfer = undefined;
  }

  /**
   * Decodes and applies a FRAME or a COMMIT.
   * @param transfer for a COMMIT, the chunks that preceded it
   */
  *#applyFrame(r: Reader, transfer?: BulkReceive): Steps<void> {
    const start = readFrameStart(r, this.#decoder.actors);
    if (start.seq !== this.#seq) throw missingPart();
    const vectors = readFrameVectors(this.#replica, this.#decoder, r, start.full);
    const { vv, clock } = this.#replica;
    // A frame that is not full builds on earlier writes, which the replica's version vector (`vv`) must cover.
    if (!start.full && !isApplicable(vectors, vv)) throw missingPart();
    // `top` is the sequence number of an actor's last write in the frame. `checkRaised` throws if the histories have
    // diverged: a backup may contain writes that a node lost in a crash, under numbers that the node has since reused.
    for (const { actor, top } of vectors.entries) this.#decoder.actors.checkRaised(actor, top);
    // A full frame normally removes the local cells that it omits. But a backup also omits evicted cache entries, which
    // should stay. So a backup removes omitted cells only if that is the only way to convey removals: the backup has no
    // tombstones for the removals up to `ghostFloor`, and this replica has missed some of these removals.
    const removesOmitted = start.full && (!this.#isBackup || !vv.covers(vectors.ghostFloor));
    if (transfer?.isSpooled === true) {
      this.#replica.finishMerging();
      const frame = { top: vectors.top, omitted: removesOmitted ? vectors.ghostFloor : undefined, sentAt: 0 };
      // The verdict is left to the caller's own checks of the memory: a node that was full must be able to start again.
      yield* transfer.prepare(r, this.#decoder.actors, frame, SURVEYED_TOGETHER);
    }
    const staged = this.#decode(r, transfer, vectors, removesOmitted);
    if (staged === undefined) throw missingPart();
    staged.cells.forEach((cell, i) => this.#note(cell, staged.slots, staged.heads[i] as number));
    this.checkMark?.(this.#newestMark);
    const isLarge = transfer !== undefined;
    // A spooled frame may drop cells.
    const forget = (dropped: ReadonlySet<number>): void => this.#decoder.cells.forget(dropped);
    this.#replica.onDrop.add(forget);
    this.#replica.apply([staged], isLarge);
    this.#replica.onDrop.delete(forget);
    assert(vv.covers(staged.top), 'a frame of a journal is applied completely');
    clock.observe(start.hlc);
    this.#decoder.top = vectors.top;
    this.#seq++;
  }

  /** Returns undefined if the frame uses a cell that the journal has not defined. */
  #decode(
    r: Reader,
    transfer: BulkReceive | undefined,
    vectors: FrameVectors,
    removesOmitted: boolean,
  ): DecodedFrame | undefined {
    return transfer === undefined
      ? decodeCells(this.#replica, this.#decoder, r, vectors, removesOmitted, this.#staging)
      : transfer.finish(r, this.#decoder, vectors, removesOmitted);
  }
}

/** The error for a message that does not follow the previous one. */
function missingPart(): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', 'a part of the journal is missing');
}
