/**
 * Makes a stream look like a file, so that `RecordReader`, which parses data files, can also parse a streamed backup.
 * The read position may only move forward, and must not skip bytes that were not read yet.
 */
import { wrongArgument } from '../../base/argument.js';
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import type { Readable } from './records.js';

const STREAM_OF_BYTES = 'a backup must be a stream of bytes, such as createReadStream(path) or Readable.from(buffer)';

export class StreamedFile implements Readable {
  /** The number of buffered bytes, for memory accounting. Up to date even while `read` waits for the stream. */
  bufferedBytes = 0;
  /**
   * Aborted if the node needs the buffer's memory back. `read` then fails when the next piece of the stream arrives.
   */
  readonly signal: AbortSignal | undefined;
  readonly #stream: AsyncIterator<Uint8Array>;
  #buffer: Uint8Array = new Uint8Array(0);
  /** The position in the stream at which the buffer begins. */
  #bufferStart = 0;
  /** The part of the stream's last piece that is not in the buffer yet. A piece can be a whole backup. */
  #unread: Uint8Array = new Uint8Array(0);

  /** Errors: BAD_ARGUMENT. */
  constructor(chunks: AsyncIterable<Uint8Array>, signal?: AbortSignal) {
    if (typeof Object(chunks)[Symbol.asyncIterator] !== 'function') throw wrongArgument(STREAM_OF_BYTES, chunks);
    this.#stream = chunks[Symbol.asyncIterator]();
    this.signal = signal;
  }

  /** Returns at least `length` bytes, unless the stream ends. Everything before `position` is discarded. */
  async read(position: number, length: number): Promise<Uint8Array> {
    const kept = this.#buffer.subarray(position - this.#bufferStart);
    const pieces = [kept];
    this.bufferedBytes = kept.length;
    while (this.bufferedBytes < length) {
      if (this.#unread.length === 0 && !(await this.#receivePiece())) break;
      // Copy the bytes, because the stream may reuse its buffer for the next piece.
      const piece = this.#unread.slice(0, length - this.bufferedBytes);
      this.#unread = this.#unread.subarray(piece.length);
      pieces.push(piece);
      this.bufferedBytes += piece.length;
    }
    this.#buffer = joinBytes(pieces);
    this.#bufferStart = position;
    return this.#buffer;
  }

  async close(): Promise<void> {
    await this.#stream.return?.();
  }

  /** Reads the next piece into `#unread`. Returns false at the end of the stream. Errors: BAD_ARGUMENT. */
  async #receivePiece(): Promise<boolean> {
    const { done, value } = await this.#stream.next();
    this.signal?.throwIfAborted();
    if (done === true) return false;
    // Leave the value out of the error message, because it contains user data.
    if (!ArrayBuffer.isView(value))
      throw new MerganserError('BAD_ARGUMENT', `${STREAM_OF_BYTES}, not of text or objects`);
    // Wrap the piece in a plain Uint8Array: `read` relies on `slice` to copy, and `slice` of a Buffer does not.
    this.#unread = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    return true;
  }
}
