/**
 * What a node has counted about its clients since its start. The gateways of all its copies of partitions share one
 * tally, so nothing has to be added up, and no counter falls when a partition moves away.
 */
import type { SlowLog } from './slow-log.js';

export class ClientTally {
  writes = 0;
  writeBytes = 0;
  /** The number of calls, by the code of the method. The first gateway creates it, and the slow log. */
  calls: Float64Array | undefined;
  slowLog: SlowLog | undefined;
  /** The histogram of message durations, in seconds. Set when metrics are first requested. */
  durations: { observe(seconds: number): void } | undefined;
}
