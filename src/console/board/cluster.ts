/** Asks a node for its clock, its members, and what its figures may lack. */
import { useEffect, useState, useSyncExternalStore } from 'react';
import type { Coverage } from '../../sync/replication/coverage.js';
import { send } from '../request.js';
import { SharedValue } from '../ui/shared-value.js';

interface Verdict {
  readonly node: string;
  readonly coverage: Coverage | undefined;
  /** When the node was asked, by `performance.now`. */
  readonly askedAt: number;
}

/** The clock and the members stay while the node is away. */
interface Cluster {
  readonly members?: readonly string[];
  /** How far the node's clock is ahead of the screen's. */
  readonly aheadMs?: number;
  /** The recent verdicts. Behind a load balancer, they come from several nodes. */
  readonly verdicts?: readonly Verdict[];
  /** Whether the node requires another token. */
  readonly isRefused?: boolean;
}

const POLL_MS = 500;
/** An answer that takes longer no longer tells what is current. */
const LATE_MS = 2500;
const TIMEOUT_MS = 30_000;
const TICK_MS = 250;

/** Polls one node while anybody listens. */
class ClusterWatch {
  readonly cluster = new SharedValue<Cluster>({});
  #isPolling = false;
  readonly #url: string;

  constructor(node: string) {
    this.#url = `${node}/console/cluster`;
  }

  readonly subscribe = (listener: () => void): (() => void) => {
    const unsubscribe = this.cluster.subscribe(listener);
    if (!this.#isPolling) void this.#poll();
    return unsubscribe;
  };

  async #poll(): Promise<void> {
    this.#isPolling = this.cluster.isUsed;
    if (!this.#isPolling) return this.#change({ verdicts: [] });
    const timer = setTimeout(() => this.#change({ verdicts: [] }), LATE_MS);
    this.#change(await this.#ask());
    clearTimeout(timer);
    setTimeout(() => void this.#poll(), POLL_MS);
  }

  async #ask(): Promise<Cluster> {
    try {
      const [sent, askedAt] = [Date.now(), performance.now()];
      const answer = await send(this.#url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
      const { now, members = [], node, coverage } = (await answer.json()) as Cluster & Verdict & { now: number };
      // The node read its clock between these two moments. An estimate that fits stays, so that ages do not jump.
      const [least, most] = [now - Date.now(), now - sent];
      const aheadMs = Math.max(least, Math.min(most, this.cluster.get().aheadMs ?? 0));
      const verdicts = [{ node, coverage, askedAt }, ...(this.cluster.get().verdicts ?? [])];
      return { members, aheadMs, verdicts: verdicts.filter((one) => performance.now() - one.askedAt < LATE_MS) };
    } catch (error) {
      return { verdicts: [], isRefused: (error as Error).cause === 401 };
    }
  }

  #change(news: Cluster): void {
    this.cluster.set({ ...this.cluster.get(), ...news });
  }
}

const watches = new Map<string, ClusterWatch>();

/**
 * A part of a node's answer. Renders only when that part changes.
 * @param node its address; by default the node that served the page
 */
export function useCluster<T>(part: (cluster: Cluster) => T, node = '.'): T {
  const watch = watches.get(node) ?? new ClusterWatch(node);
  watches.set(node, watch);
  const text = useSyncExternalStore(watch.subscribe, () =>
    JSON.stringify([part(watch.cluster.get())].filter((one) => one !== undefined)),
  );
  return (JSON.parse(text) as T[])[0] as T;
}

/** The node's time; undefined until it is known. @param ticks whether to render in each second */
export function useNodeTime(ticks: boolean): number | undefined {
  const aheadMs = useCluster((cluster) => cluster.aheadMs);
  const [, setSecond] = useState(0);
  useEffect(() => {
    const timer = ticks ? setInterval(() => setSecond(Math.floor(Date.now() / 1000)), TICK_MS) : undefined;
    return () => clearInterval(timer);
  }, [ticks]);
  return aheadMs === undefined ? undefined : Date.now() + aheadMs;
}
