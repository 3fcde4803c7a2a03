/**
 * A frame, the changed cells that another replica has sent, decoded but not yet merged. A small frame lists its cells.
 * The cells of a large frame are in a staging area (staging-area.ts).
 */
import type { Slots } from '../../crdt/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { StagingArea } from './staging-area.js';

export interface DecodedFrame {
  /** The cells of a large frame. `cells` and `heads` are then empty. */
  readonly area?: StagingArea;
  /** The storage of the received states, separate from the storage of the replica. */
  readonly slots: Slots;
  /** Local cell numbers, each once. */
  readonly cells: readonly number[];
  /** For each of `cells`, the first slot of its state in `slots`. */
  readonly heads: readonly number[];
  /** The sender's version vector. */
  readonly top: VersionVector;
  /**
   * Whether the receiver must also change the cells that the frame omits, and remove from them the writes that
   * `ghostFloor` covers. True only for a full frame (one with all cells of its sender), and only if the sender has
   * dropped ghosts that this replica has not seen, which is rare. Example: the receiver has the element `red`, added by
   * us:3. The frame omits it, and the floor is us:7. So the sender has removed `red`, and has dropped its ghost since.
   */
  readonly removesOmitted: boolean;
  /** Covers the removals of which the sender has dropped all traces (ghosts.ts). */
  readonly ghostFloor: VersionVector;
}

/** Returns the frame whose cells are in a staging area. */
export function frameOf(
  area: StagingArea,
  top: VersionVector,
  removesOmitted: boolean,
  ghostFloor: VersionVector,
): DecodedFrame {
  return { slots: area.slots, cells: [], heads: [], top, removesOmitted, ghostFloor, area };
}
