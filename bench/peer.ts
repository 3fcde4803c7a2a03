/** A peer in a separate process, and a node in this process that is linked to it. */
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { createNode, type MerganserNode, type NodeStatus, type PeerStatus } from 'merganser';
import { freePort } from '../test/processes/free-port.js';
import { RegionProcess } from '../test/processes/region-process.js';

const FLUSHES_MS = 30;

export interface Linked {
  readonly node: MerganserNode;
  readonly peer: RegionProcess;
  readonly close: () => Promise<void>;
}

export async function startRegion(
  region: string,
  join: readonly string[] = [],
  more: readonly string[] = [],
  { advertises = false } = {},
): Promise<RegionProcess> {
  const port = await freePort(new Set());
  const flags = advertises ? [...more, '--advertise', `127.0.0.1:${port}`] : more;
  const peer = new RegionProcess({ region, port, join, cluster: 'bench', flags }, (reason) => {
    console.error(reason.message);
    process.exit(1);
  });
  process.once('exit', () => peer.abandon());
  await peer.start();
  return peer;
}

/** The memory of a process: now, or at its highest. */
export function memoryMb({ pid }: Pick<RegionProcess, 'pid'>, kind: 'VmRSS' | 'VmHWM'): number {
  const [, kilobytes] = new RegExp(`${kind}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
  return Math.round((Number(kilobytes) * 1024) / 1e6);
}

export async function statusOf({ url }: RegionProcess): Promise<NodeStatus> {
  return (await (await fetch(`${url}/status`)).json()) as NodeStatus;
}

export async function linkedNodes(): Promise<Linked> {
  const peer = await startRegion('eu');
  const node = await createNode({ region: 'us', cluster: 'bench', join: [`ws://127.0.0.1:${peer.port}/peer`] });
  await waitUntil(() => link(node)?.state === 'live');
  const close = async (): Promise<void> => {
    await node.close();
    await peer.stop();
  };
  return { node, peer, close };
}

export function link(node: MerganserNode): PeerStatus | undefined {
  return node.status().peers[0];
}

/** Waits until the peer has acknowledged everything that was written here. */
export async function waitUntilAcknowledged(node: MerganserNode): Promise<void> {
  // Writes of this turn are encoded at the end of the flush interval.
  await pause(FLUSHES_MS);
  await waitUntil(() => link(node)?.lagMs === 0);
}

export async function waitUntil(holds: () => boolean, limitMs = 60_000): Promise<void> {
  const deadline = performance.now() + limitMs;
  while (!holds()) {
    if (performance.now() > deadline) throw new Error(`the condition was not met within ${limitMs / 1000} s`);
    await pause(5);
  }
}
