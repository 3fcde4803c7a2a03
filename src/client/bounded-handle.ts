/**
 * The client's handle for a bounded counter, which stays within its bounds even if regions change it concurrently. A
 * *right* permits a node to change the counter by one, and the rights are divided among the nodes. If the node has too
 * few rights for a change, it requests more from other regions, and the client retries for a limited time.
 *
 * Example: ten seats are free, and the node has the rights for four of them. A client that buys five waits until the
 * node has received one more right.
 */
import { Op } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import { checkWriteOptions, KEY_WRITE_OPTIONS, type KeyWriteOptions, type WithId } from './call-options.js';
import { Handle } from './handle.js';
import { retryWhileRightsLack } from './with-rights.js';
import { usesOf, heldWritesOf } from './held-writes.js';
import type { WriteOutcome } from '../base/write-id.js';

export interface RightsOptions extends KeyWriteOptions {
  /** How long to retry the change while rights are missing, in milliseconds. By default 2,000, and 0 if their owner is down. */
  readonly timeoutMs?: number | undefined;
  /**
   * Refuses as soon as the reachable members confirm that the counter has no room for the change, instead of waiting
   * for some. Rights are still fetched. By default the `failFast` of `connect`.
   */
  readonly failFast?: boolean | undefined;
}

const RIGHTS_OPTIONS: Readonly<Record<keyof RightsOptions, true>> = {
  ...KEY_WRITE_OPTIONS,
  timeoutMs: true,
  failFast: true,
};

export class BoundedHandle extends Handle {
  /** With an id, it counts once. */
  increment(n: number, options: WithId<RightsOptions>): Promise<WriteOutcome>;
  /**
   * Adds a whole number above zero. Rejects with INSUFFICIENT_RIGHTS if no rights arrive in time; then nothing has
   * changed.
   */
  increment(n?: number, options?: RightsOptions): Promise<void>;
  increment(n?: number, options?: RightsOptions): Promise<unknown> {
    return this.#change(Op.bounded.increment, n, options);
  }

  /** With an id, it counts once. */
  decrement(n: number, options: WithId<RightsOptions>): Promise<WriteOutcome>;
  /**
   * Subtracts a whole number above zero. Rejects with INSUFFICIENT_RIGHTS if no rights arrive in time; then nothing has
   * changed.
   */
  decrement(n?: number, options?: RightsOptions): Promise<void>;
  decrement(n?: number, options?: RightsOptions): Promise<unknown> {
    return this.#change(Op.bounded.decrement, n, options);
  }

  #change(code: number, n = 1, options?: RightsOptions): Promise<void> {
    const { calls } = this;
    const { sink, target } = calls;
    return calls.promisedWrite(() => {
      const checked = checkWriteOptions(options, RIGHTS_OPTIONS) ?? {};
      const operation = operationOf(code, [n]);
      // A part of a transaction is not retried by itself, because the whole transaction is.
      return calls.joinOr(operation, checked, () =>
        calls.delayClose(
          heldWritesOf(sink).repeatable(
            [{ target, operation }],
            usesOf(target, operation, checked),
            checked,
            (attempt) =>
              retryWhileRightsLack(calls, checked, [target], (repeats) =>
                attempt(() => sink.write(target, { ...operation }, { ...checked, repeats })),
              ),
          ),
        ),
      );
    });
  }
}
