/**
 * Slows the writers of a bucket while its uploads are late, so that a lost node loses the writes of a limited time.
 * The age of the oldest change alone would react too late: a fast writer has queued minutes of uploads by then. So the
 * time that the queue needs at its recent rate counts too.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { UploadQueue } from './upload-queue.js';

/** Writes go on while the store is down, each after this delay. */
const MAX_DELAY_MS = 2_000;
const POLL_MS = 20;
/** The rate is that of this many uploads. */
const SAMPLES = 256;

export class Backpressure {
  readonly #queue: Pick<UploadQueue, 'waiting' | 'firstSince'>;
  readonly #limitMs: number;
  /** When the last uploads have ended, since the queue was last empty. */
  #ends: number[] = [];

  constructor(queue: Pick<UploadQueue, 'waiting' | 'firstSince'>, limitMs: number) {
    this.#queue = queue;
    this.#limitMs = limitMs;
  }

  /** Call it while the key of the upload is still in the queue. */
  noteUpload(): void {
    if (this.#queue.waiting <= 1) this.#ends = [];
    else if (this.#ends.push(performance.now()) > SAMPLES) this.#ends.shift();
  }

  get isLate(): boolean {
    const { waiting, firstSince = Infinity } = this.#queue;
    const [first = 0, last = 0] = [this.#ends[0], this.#ends.at(-1)];
    const msPerUpload = (last - first) / Math.max(1, this.#ends.length - 1);
    return Math.max(Date.now() - firstSince, waiting * msPerUpload) > this.#limitMs;
  }

  async wait(): Promise<void> {
    for (const end = performance.now() + MAX_DELAY_MS; this.isLate && performance.now() < end;) await sleep(POLL_MS);
  }
}
