/**
 * The JSON data that the demo provides to its pages. The demo simulates telephone calls in several regions. A user can
 * *cut* the links between the regions, and later *heal* (reconnect) them.
 */

/** The register with the address of the demo's HTTP interface. */
export const CONTROL_KEY = 'demo/control';

export interface RegionState {
  readonly region: string;
  readonly url: string;
  readonly running: boolean;
  /** Differs for each run of the region's node, so it shows a restart. */
  readonly incarnation: number | undefined;
  /** Writes that another region has and this one lacks; undefined while the region is away. */
  readonly lacks: number | undefined;
  /** A hash of the region's data. */
  readonly digest: string | undefined;
  /** The total number of simulated telephone calls, as this region sees it. */
  readonly calls: number | undefined;
  /** With `--nodes`, the number of partitions that each running node serves. */
  readonly partitions?: readonly number[];
}

export interface LinkState {
  readonly name: string;
  /** The two regions that the link connects. */
  readonly ends: readonly [string, string];
  readonly roundTripMs: number;
  readonly cut: boolean;
}

/** An ongoing network partition between the regions. */
export interface Apart {
  /** The time since the cut. */
  readonly forMs: number;
  /** Writes by clients since the cut, per region. */
  readonly writes: Readonly<Record<string, number>>;
}

/** The data sent from one region to another after a heal. */
export interface Direction {
  readonly from: string;
  readonly to: string;
  /** Writes of `from` that `to` lacked at the time of the heal. */
  readonly lacked: number;
  readonly bytes: number;
  /** Messages with changes. */
  readonly frames: number;
  /** Keys, elements and fields in these messages. */
  readonly cells: number;
  /** Size of those writes if each were sent individually. */
  readonly bytesIfSentSingly: number;
}

export interface HealReport {
  /** Time of completion, in milliseconds since 1970. */
  readonly at: number;
  /** How long the partition lasted. */
  readonly apartMs: number;
  /** Milliseconds from the heal until all regions had all writes; undefined if that took too long. */
  readonly tookMs: number | undefined;
  /** Writes by clients during the cut, per region. */
  readonly writes: Readonly<Record<string, number>>;
  readonly directions: readonly Direction[];
  /** Sum over all directions. */
  readonly bytes: number;
  readonly bytesIfSentSingly: number;
}

export interface DemoState {
  /** The simulated time in milliseconds since 1970. */
  readonly clock: number;
  /** Simulated seconds per second. */
  readonly speed: number;
  /** Writes that were given up because too many waited for an unreachable region. */
  readonly refused: number;
  /**
   * same: equal version vectors and digests. apart: some region lacks writes. different: equal vectors with different
   * digests, which must never happen.
   */
  readonly verdict: 'same' | 'apart' | 'different';
  readonly regions: readonly RegionState[];
  readonly links: readonly LinkState[];
  /** Set while a link is cut. */
  readonly apart: Apart | undefined;
  /** The last heal that transferred writes. */
  readonly healed: HealReport | undefined;
}
