/**
 * The section on object storage in the status of a node. The metrics and the console read their figures from it.
 *
 * A *backing store* is external storage, such as S3 or a folder, to which the nodes upload the objects of a bucket.
 *
 * The published types of the package refer to this file. It uses no types of Node.js, so that projects without them
 * compile.
 */

export interface ObjectsStatus {
  /** The bytes of objects in the memory of this node. A node with a disk has the same bytes there too. */
  readonly bytesInMemory: number;
  /** The bytes of objects in the data folder of this node. */
  readonly bytesOnDisk: number;
  /** How often a client has read a slice (up to 4 MB of an object) that this node had, since its start. */
  readonly hits: number;
  /** How often the node had to fetch the slice from another node or a backing store instead. */
  readonly misses: number;
  /** The upload queue of each bucket with a backing store, by the name of the bucket. */
  readonly uploads: Readonly<Record<string, QueueStatus>>;
  /** Why the node fails to store objects of which it should keep a copy. */
  readonly copyProblem?: string;
  /** Why the nodes seem to have different backing stores for one bucket, or why one refuses reads. */
  readonly storeProblem?: string;
  /** Names an object whose bytes no node can supply, although all members are up. */
  readonly bytesProblem?: string;
  /** Names a change that waits for a backing store with which no member is configured. */
  readonly uploadProblem?: string;
}

/** An upload queue: the writes and deletions that this node must still send to a backing store. */
export interface QueueStatus {
  /** The number of keys in the queue. Several changes of one key count once. */
  readonly waiting: number;
  /** When the oldest change in the queue was made, in milliseconds since 1970; undefined if the queue is empty. */
  readonly oldest: number | undefined;
  /** The key whose upload has been failing for the longest time; undefined if no upload fails. */
  readonly failedKey: string | undefined;
  /** The error message of the last attempt to upload `failedKey`. */
  readonly problem: string | undefined;
  /** The key whose upload later changes wait for, and the number of these changes. */
  readonly blocking?: { readonly key: string; readonly held: number };
}

/** A write or deletion whose last upload to the backing store has failed. The node keeps trying. */
export interface FailedUpload {
  readonly bucket: string;
  /** The key of an object, or of a collection's document that could not be stored as an object. */
  readonly key: string;
  /** The error message of the last attempt. */
  readonly cause: string;
}

/**
 * Returns one status for each bucket. A bucket can have two queues: one for objects (backed-bucket.ts), and one for
 * documents that wait to become objects (backed-collections.ts).
 */
export function joinQueues(
  queues: readonly (readonly [bucket: string, queue: QueueStatus])[],
): Record<string, QueueStatus> {
  const byBucket = new Map<string, QueueStatus>();
  for (const [bucket, queue] of queues) {
    const earlier = byBucket.get(bucket);
    byBucket.set(bucket, earlier === undefined ? queue : joinTwo(earlier, queue));
  }
  return Object.fromEntries(byBucket);
}

/** If both queues have a failure, the result reports the failure of `first`. */
function joinTwo(first: QueueStatus, second: QueueStatus): QueueStatus {
  const times = [first.oldest, second.oldest].filter((time) => time !== undefined);
  const { failedKey, problem } = first.failedKey === undefined ? second : first;
  const oldest = times.length === 0 ? undefined : Math.min(...times);
  return { ...first, waiting: first.waiting + second.waiting, oldest, failedKey, problem };
}
