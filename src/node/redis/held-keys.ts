/**
 * The keys that a command such as RENAME is copying. Copying a large key takes many steps, and other clients are served
 * in between. Their writes to the source would miss the copy, and the copy would overwrite those to the target. So a
 * command of another Redis client that may write a held key neither begins nor continues until the hold ends
 * (`mayWriteHeldKey`). Reads do not wait. FLUSHALL and FLUSHDB hold the keys of their databases in the same way, and
 * commands such as SUNIONSTORE their target.
 *
 * Invariants: at most one client holds keys, because each command that does has `mayWriteAnyKey`, `holdsTarget`, or
 * no `keys` like SWAPDB, and so waits for every hold. The holder never waits for a client that waits for it, so there
 * is no deadlock.
 */
import { assert } from '../../base/assert.js';
import type { Steps } from '../../base/steps.js';
import type { Client } from './client.js';

type KeyTest = (key: string) => boolean;

export class HeldKeys {
  /** Undefined while no key is held. */
  current: { readonly client: Client; readonly includes: KeyTest } | undefined;
  /** The clients that wait for the end of the hold, in order, and how each continues. */
  readonly waiters: Map<Client, () => void> = new Map();

  /** Runs steps while keys are held. A hold within another one must include no further keys. */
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
      client.hasWokenWaiters ||= this.waiters.size > 0;
      for (const wake of this.waiters.values()) wake();
      this.waiters.clear();
    }
  }
}
