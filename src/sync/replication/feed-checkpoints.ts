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
import { indexToThin } from '../../base/thinning.js';

export const MAX_CHECKPOINTS = 64;

export class FeedCheckpoints {
  /** The position in the feed and the vector of each checkpoint, oldest first. */
  readonly #positions: number[] = [];
  readonly #vectors: VersionVector[] = [];
  /** The vector of the checkpoint that was removed last. It is reused, or it would be garbage in the old generation. */
  #spare: VersionVector | undefined;
  readonly #limit: number;

  constructor(limit: number = MAX_CHECKPOINTS) {
    this.#limit = limit;
  }

  /** Records that the feed up to `position` contains no changes beyond `vv`. */
  note(position: number, vv: VersionVector): void {
    if (position === this.#positions.at(-1)) return;
    this.#spare?.assign(vv);
    this.#vectors.push(this.#spare ?? vv.clone());
    if (this.#positions.push(position) <= this.#limit) return;
    const index = indexToThin(this.#positions, position);
    this.#positions.splice(index, 1);
    this.#spare = this.#vectors.splice(index, 1)[0];
  }

  /** The position from which to scan for a peer that covers `vv`. */
  positionFor(vv: VersionVector): number {
    // Vectors only grow, so the entries that `vv` covers in one checkpoint need no check in the older ones.
    let actor = 0;
    for (let i = this.#vectors.length - 1; i >= 0; i--) {
      const { dots } = this.#vectors[i]!;
      while (actor < dots.length && dots[actor]! <= vv.get(actor)) actor++;
      if (actor >= dots.length) return this.#positions[i]!;
    }
    return 0;
  }
}
