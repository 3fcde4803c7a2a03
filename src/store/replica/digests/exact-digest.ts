/**
 * Computes the digest of the whole replica at one moment, in slices, while writes continue. (digest.ts does the same
 * without a pause, which takes ten seconds for ten million cells.)
 *
 * A *slice* is one call of `step`; writes happen only between slices. The result, the *sum*, is the XOR of the digests
 * of all cells. A first pass reads every cell and remembers its digest. Cells that changed meanwhile are read again,
 * and their new digests replace the old ones in the sum. This repeats until the remaining changes fit into one slice,
 * so the sum describes the replica at the end of that slice.
 *
 * If writes outpace the reads, that point is never reached. The rest is then read without a pause.
 *
 * Example: while ten million cells are read, 50,000 of them change. These are read again, and 300 of them change
 * meanwhile. The last slice reads those 300, and no write can happen until it ends.
 *
 * A large cell can take several slices by itself. A generator computes its digest in *hash steps*, and a slice runs
 * about STEPS_PER_SLICE of them.
 *
 * Invariant: the sum matches the remembered digests, and no outdated digest is overlooked: its cell is being read, or
 * is still in `#changed`. A dropped cell is removed from the sum at once, because a new cell may reuse its number.
 * Cost: 8 bytes per cell during the computation, and the time to hash every cell.
 */
import type { Steps } from '../../../base/steps.js';
import { BYTES_PER_CELL, cellDigest, cellDigestInSteps, type Digest, hex, STEPS_PER_SLICE } from './digest.js';
import { ChangesReader } from '../changes/changes-reader.js';
import type { Replica } from '../replica.js';
import { CellTable } from '../indexes/cell-table.js';
import { map } from '../../../crdt/containers/map.js';

/** The computation stops pausing once its rereads amount to more than this many passes over all cells. */
const MAX_ROUNDS = 8;
/** It also stops pausing once more than this many reads of the same large cell have each used up a slice. */
const MAX_LONG_READS = 8;

/** The result, as nodes report it (node/cluster/digests.ts). */
export interface ExactDigest {
  /** 16 hexadecimal digits. */
  readonly digest: string;
  /** The version vector that the digest belongs to. */
  readonly vv: Readonly<Record<string, number>>;
}

/** The outcome of reading a cell: 'slice over' if large cells have used up the hash steps of the current slice. */
type ReadOutcome = 'go on' | 'slice over';

/** One computation. Call `step` repeatedly until `result` is set. */
export class DigestRun {
  /** The digest in hexadecimal digits; undefined until it is complete. */
  result: string | undefined;
  readonly #replica: Replica;
  /** The listener for `replica.onDrop`: removes freed cells from the sum. */
  readonly #removeDropped: (dropped: ReadonlySet<number>) => void;
  /** The two halves of each cell's remembered digest. */
  readonly #highs = new CellTable();
  readonly #lows = new CellTable();
  /** The first pass reads the cells below this number. Later cells appear in the changes feed. */
  readonly #firstPassEnd: number;
  /** The two halves of the sum: the XOR of all remembered digests. */
  #high = 0;
  #low = 0;
  /** The next cell of the first pass. Cell numbers start at 1. */
  #next = 1;
  /** Number of cells that were read again. */
  #rereadCount = 0;
  /** The cells that have changed since the beginning and are not read again yet. */
  readonly #changed: ChangesReader;
  /** A large cell whose digest is in progress. The next slice continues it. */
  #unfinished: { readonly cell: number; readonly steps: Steps<Digest> } | undefined;
  /** How many more hash steps the current slice may spend on the digests of large cells. */
  #hashStepsLeft = 0;
  /** How many more bytes of other cells it may hash. */
  #bytesLeft = 0;
  /** The number of slices after the first pass. Each may hash more, so that they overtake the writers. */
  #lateSlices = 0;
  /** Large cell → the number of its reads that used up the hash steps of their slice. */
  readonly #longReads = new Map<number, number>();
  /** Whether a cell changes faster than it can be read. */
  #isOutpaced = false;
  /** The changes feed lacks these maps, and the new cells of their fields. */
  readonly #unfolded: number[] = [];
  readonly #noteUnfolded = (cell: number): void => void this.#unfolded.push(cell);

