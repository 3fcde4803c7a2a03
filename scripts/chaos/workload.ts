/**
 * The interface of a workload: one kind of data that clients write, and the conditions that it must fulfil
 * (workloads.ts contains them all).
 */
import type { Database } from '../../src/client/database.js';
import type { Random } from '../../src/testing/random.js';

/** A writing client. */
export interface WorkloadClient {
  readonly name: string;
  readonly db: Database;
  readonly random: Random;
  /** Tracks a write that must be acknowledged without an error. */
  track(this: void, what: string, answer: Promise<void>): void;
}

/** One kind of data in one run. Records its own writes. */
export interface Workload {
  /** Issues a random write without awaiting it, and records the expected result. */
  write(client: WorkloadClient): void;
  /** Checks a region during the run. Returns one line per violation. */
  check?(db: Database): Promise<string[]>;
  /** Compares a region's final content with the writes. Returns one line per difference. */
  judge(db: Database): Promise<string[]>;
  /**
   * Compares the final content of all regions, read from one state of the cluster (verdict.ts). Returns one line per
   * difference.
   */
  judgeTogether?(regions: readonly Database[]): Promise<string[]>;
}
