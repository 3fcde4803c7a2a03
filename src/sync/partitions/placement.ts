/**
 * Places the partitions on the nodes of one region. Every node computes the same result from the same list of nodes, so
 * there is no coordinator, and no table that could be lost.
 *
 * Each pair of a node and a partition has a pseudo-random rank, as in rendezvous hashing. Pairs are accepted in the
 * order of their ranks, but only while the node is below its *quota*, its share by weight. Without quotas, the share of
 * one of three nodes in 64 partitions would have a standard deviation of 6 percentage points. The price is that a new
 * node also causes a few moves between the other nodes.
 *
 * Invariants: the copies of a partition are on different machines; the order of the list has no effect.
 * Cost: sorting nodes × partitions pairs.
 * Source: Thaler, Ravishankar 1998 (rendezvous hashing); Mirrokni, Thorup, Zadimoghaddam 2018 (bounded loads).
 */
import { assert } from '../../base/assert.js';
import { hashText, mix } from '../../base/hash.js';
import { compareUtf16 } from '../../base/text-order.js';

export interface Candidate {
  readonly node: string;
  /** Nodes with the same value fail together, as the threads of one process do. */
  readonly machine: string;
  /** Greater than 0. A node with twice the weight gets twice as many partitions. */
  readonly weight: number;
}

/** For each partition, the nodes that should hold it. Clients prefer the first. */
export type Placement = readonly (readonly string[])[];

interface Load extends Candidate {
  quota: number;
  held: number;
}

/** @param copies how many nodes should hold each partition. There are fewer if the region has fewer machines */
export function place(candidates: readonly Candidate[], partitions: number, copies: number): Placement {
  const loads = candidates
    .map(({ node, machine, weight }) => ({ node, machine, weight, quota: 0, held: 0 }))
    .sort((a, b) => compareUtf16(a.node, b.node));
  const wanted = Math.min(copies, new Set(loads.map(({ machine }) => machine)).size);
  setQuotas(loads, partitions, wanted);
  const holders = Array.from({ length: partitions }, (): Load[] => []);
  const pairs = loads.flatMap((load) => holders.map((list, i) => ({ load, list, rank: rankOf(load, i) })));
  for (const { load, list } of pairs.sort((a, b) => a.rank - b.rank))
    if (list.length < wanted && load.held < load.quota && fits(load, list)) add(load, list);
  for (const list of holders) while (list.length < wanted) fill(list, loads, holders);
  for (const list of holders)
    assert(new Set(list.map(({ machine }) => machine)).size === wanted, 'the copies are on different machines');
  return holders.map((list) => list.map(({ node }) => node));
}

/** Uses only arithmetic whose result is the same in every release of Node.js, which excludes `Math.log`. */
function rankOf({ node, weight }: Candidate, partition: number): number {
  return (mix(hashText(node) ^ mix(partition + 1)) >>> 0) / weight;
}

/** Apportions the copies by the method of Sainte-Laguë. No machine gets more than one copy of each partition. */
function setQuotas(loads: readonly Load[], partitions: number, copies: number): void {
  const ofMachine = new Map<string, number>();
  const priority = ({ machine, weight, quota }: Load): number =>
    ofMachine.get(machine) === partitions ? -1 : weight / (quota + 0.5);
  for (let left = partitions * copies; left > 0; left--) {
    const next = loads.reduce((best, load) => (priority(load) > priority(best) ? load : best));
    next.quota++;
    ofMachine.set(next.machine, (ofMachine.get(next.machine) ?? 0) + 1);
  }
}

/**
 * Adds a holder to a partition that the order of ranks has left short. If the machine of a node with spare quota holds
 * this partition already, that node takes over another partition, whose holder then moves here.
 */
function fill(short: Load[], loads: readonly Load[], holders: readonly Load[][]): void {
  const spare = loads.find(({ held, quota }) => held < quota) as Load;
  if (fits(spare, short)) return add(spare, short);
  // Such a partition exists: the machine of `spare` lacks one, which is full, and so has a machine that `short` lacks.
  const other = holders.find((list) => fits(spare, list) && list.some((load) => fits(load, short))) as Load[];
  const at = other.findLastIndex((load) => fits(load, short));
  short.push(...other.splice(at, 1));
  add(spare, other);
}

function fits({ machine }: Load, list: readonly Load[]): boolean {
  return list.every((holder) => holder.machine !== machine);
}

function add(load: Load, list: Load[]): void {
  list.push(load);
  load.held++;
}
