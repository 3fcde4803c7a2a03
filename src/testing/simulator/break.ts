/**
 * A *break* is a known bug that the simulator reintroduces, to prove that its checks find the bug. A *world* is the
 * simulated cluster of one seed.
 */
import type { Bias } from './plan.js';
import type { Process } from './process.js';

export interface Break {
  /** If the bug is one of the ten mistakes of naive replication in docs/internals/replication.md: its number, H1 to H10. */
  readonly hole?: `H${number}`;
  /** Description of the bug. */
  readonly bug: string;
  /** If set, a restarted node keeps its incarnation number, so peers cannot tell the new process from the old one. */
  readonly sameIncarnation?: true;
  /** Restricts the search to the kind of world that exposes the bug quickly. By default, worlds are fully random. */
  readonly bias?: Bias;
  /** The first seed to try; 1 by default. To save time on a rare bug, set it at or just below a seed that fails. */
  readonly from?: number;
  /** Injects the bug by patching methods. The simulation calls it for each new process, before restoring any data. */
  introduce(process: Process): void;
}
