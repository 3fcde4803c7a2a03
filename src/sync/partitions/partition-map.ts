/**
 * One node's view of where the partitions are, and where they should be. It is built from the reports that all nodes
 * publish about their own copies, and from the member table. A map never changes; the node replaces it.
 *
 * Views differ while reports are on their way, and while the network is split. That can cause needless moves, but loses
 * nothing: all copies of a partition merge their writes, and a copy is dropped only after another has confirmed them.
 */
import { type Candidate, place, type Placement } from './placement.js';

/**
 * The states of a node's copy of a partition:
 *
 *   copying    it receives the data from another copy, and may still be empty
 *   loading    it is complete, but not ready: it reads its disk, or catches up after a restart
 *   serving    it serves clients
 *   dropping   it hands over its last writes, and is then deleted
 */
export const COPY_STATES = ['copying', 'loading', 'serving', 'dropping'] as const;
export type CopyState = (typeof COPY_STATES)[number];

/**
 * Why a node will soon not serve:
 *
 *   restarting   it stops, and its disk keeps its copies
 *   stopping     it is drained, or stops without a disk. Others take the partitions that only this node serves
 *   leaving      it leaves for good. Others take all its partitions
 */
export const ENDINGS = ['restarting', 'stopping', 'leaving'] as const;
export type Ending = (typeof ENDINGS)[number];

export interface MapNode extends Candidate {
  readonly region: string;
  /** The state of its copy of each partition; undefined where it has none. */
  readonly states: readonly (CopyState | undefined)[];
  readonly ending: Ending | undefined;
  /** Whether it is this node or linked to it, and its report comes from its present run. */
  readonly isUp: boolean;
  /** Whether it has been down for so long that other nodes take its share. */
  readonly isReplaced: boolean;
}

/** A report outlives many maps, so its states are scanned only once. */
const scanned = new WeakMap<MapNode['states'], readonly number[]>();

/** The partitions of which a node has a copy, in any state. */
export function partitionsAt({ states }: Pick<MapNode, 'states'>): readonly number[] {
  let partitions = scanned.get(states);
  if (partitions === undefined) {
    partitions = [...states.keys()].filter((partition) => states[partition] !== undefined);
    scanned.set(states, partitions);
  }
  return partitions;
}

export interface MapSettings {
  /** The number of partitions. */
  readonly count: number;
  /** How many nodes of the region should hold each partition. */
  readonly copies: number;
  /** The region of the node that has this view. */
  readonly region: string;
}

export class PartitionMap {
  readonly settings: MapSettings;
  /** The members of all regions that have published a report. */
  readonly nodes: ReadonlyMap<string, MapNode>;
  readonly ownRegion: readonly MapNode[];
  /** Where the partitions should be in the own region. */
  readonly placement: Placement;
  readonly #servers: (readonly MapNode[])[] = [];
  readonly #keepers: (readonly MapNode[])[] = [];
  #holders: MapNode[][] | undefined;
  /** Describes the input of `placement`. */
  readonly #placementSource: string;

  /** @param previous its placement is reused if the input is the same, as it is during moves */
  constructor(settings: MapSettings, nodes: readonly MapNode[], previous?: PartitionMap) {
    this.settings = settings;
    this.nodes = new Map(nodes.map((one) => [one.node, one]));
    this.ownRegion = nodes.filter(({ region }) => region === settings.region);
    const candidates = this.ownRegion.filter(({ isReplaced, ending }) => !isReplaced && ending !== 'leaving');
    this.#placementSource = JSON.stringify([settings, candidates.map((one) => [one.node, one.machine, one.weight])]);
    const isSame = previous !== undefined && previous.#placementSource === this.#placementSource;
    this.placement = isSame ? previous.placement : place(candidates, settings.count, settings.copies);
  }

  /** The numbers of all partitions. */
  get partitions(): number[] {
    return [...this.placement.keys()];
  }

  /** The nodes with a complete copy of the partition, whether they are up or not. Without any, its data is lost. */
  holders(partition: number): readonly MapNode[] {
    return (this.#holders ??= this.#findHolders())[partition] ?? [];
  }

  #findHolders(): MapNode[][] {
    const holders = this.placement.map((): MapNode[] => []);
    for (const node of this.nodes.values())
      for (const partition of partitionsAt(node))
        if (node.states[partition] !== 'copying') holders[partition]?.push(node);
    return holders;
  }

  /** The nodes that serve the partition now, and will continue to. */
  keepers(partition: number): readonly MapNode[] {
    return (this.#keepers[partition] ??= this.servers(partition).filter(
      ({ states, ending }) => states[partition] === 'serving' && ending === undefined,
    ));
  }

  /**
   * The nodes to which a client of the partition can be sent, the best first. Copies that are about to refuse clients
   * come last; apart from that, the own region comes first, in the order of the placement.
   */
  servers(partition: number): readonly MapNode[] {
    return (this.#servers[partition] ??= this.#rankServers(partition));
  }

  #rankServers(partition: number): MapNode[] {
    const placed = this.placement[partition] ?? [];
    const rankOf = ({ node, region, states, ending }: MapNode): number => {
      if (states[partition] === 'dropping' || ending === 'stopping' || ending === 'restarting')
        return placed.length + 2;
      if (region !== this.settings.region) return placed.length + 1;
      return placed.includes(node) ? placed.indexOf(node) : placed.length;
    };
    return this.holders(partition)
      .filter(({ isUp, states }) => isUp && states[partition] !== 'loading')
      .sort((a, b) => rankOf(a) - rankOf(b));
  }
}
