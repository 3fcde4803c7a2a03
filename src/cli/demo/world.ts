/**
 * The world of the demo: two to five regions on one machine, with a link between every two of them. Each link delays
 * its data as a real distance would.
 *
 * A cut is silent, like an unplugged cable: nothing arrives and neither side is notified. The nodes detect it
 * themselves.
 */
import { DelayedLink } from '../../node/runtime/delayed-link.js';
import { post } from '../request.js';
import type { RegionReports } from './demo-node.js';
import { DemoRegion } from './demo-region.js';

const REGIONS = ['us', 'eu', 'ap', 'sa', 'af'] as const;
export const MIN_REGIONS = 2;
export const MAX_REGIONS: number = REGIONS.length;

/** The names of the first `count` regions. */
export function regionNames(count: number): readonly string[] {
  return REGIONS.slice(0, count);
}

/** Round-trip times in milliseconds. */
const ROUND_TRIPS = {
  'us-eu': 80,
  'us-ap': 150,
  'us-sa': 120,
  'us-af': 220,
  'eu-ap': 200,
  'eu-sa': 190,
  'eu-af': 150,
  'ap-sa': 300,
  'ap-af': 250,
  'sa-af': 330,
} as const;

/** A link between two regions, with the delay of a real distance. */
export interface LongLink {
  readonly name: string;
  readonly ends: readonly [string, string];
  readonly roundTripMs: number;
  /** The local proxy through which the two regions connect. It delays their data, and can be cut. */
  readonly link: DelayedLink;
}

function otherEnd([one, two]: LongLink['ends'], region: string): string {
  return one === region ? two : one;
}

export class World {
  readonly regions: readonly string[];
  readonly links: readonly LongLink[];
  /** The processes of each region, by region name. */
  readonly #processes: ReadonlyMap<string, DemoRegion>;

  private constructor(links: readonly LongLink[], processes: ReadonlyMap<string, DemoRegion>) {
    this.regions = [...processes.keys()];
    this.links = links;
    this.#processes = processes;
  }

  /**
   * Creates the links and the regions, without starting the regions.
   * @param ports one per region
   * @param morePorts for further nodes; the regions take them in turn
   */
  static async open(
    ports: readonly number[],
    cluster: string,
    reports: RegionReports,
    morePorts: readonly number[] = [],
  ): Promise<World> {
    const regions = regionNames(ports.length);
    const links = Object.entries(ROUND_TRIPS)
      .map(([name, roundTripMs]) => ({ name, ends: name.split('-') as [string, string], roundTripMs }))
      .filter(({ ends }) => ends.every((end) => regions.includes(end)))
      .map((link) => ({ ...link, link: new DelayedLink({ oneWayMs: link.roundTripMs / 2 }) }));
    const processes = new Map<string, DemoRegion>();
    const moreOf = (index: number): number[] => morePorts.filter((_, at) => at % regions.length === index);
    for (const [index, region] of regions.entries()) {
      // The region joins each other region through a local port of the link between the two.
      const join: string[] = [];
      const routes = new Map<number, number>();
      for (const { ends, link } of links.filter(({ ends }) => ends.includes(region))) {
        const other = regions.indexOf(otherEnd(ends, region));
        const first = ports[other] as number;
        for (const port of [first, ...moreOf(other)]) routes.set(port, await link.portTo(port));
        join.push(`ws://127.0.0.1:${routes.get(first)}`);
      }
      const options = { region, port: ports[index] as number, cluster, join, ...(morePorts.length > 0 && { routes }) };
      processes.set(region, new DemoRegion(options, moreOf(index), reports));
    }
    return new World(links, processes);
  }

  /** Starts all regions. Resolves when they serve clients. */
  async start(nodes = 1): Promise<void> {
    if (nodes > 1) {
      await this.region(this.regions[0] as string).start(1);
      await this.bootstrap();
    }
    await Promise.all([...this.#processes.values()].map((region) => region.start(nodes)));
    if (nodes === 1) await this.bootstrap();
  }

  /** Confirms that the cluster is new. Bounded counters and partitions cannot be used before that. */
  async bootstrap(): Promise<void> {
    await post(this.region(this.regions[0] as string).url, '/v1/admin/bootstrap', {});
  }

  /** Errors: RangeError for an unknown region. */
  region(name: string): DemoRegion {
    const found = this.#processes.get(name);
    if (found === undefined) throw new RangeError(`there is no region ${name}`);
    return found;
  }

  isCut(name: string): boolean {
    return this.#find(name)?.link.status().state !== 'up';
  }

  /** Whether all links are up. */
  get isWhole(): boolean {
    return this.links.every(({ name }) => !this.isCut(name));
  }

  /** Returns false for an unknown link. */
  cut(name: string): boolean {
    const found = this.#find(name);
    found?.link.cut('silence');
    return found !== undefined;
  }

  heal(name: string): boolean {
    const found = this.#find(name);
    found?.link.heal();
    return found !== undefined;
  }

  /** Groups of regions that can reach each other, directly or indirectly. */
  connectedGroups(): string[][] {
    const unassigned = new Set(this.regions);
    const groups: string[][] = [];
    for (const first of this.regions) {
      if (!unassigned.has(first)) continue;
      unassigned.delete(first);
      const group = [first];
      // Breadth-first search: the loop also visits the regions that it appends to `group`.
      for (const region of group) {
        for (const { name, ends } of this.links) {
          if (!ends.includes(region) || this.isCut(name)) continue;
          const other = otherEnd(ends, region);
          if (!unassigned.has(other)) continue;
          unassigned.delete(other);
          group.push(other);
        }
      }
      groups.push(group);
    }
    return groups;
  }

  /** The links between the two halves of the regions. */
  linksBetweenHalves(): string[] {
    const half = new Set(this.regions.slice(0, Math.floor(this.regions.length / 2)));
    return this.links.filter(({ ends }) => half.has(ends[0]) !== half.has(ends[1])).map(({ name }) => name);
  }

  /** Stops all regions. Heals the links first, so that the nodes can announce their shutdown without delay. */
  async stop(): Promise<void> {
    for (const { link } of this.links) link.heal();
    await Promise.all([...this.#processes.values()].map((region) => region.stop()));
    await Promise.all(this.links.map(({ link }) => link.close()));
  }

  /** Kills all regions without waiting, when the demo's own process ends. */
  abandon(): void {
    for (const region of this.#processes.values()) region.abandon();
  }

  #find(name: string): LongLink | undefined {
    return this.links.find((link) => link.name === name);
  }
}
