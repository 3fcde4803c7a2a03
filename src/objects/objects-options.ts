/**
 * The settings of the object storage (objects.ts), and the services of the node that it uses.
 */
import type { MerganserError } from '../base/error.js';
import type { Engine } from '../store/engine.js';
import type { BackedBucketOptions } from './buckets/backed-bucket.js';
import type { Cluster } from './blobs/copies.js';
import type { Slices } from './slices/slices.js';

export interface ObjectsOptions {
  readonly store: Engine;
  readonly slices: Slices;
  /** The other nodes; by default there are none. */
  readonly cluster?: Cluster;
  /** The number of nodes in each region that have the bytes of an object. */
  readonly copies: number;
  /** The buckets with a backing store. They always exist. */
  readonly backed?: readonly BackedBucketOptions[];
  /** Names another member that has a backing store for a bucket, if there is one. It may be down. */
  readonly memberBacking?: (bucket: string) => string | undefined;
  /** The most objects in backing stores that have a record. */
  readonly maxCached: number;
  /** The most reads and listings that wait for backing stores; by default any number. */
  readonly maxBackingRequests?: number;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /**
   * Resolves with true once the disk or another node has the records written so far, or with false if there is neither.
   * Pass 'background' if no client waits, so that the node need not save earlier than usual.
   */
  readonly saved: (urgency?: 'background') => Promise<boolean>;
  /** Whether the cluster has other nodes, including those that are down. */
  readonly hasMembers: () => boolean;
  /** Whether a member is down or has no link. By default, any member may be. */
  readonly isMemberMissing?: () => boolean;
  /** Whether the node has received the records of its cluster since its start. */
  readonly isReady: () => boolean;
  /**
   * Resolves once this node has the records that the reachable nodes have now, or after a timeout. Returns false if a
   * member is down or has not answered.
   */
  readonly caughtUp: () => Promise<boolean>;
  /** Like `caughtUp`, but members without a link do not count. */
  readonly caughtUpWithLinked: () => Promise<boolean>;
  /** Returns a function that tells whether all members have received the records that this node has now. */
  readonly trackDelivery: () => () => boolean;
  /** Receives errors from handling a changed record in the background, such as a malformed record from a backup. */
  readonly recordFailed: (error: unknown) => void;
  /** Receives the changes that could not be written to a backing store. Called at most once a second per queue. */
  readonly uploadFailed?: (bucket: string, key: string, error: MerganserError) => void;
  /** Called when a backing store begins to reject this node's writes for good. */
  readonly writesRefused?: (bucket: string, error: MerganserError) => void;
  /** Whether a request with this mark comes from a node of this cluster. */
  readonly isOwnRequest?: (mark: string) => boolean;
  /** Receives the documents of a data folder whose unsaved changes have given way to newer objects. */
  readonly changeDropped?: (key: string) => void;
  /**
   * Warns that a change goes to a backing store unconditionally, and so could overwrite a later change. The same
   * warning is repeated at most every ten minutes (write-order.ts).
   */
  readonly orderUnprotected?: (bucket: string, key: string, cause: string) => void;
}
