/** Reads the status of regions over HTTP, and waits until they are linked, equal, or have compared their data. */
// oxlint-disable-next-line no-restricted-imports -- It polls, and runs outside Vitest too.
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from './cluster.js';

const POLL_MS = 50;
const ANSWER_TIMEOUT_MS = 5_000;
const COMPARE_TIMEOUT_MS = 60_000;
const CONVERGE_TIMEOUT_MS = 60_000;
const LIVE_TIMEOUT_MS = 30_000;

type Regions<R extends string> = Pick<Cluster<R>, 'regions' | 'region'>;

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
  /** Identifies the run of the node; it grows with each restart. */
  readonly incarnation: number;
  readonly keys: number;
  /** The sequence number of the node's last write. */
  readonly dot: number;
  readonly peers: readonly PeerStatus[];
  /** The version vector: the last sequence number that the node has of each writer. */
  readonly vv?: Readonly<Record<string, number>>;
  /** A hash of all data. Present only if it was requested. */
  readonly digest?: string;
}

/** Fetches `/status` from a region. @param withDigest whether to request the hash of its data too */
export async function statusOf<R extends string>(
  cluster: Regions<R>,
  region: R,
  withDigest = false,
): Promise<RegionStatus> {
  const { url } = cluster.region(region);
  const response = await fetch(`${url}/status${withDigest ? '?digest' : ''}`, {
    signal: AbortSignal.timeout(withDigest ? COMPARE_TIMEOUT_MS : ANSWER_TIMEOUT_MS),
  });
  if (!response.ok) throw new Error(`${region} answered a status request with ${response.status}`);
  return (await response.json()) as RegionStatus;
}

/** The result of an attempt, or the reason why there is none yet. */
type Attempt<T> = { readonly result: T } | { readonly problem: string };

/** Repeats `attempt` until it has a result. Fails with the last problem after `limitMs`. */
async function poll<T>(limitMs: number, attempt: () => Promise<Attempt<T>>): Promise<T> {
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
  cluster: Regions<R>,
  limitMs: number = CONVERGE_TIMEOUT_MS,
): Promise<string> {
  const { regions } = cluster;
  return poll(limitMs, async () => {
    const states = await Promise.all(
      regions.map(async (region) => describeState(await statusOf(cluster, region, true))),
    );
    if (states.every((state) => state === states[0])) return { result: states[0] ?? '' };
    const lines = regions.map((region, at) => `  ${region} ${states[at]}`);
    return { problem: ['the regions still differ:', ...lines].join('\n') };
  });
}

/**
 * Makes each region compare its data with every other region, and retries until all comparisons report `equal`. Throws
 * if one finds a difference. Afterwards, no periodic background comparison is due for a minute.
 */
export async function waitForComparisons<R extends string>(
  cluster: Regions<R>,
  limitMs: number = CONVERGE_TIMEOUT_MS,
): Promise<void> {
  const { regions } = cluster;
  for (const region of regions) {
    await poll(limitMs, async () => {
      const found = await comparisonsOf(cluster, region);
      const differs = found.find(({ state }) => state === 'DIFFERENT');
      if (differs !== undefined) throw new Error(`${region} reports that ${differs.region} holds different data`);
      const pending = found.find(({ state }) => state !== 'equal');
      if (pending === undefined && found.length === regions.length - 1) return { result: undefined };
      return { problem: `${region} has compared its data with ${found.length} regions: ${pending?.reason ?? ''}` };
    });
  }
}

/** Makes a region compare its data with each of its peers now, and returns one result per peer. */
async function comparisonsOf<R extends string>(cluster: Regions<R>, region: R): Promise<readonly PeerComparison[]> {
  const { url } = cluster.region(region);
  const response = await fetch(`${url}/v1/admin/verify`, {
    method: 'POST',
    signal: AbortSignal.timeout(COMPARE_TIMEOUT_MS),
  });
  if (!response.ok) throw new Error(`${region} answered a comparison request with ${response.status}`);
  return (await response.json()) as readonly PeerComparison[];
}

/** Waits until every region has a live link to all others. */
export function waitUntilLinked<R extends string>(
  cluster: Regions<R>,
  limitMs: number = LIVE_TIMEOUT_MS,
): Promise<void> {
  const { regions } = cluster;
  return poll(limitMs, async () => {
    const statuses = await Promise.all(regions.map((region) => statusOf(cluster, region)));
    const live = (status: RegionStatus): number => status.peers.filter((peer) => peer.state === 'live').length;
    if (statuses.every((status) => live(status) === regions.length - 1)) return { result: undefined };
    const counts = statuses.map((status, at) => `${regions[at] ?? ''} has ${live(status)}`).join(', ');
    return { problem: `some regions have fewer than ${regions.length - 1} live links: ${counts}` };
  });
}

/** Formats version vector and digest as text. Equal states give equal texts. */
function describeState(status: RegionStatus): string {
  const vv = Object.entries(status.vv ?? {}).sort(([one], [other]) => (one < other ? -1 : 1));
  return `${status.digest ?? ''} ${JSON.stringify(Object.fromEntries(vv))}`;
}
