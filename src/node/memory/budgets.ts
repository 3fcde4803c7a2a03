/**
 * Divides the memory of a node among its parts. There are two limits: that of the process (`--max-memory`, or less if
 * the machine or container has less), and that of its JavaScript heap.
 *
 *   connections of clients and peers   an eighth of the heap; less while memory is short
 *   uploads and downloads of objects   a quarter of the process
 *   snapshots                          an eighth of the process; 1/32 while writes are refused
 *   documents as JavaScript objects    1/64 of the lower limit, up to 32 MB
 *   one log, top or shared text (Yjs)  a sixteenth of the lower limit
 *   requests to backing stores         an eighth of the heap
 *   a token's `exactlyOnce` sessions   a sixteenth of the heap
 *   waiting keyspace notifications     a sixteenth of the lower limit, up to 64 MB
 *   a Lua script                       an eighth of the process and a quarter of the heap, up to 128 MB
 *
 * Some budgets use `oldGenerationLimit` instead of `heapLimit`: the part of V8's heap that holds long-lived objects.
 *
 * Each budget is a maximum for one purpose. memory-limit.ts limits the memory as a whole. Transfers from peers have
 * no budget of their own, because a joining node must receive as much as its peers can hold.
 */
import { MAX_EXACTLY_ONCE_SESSIONS } from '../../base/limits.js';
import { clientLimit } from '../runtime/open-files.js';
import { heapLimit, oldGenerationLimit } from './heap-limit.js';
import { residentBytes, systemLimit } from './system-memory.js';

/** Memory of a process without data, and of the buffers of its first connections. */
const EMPTY_PROCESS_BYTES = 64 << 20;
/** Measured memory of an idle SDK connection in the heap, with its session. */
const IDLE_CONNECTION_BYTES = 14_000;
/** Measured memory of an idle TLS connection in the whole process. */
const IDLE_TLS_BYTES = 45_000;
/** Approximate memory of a session with `exactlyOnce` in the heap. */
const EXACTLY_ONCE_SESSION_BYTES = 4000;
/** Measured memory of an unanswered request to an S3 server in the heap. */
const BACKING_REQUEST_BYTES = 45_000;

/** The limit for the process unless the operator sets one. Node.js derives the heap limit from the machine's memory. */
export function defaultMaxMemory(): number {
  return 1.5 * heapLimit() + EMPTY_PROCESS_BYTES;
}

/**
 * The memory that a node may hold for clients and peers: at most a quarter of the free memory. Even without free
 * memory, clients get 1/32 of the limit, so that they can delete data.
 * @param releasableBytes memory that the node can release when it is needed
 */
export function connectionBudget(maxMemory: number, releasableBytes: number): number {
  const limit = processLimit(maxMemory);
  const free = limit - residentBytes() + releasableBytes;
  return Math.min(Math.max(free / 4, limit / 32), heapLimit() / 8);
}

/** The memory for uploads and downloads of objects. Each needs megabytes outside the heap, hence a separate budget. */
export function transferBudget(maxMemory: number): number {
  return processLimit(maxMemory) / 4;
}

/** The memory that open snapshots may use for the earlier states of changed data. */
export function snapshotBudget(maxMemory: number): number {
  return processLimit(maxMemory) / 8;
}

/**
 * The memory that snapshots may keep even on a full node, so that exports and small reads continue. It applies
 * separately to the earlier states of changed data, and to copies of keys. Larger copies must borrow free memory
 * (store/features/snapshots/snapshot-copies.ts).
 */
export function leastSnapshotBudget(maxMemory: number): number {
  return processLimit(maxMemory) / 32;
}

/**
 * The memory that ghosts (the traces of removed keys) may take while a restarting node replays its journal
 * (storage/journal-files.ts). Live data takes at most three quarters of the limit, so data and ghosts fit together.
 */
export function ghostBudget(maxMemory: number): number {
  return processLimit(maxMemory) / 10;
}