  constructor(replica: Replica) {
    this.#replica = replica;
    // `seal` returns the current end of the changes feed, so the reader returns only cells that change from now on.
    this.#changed = new ChangesReader(replica.changes, replica.changes.seal());
    this.#firstPassEnd = replica.cells.end;
    this.#removeDropped = (dropped) => {
      for (const cell of dropped) this.#replaceDigest(cell, 0, 0);
      if (this.#unfinished !== undefined && dropped.has(this.#unfinished.cell)) this.#unfinished = undefined;
    };
    replica.rows.onEnd.add(this.#noteUnfolded);
    replica.onDrop.add(this.#removeDropped);
  }

  /** The cells that the first pass has not read yet. */
  get cellsLeft(): number {
    return this.#firstPassEnd - this.#next;
  }

  /**
   * Runs one slice, which reads about `maxCells` cells. Sets `result` when done. Does nothing while a large frame from
   * a peer is only partly merged, because the cells do not match the version vector until then.
   */
  step(maxCells: number): void {
    if (this.#replica.unmergedCells > 0 || this.result !== undefined) return;
    const mustEnd = this.#isOutpaced || this.#rereadCount > MAX_ROUNDS * this.#firstPassEnd;
    this.#hashStepsLeft = mustEnd ? Number.POSITIVE_INFINITY : STEPS_PER_SLICE;
    if (this.#next >= this.#firstPassEnd) this.#lateSlices++;
    this.#bytesLeft = mustEnd ? Number.POSITIVE_INFINITY : maxCells * BYTES_PER_CELL * (1 + this.#lateSlices / 16);
    if (this.#continueRead() === 'slice over') return;
    this.#readUnfolded();
    // The first pass.
    let cellsLeft = maxCells;
    for (; cellsLeft > 0 && this.#next < this.#firstPassEnd; cellsLeft--) {
      const cell = this.#next++;
      if (this.#read(cell) === 'slice over') return;
    }
    if (this.#next < this.#firstPassEnd) return;
    // Reread the changed cells. The last slice must read all of them.
    const isLast = this.#changed.left <= maxCells || mustEnd;
    if (isLast) cellsLeft = Number.POSITIVE_INFINITY;
    for (; cellsLeft > 0; cellsLeft--) {
      const cell = this.#changed.next();
      if (cell === undefined) break;
      this.#rereadCount++;
      if (this.#read(cell) === 'slice over') return;
    }
    if (!isLast) return;
    this.result = hex(this.#high) + hex(this.#low);
    this.stop();
  }

  /** Unregisters from the replica. Call it to abandon the computation; `step` calls it on completion. */
  stop(): void {
    this.#replica.onDrop.delete(this.#removeDropped);
    this.#replica.rows.onEnd.delete(this.#noteUnfolded);
  }

  #readUnfolded(): void {
    const { cells, rows } = this.#replica;
    for (const cell of this.#unfolded.splice(0))
      if (cells.tag(cell) === map.tag && !rows.isFolded(cell))
        for (const each of [cell, ...rows.impliedBy(cell)]) this.#read(each);
  }

  /** Updates the sum with the current digest of a cell. */
  #read(cell: number): ReadOutcome {
    if (!this.#replica.cells.exists(cell)) return 'go on';
    const steps = cellDigestInSteps(this.#replica, cell);
    if (steps === undefined) {
      const { high, low, bytes } = cellDigest(this.#replica, cell);
      this.#replaceDigest(cell, high, low);
      this.#bytesLeft -= bytes + BYTES_PER_CELL * this.#replica.rows.liveFields(cell);
      return this.#bytesLeft < 0 ? 'slice over' : 'go on';
    }
    this.#unfinished = { cell, steps };
    if (this.#continueRead() === 'go on') return 'go on';
    const count = (this.#longReads.get(cell) ?? 0) + 1;
    this.#longReads.set(cell, count);
    this.#isOutpaced ||= count > MAX_LONG_READS;
    return 'slice over';
  }

  /**
   * Continues the digest in `#unfinished`, if any. Always runs at least one hash step, because the first one captures
   * the cell's state, and so must run before the cell can change.
   */
  #continueRead(): ReadOutcome {
    if (this.#unfinished === undefined) return 'go on';
    const { cell, steps } = this.#unfinished;
    let step = steps.next();
    while (--this.#hashStepsLeft > 0 && step.done !== true) step = steps.next();
    if (step.done !== true) return 'slice over';
    this.#unfinished = undefined;
    this.#replaceDigest(cell, step.value.high, step.value.low);
    return this.#hashStepsLeft > 0 ? 'go on' : 'slice over';
  }

  /** Replaces the remembered digest of a cell, and its contribution to the sum. */
  #replaceDigest(cell: number, high: number, low: number): void {
    this.#high ^= this.#highs.get(cell) ^ high;
    this.#low ^= this.#lows.get(cell) ^ low;
    this.#highs.set(cell, high);
    this.#lows.set(cell, low);
  }
}
