/**
 * One region of the demo: one node, or with `--nodes` several that divide the partitions among them. The first node
 * serves the page of the region, so it never leaves.
 */
import type { ServerProcessOptions } from '../../node/assembly/server-process.js';
import type { DetailedStatus } from '../../node/cluster/status.js';
import { readNode } from './comparison.js';
import { DemoNode, type RegionReports } from './demo-node.js';
import { asOneNode } from './heal-report.js';

/** Fewer than usual, because the demo computes the digest of each before every step. */
const PARTITIONS = 12;

export type NodeChange = 'add' | 'remove' | 'kill';

export class DemoRegion {
  readonly url: string;
  readonly #first: DemoNode;
  /** Includes the nodes that do not run, and can be added. */
  readonly #nodes: readonly DemoNode[];
  /** The last status of each process, so that the sums do not fall when one ends. */
  readonly #statuses = new Map<string, DetailedStatus>();

  /** @param morePorts the ports for further nodes */
  constructor(options: ServerProcessOptions, morePorts: readonly number[], reports: RegionReports) {
    const { region, port: firstPort } = options;
    // All regions stop together and discard their data, so no node needs to wait for a handover.
    const flags = ['--stop-timeout', '0'];
    // Without an address, nodes cannot dial each other directly, which would bypass the simulated links.
    const alone = { ...options, flags: [...flags, '--advertise', 'none'] };
    const several = [firstPort, ...morePorts].map((port, at) => ({
      ...options,
      port,
      node: `${region}-${at + 1}`,
      flags: [...flags, '--partitions', `${PARTITIONS}`],
      join: at === 0 ? options.join : [`127.0.0.1:${firstPort}`],
    }));
    this.#nodes = (morePorts.length === 0 ? [alone] : several).map((one) => new DemoNode(one, reports));
    this.#first = this.#nodes[0] as DemoNode;
    this.url = this.#first.url;
  }

  /** Whether the region serves clients. */
  get isReady(): boolean {
    return this.#first.isReady;
  }

  /** Starts `count` nodes. Errors: NOT_READY. */
  async start(count: number): Promise<void> {
    if (!this.#first.isMember) await this.#first.start();
    await Promise.all(this.#nodes.slice(1, count).map((node) => node.start()));
  }

  /** Adds, removes or kills a node. Returns the result as a message. Errors: NOT_READY, and those of a leave. */
  async change(kind: NodeChange): Promise<string> {
    // The others join through the first node. And `start` would run a node a second time that was added before.
    if (!this.isReady) return `${this.#first.name} is not ready: try again in a moment`;
    const others = this.#nodes.slice(1);
    const node = kind === 'add' ? others.find((one) => !one.isMember) : others.findLast((one) => one.isReady);
    if (node === undefined) return `the region has no further node to ${kind}`;
    if (kind === 'kill') {
      node.kill();
      return `other nodes serve the partitions of ${node.name}`;
    }
    await (kind === 'add' ? node.start() : node.leave());
    return `${node.name} has ${kind === 'add' ? 'joined and taken' : 'left and handed over'} its partitions`;
  }

  /** The status of the region, with the digest of its data; undefined if it does not answer in time. Also repairs what a kill has left. */
  async read(withinMs: number): Promise<DetailedStatus | undefined> {
    const others = this.#nodes.slice(1).filter(({ isReady }) => isReady);
    const urls = [`${this.url}/status?digest`, ...others.map(({ url }) => `${url}/status`)];
    const statuses = await Promise.all(urls.map((url) => readNode(url, withinMs)));
    for (const [at, node] of [this.#first, ...others].entries())
      void node.recoverFrozenRights(statuses[at] ?? { problems: [] });
    const [first] = statuses;
    if (first?.partitions === undefined) return first;
    for (const one of statuses) if (one !== undefined) this.#statuses.set(`${one.node}@${one.incarnation}`, one);
    return { ...first, ...asOneNode(first, [...this.#statuses.values()]) };
  }

  /** Kills all processes without any cleanup. They restart by themselves. */
  kill(): void {
    for (const node of this.#nodes) if (node.isReady) node.kill();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.stop()));
  }

  /** Ends the processes without waiting, when the demo itself ends. */
  abandon(): void {
    for (const node of this.#nodes) node.abandon();
  }
}
