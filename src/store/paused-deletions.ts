/**
 * Tracks the deletions of large keys that are in progress, paused between two steps. A command that copies a key must
 * complete them first. Otherwise it could copy a half-deleted source, or a resumed deletion of the target could remove
 * elements of the copy.
 *
 * The command runs the remaining steps itself instead of waiting for the deleting client. That client may be waiting
 * for the command, and a script cannot wait at all.
 *
 * Cost: `complete` examines each paused deletion; there is at most one for each client.
 */
import type { Steps } from '../base/steps.js';

interface Deletion {
  readonly key: string;
  /** The generator that deletes the key. Each call of `next` removes a batch of its elements. */
  readonly steps: Steps<void>;
  /** The number of callers that are driving `steps`. If all of them abandon it, the deletion is cancelled. */
  callers: number;
  /** The error of a step, which each caller must receive. */
  failure?: { readonly error: unknown };
}

export class PausedDeletions {
  readonly #deletions = new Set<Deletion>();

  /**
   * Wraps the steps that delete a key, so that `complete` can find them. Each step must make progress by itself: the
   * steps may pause with a plain `yield`, but must never wait for other work.
   */
  run(key: string, steps: Steps<void>): Steps<void> {
    return this.#drive({ key, steps, callers: 0 });
  }

  /** Completes the deletions of these keys, including those that begin meanwhile. Errors: those of a deletion. */
  *complete(keys: readonly string[]): Steps<void> {
    for (const deletion of this.#deletions) if (keys.includes(deletion.key)) yield* this.#drive(deletion);
  }

  /** Drives a deletion to its end. Several callers can do so at once: each advances the same generator. */
  *#drive(deletion: Deletion): Steps<void> {
    this.#deletions.add(deletion);
    deletion.callers++;
    try {
      while (deletion.steps.next().done !== true) yield;
    } catch (error) {
      deletion.failure = { error };
    } finally {
      if (--deletion.callers === 0) {
        this.#deletions.delete(deletion);
        // Cancel the generator if the last caller has abandoned it. This has no effect on a finished generator.
        deletion.steps.return();
      }
    }
    if (deletion.failure !== undefined) throw deletion.failure.error;
  }
}
