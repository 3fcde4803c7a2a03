/** What the node and its console agree on about the load of clients. It has no imports, because a browser loads it. */

/** The console's option `session` begins with this. Its reads are not recorded, or they would hide the real load. */
export const CONSOLE_SESSION = 'merganser-console-';

export interface Latency {
  readonly medianMs: number;
  readonly p99Ms: number;
}

/** The counters are totals of all protocols at this node. */
export interface Activity {
  /** Milliseconds of a monotonic clock. */
  readonly at: number;
  readonly operations: number;
  readonly hits: number;
  readonly misses: number;
  readonly clients: number;
  /** The execution time in a sample of the latest commands. */
  readonly latency: Latency | undefined;
  readonly hasDisk: boolean;
}
