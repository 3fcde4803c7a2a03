/** The processes of the chaos run for queues and locks: regions with global ports. A name begins with its region. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeStatus } from '../../src/node/cluster/status.js';
import { freePort } from '../../test/processes/free-port.js';
import { Mesh } from '../../src/testing/real/mesh.js';
import { RegionProcess } from '../../test/processes/region-process.js';

const BETWEEN_REGIONS_MS = 20;

export interface PrimaryChaosOutcome {
  readonly seed: number;
  readonly events: readonly string[];
  readonly violations: readonly string[];
}

export interface PrimaryNode {
  readonly name: string;
  readonly region: string;
  readonly globalPort: number;
  readonly process: RegionProcess;
}

export class PrimaryCluster {
  readonly mesh: Mesh;
  readonly nodes: PrimaryNode[] = [];
  readonly #names: readonly string[];
  readonly #flags: readonly string[];

  constructor(names: readonly string[], flags: readonly string[] = []) {
    this.#names = names;
    this.#flags = ['--primary-region', 'us', ...flags];
    this.mesh = new Mesh(names, (a, b) => (a[0] === b[0] ? 0 : BETWEEN_REGIONS_MS));
  }

  async start(
    data: string,
    died: (reason: Error) => void,
    onOutput?: (node: string, text: string) => void,
  ): Promise<void> {
    const ports = new Map<string, number>();
    for (const name of this.#names) ports.set(name, await freePort(new Set()));
    for (const [name, port] of ports) {
      const [region, globalPort] = [name.slice(0, 2), await freePort(new Set())];
      const seeds: string[] = [];
      for (const [other, to] of ports)
        if (other !== name) seeds.push(`ws://127.0.0.1:${await this.mesh.portTo(name, other, to)}`);
      const flags = ['--data', join(data, name), ...this.#flags, '--global-redis-port', `${globalPort}`];
      const launch = { node: name, region, port, cluster: `chaos-${process.pid}`, join: seeds, flags };
      const server = new RegionProcess({ ...launch, onOutput: (_, text) => onOutput?.(name, text) }, died);
      this.nodes.push({ name, region, globalPort, process: server });
    }
    await Promise.all(this.nodes.map((node) => node.process.start()));
  }

  /** Waits until all nodes are linked and name the same primary for the global port, and returns it. */
  async settle(): Promise<PrimaryNode> {
    let primary: PrimaryNode | undefined;
    await until('all nodes agree on the primary', async () => {
      const all = await Promise.all(
        this.nodes.map(async (node) => (await (await fetch(`${node.process.url}/status`)).json()) as NodeStatus),
      );
      primary = this.nodes.find(({ name }) => all.every(({ redis }) => redis?.globalPrimary === name));
      return (
        primary !== undefined &&
        all.every(({ members }) => members.filter(({ linked }) => linked).length === this.#names.length - 1)
      );
    });
    return primary as PrimaryNode;
  }

  cutOff(side: readonly PrimaryNode[]): void {
    for (const one of side)
      for (const other of this.nodes)
        if (!side.includes(other)) this.mesh.link(this.mesh.nameOf(one.name, other.name)).cut();
  }

  heal(): void {
    for (const name of this.mesh.names) this.mesh.link(name).heal();
  }
}

export async function until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
  for (const end = performance.now() + 90_000; !(await holds()); await sleep(20))
    if (performance.now() > end) throw new Error(`it never happened that ${what}`);
}
