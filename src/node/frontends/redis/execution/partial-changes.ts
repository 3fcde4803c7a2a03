/**
 * Ends a command early, instead of with an error, once it has changed data. Nothing undoes the earlier steps of a
 * command, so its client must learn what they have done. Example: the memory becomes full after XCLAIM has claimed three
 * of five entries. The reply has these three, and the next command receives OOM.
 */
import { MerganserError } from '../../../../base/error.js';
import type { Steps } from '../../../../base/steps.js';
import type { Engine } from '../../../../store/engine.js';
import { RedisError } from '../resp/redis-error.js';

/**
 * Runs steps until they end or throw a refusal: an expected error such as OUT_OF_MEMORY. The refusal is swallowed if
 * the command has already written, and rethrown otherwise.
 * @param hasWrittenBefore whether the command has written before these steps
 */
export function* untilRefused(store: Engine, steps: Steps<void>, hasWrittenBefore = false): Steps<void> {
  let hasWritten = hasWrittenBefore;
  // `store.dot` advances with each local write. Read it again after each pause, to ignore the writes of other clients.
  let { dot } = store;
  try {
    for (const step of steps) {
      hasWritten ||= store.dot !== dot;
      yield step;
      ({ dot } = store);
    }
  } catch (error) {
    const isRefusal = error instanceof MerganserError || error instanceof RedisError;
    const endsEarly = isRefusal && (hasWritten || store.dot !== dot);
    if (!endsEarly) throw error;
  }
}
