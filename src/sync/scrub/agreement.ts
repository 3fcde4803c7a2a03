/** The result of comparing a peer's content with this node's, as reported by status. */
import type { ReadableName } from '../../store/replica/cells/cell-path.js';

export interface Agreement {
  /**
   * - equal: both have the same writes, and no difference is known.
   * - catching up: one side has more writes.
   * - DIFFERENT: a comparison found cells that should be equal but are not.
   * - unknown: there is no link.
   */
  readonly state: 'equal' | 'catching up' | 'DIFFERENT' | 'unknown';
  /** Milliseconds since the last comparison. */
  readonly comparedAgeMs: number | undefined;
  /** Share of the state that could be compared; cells that were being written are excluded. */
  readonly comparedShare: number | undefined;
  /** The first hundred differing cells. */
  readonly differing: readonly ReadableName[];
  /** Whether more cells differ than `differing` lists. */
  readonly more: boolean;
}
