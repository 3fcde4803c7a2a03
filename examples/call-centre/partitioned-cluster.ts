/** Three regions of several processes each, which divide the keys of their region among them (`--nodes`). */
import { setTimeout as pause } from 'node:timers/promises';
import type { NodeStatus } from '../../src/node/cluster/status.js';
import { freePort } from '../../test/processes/free-port.js';
import { Mesh } from '../../src/testing/real/mesh.js';
import { RegionProcess } from '../../test/processes/region-process.js';
import { type Region, REGIONS } from './record.js';
import { oneWayMs } from './region-links.js';

/** Twelve processes that move partitions can keep a small machine busy for minutes. */
const BALANCE_MS = 300_000;
const POLL_MS = 500;

interface Member {
  readonly name: string;
  readonly process: RegionProcess<Region>;
  state: 'spare' | 'running' | 'ended';
}

export class PartitionedCluster {
  readonly regions = REGIONS;
  readonly mesh = new Mesh(REGIONS, oneWayMs as (one: string, other: string) => number);
  readonly #members: Member[] = [];

  /** Starts `nodes` nodes in each region, and prepares one more. @param died called if a process ends unexpectedly */
  static async start(nodes: number, partitions: number, died: (reason: Error) => void): Promise<PartitionedCluster> {
    const cluster = new PartitionedCluster();
    process.once('exit', () => cluster.#abandon());
    await cluster.#prepare(nodes + 1, partitions, died);
    await cluster.join('us');
    await cluster.region('us').bootstrap();
    const others = REGIONS.flatMap((region) => Array.from({ length: nodes }, () => region)).slice(1);
    await Promise.all(others.map((region) => cluster.join(region)));
    await Promise.all(REGIONS.map((region) => cluster.waitUntilBalanced(region)));
    return cluster;
  }

  /** The node that reports on a region. */
  region(region: Region): RegionProcess<Region> {
    return (this.#running(region)[0] as Member).process;
  }

  /** Includes the node that joins later, which may be the only one at the end. */
  clientUrls(region: Region): string[] {
    return this.#members.flatMap(({ process }) => (process.region === region ? [process.clientUrl] : []));
  }

  /** Starts a further node. Returns its name once it has its share. */
  async join(region: Region): Promise<string> {
    const member = this.#members.find(({ process, state }) => process.region === region && state === 'spare') as Member;
    member.state = 'running';
    member.process.spawn();
    await member.process.waitUntilReady(BALANCE_MS);
    return member.name;
  }

  /** Lets the second node of a region leave. Returns its name. */
  async leave(region: Region): Promise<string> {
    const member = this.#running(region)[1] as Member;
    member.state = 'ended';
    await post(member.process, 'leave', {});
    return member.name;
  }

  /** Kills the first node of a region, to which its client has connected. Returns its name. */
  async kill(region: Region): Promise<string> {
    const member = this.#running(region)[0] as Member;
    member.state = 'ended';
    await member.process.kill();
    return member.name;
  }

  evict(region: Region, node: string): Promise<void> {
    return post(this.region(region), 'evict', { node, force: true });
  }

  /** Waits until the running nodes of a region, and no others, serve their shares. Returns the keys of each. */
  async waitUntilBalanced(region: Region): Promise<Record<string, number>> {
    const deadline = performance.now() + BALANCE_MS;
    for (;;) {
      const { partitions, problems } = (await (await fetch(`${this.region(region).url}/status`)).json()) as NodeStatus;
      const up = partitions?.nodes.filter((node) => node.region === region && node.isUp) ?? [];
      if (partitions?.isBalanced === true && up.length === this.#running(region).length)
        return Object.fromEntries(up.map(({ node, keys }) => [node, keys]));
      if (performance.now() > deadline)
        throw new Error(`the partitions of ${region} are not balanced: ${JSON.stringify({ problems, up })}`);
      await pause(POLL_MS);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map(({ process }) => process.kill()));
    await this.mesh.close();
  }

  #abandon(): void {
    for (const { process } of this.#members) process.abandon();
  }

  #running(region: Region): Member[] {
    return this.#members.filter(({ process, state }) => process.region === region && state === 'running');
  }

  async #prepare(perRegion: number, partitions: number, died: (reason: Error) => void): Promise<void> {
    const places = new Map<number, { region: Region; name: string }>();
    for (const region of REGIONS)
      for (let n = 1; n <= perRegion; n++)
        places.set(await freePort(new Set(places.keys())), { region, name: `${region}-${n}` });
    const [seed] = places.keys();
    for (const [port, { region, name }] of places) {
      const routes = new Map<number, number>();
      for (const [to, other] of places)
        if (other.region !== region) routes.set(to, await this.mesh.portTo(region, other.region, to));
      const flags = ['--partitions', `${partitions}`, '--advertise', `127.0.0.1:${port}`, '--repair-after', '2s'];
      const join = port === seed ? [] : [`127.0.0.1:${seed}`];
      const options = { region, node: name, port, cluster: `calls-${process.pid}`, join, flags, routes };
      const onEnd = (reason: Error): void => {
        if (member.state === 'running') died(reason);
      };
      const member: Member = { name, state: 'spare', process: new RegionProcess(options, onEnd) };
      this.#members.push(member);
    }
  }
}

async function post({ url }: RegionProcess, command: string, body: object): Promise<void> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`${url}/v1/admin/${command}`, request);
  const text = await response.text();
  if (!response.ok || 'code' in JSON.parse(text)) throw new Error(`${command} at ${url} has failed: ${text}`);
}
