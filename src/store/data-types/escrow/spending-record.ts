/** A write-ahead log of the uses of rights, which survives a crash of the process. doubt.ts reads it. */
import type { Side } from '../../../crdt/bounded/escrow.js';

export interface Use {
  /** The hash of the counter's key. A collision can only freeze rights of another counter too. */
  readonly key: number;
  readonly generation: number;
  /** Undefined for either side. */
  readonly side: Side | undefined;
  readonly amount: number;
  /** The write that spends. */
  readonly dot: number;
  /** For an *overdraft*, which exceeds the limit that is backed up: the write with the higher limit. Otherwise 0. */
  readonly limitDot: number;
  /** Whether it may spend the reserve of a counter that no other node knows yet (initial-rights.ts). */
  readonly isFromReserve: boolean;
}

/** The log of an earlier process. */
export interface EarlierUses {
  readonly byKey: ReadonlyMap<number, readonly Use[]>;
  /** Whether the process has stopped in order, and its last rows were backed up. */
  readonly isStopBackedUp?: boolean;
  /** Whether it has all uses after this dot. If not, it still has one of each overdraft, but not their sum. */
  isCompleteAfter(dot: number): boolean;
}

export interface SpendingRecord {
  /** By incarnation. */
  readonly earlier: ReadonlyMap<number, EarlierUses>;
  /** Called before this process reserves rights, so that there is a log even if it spends none. */
  begin(): void;
  /** Called before the write that spends. Errors: DISK_FAILED, INSUFFICIENT_RIGHTS while the disk is slow. */
  note(use: Use): void;
  /** Whether the journal has a write of this process. If not, asks for a sync. */
  ensureSaved(dot: number): boolean;
  /** Called after the last write of a process whose published limits are all backed up, for the next one to use. */
  leaveLimits(): void;
  /** The incarnation that has left its limits to this process, and to no other. */
  claimLimits(): number | undefined;
}

export function groupByKey(uses: Iterable<Use>): Map<number, Use[]> {
  const groups = new Map<number, Use[]>();
  for (const use of uses) if (groups.get(use.key)?.push(use) === undefined) groups.set(use.key, [use]);
  return groups;
}
