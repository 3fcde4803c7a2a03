/**
 * Checks that regions with equal content are quiet: only heartbeats are sent, and no node writes by itself. A heartbeat
 * per second and direction takes about forty bytes. One additional frame with its acknowledgement would exceed the
 * limit. A background comparison of replicas (scrub) would too, but run.ts measures just after a comparison, and the
 * next one is not due for a minute.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../test/processes/cluster.js';
import { QUIET_AFTER_MS } from '../../src/store/data-types/escrow/rights-policy.js';
import { statusOf } from '../../test/processes/status.js';

const LISTEN_MS = 2_500;
/** The delay before measuring, in which bounded counters finish moving rights and the last ACKs arrive. */
const SETTLE_MS = QUIET_AFTER_MS + 500;
export const QUIET_BYTES_PER_SECOND = 64;

export interface Quiet {
  /** Highest traffic on a link, both directions together. */
  readonly bytesPerSecond: number;
  readonly problems: readonly string[];
}

export async function measureIdleTraffic(cluster: Cluster): Promise<Quiet> {
  await sleep(SETTLE_MS);
  const before = await readCounts(cluster);
  const start = performance.now();
  await sleep(LISTEN_MS);
  const after = await readCounts(cluster);
  const seconds = (performance.now() - start) / 1000;
  const problems: string[] = [];
  let most = 0;
  for (const [name, bytes] of after.bytes) {
    const perSecond = (bytes - (before.bytes.get(name) ?? 0)) / seconds;
    most = Math.max(most, perSecond);
    if (perSecond > QUIET_BYTES_PER_SECOND)
      problems.push(`${name} carries ${Math.round(perSecond)} B/s though nothing changes`);
  }
  for (const [region, dot] of after.dots) {
    if (dot !== before.dots.get(region)) problems.push(`${region} has written by itself`);
  }
  return { bytesPerSecond: Math.round(most), problems };
}

/** Reads the bytes that each link has carried, and the number of operations (`dot`) that each region has written. */
async function readCounts(cluster: Cluster): Promise<{ bytes: Map<string, number>; dots: Map<string, number> }> {
  const { mesh, regions } = cluster;
  const bytes = new Map(mesh.names.map((name) => [name, mesh.link(name).status().carriedBytes]));
  const dots = await Promise.all(
    regions.map(async (region) => [region, (await statusOf(cluster, region)).dot] as const),
  );
  return { bytes, dots: new Map(dots) };
}
