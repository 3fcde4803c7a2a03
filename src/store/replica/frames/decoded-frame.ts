/**
 * A frame, the changed cells that another replica has sent, decoded but not yet merged. A small frame lists its cells.
 * The cells of a large frame are in a staging area (staging-area.ts).
 */
import type { Slots } from '../../../crdt/memory/slots.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import type { StagingArea } from './staging-area.js';

export interface DecodedFrame {
  /** The cells of a large frame. `cells` and `heads` are then empty. */
  readonly area?: StagingArea;
  /** The storage of the received states, separate from the storage of the replica. */
  readonly slots: Slots;
  /** The cells of a small frame, by their numbers in this replica. No cell occurs twice. */
  readonly cells: readonly number[];
  /** For each of `cells`, the first slot of its state in `slots`. */
  readonly heads: readonly number[];
  /** The sender's version vector. */
  readonly top: VersionVector;
  /**
   * Whether the frame also removes data from the cells that it omits: the writes that `ghostFloor` covers. This is
   * rare. It is needed if the sender has dropped ghosts (tombstones) that this replica has not seen. The sender then
   * sends a *full* frame, with all its cells, so that an omission stands for a removal.
   *
   * Example: the receiver has the element `red`, added by us:3. The frame omits it, and `ghostFloor` is us:7. So the
   * sender has removed `red`, and has since dropped its ghost.
   */
  readonly removesOmitted: boolean;
  /** A version vector that covers all ghosts that the sender has dropped (ghosts.ts). */
  readonly ghostFloor: VersionVector;
  /** Runs first when a spooled frame is applied (sync/bulk/spooled-transfer.ts). */
  readonly makeRoom?: () => void;
}

/** Wraps the staging area of a large frame in a `DecodedFrame`. */
export function frameOf(
  area: StagingArea,
  top: VersionVector,
  removesOmitted: boolean,
  ghostFloor: VersionVector,
): DecodedFrame {
  return { slots: area.slots, cells: [], heads: [], top, removesOmitted, ghostFloor, area };
}
