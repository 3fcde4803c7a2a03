/**
 * The keys that commands such as RENAME are copying. Copying a large key takes many steps, and other clients are served
 * in between. Their writes to the source would miss the copy, and the copy would overwrite those to the target. So a
 * request of a Redis client that may write a held key waits until the key is released. Reads do not wait.
 *
 * Invariant: a command waits only before it begins, and so holds no key meanwhile. There is no deadlock.
 */
import type { Steps } from '../../base/steps.js';

export class HeldKeys {
  /** The keys of each command that holds some. */
  readonly #holds = new Set<readonly string[]>();
  isEmpty = true;

  /** Runs steps while the keys are held. */
  *hold<T>(keys: readonly string[], steps: Steps<T>): Steps<T> {
    this.#holds.add(keys);
    this.isEmpty = false;
    try {
      return yield* steps;
    } finally {
      this.#holds.delete(keys);
      this.isEmpty = this.#holds.size === 0;
    }
  }

  get keys(): ReadonlySet<string> {
    return new Set([...this.#holds].flat());
  }
}
