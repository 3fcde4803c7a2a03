/** Bounds the time for which the saves of a bucket wait to read objects, so that a silent store blocks no queue. */
import { toBackingError } from '../backing/failure.js';
import { within } from '../../system/within.js';

const TIMEOUT_MS = 1_000;
/** While so many lookups are overdue, further ones fail at once (a circuit breaker). */
const MAX_OVERDUE = 16;

export class Lookups {
  readonly #overdue = new Set<string>();

  /** An overdue lookup goes on, so a slow store still makes progress. Errors: BACKING_STORE_FAILED, those of `lookUp`. */
  async run(key: string, lookUp: () => Promise<void>): Promise<void> {
    if (!this.#overdue.has(key) && this.#overdue.size < MAX_OVERDUE) {
      const lookup = lookUp();
      if ((await within(TIMEOUT_MS, lookup)) !== 'timeout') return;
      this.#overdue.add(key);
      void Promise.allSettled([lookup]).then(() => this.#overdue.delete(key));
    }
    throw toBackingError(new Error(`comparing a document with its object takes more than ${TIMEOUT_MS} ms`));
  }
}
