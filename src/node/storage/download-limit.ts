/**
 * Limits the number of concurrent backups or exports. Each of them buffers some megabytes while it waits for its
 * reader, and no budget counts that memory.
 */
import { MerganserError } from '../../base/error.js';

const MAX_RUNNING = 8;

type Download = AsyncGenerator<Uint8Array, void, undefined>;

export class DownloadLimit {
  readonly #kind: string;
  /** The number of downloads that have been read at least once, and have not ended. */
  #running = 0;

  constructor(kind: 'backups' | 'exports') {
    this.#kind = kind;
  }

  /**
   * Passes on a download that has not been read yet. Errors: OVER_BUDGET if too many are in progress, from this call or
   * from the first read.
   */
  admit(download: Download): Download {
    this.#checkConcurrency();
    return this.#run(download);
  }

  async *#run(download: Download): Download {
    // Check again: a generator starts only at its first read, and other downloads may have begun since `admit`.
    this.#checkConcurrency();
    this.#running++;
    try {
      yield* download;
    } finally {
      this.#running--;
    }
  }

  #checkConcurrency(): void {
    if (this.#running < MAX_RUNNING) return;
    const message = `the node is writing ${MAX_RUNNING} ${this.#kind}; wait until one is complete`;
    throw new MerganserError('OVER_BUDGET', message);
  }
}
