/**
 * Streams a body to a backing store while it arrives, if the cache has no room for it. The last slice is held back
 * until the body has passed its checks, so the store completes no object that the node refuses.
 */
import { PassThrough } from 'node:stream';
import type { BackedPart } from '../backing/backing-store.js';
import { toBackingError } from '../backing/failure.js';

export class PassingBlob {
  readonly #pipe = new PassThrough({ objectMode: true, highWaterMark: 1 });
  readonly #part: BackedPart & { md5: string };
  readonly #sent: Promise<void>;
  #last: Buffer | undefined;

  /** @param stored the beginning of the body, which the cache has taken */
  constructor(size: number, stored: AsyncIterable<Uint8Array>, send: (part: BackedPart) => Promise<void>) {
    const pipe = this.#pipe.on('error', () => undefined);
    async function* read(): AsyncGenerator<Uint8Array, void, undefined> {
      yield* stored;
      yield* pipe;
    }
    this.#part = { size, md5: '', read, isStreamed: true };
    this.#sent = send(this.#part).catch((error: unknown) => Promise.reject(toBackingError(error)));
    this.#sent.catch(() => undefined);
  }

  async add(slice: Buffer): Promise<void> {
    const previous = this.#last;
    this.#last = slice;
    if (previous === undefined || this.#pipe.write(previous)) return;
    await Promise.race([new Promise((resolve) => this.#pipe.once('drain', resolve)), this.#sent]);
  }

  finish(md5: string): Promise<void> {
    this.#part.md5 = md5;
    this.#pipe.end(this.#last);
    return this.#sent;
  }

  abort(): void {
    this.#pipe.destroy(new Error('the body is incomplete'));
  }
}
