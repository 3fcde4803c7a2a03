/** Starts the node of a server, with the settings of Node.js that are right only where no application runs beside it. */
import { background } from '../node/runtime/background.js';
import { permitMoreInlining } from '../node/runtime/compiler.js';
import { loadRoutesOnFirstUse } from '../node/frontends/admin/admin-requests.js';
import type { NodeLog } from '../node/runtime/log.js';
import type { MerganserNode } from '../node/assembly/node.js';
import { limitHeapGrowth } from './collector.js';
import type { ServerNode } from './server-node.js';
import { raiseDialTimeout } from './dial-defaults.js';
import { restrainThreadsOfLargeHeap } from './v8-threads.js';

/** Errors: as `createNode`. */
export async function startDedicated(server: ServerNode, log: NodeLog): Promise<MerganserNode> {
  permitMoreInlining();
  raiseDialTimeout();
  background.restBetweenSlices();
  loadRoutesOnFirstUse();
  const node = await server.start();
  // `uploads` has one entry for each bucket with a backing store.
  limitHeapGrowth(Object.keys(node.status().objects.uploads).length > 0);
  restrainThreadsOfLargeHeap();
  // Log unhandled rejections instead of crashing. The node can safely continue: the store changes only in synchronous
  // steps, so a rejected promise cannot leave it half changed.
  process.on('unhandledRejection', (error) =>
    log.error({ code: 'INTERNAL_ERROR', error: stackOf(error) }, 'unexpected error'),
  );
  return node;
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
