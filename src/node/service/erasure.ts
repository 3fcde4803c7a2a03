/** What front ends need to erase, restore and move the keys with a prefix (assembly/erasure.ts). */
import type { PrefixDeletionAnswer, PrefixDeletionRequest } from '../../protocol/prefix-deletion.js';
import type { CompactionResult } from '../storage/compaction.js';

export interface Erasure {
  /** Concerns only this store. Errors: those of storage/prefix-deletion.ts. */
  deletePrefix(request: PrefixDeletionRequest, signal: AbortSignal): Promise<PrefixDeletionAnswer>;
  /** Concerns all members, and at a node with partitions all of these. Errors: those of storage/compaction.ts. */
  compact(): Promise<CompactionResult>;
  /** The members for which deleted data stays. */
  obstacles(): readonly string[];
  /** A settled read of this store. Errors: TIMEOUT, SHUTTING_DOWN. */
  settled(): Promise<void>;
}
