/** Chooses where values go while memory is short: to a plain file, or to an LMDB database. */
import type { SpillFile } from '../../crdt/memory/spilled-bytes.js';
import { DiskSpillFile } from './spill-file.js';
import { LmdbSpill, loadLmdb } from './spill-lmdb.js';

export const SPILL_KINDS = ['file', 'lmdb'] as const;
export type SpillKind = (typeof SPILL_KINDS)[number];
export const DEFAULT_SPILL: SpillKind = 'file';

export interface SpillStore extends SpillFile {
  /** The error of the last write, if it failed. */
  readonly problem: string | undefined;
  /** The size of a memory-mapped file. */
  readonly mappedBytes?: number;
  close(): void;
}

/** Errors: BAD_CONFIG if the package that this kind needs is missing. */
export function checkSpill(kind: SpillKind): void {
  if (kind === 'lmdb') loadLmdb();
}

export function spillStoreIn(folder: string, kind: SpillKind = DEFAULT_SPILL): SpillStore {
  return kind === 'lmdb' ? new LmdbSpill(folder) : new DiskSpillFile(folder);
}
