/** Creates nodes and clients on loopback with free ports, and closes them after the test. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, vi } from 'vitest';
import { connect, type ConnectOptions, type Database } from '../../src/client/index.js';
import type { Driver } from '../../src/node/cluster/driver.js';
import { createNode, type MerganserNode, type NodeOptions } from '../../src/node/index.js';
import { Rights } from '../../src/store/data-types/escrow/rights.js';
import { DEFAULTS } from '../../src/sync/options.js';

const closing: (() => Promise<void> | void)[] = [];

/** Registers a function that runs after the test, in reverse order of registration. */
export function atTheEnd(close: () => Promise<void> | void): void {
  closing.push(close);
}

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** An empty data folder, which is removed after the test. */
export async function aFolder(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(path, { recursive: true }));
  return path;
}

export async function aNode(options: NodeOptions = {}): Promise<MerganserNode> {
  // With a fixed port, the defaults of `returnMs` and `stopMs` would add seconds to a test.
  const times = { flushMs: 1, settleMs: 0, returnMs: 0, stopMs: 0 };
  const node = await createNode({ listen: '127.0.0.1:0', ...times, ...options });
  atTheEnd(() => node.close());
  if ((options.join ?? []).length === 0) node.bootstrap();
  return node;
}

export async function aClient(url: string | readonly string[], options: ConnectOptions = {}): Promise<Database> {
  // Without time limits, so that a busy machine fails no test.
  const unlimited = { timeout: Number.POSITIVE_INFINITY, durableTimeout: Number.POSITIVE_INFINITY };
  const db = await connect(url, { connectTimeout: 60_000, ...unlimited, ...options });
  atTheEnd(() => db.close());
  return db;
}

/** Returns nodes in these regions, each linked to all previous ones. */
export async function aCluster(...regions: readonly string[]): Promise<MerganserNode[]> {
  const nodes: MerganserNode[] = [];
  for (const region of regions)
    nodes.push(await aNode({ region, node: `${region}-${nodes.length + 1}`, join: nodes.map(urlOf) }));
  return nodes;
}

/** Nodes of this test write nothing by themselves, so that it can compare states. */
export function withoutOwnWrites(): void {
  const spy = vi.spyOn(Rights.prototype, 'assignInitialRights').mockReturnValue();
  atTheEnd(() => spy.mockRestore());
}

/** Nodes that start from now on never give up a silent peer. Tests that hold messages need this on a busy machine. */
export function withoutFailureDetection(): void {
  const { silenceMs, downAfterMs } = DEFAULTS;
  Object.assign(DEFAULTS, { silenceMs: 3_600_000, downAfterMs: 3_600_000 });
  atTheEnd(() => void Object.assign(DEFAULTS, { silenceMs, downAfterMs }));
}

export function urlOf(node: MerganserNode): string {
  if (node.url === undefined) throw new Error('the node has no listener');
  return node.url;
}

/** Keeps the messages of other nodes from a node, until the returned function is called. */
export function holdMessages(driver: Driver): () => void {
  const held: [number, Uint8Array][] = [];
  const spy = vi
    .spyOn(driver, 'received')
    .mockImplementation((link, bytes) => void held.push([link, Uint8Array.from(bytes)]));
  return () => {
    spy.mockRestore();
    for (const [link, bytes] of held) driver.received(link, bytes);
  };
}
