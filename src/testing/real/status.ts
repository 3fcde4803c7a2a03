/** Reads the status of regions over HTTP, and waits until they are linked, equal, or have compared their data. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from './cluster.js';

const POLL_MS = 50;
const ANSWER_LIMIT_MS = 5_000;
const COMPARE_LIMIT_MS = 60_000;
const CONVERGE_LIMIT_MS = 60_000;
const LIVE_LIMIT_MS = 30_000;

export interface PeerStatus {
  readonly region: string;
  readonly state: string;
  readonly lagMs?: number | null;
}

interface PeerComparison {
  readonly region: string;
  readonly state: 'equal' | 'DIFFERENT' | 'not comparable yet';
  readonly reason: string;
}

export interface RegionStatus {
  readonly incarnation: number;
  readonly keys: number;
  readonly dot: number;
  readonly peers: readonly PeerStatus[];
  readonly vv?: Readonly<Record<string, number>>;
  readonly digest?: string;
}

export async function statusOf<R extends string>(
  cluster: Cluster<R>,
  region: R,
  digest = false,
): Promise<RegionStatus> {
  const { url } = cluster.region(region);
  const response = await fetch(`${url}/status${digest ? '?digest' : ''}`, {
    signal: AbortSignal.timeout(ANSWER_LIMIT_MS),
  });
  if (!response.ok) throw new Error(`${region} answered a status request with ${response.status}`);
  return (await response.json()) as RegionStatus;
}

/** The result of an attempt, or the reason why there is none yet. */
type Attempt<T> = { readonly result: T } | { readonly problem: string };

/** Repeats `attempt` until it has a result. Fails with the last problem after `limitMs`. */
async function repeat<T>(limitMs: number, attempt: () => Promise<Attempt<T>>): Promise<T> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const outcome = await attempt();
    if ('result' in outcome) return outcome.result;
    if (performance.now() > deadline) throw new Error(`after ${limitMs / 1000} s, ${outcome.problem}`);
    await pause(POLL_MS);
  }
}

/** Waits until all regions have the same version vector and digest. Returns both as text. */
export function waitUntilEqual<R extends string>(
  cluster: Cluster<R>,
  limitMs: number = CONVERGE_LIMIT_MS,
): Promise<string> {
  const { regions } = cluster;
  return repeat(limitMs, async () => {
    const states = await Promise.all(regions.map(async (region) => stateOf(await statusOf(cluster, region, true))));
    if (states.every((state) => state === states[0])) return { result: states[0] ?? '' };
    const lines = regions.map((region, at) => `  ${region} ${states[at]}`);
    return { problem: ['the regions still differ:', ...lines].join('\n') };
  });
}

/**
 * Waits until each region has compared its data with every other region and found no difference. The next comparison in
 * the background is then not due for a minute.
 */
export async function waitForComparisons<R extends string>(
  cluster: Cluster<R>,
  limitMs: number = CONVERGE_LIMIT_MS,
): Promise<void> {
  const { regions } = cluster;
  for (const region of regions) {
    await repeat(limitMs, async () => {
      const found = await comparisonsOf(cluster, region);
      const differs = found.find(({ state }) => state === 'DIFFERENT');
      if (differs !== undefined) throw new Error(`${region} reports that ${differs.region} holds different data`);
      const open = found.find(({ state }) => state !== 'equal');
      if (open === undefined && found.length === regions.length - 1) return { result: undefined };
      return { problem: `${region} has compared its data with ${found.length} regions: ${open?.reason ?? ''}` };
    });
  }
}

async function comparisonsOf<R extends string>(cluster: Cluster<R>, region: R): Promise<readonly PeerComparison[]> {
  const { url } = cluster.region(region);
  const response = await fetch(`${url}/v1/admin/verify`, {
    method: 'POST',
    signal: AbortSignal.timeout(COMPARE_LIMIT_MS),
  });
  if (!response.ok) throw new Error(`${region} answered a comparison request with ${response.status}`);
  return (await response.json()) as readonly PeerComparison[];
}

/** Waits until every region has a live link to all others. */
export function waitUntilLinked<R extends string>(cluster: Cluster<R>, limitMs: number = LIVE_LIMIT_MS): Promise<void> {
  const { regions } = cluster;
  return repeat(limitMs, async () => {
    const statuses = await Promise.all(regions.map((region) => statusOf(cluster, region)));
    const live = (status: RegionStatus): number => status.peers.filter((peer) => peer.state === 'live').length;
    if (statuses.every((status) => live(status) === regions.length - 1)) return { result: undefined };
    const counts = statuses.map((status, at) => `${regions[at] ?? ''} has ${live(status)}`).join(', ');
    return { problem: `some regions have fewer than ${regions.length - 1} live links: ${counts}` };
  });
}

/** Formats version vector and digest as text. Equal states give equal texts. */
function stateOf(status: RegionStatus): string {
  const vv = Object.entries(status.vv ?? {}).sort(([one], [other]) => (one < other ? -1 : 1));
  return `${status.digest ?? ''} ${JSON.stringify(Object.fromEntries(vv))}`;
}
