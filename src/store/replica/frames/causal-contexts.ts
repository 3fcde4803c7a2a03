/**
 * Causal contexts of cells while several frames are merged in one step (frame-merger.ts). The context of a cell is the
 * version vector of the writes that its state reflects: a write that the context covers and the state lacks was
 * removed.
 *
 * Each frame raises the contexts of its own cells only. Otherwise the writes that a later frame brings for other cells
 * would appear removed (H4 in docs/internals/replication.md).
 *
 * Example: the replica is at us:4, and merges a frame with the `top` us:5, eu:1. The cells of this frame then have the
 * context us:5, eu:1, and share one vector for it. All other cells still have us:4.
 */
import type { VersionVector } from '../../../crdt/version-vector.js';

/** Joins `top`, the version vector of a frame's sender, into the contexts of the cells that the frame contains. */
export class RaisedContexts {
  readonly #top: VersionVector;
  /** Caches the results of `raise` by the identity of the input vector, so that cells share one result. */
  readonly #raised = new Map<VersionVector, VersionVector>();

  constructor(top: VersionVector) {
    this.#top = top;
  }

  /** Returns `context` joined with `top`, without changing `context`. The result is shared and must not be modified. */
  raise(context: VersionVector): VersionVector {
    let raised = this.#raised.get(context);
    if (raised !== undefined) return raised;
    raised = context.clone();
    raised.join(this.#top);
    this.#raised.set(context, raised);
    return raised;
  }
}
