/**
 * A write lock on keys, called a *hold*, for commands that take many steps.
 *
 * Example: RENAME copies a large key, and other clients are served between its steps. Their writes to the source would
 * be missing from the copy, and their writes to the target would be overwritten. So RENAME holds both keys. A command
 * of another Redis client that may write a held key neither begins nor continues until the hold ends (`mustWaitForHold`
 * in request-keys.ts). Reads do not wait. FLUSHALL and FLUSHDB hold whole databases, and commands such as SUNIONSTORE
 * hold their target.
 *
 * Invariants:
 * - At most one client holds keys. A command that takes a hold first waits for any other hold, even on unrelated keys.
 *   `hold` itself does not wait: the command's entry in the command table must request that wait. The entry sets the
 *   flag `mayWriteAnyKey` or `holdsTarget`, or it declares writes without listing `keys`, as for SWAPDB.
 * - The holder never waits for one of its waiters, so there is no deadlock.
 */
import { assert } from '../../../../base/assert.js';
import type { Steps } from '../../../../base/steps.js';
import type { Client } from '../connections/client.js';

type KeyTest = (key: string) => boolean;

export class HeldKeys {
  /** The holder, and the test for the keys that it holds. Undefined while no key is held. */
  current: { readonly client: Client; readonly includes: KeyTest } | undefined;
  /**
   * The clients that wait for the hold to end, oldest first, each with a callback that wakes it. connection.ts adds
   * them.
   */
  readonly waiters: Map<Client, () => void> = new Map();

  /**
   * Holds the keys that `includes` selects while the steps run. A nested hold must stay within the outer hold's keys.
   */
  *hold<T>(client: Client, includes: KeyTest, steps: Steps<T>): Steps<T> {
    if (this.current !== undefined) {
      assert(this.current.client === client, 'only one client holds keys');
      return yield* steps;
    }
    this.current = { client, includes };
    try {
      return yield* steps;
    } finally {
      this.current = undefined;
      // The flag pauses the holder after this command. Otherwise its next command could take a new hold at once, and
      // starve the waiters.
      client.hasWokenWaiters ||= this.waiters.size > 0;
      for (const wake of this.waiters.values()) wake();
      this.waiters.clear();
    }
  }
}
