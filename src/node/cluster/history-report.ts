/** The response of `/history`: the last hour of measurements of all nodes, as seen by the reporting node. */

/** The measurements of one node. Each list has one entry per sample, which is null if the value is unknown. */
export interface NodeHistory {
  readonly node: string;
  readonly region: string;
  /** Used share of the memory limit, from 0 to 1. */
  readonly memoryShare: readonly (number | null)[];
  /** How far `node` is behind the reporting node. Always null for the reporting node itself. */
  readonly lagMs: readonly (number | null)[];
  /** The traffic between `node` and the reporting node, in both directions. For the reporting node: its total. */
  readonly bytesPerSecond: readonly (number | null)[];
}

export interface HistoryReport {
  /** The times of the samples, in milliseconds since 1970, the oldest first. */
  readonly times: readonly number[];
  /** The reporting node comes first. */
  readonly nodes: readonly NodeHistory[];
}
