/**
 * Changes the nodes during a replay with `--nodes`: in each region one node joins, one leaves, and one is killed and
 * never returns. Events continue meanwhile, until the next change is due.
 *
 * The nodes are killed one after the other, because `durable: 1` promises only two copies of a write.
 *
 * Tops and quantiles are written only between the changes. A client repeats an unanswered write at another node, which
 * may not have the first execution yet, and these types cannot take a duplicate back.
 */
import type { Lane } from './lane.js';
import type { PartitionedCluster } from './partitioned-cluster.js';
import { type Region, REGIONS } from './record.js';

/** `at` is the fraction of the events after which a change begins. */
const CHANGES = [
  { at: 0.05, kind: 'join', regions: REGIONS },
  { at: 0.3, kind: 'leave', regions: REGIONS },
  { at: 0.55, kind: 'kill', regions: ['us'] },
  { at: 0.7, kind: 'kill', regions: ['eu'] },
  { at: 0.85, kind: 'kill', regions: ['ap'] },
] as const;
/** This fraction of the events passes between two changes, so that each change meets unanswered writes. */
const RUN_UP = 0.03;
type Change = (typeof CHANGES)[number];

export interface NodesReport {
  /** Such as `JOIN us-4`. */
  readonly changes: readonly string[];
  /** The number of keys at each node that runs at the end. */
  readonly keys: Readonly<Record<string, number>>;
}

export class NodeChanges {
  readonly #cluster: PartitionedCluster;
  readonly #lanes: readonly Lane[];
  readonly #say: (what: string) => void;
  readonly #failed: (error: Error) => void;
  readonly #planned: Change[] = [...CHANGES];
  readonly #done: string[] = [];
  #running: Promise<unknown> = Promise.resolve();
  #settled: Promise<unknown> | undefined;

  constructor(
    cluster: PartitionedCluster,
    lanes: readonly Lane[],
    say: (what: string) => void,
    failed: (error: Error) => void,
  ) {
    this.#cluster = cluster;
    this.#lanes = lanes;
    for (const lane of lanes) lane.deferSketches();
    this.#say = say;
    this.#failed = failed;
  }

  /** Begins the change that is due. @param share the fraction of the events that were sent */
  beforeEvent(share: number): Promise<unknown> | undefined {
    const at = this.#planned[0]?.at ?? Infinity;
    if (share >= at) return this.#beginNext();
    return share >= at - RUN_UP ? this.#settle() : undefined;
  }

  async finish(): Promise<void> {
    while (this.#planned.length > 0) await this.#beginNext();
    await this.#settle();
  }

  async report(): Promise<NodesReport> {
    const keys = await Promise.all(REGIONS.map((region) => this.#cluster.waitUntilBalanced(region)));
    return { changes: this.#done, keys: Object.fromEntries(keys.flatMap((ofRegion) => Object.entries(ofRegion))) };
  }

  /** Waits for the last change, and then writes the sketches once. */
  #settle(): Promise<unknown> {
    this.#settled ??= this.#running.then(() => Promise.all(this.#lanes.map((lane) => lane.flushSketches())));
    return this.#settled;
  }

  async #beginNext(): Promise<void> {
    await this.#settle();
    this.#settled = undefined;
    const { kind, regions } = this.#planned.shift() as Change;
    this.#running = Promise.all(regions.map((region) => this.#change(kind, region))).catch(this.#failed);
  }

  async #change(kind: Change['kind'], region: Region): Promise<void> {
    const node = await this.#cluster[kind](region);
    const change = `${kind.toUpperCase()} ${node}`;
    this.#done.push(change);
    this.#say(change);
    await this.#cluster.waitUntilBalanced(region);
    // The eviction frees the circuits of the trunk to which the dead node had the rights.
    if (kind === 'kill') await this.#cluster.evict(region, node);
  }
}
