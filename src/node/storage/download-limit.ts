/**
 * Limits the number of concurrent backups or exports. Each of them buffers some megabytes while it waits for its
 * reader, and no budget counts that memory.
 *
 * Slow readers must not keep all places. The *delay* of a download is the time by which its reader has fallen behind
 * one that reads BYTES_PER_MS; the time that the node takes does not count. If no place is free, a new download
 * replaces the one with the longest delay above MAX_DELAY_MS.
 */
import { MerganserError } from '../../base/error.js';

const MAX_RUNNING = 8;
const BYTES_PER_MS = 1000;
const MAX_DELAY_MS = 60_000;

type Download = AsyncGenerator<Uint8Array, void, undefined>;

export class DownloadLimit {
  readonly #kind: string;
  /** The downloads that have a place, each with the time at which its next read is due. Infinite during a read. */
  readonly #dueAt = new Map<Download, number>();

  constructor(kind: 'backups' | 'exports') {
    this.#kind = kind;
  }

  /**
   * Passes on a download that has not been read yet. Errors: OVER_BUDGET from this call if too many are in progress, and
   * from a read if another download has replaced this one.
   */
  admit(download: Download): Download {
    if (this.#dueAt.size >= MAX_RUNNING) this.#endSlowest();
    const admitted = this.#run(download);
    // Run up to the first `yield`, because closing a generator that has not started would skip its `finally`.
    void admitted.next();
    return admitted;
  }

  async *#run(download: Download): Download {
    let part: IteratorResult<Uint8Array, void> = { done: false, value: new Uint8Array(0) };
    let delayMs = 0;
    try {
      while (part.done !== true) {
        const dueAt = performance.now() + part.value.length / BYTES_PER_MS - delayMs;
        this.#dueAt.set(download, dueAt);
        yield part.value;
        if (!this.#dueAt.has(download))
          throw new MerganserError(
            'OVER_BUDGET',
            'another download has replaced this slow one; repeat it, and read faster',
          );
        delayMs = Math.max(0, performance.now() - dueAt);
        this.#dueAt.set(download, Number.POSITIVE_INFINITY);
        part = await download.next();
      }
    } finally {
      this.#dueAt.delete(download);
      await download.return();
    }
  }

  /** Frees the place and the memory of the slowest download. Errors: OVER_BUDGET if none is too slow. */
  #endSlowest(): void {
    const [slowest, dueAt] = [...this.#dueAt].reduce((a, b) => (b[1] < a[1] ? b : a));
    if (performance.now() - dueAt <= MAX_DELAY_MS) {
      const message = `the node is writing ${MAX_RUNNING} ${this.#kind}; wait until one is complete`;
      throw new MerganserError('OVER_BUDGET', message);
    }
    this.#dueAt.delete(slowest);
    // The reader gets its error at its next read.
    slowest.return().catch(() => undefined);
  }
}
