/**
 * The part of a bulk transfer that has gone to a file, because it does not fit beside the data that it replaces.
 * After COMMIT, `prepare` works through these stages, while the node serves its old state:
 *
 *   1. It creates the new cells, and notes where each state lies (spool-scan.ts).
 *   2. A survey estimates by how much the merge would make the data grow.
 *   3. That much is loaded into memory. So a real allocation decides whether the frame fits, and the states that stay in
 *      the file take no more than the merge frees.
 *
 * The frame is then applied like any large one. If memory ran out in stage 1 or 3, but dropping the removed cells makes
 * enough room, the frame is *cramped*: the step that applies it first drops these cells, and creates the remaining ones.
 *
 * Invariant: no data changes before the step in which the whole frame becomes visible.
 * Cost: each state is decoded three times. A cramped frame blocks the node for some seconds per million cells.
 */
import { assert } from '../../base/assert.js';
import { finish, type Steps } from '../../base/steps.js';
import type { WireContext } from '../../crdt/crdt.js';
import { checkCapacity } from '../../store/replica/cells/capacity.js';
import type { DecodedFrame } from '../../store/replica/frames/decoded-frame.js';
import { Spool, type SpooledChunk, type SpoolPort } from '../../store/replica/frames/spool.js';
import type { StagingArea } from '../../store/replica/frames/staging-area.js';
import type { Replica } from '../../store/replica/replica.js';
import type { CellNumbers } from '../wire/cell-numbers.js';
import { type ScannedCells, SpoolScan } from './spool-scan.js';
import { Survey, type SurveyedFrame } from './survey.js';

/** The memory for listing one cell, or for passing over it. */
const LISTING_BYTES = 16;
const STEP_BYTES = 1 << 20;

export interface Verdict {
  readonly fits: boolean;
  /** `Survey.renewed`; undefined if the frame was too large even for a survey. */
  readonly renewed?: { has(cell: number): boolean };
}

export class SpooledTransfer {
  readonly #replica: Replica;
  readonly #area: StagingArea;
  readonly #port: SpoolPort;
  readonly #spool: Spool;
  readonly #expectedCells: number;
  /** By chunk, because each link of a resumed transfer has its own. */
  readonly #numbers: CellNumbers[] = [];
  /** The number of leading chunks whose cells all exist. */
  #listedChunks = 0;
  #isCramped = false;
  #isFinished = false;
  #missingCells = 0;

  constructor(replica: Replica, area: StagingArea, port: SpoolPort, expectedCells: number) {
    assert(area.spool === undefined, 'a transfer has one spool');
    this.#replica = replica;
    this.#area = area;
    this.#port = port;
    this.#expectedCells = expectedCells;
    this.#spool = area.spool = new Spool(port.open(), replica.vv);
  }

  /** If so, further chunks stay in memory. */
  get hasDiskFailed(): boolean {
    return this.#spool.hasDiskFailed;
  }

  append(cells: Uint8Array, context: WireContext, numbers: CellNumbers): void {
    if (cells.length === 0) return;
    this.#spool.append(cells, context);
    this.#numbers.push(numbers);
  }

  /** No step may run while an earlier large frame is being merged. Errors: those of `SpoolScan.read`. */
  *prepare(frame: SurveyedFrame, sliceCells: number): Steps<Verdict> {
    const { cells } = this.#replica;
    const area = this.#area;
    const survey = new Survey(this.#replica, area, frame);
    const hasRoom = (bytes = 0): boolean => this.#port.hasMemoryFor(bytes);
    const unlistedCells = (): number => Math.min(cells.count, Math.max(0, this.#expectedCells - area.unmerged));
    this.#listedChunks = yield* this.#scan('all', () => hasRoom(LISTING_BYTES * unlistedCells()));
    const mayFit = (): boolean => survey.missingCells <= 2 * cells.count + sliceCells || hasRoom();
    this.#isCramped = this.#listedChunks < this.#numbers.length;
    if ((yield* this.#scan('existing', mayFit, survey)) < this.#numbers.length) return { fits: false };

    yield* this.#visitCells(
      survey,
      sliceCells,
      () => true,
      (cell) => survey.examine(cell),
    );
    this.#missingCells = survey.missingCells + survey.addedFields;
    const load = (cell: number): void => {
      if (survey.stateBytes <= 0 || !this.#spool.grows(cell)) return;
      area.load(cell, (head) => (survey.stateBytes -= survey.sizeOf(this.#replica.type(cell), area.slots, head)));
    };
    yield* this.#visitCells(survey, sliceCells, () => survey.stateBytes > 0 && hasRoom(), load);
    this.#isCramped ||= survey.stateBytes > 0;
    const growth = survey.stateBytes + survey.cellBytes;
    return { fits: growth <= 0 || hasRoom(growth), renewed: survey.renewed };
  }

  /** Call it in the step that applies the frame. It changes no data. Errors: TOO_MANY_KEYS, DISK_FAILED. */
  finish(): void {
    if (this.#missingCells > 0) checkCapacity(this.#replica.cells, this.#missingCells + 1);
    // A cell that another writer has created since the survey must not count as omitted.
    finish(this.#scan('existing'));
    this.#spool.known = this.#replica.vv.clone();
    this.#isFinished = true;
  }

  /** The first part of applying the frame. */
  makeRoom(frame: DecodedFrame): void {
    assert(this.#isFinished, 'no data changes before the whole frame is validated');
    if (!this.#isCramped) return;
    try {
      finish(this.#replica.merger.freeAhead(frame, this.#area));
      if (frame.removesOmitted) finish(this.#replica.ghosts.dropForgotten(frame.ghostFloor));
      finish(this.#scan('missing'));
    } catch (error) {
      this.#port.crash(error);
    }
  }

  /** Passes over the chunks that are not listed completely. Returns the index at which it has stopped. */
  *#scan(wanted: ScannedCells, mayContinue = (): boolean => true, survey?: Survey): Steps<number> {
    const scan = new SpoolScan(this.#replica, this.#area, wanted, survey);
    assert(this.#numbers.length === this.#spool.chunks.length, 'each chunk has the numbers of its link');
    let i = this.#listedChunks;
    for (; i < this.#numbers.length && mayContinue(); i++) {
      scan.read(this.#spool, this.#spool.chunks[i] as SpooledChunk, this.#numbers[i] as CellNumbers);
      yield;
    }
    return i;
  }

  *#visitCells(
    survey: Survey,
    sliceCells: number,
    mayContinue: () => boolean,
    visit: (cell: number) => void,
  ): Steps<void> {
    const { end } = this.#replica.cells;
    for (let cell = 1; cell < end && mayContinue(); yield) {
      const [lastCell, lastByte] = [Math.min(end, cell + sliceCells), survey.weighedBytes + STEP_BYTES];
      while (cell < lastCell && survey.weighedBytes < lastByte) visit(cell++);
    }
  }
}
