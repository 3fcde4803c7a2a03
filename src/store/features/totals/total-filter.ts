/** A condition of a total, with what indexes and the routing of changes must know about it. */
import type { Filter } from '../collections/query.js';
import type { Range } from '../collections/value-index.js';

export interface TotalFilter extends Filter {
  /** For a range that compares by value: disjoint ranges with all stored values that may lie in it. */
  readonly candidates?: readonly Range[];
  /** A cheap test that rules out some of the candidates. */
  readonly excludes?: ((value: unknown) => boolean) | undefined;
}
