/**
 * The shared resources of a node that runs as one thread of a server (`--threads`, cli/threads/). Each thread loads its
 * own instance of this module. Without threads, the defaults apply: the node has its process for itself.
 */

/**
 * Waits until all threads have reached the same step of a drain or leave. Resolves with the sum of their undelivered
 * slices, and rejects if one of them has failed.
 */
export type Meet = (slices: number) => Promise<number>;

/** The methods of node-exit.ts that the threads call together. */
export interface JointExit {
  drain(timeoutMs: number, meet: Meet): Promise<void>;
  leave(timeoutMs: number, force: boolean, onLeft: (slices: number) => void, meet: Meet): Promise<void>;
}

interface ThisThread {
  /** The number of threads that divide the memory and the open files of the process. */
  count: number;
  /** The bytes that each thread needs, in memory that all threads share, and the position of this thread in it. */
  needs: { readonly bytes: Float64Array; readonly index: number } | undefined;
  /** Whether a member ends together with this node, so that it is no safe place for this node's data. */
  isSibling(node: string): boolean;
}

export const thisThread: ThisThread = { count: 1, needs: undefined, isSibling: () => false };

/** Publishes the memory that this thread needs to the other threads. */
export function publishNeed(bytes: number): void {
  const { needs } = thisThread;
  if (needs !== undefined) needs.bytes[needs.index] = bytes;
}

/** This thread's part of the size of the process. The system measures only the sum, so it is divided by need. */
export function ownPartOf(processBytes: number): number {
  const { needs, count } = thisThread;
  const own = needs?.bytes[needs.index] ?? 0;
  if (needs === undefined || own <= 0) return processBytes / count;
  return (processBytes * own) / needs.bytes.reduce((sum, bytes) => sum + bytes, 0);
}
