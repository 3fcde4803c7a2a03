/** The part of a node's status that the page shows, and the functions with which the page polls nodes. */
import { MerganserError } from '../client/index.js';
import type { PeerStatus } from '../sync/peer-status.js';

/** A peer's row in the status. */
export interface Peer extends PeerStatus {
  /** Why the node cannot connect to it. */
  readonly dialFailure?: { readonly url: string; readonly trouble: string };
}

/** A node of the cluster, as this node knows it. */
export interface Member {
  readonly node: string;
  readonly region: string;
  readonly state: string;
  readonly silentMs: number;
}

/** The part of the node's status that the page shows. */
export interface Status {
  readonly node: string;
  readonly region: string;
  readonly cluster: string;
  readonly incarnation: number;
  readonly uptimeSeconds: number;
  readonly ready: boolean;
  /** The reason why the node does not serve yet, while it is not ready. */
  readonly joining?: string;
  /** The reason why the cluster refuses the process, which then is not ready. */
  readonly refused?: string;
  /** The reason why the stopping node still runs. */
  readonly stopping?: string;
  readonly keys: number;
  readonly expiringKeys: number;
  readonly keysByType: Readonly<Record<string, number>>;
  readonly memory: {
    readonly rssBytes: number;
    /** Memory in use, without garbage where possible, and the limit that is closest. */
    readonly usedBytes: number;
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
    /** The changes that backing stores lack, by bucket. `oldest` is in milliseconds since 1970. */
    readonly uploads: Readonly<Record<string, { waiting: number; oldest?: number; problem?: string }>>;
  };
  readonly peers: readonly Peer[];
  readonly members: readonly Member[];
  readonly problems: readonly string[];
  readonly digest?: string;
}

const TIMEOUT_MS = 2_000;

/** The name under which the browser keeps the access token. */
const TOKEN_ITEM = 'merganser-token';

/** The access token that was entered in this tab. */
export function accessToken(): string | undefined {
  return sessionStorage.getItem(TOKEN_ITEM) ?? undefined;
}

export function keepToken(token: string): void {
  sessionStorage.setItem(TOKEN_ITEM, token);
}

export function forgetToken(): void {
  sessionStorage.removeItem(TOKEN_ITEM);
}

/** Fetches JSON; undefined if the server does not answer. */
export async function fetchJson<T>(url: string, method: 'GET' | 'POST' = 'GET'): Promise<T | undefined> {
  try {
    const token = accessToken();
    // Only the node that served the page receives the token.
    const headers = token !== undefined && url.startsWith('./') ? { authorization: `Bearer ${token}` } : {};
    const response = await fetch(url, { method, headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
    return response.ok ? ((await response.json()) as T) : undefined;
  } catch {
    return undefined; // The node is unreachable, which the page shows.
  }
}

/** Calls `read` again and again, with pauses of `ms`, and passes the results to `show`. */
export function poll<T>(ms: number, read: () => Promise<T>, show: (result: T) => void): void {
  const repeat = async (): Promise<void> => {
    try {
      show(await read());
    } catch (error) {
      // The node is unreachable or refuses, which the head of the page shows.
      if (!(error instanceof MerganserError)) throw error;
    } finally {
      setTimeout(() => void repeat(), ms);
    }
  };
  void repeat();
}
