/**
 * Limits the heap memory of Yjs documents. Limiting their encoded size is not enough, because a Yjs operation that is
 * encoded in five bytes takes 400 bytes on the heap.
 *
 * An update of a client is refused if it would take its document beyond `limit`. Updates run as generators (`Steps`)
 * that pause for other work, so several can be in progress at once. The same limit applies to their sum, across
 * documents.
 *
 * This file must not import Yjs. The package's public type declarations include it, and the declarations of Yjs compile
 * only with the DOM types.
 */
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';

export class DocMemory {
  /** For one document, in bytes. A node derives it from its heap. */
  limit: number = Number.POSITIVE_INFINITY;
  /** Memory of the updates that are being applied. */
  #reserved = 0;

  /**
   * Runs `work`, which must call `reserve` before it allocates memory. The reservations are released when it ends.
   * Errors: VALUE_TOO_LARGE; OVER_BUDGET (transient) if other updates have reserved the memory; any error of `work`.
   * @param usedBytes the memory that the document takes before the update. Callers pass 0 for an update that only
   *   deletes, so that a document beyond the limit can still shrink
   */
  *run(usedBytes: number, work: (reserve: (bytes: number) => void) => Steps<void>): Steps<void> {
    let reservedByWork = 0;
    const reserve = (bytes: number): void => {
      reservedByWork += bytes;
      this.#reserved += bytes;
      if (usedBytes + reservedByWork > this.limit) throw docTooLarge(this.limit);
      if (this.#reserved > this.limit)
        throw new MerganserError('OVER_BUDGET', 'the node is applying other large updates of documents; try again');
    };
    try {
      yield* work(reserve);
    } finally {
      this.#reserved -= reservedByWork;
    }
  }
}

export function docTooLarge(limitBytes: number): MerganserError {
  const message = `the document would take more than ${Math.round(limitBytes / 1e6)} MB of memory; divide it, or give the node a larger heap`;
  return new MerganserError('VALUE_TOO_LARGE', message);
}
