/**
 * Decides which partitions a node should fetch, and which it should drop. Each node decides only for itself. A move
 * is therefore two independent decisions: the new holder fetches the partition, and the previous holder drops it once
 * the map shows that all intended holders serve.
 *
 * While moves are paused, nothing is dropped, and the share of a node that is down is not replaced. Two kinds of
 * fetches continue, because restarts depend on them: of a partition that has too few holders in the region, and of one
 * that only a stopping node serves.
 */
import type { MapNode, PartitionMap } from './partition-map.js';
import { place } from './placement.js';

/**
 * How many partitions a node fetches at the same time, and how many it drops. The move of a small partition consists
 * mostly of round trips. The fetch of a larger one takes CPU time from clients, so it runs alone if it only improves the
 * balance.
 */
const CONCURRENT_MOVES = { small: 8, usual: 4, balancing: 1 };
const SMALL_BYTES = 500_000;

export interface Moves {
  /** The partitions that the node should begin to fetch now. */
  readonly fetch: readonly number[];
  /** The partitions that it should begin to drop now. */
  readonly drop: readonly number[];
  /** The number of partitions that it fetches, or can fetch later. Those without a source do not count. */
  readonly incoming: number;
}

/**
 * @param selectFitting returns those of the missing partitions for which the node has memory
 * @param sizeOf returns the bytes of a partition
 */
export function planMoves(
  map: PartitionMap,
  self: MapNode,
  isPaused: boolean,
  selectFitting = (missing: number[]): number[] => missing,
  sizeOf?: (partition: number) => number,
): Moves {
  const { states, ending } = self;
  const hasSource = (partition: number): boolean => map.servers(partition).length > 0;
  const fetching = map.partitions.filter((one) => states[one] === 'copying' && hasSource(one));
  const dropping = map.partitions.filter((one) => states[one] === 'dropping');
  const wanted = ending === undefined ? wantedPartitions(map, self, isPaused) : [];
  // Partitions with the fewest copies are most at risk, so they come first.
  const missing = selectFitting(
    wanted
      .filter((one) => states[one] === undefined && hasSource(one))
      .sort((a, b) => map.keepers(a).length - map.keepers(b).length),
  );
  const mayDrop = !isPaused && (ending === undefined || ending === 'leaving');
  const surplus = mayDrop ? map.partitions.filter((one) => isSurplus(map, self, one)) : [];
  const limitOf = (partition: number): number => {
    if (sizeOf === undefined) return CONCURRENT_MOVES.usual;
    if (sizeOf(partition) <= SMALL_BYTES) return CONCURRENT_MOVES.small;
    const isFetch = (states[partition] ?? 'copying') === 'copying';
    const kept = map.keepers(partition).filter(({ region }) => region === self.region).length;
    return isFetch && kept >= map.settings.copies ? CONCURRENT_MOVES.balancing : CONCURRENT_MOVES.usual;
  };
  return {
    fetch: selectNext(missing, fetching, limitOf),
    drop: selectNext(surplus, dropping, limitOf),
    incoming: missing.length + fetching.length,
  };
}

/** The waiting moves that may begin now. @param limitOf how many moves may run together with this one, itself included */
function selectNext(waiting: number[], running: number[], limitOf: (partition: number) => number): number[] {
  const next: number[] = [];
  for (const partition of waiting) {
    if (running.length + next.length >= limitOf(partition)) break;
    next.push(partition);
  }
  return next;
}

function wantedPartitions(map: PartitionMap, { node, region }: MapNode, isPaused: boolean): number[] {
  const { count, copies } = map.settings;
  const isShort = (partition: number): boolean =>
    map.holders(partition).filter((holder) => holder.region === region).length < copies;
  const isAtRisk = (partition: number): boolean =>
    map.keepers(partition).length === 0 && map.servers(partition).some(({ ending }) => ending === 'stopping');
  const staying = map.ownRegion.filter(({ isUp, ending }) => isUp && ending === undefined);
  const rescuers = map.partitions.some(isAtRisk) ? place(staying, count, 1) : [];
  return map.partitions.filter(
    (one) =>
      (map.placement[one]!.includes(node) && (!isPaused || isShort(one))) ||
      (rescuers[one]?.[0] === node && isAtRisk(one)),
  );
}

/** Whether the node serves a partition that belongs to other nodes, all of which serve it too. */
function isSurplus(map: PartitionMap, self: MapNode, partition: number): boolean {
  const placed = map.placement[partition]!;
  if (self.states[partition] !== 'serving' || placed.includes(self.node)) return false;
  const keepers = map.keepers(partition).flatMap(({ node }) => (node === self.node ? [] : [node]));
  // `placed` is empty if the last node of a region leaves. A keeper in another region is then enough.
  return keepers.length > 0 && placed.every((node) => keepers.includes(node));
}
