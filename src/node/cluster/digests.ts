/**
 * Computes the digest of the whole store on request: a hash by which operators and tests compare replicas. The work is
 * done in slices of a few milliseconds, and writes continue in between. `DigestRun` rereads the cells that they change,
 * so the result describes the moment at which the computation ends. Requests that arrive meanwhile can therefore share
 * it.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MerganserError } from '../../base/error.js';
import { DigestRun, type ExactDigest } from '../../store/replica/digests/exact-digest.js';
import type { Engine } from '../../store/engine.js';

/** The number of cells that are read before the time is checked again. */
const CELLS_PER_STEP = 2_000;
const SLICE_MS = 5;

export class Digests {
  /** Of the running computation. */
  cellsLeft = 0;
  readonly #store: Engine;
  #running: Promise<ExactDigest> | undefined;
  #isStopped = false;

  constructor(store: Engine) {
    this.#store = store;
  }

  /** Starts a computation, or joins the one in progress. Errors: SHUTTING_DOWN. */
  compute(): Promise<ExactDigest> {
    this.#running ??= this.#computeInSlices();
    return this.#running;
  }

  /** Makes the running computation and all later ones fail with SHUTTING_DOWN. */
  stop(): void {
    this.#isStopped = true;
  }

  async #computeInSlices(): Promise<ExactDigest> {
    const run = new DigestRun(this.#store.replica);
    try {
      do {
        await nextTurn();
        if (this.#isStopped) throw new MerganserError('SHUTTING_DOWN', 'the node stops');
        this.#runSlice(run);
        this.cellsLeft = run.cellsLeft;
      } while (run.result === undefined);
    } finally {
      run.stop();
      this.#running = undefined;
    }
    return { digest: run.result, vv: this.#store.vv() };
  }

  #runSlice(run: DigestRun): void {
    const end = performance.now() + SLICE_MS;
    do {
      run.step(CELLS_PER_STEP);
      // While a large batch of changes from a peer is being merged, `step` does nothing, so the slice ends at once.
      if (this.#store.replica.unmergedCells > 0) return;
    } while (run.result === undefined && performance.now() < end);
  }
}
