/**
 * Assertions for bugs in this program. If one fails in a request, the caller receives INTERNAL_ERROR and the node goes
 * on (node/runtime/internal-errors.ts). If one fails while a peer's message changes the data, the process ends, because it
 * would replicate half a change (sync/replicator.ts). Errors caused by a peer, a user or a disk are `MerganserError`,
 * never assertions.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${message}`);
}

/** Whether new replicas also make the checks that are too costly for production (store/replica/verification.ts). */
export const verifying = { isOn: false };
