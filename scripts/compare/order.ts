/** What a campaign asks of its workers. */
import type { Program } from './programs.js';

export interface Order {
  /** Each is a revision, or the folder of a build. */
  readonly previous: string;
  readonly present: string;
  readonly programs: readonly Program[];
  /** The file that exports INTENDED_DIFFERENCES, if it is not the real one. A message cannot carry their functions. */
  readonly table?: string;
}
