/**
 * The processes of a chaos run with partitions. They need addresses, because they forward requests to each other. So
 * that these requests can be cut too, each process redirects its connections to other nodes through the `Mesh`.
 */
import { join } from 'node:path';
import { freePort } from '../../test/processes/free-port.js';
import { Mesh } from '../../src/testing/real/mesh.js';
import { RegionProcess } from '../../test/processes/region-process.js';
import type { ChaosOptions } from './run.js';

const PARTITIONS = 12;
const BETWEEN_REGIONS_MS = 20;

export interface PartitionChaosOptions extends ChaosOptions {
  /** The number of nodes in each region. */
  readonly nodes: number;
  readonly data: string;
}

export interface PartitionNodes {
  readonly mesh: Mesh;
  /** By the names of the nodes. */
  readonly processes: ReadonlyMap<string, RegionProcess>;
}

/** Opens the links. The processes are not started yet. */
export async function prepareNodes(
  options: PartitionChaosOptions,
  died: (reason: Error) => void,
): Promise<PartitionNodes> {
  const { regions, nodes, seed, data, onOutput } = options;
  const ports = new Map<string, number>();
  for (let i = 0; i < regions * nodes; i++)
    ports.set(`r${(i % regions) + 1}n${Math.floor(i / regions) + 1}`, await freePort(new Set(ports.values())));
  const mesh = new Mesh([...ports.keys()], (a, b) => (regionOf(a) === regionOf(b) ? 0 : BETWEEN_REGIONS_MS));
  const processes = new Map<string, RegionProcess>();
  for (const [node, port] of ports) {
    const routes = new Map<number, number>();
    for (const [other, to] of ports) if (other !== node) routes.set(to, await mesh.portTo(node, other, to));
    // Without a delay for repairs, each longer fault causes moves.
    const settings = {
      partitions: PARTITIONS,
      copies: 1 + (seed % 2),
      'repair-after': 0,
      weight: 1,
      data: join(data, node),
      advertise: urlOf(port),
    };
    const launch = {
      node,
      port,
      region: regionOf(node),
      cluster: `chaos-${seed}-${process.pid}`,
      join: [...routes.keys()].map(urlOf),
      flags: Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]),
      routes,
      onOutput: (_: string, text: string) => onOutput?.(node, text),
    };
    processes.set(node, new RegionProcess(launch, died));
  }
  return { mesh, processes };
}

function regionOf(node: string): string {
  return node.slice(0, node.indexOf('n'));
}

function urlOf(port: number): string {
  return `ws://127.0.0.1:${port}`;
}
