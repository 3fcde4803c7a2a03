/** The messages between the main thread of a server (supervisor.ts) and the threads of its nodes (worker.ts). */
import { type ErrorCode, MerganserError } from '../../base/error.js';
import type { NodeLog } from '../../node/runtime/log.js';
import type { MerganserNode } from '../../node/assembly/node.js';
import type { NodeStatus } from '../../node/cluster/status.js';
import type { Settings } from '../settings/settings.js';

export interface ThreadData {
  readonly settings: Settings;
  readonly index: number;
  /** The number of threads that stay. A thread with a higher `index` hands over its data, and ends. */
  readonly count: number;
  /** Shared memory with the bytes that each thread needs. */
  readonly needs: Float64Array;
}

export type StartedNode = Pick<MerganserNode, 'name' | 'region' | 'cluster' | 'url' | 'storage'>;

/** Why a thread is not ready. */
export type Unready = Pick<NodeStatus, 'joining' | 'refused' | 'stopping'>;
export const STARTING: Unready = { joining: 'starting its threads', refused: undefined, stopping: undefined };

/** An operator's order, which all threads carry out together. */
export type Order = 'drain' | 'leave' | 'leave by force';

/** An error as plain data, because a message does not keep the code of an `Error`. */
export interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
}

export type FromThread =
  | { readonly kind: 'log'; readonly level: keyof NodeLog; readonly json: string; readonly text: string }
  | { readonly kind: 'started'; readonly node: StartedNode }
  /** The thread could not start, or could not stop in order. It ends next. */
  | { readonly kind: 'failed'; readonly failure: Failure }
  | { readonly kind: 'state'; readonly unready: Unready | undefined }
  | { readonly kind: 'request'; readonly order: Order }
  /** The thread waits for the others before a step of the order that cannot be undone. */
  | { readonly kind: 'waiting'; readonly slices: number }
  | { readonly kind: 'done'; readonly failure: Failure | undefined };

export type ToThread =
  | { readonly kind: 'stop' | 'reload' }
  /** The state of the first thread that is not ready. */
  | { readonly kind: 'state'; readonly unready: Unready | undefined }
  | { readonly kind: 'order'; readonly order: Order }
  /** Ends `waiting`, with the sum of all `slices`, or with the failure of another thread. */
  | { readonly kind: 'proceed'; readonly slices: number; readonly failure: Failure | undefined };

export function failureOf(error: unknown): Failure {
  if (error instanceof MerganserError) return { code: error.code, message: error.message };
  return { code: 'INTERNAL_ERROR', message: String(error) };
}

export function errorOf({ code, message }: Failure): MerganserError {
  return new MerganserError(code, message);
}
