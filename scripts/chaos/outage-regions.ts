/**
 * The child process of the durability test (outage.ts), which checks that no write is lost once a disk has confirmed
 * it. The parent repeatedly starts this process and kills it. The process runs all regions of several independent
 * clusters, so that one SIGKILL ends them at the same moment. Each region has a data folder of its own.
 *
 * The process reports to its parent the data that each region has recovered, and then each write that a disk has
 * confirmed.
 */
import path from 'node:path';
import type { createNode as CreateNode } from '../../src/node/create-node.js';
import type { MerganserNode } from '../../src/node/assembly/node.js';

/** Import the bundle for a fast start. Loading the separate modules would take longer than a typical run of writes. */
const BUNDLE = '../../dist/bundle/index.js';

/** The names of the regions. */
export const REGIONS = ['us', 'eu', 'ap'] as const;

/** The timeout for a write to reach the disk. It is generous, because the test may run on a heavily loaded machine. */
const TIMEOUT_MS = 600_000;

/** The key of the set to which all regions add unique strings, called orders. */
const KEY = 'orders';

export interface OutageReport {
  /** The folder of the cluster. */
  readonly cluster: string;
  readonly event: OutageEvent;
}

export type OutageEvent =
  /** Sent before the folders are read. */
  | { readonly kind: 'starting' }
  /** All orders of a region: after it has read its disk (`recovered`), or after it has caught up with all (`final`). */
  | { readonly kind: 'recovered' | 'final'; readonly region: string; readonly orders: readonly string[] }
  /** New elements that the disk of a region has confirmed. */
  | { readonly kind: 'confirmed'; readonly region: string; readonly orders: readonly string[] };

type Report = (event: OutageEvent) => void;

function ordersOf({ store }: MerganserNode): readonly string[] {
  return store.set(KEY).values();
}

/** Adds groups of 1 to 3 orders until the process is killed. Reports each group once it is durable on disk. */
async function write(node: MerganserNode, run: string, report: Report): Promise<never> {
  for (let n = 0; ; n++) {
    const orders = Array.from({ length: 1 + (n % 3) }, (_, i) => `${node.region} ${run} ${n} ${i}`);
    for (const order of orders) node.store.set(KEY).add(order);
    await node.durable('disk', { timeoutMs: TIMEOUT_MS });
    report({ kind: 'confirmed', region: node.region, orders });
  }
}

/**
 * Starts the regions of one cluster, reports their recovered data, and writes until the process is killed.
 * @param cluster the folder of the cluster
 * @param run a label that distinguishes the orders of this process from those of earlier processes
 * @param isLast if true, writes nothing: lets the regions catch up with each other, reports their data, and stops
 */
async function runCluster(cluster: string, run: string, isLast: boolean): Promise<void> {
  const { createNode } = (await import(BUNDLE)) as { readonly createNode: typeof CreateNode };
  const report: Report = (event) => process.send?.({ cluster, event } satisfies OutageReport);
  report({ kind: 'starting' });
  const nodes: MerganserNode[] = [];
  for (const region of REGIONS) {
    const earlier = nodes.map(({ url }) => url as string);
    const data = path.join(cluster, region);
    // With `eager`, `createNode` does not wait until the node is ready to serve.
    nodes.push(await createNode({ region, node: region, listen: '127.0.0.1:0', join: earlier, data, eager: true }));
  }
  for (const node of nodes) report({ kind: 'recovered', region: node.region, orders: ordersOf(node) });
  if (!isLast) {
    await Promise.all(nodes.map((node) => write(node, run, report)));
    return;
  }
  await Promise.all(nodes.map((node) => node.ready()));
  for (const node of nodes) {
    // Wait until this region has all writes of the other regions.
    await node.fresh();
    report({ kind: 'final', region: node.region, orders: ordersOf(node) });
  }
  await Promise.all(nodes.map((node) => node.close()));
}

/**
 * The arguments are the label of the run, its purpose (`last` for the final check), and the folders of the clusters.
 */
async function main(): Promise<void> {
  const [run = '', purpose, ...clusters] = process.argv.slice(2);
  await Promise.all(clusters.map((cluster) => runCluster(cluster, run, purpose === 'last')));
  process.disconnect();
}

// Run only as a program, not when outage.ts imports this file for REGIONS.
if (process.argv[1] === import.meta.filename) {
  main().catch((error: unknown) => {
    console.error(error);
    process.exit(1);
  });
}
