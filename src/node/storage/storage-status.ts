/** What the status of a node shows of its data folder. */
import type { JournalStatus } from './journal.js';
import type { FsyncPolicy } from '../runtime/fsync-policy.js';

/** Data on disk. */
export interface StorageStatus extends JournalStatus {
  readonly folder: string;
  readonly fsync: FsyncPolicy;
}
