/** Lets a server with several threads (this-thread.ts) answer an operator for all of them. */
import type { NodeStatus } from './status.js';

type ReadyState = Pick<NodeStatus, 'ready' | 'joining' | 'refused' | 'stopping' | 'seeds'>;

/** The requests of an operator that concern a whole process. */
interface ProcessRequests {
  isReady(this: void): boolean;
  readiness(this: void): ReadyState;
  status(this: void): NodeStatus;
  leave(this: void, force: boolean): Promise<number>;
  drain(this: void): Promise<void>;
}

interface ThisProcess {
  /** For the node of a server: begins its restart without data. Errors: BAD_ARGUMENT, PARTITION_UNAVAILABLE. */
  readonly resets: WeakMap<object, () => void>;
  /** Replaces the requests to this node with requests to all threads. */
  requests:
    | ((node: { readonly isReady: boolean; status(): NodeStatus }, readiness: () => ReadyState) => ProcessRequests)
    | undefined;
}

export const thisProcess: ThisProcess = { requests: undefined, resets: new WeakMap() };
