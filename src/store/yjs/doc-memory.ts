/**
 * Limits the memory of Yjs documents. An operation of five bytes takes 400 in memory, so the limit for the encoded size
 * of a document is not enough.
 *
 * An update of a client is refused if it would take its document beyond the limit. Updates that are being decoded at
 * the same time share this limit. A deletion that does not enlarge its document is accepted even beyond the limit.
 *
 * The public types reach this file, so it must not import Yjs: its types need those of browsers.
 */
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';

export class DocMemory {
  /** For one document, in bytes. A node derives it from its heap. */
  limit: number = Number.POSITIVE_INFINITY;
  /** Memory of the updates that are being applied. */
  #reserved = 0;

  /**
   * Runs work that reserves memory before it uses it. Errors: VALUE_TOO_LARGE; OVER_BUDGET if other updates use the
   * memory now; those of the work.
   * @param usedBytes the memory of the document
   */
  *run(usedBytes: number, work: (reserve: (bytes: number) => void) => Steps<void>): Steps<void> {
    let own = 0;
    const reserve = (bytes: number): void => {
      own += bytes;
      this.#reserved += bytes;
      if (usedBytes + own > this.limit) throw docTooLarge(this.limit);
      if (this.#reserved > this.limit)
        throw new MerganserError('OVER_BUDGET', 'the node is applying other large updates of documents; try again');
    };
    try {
      yield* work(reserve);
    } finally {
      this.#reserved -= own;
    }
  }
}

export function docTooLarge(limitBytes: number): MerganserError {
  const message = `the document would take more than ${Math.round(limitBytes / 1e6)} MB of memory; divide it, or give the node a larger heap`;
  return new MerganserError('VALUE_TOO_LARGE', message);
}
