/**
 * A test cluster of real server processes, one per region. Every two regions are connected by a *link* of the `Mesh`, a
 * TCP proxy that adds latency and can be cut. By default, each region is configured to dial (*join*) all others, so
 * that a restarted region can reach any region that is still up.
 *
 * Invariant: no process of a region outlives the process that started the cluster.
 */
import path from 'node:path';
import { freePort } from './free-port.js';
import { Mesh } from '../../src/testing/real/mesh.js';
import { RegionProcess } from './region-process.js';

export interface ClusterOptions<Region extends string> {
  /** Name of the cluster, which keeps two runs on one machine apart. */
  readonly name: string;
  readonly regions: readonly Region[];
  /** The one-way latency between two regions. */
  readonly oneWayMs: (one: Region, other: Region) => number;
  /** The regions that a region joins; all others by default. */
  readonly joins?: (region: Region) => readonly Region[];
  /** Additional arguments of `merganser start`. */
  readonly flags?: readonly string[];
  /** Additional arguments for one region. */
  readonly regionFlags?: (region: Region) => readonly string[];
  /** The folder under which each region gets a data folder. By default, data is kept in memory only. */
  readonly data?: string | undefined;
  /** Options of Node.js itself. */
  readonly nodeFlags?: (region: Region) => readonly string[];
  /** Path of the `merganser` program; the present build by default. */
  readonly program?: (region: Region) => string | undefined;
  /** Receives the output of the processes. */
  readonly onOutput?: (region: Region, text: string) => void;
  /** Called when a process ends unexpectedly. */
  readonly died: (reason: Error) => void;
}

export class Cluster<Region extends string = string> {
  readonly mesh: Mesh;
  readonly regions: readonly Region[];
  readonly #processes: ReadonlyMap<Region, RegionProcess<Region>>;
  readonly #onExit: () => void = () => this.abandon();

  private constructor(mesh: Mesh, processes: ReadonlyMap<Region, RegionProcess<Region>>) {
    this.mesh = mesh;
    this.regions = [...processes.keys()];
    this.#processes = processes;
    process.once('exit', this.#onExit);
  }

  /** Opens the links, starts the processes and waits until all of them serve. */
  static async start<Region extends string>(options: ClusterOptions<Region>): Promise<Cluster<Region>> {
    const { regions, name, flags = [], data, onOutput, died } = options;
    const ports = new Map<Region, number>();
    for (const region of regions) ports.set(region, await freePort(new Set(ports.values())));
    const mesh = new Mesh(regions, options.oneWayMs as (one: string, other: string) => number);
    const processes = new Map<Region, RegionProcess<Region>>();
    for (const [region, port] of ports) {
      const join: string[] = [];
      for (const [other, otherPort] of ports) {
        if (other === region) continue;
        const joinsOther = options.joins?.(region).includes(other) ?? true;
        if (joinsOther) join.push(`ws://127.0.0.1:${await mesh.portTo(region, other, otherPort)}/peer`);
      }
      const program = options.program?.(region);
      const nodeFlags = options.nodeFlags?.(region) ?? [];
      const regionFlags = options.regionFlags?.(region) ?? [];
      const ownFlags = [...flags, ...regionFlags, ...(data === undefined ? [] : ['--data', path.join(data, region)])];
      const launchOptions = {
        nodeFlags,
        flags: ownFlags,
        ...(onOutput !== undefined && { onOutput }),
        ...(program !== undefined && { program }),
      };
      processes.set(region, new RegionProcess({ region, port, join, cluster: name, ...launchOptions }, died));
    }
    const cluster = new Cluster(mesh, processes);
    try {
      await Promise.all([...processes.values()].map((region) => region.start()));
      // Confirm to one node that the cluster is new, as an operator does with `merganser bootstrap`.
      await cluster.region(regions[0] as Region).bootstrap();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  region(name: Region): RegionProcess<Region> {
    const region = this.#processes.get(name);
    if (region === undefined) throw new RangeError(`unknown region: ${name}`);
    return region;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((region) => region.stop()));
    await this.mesh.close();
    process.off('exit', this.#onExit);
  }

  /** Kills every process without waiting. */
  abandon(): void {
    for (const region of this.#processes.values()) region.abandon();
  }
}
