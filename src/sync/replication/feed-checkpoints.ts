/**
 * Finds the position in the changes feed (the cells in the order of their last change) from which a peer needs changes.
 * A *checkpoint* records which version vector this replica had at a position of the feed. A peer lacks only changes
 * after the newest checkpoint that it covers, so the feed is scanned from there, not from the beginning.
 *
 * Example: position 10 was reached at us:5, and position 20 at us:9. A peer with us:7 receives the changes after
 * position 10.
 *
 * Memory is bounded, because `indexToThin` keeps older checkpoints at growing distances. A scan may therefore begin too early,
 * but the extra work is only a fraction of the changes that the peer lacks, however long this node has run.
 * Cost: a copy of the version vector and a look at 64 checkpoints in each step with changes.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import { indexToThin } from './timeline.js';

const MAX_CHECKPOINTS = 64;

export class FeedCheckpoints {
  /** Oldest first. `at` is the position in the feed. */
  readonly #checkpoints: { readonly at: number; readonly vv: VersionVector }[] = [];
  /** The `at` of each checkpoint. Each step scans them, which takes far fewer cache misses in an array of their own. */
  readonly #positions: number[] = [];

  /** Records that the feed up to `position` contains no changes beyond `vv`. */
  note(position: number, vv: VersionVector): void {
    if (position === this.#checkpoints.at(-1)?.at) return;
    this.#checkpoints.push({ at: position, vv: vv.clone() });
    if (this.#positions.push(position) <= MAX_CHECKPOINTS) return;
    const index = indexToThin(this.#positions, position);
    this.#positions.splice(index, 1);
    this.#checkpoints.splice(index, 1);
  }

  /** The position from which to scan for a peer that covers `vv`. */
  positionFor(vv: VersionVector): number {
    return this.#checkpoints.findLast((point) => vv.covers(point.vv))?.at ?? 0;
  }
}
