/**
 * Keeps a node from fetching more partitions than fit into its memory. Otherwise the loss of one node could fill all
 * others, which would then refuse writes for their own partitions too.
 *
 * Each node publishes the rough sizes of its copies in the cluster store, under `sizes/NAME`. They are apart from its
 * report, so that growing data does not rebuild the maps.
 */
import { RESERVED } from '../../store/replica/reserved-names.js';
import type { PartitionMap } from '../../sync/partitions/partition-map.js';
import type { NodeParts } from '../assembly/node-parts.js';
import type { HeldPartition } from './held-partition.js';

const PREFIX = RESERVED.sizes.prefix;
/** A size is published again after it has changed by this share, and by this many bytes. */
const CHANGE = { share: 0.1, bytes: 500_000 };
/** A fetch may fill this share of the memory; the higher one if the partition would otherwise be lost. */
const MAX_SHARE = { usual: 0.7, rescue: 0.9 };
/** How often a node without room collects garbage and plans again. */
const RETRY_MS = 10_000;

export class Room {
  readonly #host: NodeParts;
  readonly #held: ReadonlyMap<number, HeldPartition>;
  /** The partitions that the last plan has left out. */
  #refused = 0;
  #collectAt = 0;

  constructor(host: NodeParts, held: ReadonlyMap<number, HeldPartition>) {
    this.#host = host;
    this.#held = held;
  }

  get isRetryDue(): boolean {
    return this.#refused > 0 && this.#host.driver.now() >= this.#collectAt;
  }

  problems(): string[] {
    if (this.#refused === 0) return [];
    const remedy = 'add a node, delete data, or give this one more memory (--max-memory)';
    return [`OUT_OF_MEMORY: this node has no room for ${this.#refused} of its partitions: ${remedy}`];
  }

  publish(map: PartitionMap): void {
    const { engine } = this.#host;
    const stored = this.#sizesAt(engine.replica.node);
    const sizes = map.partitions.map((one) => Math.round(this.#held.get(one)?.copy?.parts.memory.residentBytes ?? 0));
    const hasChanged = (size: number, i: number): boolean =>
      Math.abs(size - (stored[i] ?? 0)) > Math.max(CHANGE.bytes, CHANGE.share * size);
    if (sizes.some(hasChanged))
      engine.withoutMemoryCheck(() => engine.reservedRegister(PREFIX + engine.replica.node).set(sizes));
  }

  /** Removes the sizes of a node that has left or was evicted. */
  forget(node: string): void {
    this.#host.engine.reservedRegister(PREFIX + node).delete();
  }

  /** The bytes of a partition, according to the nodes that serve it. */
  sizeOf(map: PartitionMap, partition: number): number {
    return Math.max(0, ...map.servers(partition).map(({ node }) => this.#sizesAt(node)[partition] ?? 0));
  }

  /** Selects the partitions that fit, in their order, besides those that are being fetched. */
  select(map: PartitionMap, wanted: readonly number[]): number[] {
    const sizeOf = (partition: number): number => this.sizeOf(map, partition);
    let bytes = -this.#host.memory.releasableBytes;
    for (const { partition, state } of this.#held.values()) if (state === 'copying') bytes += sizeOf(partition);
    // Usually all fit, and one measurement of the memory is enough.
    const total = wanted.reduce((sum, partition) => sum + sizeOf(partition), bytes);
    const allFit = wanted.length === 0 || this.#host.memory.limit.staysBelow(MAX_SHARE.usual, total);
    const fitting = wanted.filter((partition) => {
      if (allFit) return true;
      const isRescue = map.servers(partition).every(({ ending }) => ending === 'stopping');
      const size = sizeOf(partition);
      if (!this.#fits(bytes + size, isRescue ? MAX_SHARE.rescue : MAX_SHARE.usual)) return false;
      bytes += size;
      return true;
    });
    this.#refused = wanted.length - fitting.length;
    return fitting;
  }

  #fits(bytes: number, share: number): boolean {
    const { driver, memory } = this.#host;
    if (memory.limit.staysBelow(share, bytes)) return true;
    if (driver.now() < this.#collectAt) return false;
    this.#collectAt = driver.now() + RETRY_MS;
    return memory.limit.staysBelow(share, bytes, /* collects */ true);
  }

  #sizesAt(node: string): readonly number[] {
    const sizes = this.#host.engine.reservedRegister(PREFIX + node).get();
    return Array.isArray(sizes) && sizes.every(Number.isFinite) ? (sizes as number[]) : [];
  }
}
