/**
 * A slice (up to 4 MB of an object) whose bytes are still arriving from a backing store. Any number of readers receive
 * them at the same time. Adding bytes and showing them are separate steps, so that the writer can store the complete
 * slice before a reader sees its end.
 */
import { onAbort } from '../../base/abort.js';
import type { MerganserError } from '../../base/error.js';

export class ArrivingSlice {
  /** The buffer for the whole slice. Beyond `#length`, it is uninitialised memory. */
  readonly bytes: Buffer;
  /** The number of bytes that have arrived. */
  #length = 0;
  /** The number of bytes that readers may see. */
  #shown = 0;
  #error: MerganserError | undefined;
  /** The callbacks that resume the readers in `#waitForChange`. */
  #waiting: (() => void)[] = [];

  constructor(length: number) {
    this.bytes = Buffer.allocUnsafeSlow(length);
  }

  get isFull(): boolean {
    return this.#length === this.bytes.length;
  }

  /** Adds bytes, which readers do not see yet. Returns how many fitted into the slice. */
  append(chunk: Uint8Array): number {
    const taken = Math.min(chunk.length, this.bytes.length - this.#length);
    this.bytes.set(taken === chunk.length ? chunk : chunk.subarray(0, taken), this.#length);
    this.#length += taken;
    return taken;
  }

  /** Shows readers all bytes that have arrived. */
  show(): void {
    this.#shown = this.#length;
    this.#wake();
  }

  /** Ends all readers with an error. */
  fail(error: MerganserError): void {
    this.#error = error;
    this.#wake();
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resume of waiting) resume();
  }

  /**
   * The bytes from `from` to `to`, as they arrive. Errors: the error passed to `fail`, and the reason of the signal.
   */
  async *read(from: number, to: number, signal: AbortSignal): AsyncGenerator<Buffer, void, undefined> {
    for (let at = from; at < to;) {
      signal.throwIfAborted();
      if (this.#shown > at) {
        const end = Math.min(to, this.#shown);
        yield this.bytes.subarray(at, end);
        at = end;
      } else if (this.#error !== undefined) throw this.#error.withNewStack();
      else await this.#waitForChange(signal);
    }
  }

  /** Resolves when all bytes have arrived. Errors: as for `read`. */
  async waitUntilComplete(signal: AbortSignal): Promise<void> {
    // Bytes arrive in order, so it suffices to wait for the last one.
    await this.read(this.bytes.length - 1, this.bytes.length, signal).next();
  }

  /** Resolves when further bytes can be seen, the slice has failed, or the signal is aborted. */
  async #waitForChange(signal: AbortSignal): Promise<void> {
    let removeAbortListener: (() => void) | undefined;
    await new Promise<void>((resolve) => {
      this.#waiting.push(resolve);
      removeAbortListener = onAbort(signal, resolve);
    });
    removeAbortListener?.();
  }
}
