/** The date of a node: that of the system, or one that a test sets. */
import type { SpoolPort } from '../../store/replica/frames/spool.js';
import type { ReplicatorOptions } from '../../sync/options.js';

export interface WallClock {
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Whether a test sets the time, so that a jump is no mistake. */
  readonly isSetByTest: () => boolean;
}

export const SYSTEM_CLOCK: WallClock = { now: () => Date.now(), isSetByTest: isDateFake };

/** What differs in the nodes of a test cluster or a simulation. */
export interface TestTiming {
  readonly clock: WallClock;
  readonly downAfterMs: number;
  /** Periods and thresholds for which users have no option. */
  readonly replication?: Partial<ReplicatorOptions>;
  readonly storage?: { readonly checkpointBytes?: number };
  readonly compaction?: { readonly firstMs: number; readonly everyMs: number; readonly staggerMs: number };
  readonly tuneSpools?: (spools: SpoolPort) => void;
}

/** Knows the marks of Vitest, Jest and `node:test`. Libraries that merely wrap `Date` must not count. */
function isDateFake(): boolean {
  return 'clock' in Date || 'isMock' in Date || Date.name === 'MockDate';
}
