/** The part of a node's status that the page shows, and the functions with which the page polls nodes. */
import type { PartitionsStatus } from '../sync/partitions/overview.js';
import type { PeerStatus } from '../sync/peer-status.js';
import { send } from './request.js';

/** A peer's row in the status. */
export interface Peer extends PeerStatus {
  /** Why the node cannot connect to this peer. */
  readonly dialFailure?: { readonly url: string; readonly trouble: string };
}

/** A node of the cluster, as this node knows it. */
export interface Member {
  readonly node: string;
  readonly region: string;
  readonly state: string;
  /** Milliseconds since the member's last message; 0 while it is connected. */
  readonly silentMs: number;
}

/** The part of the node's status that the page shows. */
export interface Status {
  readonly node: string;
  readonly region: string;
  readonly cluster: string;
  readonly incarnation: number;
  readonly uptimeSeconds: number;
  readonly redis?: { readonly primary?: string; readonly primaryRegion?: string };
  readonly ready: boolean;
  /** The reason why the node does not serve yet, while it is not ready. */
  readonly joining?: string;
  /** Why the cluster refuses to admit this process. A refused process is not ready. */
  readonly refused?: string;
  /** During a shutdown: why the node has not exited yet. */
  readonly stopping?: string;
  readonly keys: number;
  readonly expiringKeys: number;
  readonly keysByType: Readonly<Record<string, number>>;
  readonly memory: {
    readonly rssBytes: number;
    /** Memory in use, excluding garbage where possible. */
    readonly usedBytes: number;
    /** Of the node's memory limits, the one that is closest to being reached. */
    readonly limitBytes: number;
    /** The resident memory by purpose. */
    readonly parts: Readonly<Record<string, number>>;
    /** Keys whose values may be evicted. */
    readonly caches?: {
      readonly bytes: number;
      readonly evicted: number;
      readonly hits: number;
      readonly misses: number;
    };
  };
  readonly clients: { readonly connections: number; readonly slowCommands: number };
  readonly objects: {
    readonly bytesInMemory: number;
    readonly bytesOnDisk: number;
    /** Reads that found their bytes at the node, and reads that did not. */
    readonly hits: number;
    readonly misses: number;
    /** By bucket: the changes not yet uploaded to its backing store. `oldest` is in milliseconds since 1970. */
    readonly uploads: Readonly<Record<string, { waiting: number; oldest?: number; problem?: string }>>;
  };
  readonly partitions?: PartitionsStatus;
  readonly peers: readonly Peer[];
  readonly members: readonly Member[];
  readonly problems: readonly string[];
  readonly digest?: string;
}

/** A server that takes longer to answer counts as slow. */
const SLOW_MS = 2_000;
/** A server that takes longer counts as unreachable, until its answer arrives. */
const SILENT_MS = 6_000;
/** A request ends after this time, so that a lost connection does not block the next request. */
const TIMEOUT_MS = 30_000;

/** Fetches JSON. Returns undefined on a network error, a timeout or an error status. */
export function fetchJson<T>(url: string, method: 'GET' | 'POST' = 'GET'): Promise<T | undefined> {
  // Only the node that served the page receives the token.
  const answer = send(url, {
    method,
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(!url.startsWith('./') && { token: null }),
  });
  return answer.then((response) => response.json() as Promise<T>).catch(() => undefined);
}

/** Receives the answers of a server that is polled. */
export interface Follower<T> {
  /** @param answer undefined if the server is unreachable */
  show(answer: T | undefined, isSlow: boolean): void;
  /** Called when the server was reachable so far, but the request in flight has taken longer than `SLOW_MS`. */
  showDelay?(): void;
}

/**
 * Polls a server for JSON, and reports whether the server is slow or unreachable. A refused connection is reported at
 * once, and silence after `SILENT_MS`. The request stays open meanwhile, so a busy server's late answer is still shown.
 */
export function follow<T>(ms: number, url: () => string, follower: Follower<T>): void {
  let isReachable = false;
  let isSlow = false;
  const show = (answer: T | undefined): void => {
    isReachable = answer !== undefined;
    follower.show(answer, isSlow);
  };
  const noteDelay = (): void => {
    isSlow = true;
    if (isReachable) follower.showDelay?.();
  };
  const poll = async (): Promise<void> => {
    isSlow = false;
    const timers = [setTimeout(noteDelay, SLOW_MS), setTimeout(() => show(undefined), SILENT_MS)];
    const answer = await fetchJson<T>(url());
    for (const timer of timers) clearTimeout(timer);
    setTimeout(() => void poll(), ms);
    show(answer);
  };
  void poll();
}
