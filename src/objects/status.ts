/**
 * What a node reports about its objects. The types of the package refer to this file, so it uses no types of Node.js:
 * older TypeScript projects compile without them.
 */

export interface ObjectsStatus {
  readonly bytesInMemory: number;
  readonly bytesOnDisk: number;
  /** Slices that this node had when a reader needed them, and slices that it had to fetch. */
  readonly hits: number;
  readonly misses: number;
  /** The changes that each backing store lacks, by the name of the bucket. */
  readonly uploads: Readonly<Record<string, QueueStatus>>;
}

export interface QueueStatus {
  /** Number of changes that the store lacks. */
  readonly waiting: number;
  /** When the oldest of them was made, in milliseconds since 1970; undefined if there is none. */
  readonly oldest: number | undefined;
  /** The key whose write has failed for the longest time; undefined if none fails. */
  readonly failedKey: string | undefined;
  /** Why the last attempt for that key has failed. */
  readonly problem: string | undefined;
}

/** A change whose last write to the backing store has failed. */
export interface FailedUpload {
  readonly bucket: string;
  /** The key of an object, or of a document that could not be stored as an object. */
  readonly key: string;
  readonly cause: string;
}

/** Combines the queues of each bucket, one for objects and one for documents. The first problem is reported. */
export function joinQueues(queues: readonly (readonly [string, QueueStatus])[]): Record<string, QueueStatus> {
  const joined = new Map<string, QueueStatus>();
  for (const [bucket, queue] of queues) {
    const { waiting = 0, oldest, failedKey = queue.failedKey, problem = queue.problem } = joined.get(bucket) ?? {};
    const times = [oldest, queue.oldest].filter((time) => time !== undefined);
    joined.set(bucket, {
      waiting: waiting + queue.waiting,
      oldest: times.sort((a, b) => a - b)[0],
      failedKey,
      problem,
    });
  }
  return Object.fromEntries(joined);
}
