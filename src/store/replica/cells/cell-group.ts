/**
 * What the cell tables (cells.ts) of a node's copies of partitions have in common.
 *
 * These tables grow at the same pace. If each enlarged its first segment in several steps, none could use the memory
 * that another has outgrown, and 64 tables would leave 43 MB of holes in the process. So they allocate a whole segment
 * early. The system provides its pages only when they are first written, so only the used records count as memory.
 */
import { RECORD_WORDS, RECORDS_BITS } from '../../../crdt/memory/slot-layout.js';
import { EntryPool } from '../changes/entry-pool.js';
import { RowPolicy } from '../rows/row-policy.js';

const SEGMENT_BYTES = (RECORD_WORDS * 4) << RECORDS_BITS;

export class CellGroup {
  readonly feedEntries: EntryPool = new EntryPool();
  /** The threshold for rows counts the documents of the whole node. */
  readonly rowPolicy: RowPolicy = new RowPolicy();
  /** Whether the tables allocate a whole segment early. */
  readonly allocatesAhead: boolean;

  /** @param spareBytes the limit for unused records. They do take memory on some systems, for example with huge pages */
  constructor(partitions: number, spareBytes: number) {
    this.allocatesAhead = partitions * SEGMENT_BYTES <= spareBytes;
  }
}