/**
 * The maximum memory of one Yjs document, log or `top`, as far as writes of clients can grow it.
 *
 * An open Yjs document counts towards `connectionBudget`. It must stay below that budget, or no editor could open it
 * again. Logs and `top` are limited because they are sometimes handled as a whole: a node that receives such a key
 * keeps all its parts until the transfer ends.
 */
export function keyBudget(maxMemory: number): number {
  return Math.min(heapLimit(), processLimit(maxMemory)) / 16;
}

/** The memory that copies of partitions may allocate for records before they use it (store/replica/cells/cell-group.ts). */
export function spareRecordBudget(maxMemory: number): number {
  return processLimit(maxMemory) / 16;
}

/** The heap that a node can spare for the cache of documents (store/features/collections/document-cache.ts). */
export function documentCacheBudget(maxMemory: number): number {
  return Math.min(heapLimit(), processLimit(maxMemory)) / 64;
}

/** The memory for the ids and receipts of writes (store/features/ids). */
export function idBudget(maxMemory: number): number {
  return Math.min(heapLimit() / 2, processLimit(maxMemory) / 5, 4 * 2 ** 30);
}

/** The memory for keyspace notifications that wait for their delivery (redis/pubsub/channels.ts). */
export function notificationBudget(maxMemory: number): number {
  return Math.min(heapLimit() / 16, processLimit(maxMemory) / 16, 64 << 20);
}

/**
 * The memory of a Lua script. redis/scripts/scripts.ts derives the other limits of scripts from it, including the limit
 * for Lua values that are copied into the JavaScript heap.
 */
export function scriptBudget(maxMemory: number): number {
  return Math.min(oldGenerationLimit() / 4, processLimit(maxMemory) / 8, 128 << 20);
}

/** The number of sessions with `exactlyOnce` that one access token may have (service/session-quota.ts). */
export function exactlyOnceLimit(): number {
  return Math.min(MAX_EXACTLY_ONCE_SESSIONS, Math.floor(oldGenerationLimit() / 16 / EXACTLY_ONCE_SESSION_BYTES));
}

/** The number of reads and listings that may wait for backing stores (objects/buckets/backed-cache.ts). */
export function backingRequestLimit(): number {
  return Math.floor(oldGenerationLimit() / 8 / BACKING_REQUEST_BYTES);
}

/** The number of clients that a node accepts. */
export interface ConnectionLimit {
  readonly count: number;
  /** The resource that sets the limit. */
  readonly cause: string;
  readonly remedy: string;
}

/**
 * The number of clients to accept. Their idle connections may take a quarter of the heap and of the process, and must
 * leave file descriptors for the node itself. In the remedies, "this one" is this node.
 */
export function connectionLimit(maxMemory: number, isEncrypted: boolean): ConnectionLimit {
  const byHeap = Math.floor(oldGenerationLimit() / 4 / IDLE_CONNECTION_BYTES);
  const byProcess = Math.floor(processLimit(maxMemory) / 4 / (isEncrypted ? IDLE_TLS_BYTES : IDLE_CONNECTION_BYTES));
  const limits = [
    { count: byHeap, cause: 'memory', remedy: 'give this one a larger heap' },
    { count: byProcess, cause: 'memory', remedy: 'give this one more memory (--max-memory)' },
    { count: clientLimit(), cause: 'limit of open files', remedy: 'raise the limit of this one (ulimit -n)' },
  ];
  return limits.reduce((lowest, limit) => (limit.count < lowest.count ? limit : lowest));
}

/** The memory that the process may use: `maxMemory`, or less if the machine or container has less. */
export function processLimit(maxMemory: number): number {
  return Math.min(maxMemory, systemLimit());
}

/** Adds up the memory of the parts that share a budget, such as a node's copies of partitions. */
export function sumOver<T>(parts: Iterable<T>, bytesOf: (part: T) => number): number {
  let sum = 0;
  for (const part of parts) sum += bytesOf(part);
  return sum;
}
