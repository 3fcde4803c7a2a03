/** The clock and the members of the node that served the page. Its last answer stays while it is away. */
import { useEffect, useState, useSyncExternalStore } from 'react';
import { request } from '../request.js';

interface Cluster {
  readonly members?: readonly string[];
  /** How far the node's clock is ahead of the screen's. */
  readonly aheadMs?: number;
  /** Whether the node requires another token. */
  readonly isRefused?: boolean;
}

const POLL_MS = 5000;
const TICK_MS = 250;
const listeners = new Set<() => void>();
let cluster: Cluster | undefined;
let isPolling = false;

async function ask(): Promise<Cluster | undefined> {
  try {
    const sent = Date.now();
    const { now, members } = (await (await request('./console/cluster')).json()) as { now: number; members: string[] };
    // The node read its clock between these two moments. An estimate that fits stays, so that ages do not jump.
    const [least, most] = [now - Date.now(), now - sent];
    return { members, aheadMs: Math.max(least, Math.min(most, cluster?.aheadMs ?? 0)) };
  } catch (error) {
    return { ...cluster, isRefused: (error as Error).cause === 401 };
  }
}

async function poll(): Promise<void> {
  isPolling = listeners.size > 0;
  if (!isPolling) return;
  cluster = await ask();
  for (const listener of listeners) listener();
  setTimeout(() => void poll(), POLL_MS);
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  if (!isPolling) void poll();
  return () => listeners.delete(listener);
}

export function useCluster(): Cluster | undefined {
  return useSyncExternalStore(subscribe, () => cluster);
}

/** The node's time; undefined until it is known. @param ticks whether to render in each second */
export function useNodeTime(ticks: boolean): number | undefined {
  const aheadMs = useCluster()?.aheadMs;
  const [, setSecond] = useState(0);
  useEffect(() => {
    const timer = ticks ? setInterval(() => setSecond(Math.floor(Date.now() / 1000)), TICK_MS) : undefined;
    return () => clearInterval(timer);
  }, [ticks]);
  return aheadMs === undefined ? undefined : Date.now() + aheadMs;
}
