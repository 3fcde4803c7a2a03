/**
 * Holds (locks) the target key of a command such as SUNIONSTORE against writes of other Redis clients (held-keys.ts).
 */
import type { Steps } from '../../../../base/steps.js';
import type { Context } from './command.js';

/**
 * Runs steps that compute the new content of a key and store it, and replies with their result, the size of that content.
 * The key is held from the first read on, because it can be one of the sources: `SUNIONSTORE seen seen today`.
 */
export function* withHeldTarget(context: Context, key: string, steps: Steps<number>): Steps<void> {
  const { store, server, client, reply } = context;
  // Complete any half-done DEL of the key first. It would otherwise resume later, and remove elements of the result.
  yield* store.completeDeletions([key]);
  reply.integer(yield* server.heldKeys.hold(client, (held) => held === key, steps));
}
