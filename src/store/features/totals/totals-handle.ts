/** A total of an embedded store. */
import { checkFunction, mapLeaves } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { finish, type Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { type Answer, checkTotals } from './checked-totals.js';
import { openTotalsOf } from './open-totals.js';
import type { GroupKey, Totals, TotalsRequest } from './totals-request.js';

/** Use `store.totals(prefix)` or `collection.totals(query)`. */
export class TotalsHandle<Key = GroupKey, Result = Totals<Key>> {
  readonly #access: Access;
  readonly #request: TotalsRequest;

  constructor(access: Access, request: TotalsRequest) {
    this.#access = access;
    checkTotals(access, request);
    // A copy, because the caller may change its objects.
    this.#request = mapLeaves(request, (leaf) => leaf) as TotalsRequest;
  }

  /** Reads all keys, or only the changed ones if the total has a subscriber or was read shortly before. */
  value(options?: NoOptions): Result {
    refuseOptions(options);
    return this.#finish(openTotalsOf(this.#access).read(this.#request, /* mayPause */ false));
  }

  /** Calls the listener now, and after each turn that has changed the value. Returns a function that ends this. */
  subscribe(listener: (totals: Result) => void, options?: NoOptions): () => void {
    refuseOptions(options);
    checkFunction('the listener', listener);
    if (this.#access.guard.isInTransaction)
      throw new MerganserError('TRANSACTION_NESTED', 'a subscription cannot begin within a transaction');
    let last: string | undefined;
    const deliver = (): void => {
      const [before, totals] = [last, this.#finish(reader.read())];
      last = JSON.stringify(totals);
      if (last !== before) listener(totals);
    };
    const reader = openTotalsOf(this.#access).follow(this.#request, deliver);
    try {
      deliver();
    } catch (error) {
      reader.end();
      throw error;
    }
    return () => reader.end();
  }

  #finish(steps: Steps<Answer>): Result {
    this.#access.guard.checkReadable();
    this.#access.replica.finishMerging();
    return finish(steps) as Result;
  }
}
