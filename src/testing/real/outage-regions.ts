/**
 * The child process of outage.ts. It runs all regions of several independent clusters, so that one SIGKILL ends them at
 * the same moment. Each region has a data folder of its own. The process reports to its parent the data that each
 * region has read from its disk, and then each write that a disk has confirmed.
 */
import path from 'node:path';
import type { createNode as CreateNode } from '../../node/create-node.js';
import type { MerganserNode } from '../../node/node.js';

/** The bundle of the package. Loading the separate modules would take longer than most of these processes write. */
const BUNDLE = '../../bundle/index.js';

/** The names of the regions. */
export const REGIONS = ['us', 'eu', 'ap'] as const;

/** Long enough for a disk and processors that other programs use too. */
const TIMEOUT_MS = 600_000;

/** The set that all regions write to. */
const KEY = 'orders';

export interface OutageReport {
  /** The folder of the cluster. */
  readonly cluster: string;
  readonly event: OutageEvent;
}

export type OutageEvent =
  /** Sent before the folders are read. */
  | { readonly kind: 'starting' }
  /** All elements that a region has read from its disk, or all that it has once all regions are equal. */
  | { readonly kind: 'recovered' | 'final'; readonly region: string; readonly orders: readonly string[] }
  /** New elements that the disk of a region has confirmed. */
  | { readonly kind: 'confirmed'; readonly region: string; readonly orders: readonly string[] };

type Report = (event: OutageEvent) => void;

function ordersOf({ store }: MerganserNode): readonly string[] {
  return store.set(KEY).values();
}

/** Writes in groups, and reports each group that is on disk. */
async function write(node: MerganserNode, run: string, report: Report): Promise<never> {
  for (let n = 0; ; n++) {
    const orders = Array.from({ length: 1 + (n % 3) }, (_, i) => `${node.region} ${run} ${n} ${i}`);
    for (const order of orders) node.store.set(KEY).add(order);
    await node.durable('disk', { timeoutMs: TIMEOUT_MS });
    report({ kind: 'confirmed', region: node.region, orders });
  }
}

/**
 * @param run a name for the writes of this process
 * @param isLast waits until all regions are equal, instead of writing
 */
async function runCluster(cluster: string, run: string, isLast: boolean): Promise<void> {
  const { createNode } = (await import(BUNDLE)) as { readonly createNode: typeof CreateNode };
  const report: Report = (event) => process.send?.({ cluster, event } satisfies OutageReport);
  report({ kind: 'starting' });
  const nodes: MerganserNode[] = [];
  for (const region of REGIONS) {
    const earlier = nodes.map(({ url }) => url as string);
    const data = path.join(cluster, region);
    nodes.push(await createNode({ region, node: region, listen: '127.0.0.1:0', join: earlier, data, eager: true }));
  }
  for (const node of nodes) report({ kind: 'recovered', region: node.region, orders: ordersOf(node) });
  if (!isLast) {
    await Promise.all(nodes.map((node) => write(node, run, report)));
    return;
  }
  await Promise.all(nodes.map((node) => node.ready()));
  for (const node of nodes) {
    await node.fresh();
    report({ kind: 'final', region: node.region, orders: ordersOf(node) });
  }
  await Promise.all(nodes.map((node) => node.close()));
}

async function main(): Promise<void> {
  const [run = '', purpose, ...clusters] = process.argv.slice(2);
  await Promise.all(clusters.map((cluster) => runCluster(cluster, run, purpose === 'last')));
  process.disconnect();
}

// Other modules import the names only.
if (process.argv[1] === import.meta.filename) {
  main().catch((error: unknown) => {
    console.error(error);
    process.exit(1);
  });
}
