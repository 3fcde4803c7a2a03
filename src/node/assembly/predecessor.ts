/** What a closed node leaves to its next incarnation in the same process. It keeps no store of that node in memory. */
import type { Slices } from '../../objects/index.js';
import type { SavedTable } from '../../sync/membership/saved-members.js';
import type { CarriedData } from '../storage/carried-data.js';

export interface Predecessor {
  readonly name: string;
  /** An incarnation that the new one must exceed, because the peers know it. */
  readonly outnumberedBy?: number;
  /** No member dials an evicted node, so the new one dials these. */
  readonly members: SavedTable;
  /** Set if no data folder has all writes. */
  readonly data?: CarriedData | undefined;
  /** The complete copies of partitions that have such data. */
  readonly copies?: Map<number, Predecessor>;
  /** @internal The bytes of objects, if they are only in memory. */
  readonly slices?: Slices | undefined;
}
