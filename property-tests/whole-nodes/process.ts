/** One run of a node in a world. */
import type { NodeExit } from '../../src/node/assembly/node-exit.js';
import type { NodeParts } from '../../src/node/assembly/node-parts.js';
import type { MerganserNode } from '../../src/node/assembly/node.js';
import type { Partitions } from '../../src/node/partitions/partitions.js';
import type { Owner } from './environment/event-loop.js';

/** A node with the members that its published type omits. */
export type InternalNode = MerganserNode & { readonly parts: NodeParts; readonly exit: NodeExit };

export interface Process extends Owner {
  node?: InternalNode;
  partitions?: Partitions;
  /** The number of partitions with which it has started. */
  layout?: number;
  /** Whether `ready` has resolved. */
  isReady?: boolean;
  /** Whether a `close` or `leave` is running. */
  isEnding?: boolean;
  /** Until then, other memory of the process leaves its stores no room. */
  fullUntil?: number;
}
