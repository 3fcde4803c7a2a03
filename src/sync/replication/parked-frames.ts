/**
 * Determines which received frames can be applied. A frame leads from the version vector `base` to `top`. It can be
 * applied when this replica covers its base; until then it is *parked* in the queue of its link. Frames of two links
 * can wait for each other, if each sender omitted changes that the other brings. They are then applied together in one
 * step.
 *
 * Example: the frame of `us` contains the write us:5 and omits eu:7, so its base requires eu:7. The frame of `eu`
 * contains eu:7 and requires us:5. Neither can be applied alone, but both can together.
 *
 * `jointCover` finds the largest such set:
 *
 *   1. It takes all queued frames, and computes the *cover*: the version vector that they reach together. The cover
 *      begins as this replica's vector. For each actor, a frame raises it to the frame's `top`, but only once it has
 *      reached the frame's `base`. So a frame cannot cover its own base (hole H5 in docs/internals/replication.md).
 *   2. It truncates each queue at the first frame whose base is not covered.
 *   3. It repeats both steps until no queue is truncated.
 *
 * Frames that wait too long, or too many of them, are refused with a NACK, and the sender starts again with all
 * changes. A node never stops reading a link because of parked frames.
 * Cost: none for frames that need not wait; (frames × actors) per round for others.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { BulkReceive } from '../bulk/bulk-receive.js';
import type { FrameVectors } from '../wire/frame.js';

/** A queued frame. It inherits `entries`, which lists its two version vectors as `{ actor, base, top }`. */
export interface ParkedFrame extends FrameVectors {
  /** The sequence number of the frame. It starts again at 0 after each NACK. */
  readonly seq: number;
  /** The sender's hybrid logical clock (base/hlc.ts). */
  readonly hlc: number;
  /** Whether it contains all cells of the sender, instead of recent changes. */
  readonly full: boolean;
  /** Length of the message. */
  readonly bytes: number;
  /** The encoded cells. For a bulk transfer, only the cells in its final message, COMMIT. */
  readonly body: Uint8Array;
  /** Set for a bulk transfer (a frame that is sent in many messages): the chunks that arrived before COMMIT. */
  readonly transfer?: BulkReceive;
  readonly parkedAt: number;
  /**
   * If the frame claims suspiciously many writes of an actor, frame-claims.ts requests a confirmation from that actor's
   * node. This map has the id and the time of each request, by actor.
   */
  requests?: Map<number, { readonly id: number; readonly at: number }>;
}

/** Whether `have` covers the frame's base. */
export function isApplicable(frame: FrameVectors, have: VersionVector): boolean {
  return frame.entries.every(({ actor, base }) => base <= have.get(actor));
}

/** For each queue, the number of leading frames that can be applied together. */
export function jointCover(queues: readonly (readonly FrameVectors[])[], vv: VersionVector): number[] {
  const taken = queues.map((queue) => queue.length);
  for (;;) {
    // Step 1: compute the version vector that the taken frames reach together.
    const cover = coverOf(queues, taken, vv);
    // Step 2: truncate each queue at the first frame that this vector does not make applicable.
    let isTruncated = false;
    queues.forEach((queue, i) => {
      const firstUncovered = queue.slice(0, taken[i]).findIndex((frame) => !isApplicable(frame, cover));
      if (firstUncovered === -1) return;
      taken[i] = firstUncovered;
      isTruncated = true;
    });
    if (!isTruncated) return taken;
  }
}

/** The version vector that `vv` reaches with the first `taken[i]` frames of each queue. */
function coverOf(
  queues: readonly (readonly FrameVectors[])[],
  taken: readonly number[],
  vv: VersionVector,
): VersionVector {
  const cover = vv.clone();
  const entries = queues.flatMap((queue, i) => queue.slice(0, taken[i]).flatMap((frame) => frame.entries));
  for (let raised = true; raised;) {
    raised = false;
    for (const { actor, base, top } of entries) {
      const reached = cover.get(actor);
      const continuesCover = base <= reached && top > reached;
      if (!continuesCover) continue;
      cover.set(actor, top);
      raised = true;
    }
  }
  return cover;
}
