/**
 * The memory, lag and traffic of all nodes during the last hour, as this node sees them. The console draws them, so
 * that an operator sees what has changed without a monitoring system.
 *
 * A sample is taken every ten seconds. An hour takes about 40 kB of memory for each node.
 */
import type { PeerStatus } from '../../sync/peer-status.js';
import type { HistoryReport } from './history-report.js';
import type { Timers } from '../runtime/timers.js';

/** Interval between samples, and their number in an hour. */
const SAMPLE_MS = 10_000;
const MAX_SAMPLES = 360;

type Peer = Pick<PeerStatus, 'node' | 'region' | 'state' | 'lagMs' | 'memory' | 'sentBytes' | 'receivedBytes'>;

/** The input for one sample: the current measurements of this node and its peers. */
export interface HistorySource {
  readonly node: string;
  readonly region: string;
  /** Used share of the memory limit, from 0 to 1. */
  readonly memoryShare: number;
  readonly peers: readonly Peer[];
}

/** The values of one node in one sample; null: unknown. */
interface Values {
  readonly region: string;
  readonly memoryShare: number | null;
  readonly lagMs: number | null;
  readonly bytesPerSecond: number | null;
}

export class History {
  readonly #timers: Timers;
  readonly #wall: () => number;
  readonly #source: () => HistorySource;
  readonly #samples: { readonly at: number; readonly nodes: ReadonlyMap<string, Values> }[] = [];
  /** Each peer's cumulative byte count at the previous sample, from which the next rate is computed. */
  #previousTotals: ReadonlyMap<string, number> = new Map();
  #cancelTimer: (() => void) | undefined;

  /** @param wall the time in milliseconds since 1970 */
  constructor(timers: Timers, wall: () => number, source: () => HistorySource) {
    this.#timers = timers;
    this.#wall = wall;
    this.#source = source;
  }

  /** Takes a sample now, and one after each interval. */
  start(): void {
    this.#cancelTimer = this.#timers.after(SAMPLE_MS, () => this.start());
    this.#sample();
  }

  stop(): void {
    this.#cancelTimer?.();
  }

  report(): HistoryReport {
    const own = this.#source();
    const regions = new Map<string, string>([[own.node, own.region]]);
    for (const { nodes } of this.#samples) for (const [node, { region }] of nodes) regions.set(node, region);
    const seriesOf = (node: string, name: 'memoryShare' | 'lagMs' | 'bytesPerSecond'): (number | null)[] =>
      this.#samples.map(({ nodes }) => nodes.get(node)?.[name] ?? null);
    return {
      times: this.#samples.map(({ at }) => at),
      nodes: [...regions].map(([node, region]) => ({
        node,
        region,
        memoryShare: seriesOf(node, 'memoryShare'),
        lagMs: seriesOf(node, 'lagMs'),
        bytesPerSecond: seriesOf(node, 'bytesPerSecond'),
      })),
    };
  }

  #sample(): void {
    const { node, region, memoryShare, peers } = this.#source();
    const at = this.#wall();
    const nodes = new Map(peers.map((peer) => [peer.node, this.#valuesOf(peer, at)]));
    const bytesPerSecond = [...nodes.values()].reduce((sum, peer) => sum + (peer.bytesPerSecond ?? 0), 0);
    nodes.set(node, { region, memoryShare, lagMs: null, bytesPerSecond });
    this.#previousTotals = new Map(peers.map((peer) => [peer.node, totalBytes(peer)]));
    this.#samples.push({ at, nodes });
    if (this.#samples.length > MAX_SAMPLES) this.#samples.shift();
  }

  /** The values of a peer in the sample at the time `at`. */
  #valuesOf(peer: Peer, at: number): Values {
    const seconds = (at - (this.#samples.at(-1)?.at ?? at)) / 1000;
    // Clamp to zero, because the byte count starts again when the peer restarts.
    const bytes = Math.max(0, totalBytes(peer) - (this.#previousTotals.get(peer.node) ?? 0));
    return {
      region: peer.region,
      memoryShare: peer.memory?.share ?? null,
      // A remote peer was never linked to this node, so its lag is unknown.
      lagMs: peer.state === 'remote' ? null : peer.lagMs,
      // No time has passed in the first sample, or if the clock was set back.
      bytesPerSecond: seconds > 0 ? bytes / seconds : 0,
    };
  }
}

function totalBytes({ sentBytes, receivedBytes }: Peer): number {
  return sentBytes + receivedBytes;
}
