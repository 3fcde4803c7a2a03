/**
 * Computes the digest of the whole replica at one moment, in slices, while writes continue. (`digest` does the same in
 * one step, which takes ten seconds for ten million cells.)
 *
 * A *slice* is one call of `step`; writes happen only between slices. The result, the *sum*, is the XOR of the digests
 * of all cells. A first pass reads every cell and remembers its digest. Cells that changed meanwhile are read again,
 * and their new digests replace the old ones in the sum. This repeats until the remaining changes fit into one slice,
 * so the sum describes the replica at the end of that slice.
 *
 * If writes outpace the reads, that point is never reached. The rest is then read without a pause (see MAX_ROUNDS).
 *
 * Example: while ten million cells are read, 50,000 of them change. These are read again, and 300 of them change
 * meanwhile. The last slice reads those 300, and no write can happen until it ends.
 *
 * Invariant: the sum matches the remembered digests, and no outdated digest is overlooked: its cell is being read, or
 * the reader of the changes feed will still return it. Dropped cells leave the sum at once: their numbers are reused.
 * Cost: 8 bytes per cell during the computation, plus the cost of `digest`.
 */
import type { Steps } from '../base/steps.js';
import { cellDigest, cellDigestInSteps, type Digest, hex, STEPS_PER_SLICE } from './digest.js';
import { ChangesReader } from './changes-reader.js';
import type { Replica } from './replica.js';

/**
 * The computation stops pausing once it has reread this many times the number of cells, or once more than this many
 * reads of the same large cell have each used up a slice.
 */
const MAX_ROUNDS = 8;
const SEGMENT_BITS = 14;
const MASK = (1 << SEGMENT_BITS) - 1;

/** The result, as nodes report it (node/digests.ts). */
export interface ExactDigest {
  /** 16 hexadecimal digits. */
  readonly digest: string;
  /** The version vector that the digest belongs to. */
  readonly vv: Readonly<Record<string, number>>;
}

export class DigestRun {
  /** The digest in hexadecimal digits; undefined until it is complete. */
  result: string | undefined;
  readonly #replica: Replica;
  readonly #removeDropped: (dropped: ReadonlySet<number>) => void;
  /** The remembered digests, in segments: two 32-bit halves per cell. */
  readonly #digests: (Int32Array | undefined)[] = [];
  /** The first pass reads the cells below this number. Later cells appear in the changes feed. */
  readonly #end: number;
  /** The two halves of the sum: the XOR of all remembered digests. */
  #high = 0;
  #low = 0;
  /** The next cell of the first pass. */
  #next = 1;
  /** Number of cells that were read again. */
  #reread = 0;
  /** The cells that have changed since the beginning and are not read again yet. */
  readonly #changed: ChangesReader;
  /** A large cell whose digest is in progress. The next slice continues it. */
  #unfinished: { readonly cell: number; readonly steps: Steps<Digest> } | undefined;
  /** How many more steps the current slice may spend on the digests of large cells. */
  #stepsLeft = 0;
  /** Large cell → the number of its reads that used up the steps of their slice. */
  readonly #longReads = new Map<number, number>();
  /** Whether a cell changes faster than it can be read. */
  #isOutpaced = false;

  constructor(replica: Replica) {
    this.#replica = replica;
    this.#changed = new ChangesReader(replica.changes, replica.changes.seal());
    this.#end = replica.cells.end;
    this.#removeDropped = (dropped) => {
      for (const cell of dropped) this.#set(cell, 0, 0);
      if (this.#unfinished !== undefined && dropped.has(this.#unfinished.cell)) this.#unfinished = undefined;
    };
    replica.onDrop.add(this.#removeDropped);
  }

  /** Reads about this many cells. Sets `result` when done. Does nothing while large frames are still being merged. */
  step(cells: number): void {
    if (this.#replica.unmergedCells > 0 || this.result !== undefined) return;
    const mustEnd = this.#isOutpaced || this.#reread > MAX_ROUNDS * this.#end;
    this.#stepsLeft = mustEnd ? Number.POSITIVE_INFINITY : STEPS_PER_SLICE;
    if (!this.#continueRead()) return;
    // The first pass.
    let budget = cells;
    for (; budget > 0 && this.#next < this.#end; budget--) if (!this.#read(this.#next++)) return;
    if (this.#next < this.#end) return;
    // Reread the changed cells. The last slice must read all of them.
    const isLast = this.#changed.left <= cells || mustEnd;
    if (isLast) budget = Number.POSITIVE_INFINITY;
    for (; budget > 0; budget--) {
      const cell = this.#changed.next();
      if (cell === undefined) break;
      this.#reread++;
      if (!this.#read(cell)) return;
    }
    if (!isLast) return;
    this.result = hex(this.#high) + hex(this.#low);
    this.stop();
  }

  /** Unregisters from the replica. Call it to abandon the computation; `step` calls it on completion. */
  stop(): void {
    this.#replica.onDrop.delete(this.#removeDropped);
  }

  /** Updates the sum with the current digest of a cell. Returns false if a large cell has used up the slice. */
  #read(cell: number): boolean {
    if (!this.#replica.cells.exists(cell)) return true;
    const steps = cellDigestInSteps(this.#replica, cell);
    if (steps === undefined) {
      const { high, low } = cellDigest(this.#replica, cell);
      this.#set(cell, high, low);
      return true;
    }
    this.#unfinished = { cell, steps };
    if (this.#continueRead()) return true;
    const count = (this.#longReads.get(cell) ?? 0) + 1;
    this.#longReads.set(cell, count);
    this.#isOutpaced ||= count > MAX_ROUNDS;
    return false;
  }

  /**
   * Continues the digest in `#unfinished`, if any. Returns false if the slice is used up. Always runs at least one
   * step, because the first step captures the cell's state, and so must run before the cell can change.
   */
  #continueRead(): boolean {
    if (this.#unfinished === undefined) return true;
    const { cell, steps } = this.#unfinished;
    let step = steps.next();
    while (--this.#stepsLeft > 0 && step.done !== true) step = steps.next();
    if (step.done !== true) return false;
    this.#unfinished = undefined;
    this.#set(cell, step.value.high, step.value.low);
    return this.#stepsLeft > 0;
  }

  /** Replaces the remembered digest of a cell, and its contribution to the sum. */
  #set(cell: number, high: number, low: number): void {
    const i = cell >>> SEGMENT_BITS;
    let segment = this.#digests[i];
    if (segment === undefined) {
      if (high === 0 && low === 0) return;
      while (this.#digests.length < i) this.#digests.push(undefined);
      segment = new Int32Array(2 << SEGMENT_BITS);
      this.#digests[i] = segment;
    }
    const at = 2 * (cell & MASK);
    this.#high ^= (segment[at] as number) ^ high;
    this.#low ^= (segment[at + 1] as number) ^ low;
    segment[at] = high;
    segment[at + 1] = low;
  }
}
