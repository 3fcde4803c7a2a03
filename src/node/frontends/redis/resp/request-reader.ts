/**
 * Finds the requests in the bytes that a Redis client sends. A request is an array of byte strings in the protocol
 * RESP, or a line of text as a person types it. Example of an array, for `GET k`:
 *
 *   *2 CRLF $3 CRLF GET CRLF $1 CRLF k CRLF
 *
 * The connection passes received bytes to `add`, and calls `next` until it returns false. The state in between:
 *
 *   #bytes   | finished requests | parsed arguments | not parsed yet |     #pieces   | not joined yet | … |
 *                                ^ #start           ^ #at
 *
 * Received bytes are copied only if a request spans several *pieces* (reads of the socket). The pieces are then
 * collected, and joined with the beginning of the request once its next argument is complete. No memory is allocated
 * for a length that a client announces, because the length may be false.
 *
 * Cost: proportional to the length of a request, however small its pieces are.
 *
 * Source: the specification of RESP at redis.io.
 */
import { unpooled } from '../../../runtime/unpooled.js';
import { parseInlineRequest } from './inline-request.js';
import { Request } from './request.js';
import { protocolError } from './redis-error.js';
import { NOT_SHORT, readShortRequest } from './short-request.js';

/** The limit for one request. Large enough for RESTORE with the longest reply of DUMP, a key and options. */
const MAX_REQUEST_BYTES = 66 << 20;
const MAX_ARGUMENTS = 1 << 20;
const MAX_LINE_BYTES = 64 << 10;
/**
 * Each piece takes 200 bytes of the heap, so many tiny pieces are merged into one. The reader keeps at most
 * `BASE_PIECE_LIMIT`, plus one for every `BYTES_PER_PIECE` that they contain.
 */
const BASE_PIECE_LIMIT = 16;
const BYTES_PER_PIECE = 1024;
/** One call of `next` copies at most this many bytes, which takes a few milliseconds. */
const JOINED_AT_ONCE = 4 << 20;
/** A new buffer has at most this much room for further pieces, because that room counts as used memory. */
const MAX_SPARE_BYTES = 16 << 20;
/** An idle reader releases its memory if it holds more bytes, or the positions of more arguments, than these. */
const KEPT_BYTES = 4096;
const KEPT_ARGUMENTS = 256;
/** Memory for the start and end of an argument, in arrays that have room to grow. */
const POSITION_BYTES = 24;

const [STAR, DOLLAR, CR, LF, MINUS, ZERO] = [0x2a, 0x24, 0x0d, 0x0a, 0x2d, 0x30];
/** The result of `#readNumber` for a line that has not arrived completely. */
const INCOMPLETE = Number.NEGATIVE_INFINITY;
/** The most digits of a length. */
const MAX_LENGTH_DIGITS = 15;
const NOTHING = Buffer.alloc(0);

export class RequestReader {
  /**
   * The request that `next` has found; each call overwrites it. Its argument `i` lies in `bytes`, from `base +
   * starts[i]` to `base + ends[i]`.
   */
  readonly request: Request = new Request();
  /** The received bytes that are being read. */
  #bytes: Buffer = NOTHING;
  /** After pieces were joined: the buffer that begins with `#bytes` and has room for further pieces. */
  #joinBuffer: Buffer = NOTHING;
  /** The position in `#bytes` at which the current request begins. */
  #start = 0;
  /** The next position to examine. */
  #at = 0;
  /** Number of arguments of the current request that are still to be read; undefined before its first line. */
  #missingArguments: number | undefined;
  /** Received pieces that are not joined with `#bytes` yet, and their length. */
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  /** The length that the current request must reach before its next argument is complete. */
  #neededBytes = 0;

  /** Number of received bytes that belong to no finished request yet. */
  get usedBytes(): number {
    return this.#bytes.length - this.#start + this.#pieceBytes;
  }

  /** All memory of the reader in bytes, including that of finished requests. */
  get heldBytes(): number {
    return this.#bytes.length + this.#pieceBytes + POSITION_BYTES * this.request.starts.length;
  }

  /**
   * Whether `next` has returned false only because it reached `JOINED_AT_ONCE`. The caller must then call `next` again,
   * without waiting for further bytes.
   */
  get isJoining(): boolean {
    return this.#pieceBytes > 0 && this.usedBytes >= this.#neededBytes;
  }

  /** The bytes that `usedBytes` counts. */
  unread(): Buffer[] {
    return [this.#bytes.subarray(this.#start), ...this.#pieces];
  }

  /** Adds received bytes. The reader keeps them. */
  add(bytes: Buffer): void {
    const isAllRead = this.#start === this.#bytes.length && this.#pieceBytes === 0;
    if (isAllRead) {
      this.#bytes = bytes;
      this.#joinBuffer = NOTHING;
      this.#at -= this.#start;
      this.#start = 0;
    } else {
      // A small buffer keeps its whole Node.js buffer pool alive, so copy waiting pieces out of their pools. Skip the
      // copy for the first piece, which usually completes the request and is joined at once.
      this.#pieces.push(this.#pieceBytes === 0 ? bytes : unpooled(bytes));
      this.#pieceBytes += bytes.length;
      if (this.#pieces.length > BASE_PIECE_LIMIT + this.#pieceBytes / BYTES_PER_PIECE)
        this.#pieces = [Buffer.concat(this.#pieces)];
    }
  }

  /**
   * Reads the next request into `request`. Returns false if no complete request is left, or if it `isJoining`.
   * Errors: a `RedisError` for bytes that violate the protocol; nothing after them can be read.
   */
  next(): boolean {
    if (this.#pieceBytes > 0 && !this.#tryJoinPieces()) return false;
    while (this.#at < this.#bytes.length) {
      const isNew = this.#missingArguments === undefined;
      const end = isNew ? readShortRequest(this.#bytes, this.#at, this.request) : NOT_SHORT;
      if (end !== NOT_SHORT) {
        this.#at = this.#start = end;
        return true;
      }
      const isLine = isNew && this.#bytes[this.#at] !== STAR;
      const isComplete = isLine ? this.#readLine() : this.#readArray();
      if (!isComplete) return false;
      this.#start = this.#at;
      // Empty lines and arrays are skipped.
      if (this.request.count > 0) return true;
    }
    if (this.#start === this.#bytes.length) this.#releaseLarge();
    return false;
  }

  /** Releases the memory of large requests that are done. */
  #releaseLarge(): void {
    const { request } = this;
    if (this.#bytes.length <= KEPT_BYTES && request.starts.length <= KEPT_ARGUMENTS) return;
    request.bytes = this.#bytes = this.#joinBuffer = NOTHING;
    request.count = request.starts.length = request.ends.length = 0;
    this.#start = this.#at = 0;
  }

  /** Appends the pieces to `#bytes`. Returns false if some are left, or if the next argument would be incomplete. */
  #tryJoinPieces(): boolean {
    if (this.usedBytes < this.#neededBytes) return false;
    if (this.#bytes.length + this.#pieceBytes > this.#joinBuffer.length) this.#beginNewBuffer();
    let at = this.#bytes.length;
    const length = Math.min(this.#pieceBytes, JOINED_AT_ONCE);
    this.#bytes = this.#joinBuffer.subarray(0, at + length);
    this.#pieceBytes -= length;
    const left: Buffer[] = [];
    for (const piece of this.#pieces) {
      const copied = piece.copy(this.#bytes, at);
      at += copied;
      if (copied < piece.length) left.push(copied === 0 ? piece : piece.subarray(copied));
    }
    this.#pieces = left;
    return left.length === 0;
  }

  /** Allocates a buffer up to twice as large as needed. The incomplete request becomes the first piece to join. */
  #beginNewBuffer(): void {
    // The finished request would otherwise keep the old buffer from being freed.
    this.request.bytes = NOTHING;
    const rest = this.#bytes.subarray(this.#start);
    this.#pieces.unshift(rest);
    this.#pieceBytes += rest.length;
    this.#bytes = NOTHING;
    this.#joinBuffer = Buffer.allocUnsafeSlow(this.#pieceBytes + Math.min(this.#pieceBytes, MAX_SPARE_BYTES));
    this.#at -= this.#start;
    this.#start = 0;
  }

  /** Reads an array of byte strings, or continues it. Returns false if it is incomplete. */
  #readArray(): boolean {
    const { request } = this;
    if (this.#missingArguments === undefined) {
      const count = this.#readNumber('multibulk');
      if (count === INCOMPLETE) return false;
      if (count > MAX_ARGUMENTS) throw protocolError('invalid multibulk length');
      request.count = 0;
      this.#missingArguments = Math.max(0, count);
    }
    while (this.#missingArguments > 0) {
      if (!this.#readArgument()) return false;
      this.#missingArguments--;
    }
    request.bytes = this.#bytes;
    request.base = this.#start;
    this.#missingArguments = undefined;
    this.#neededBytes = 0;
    return true;
  }

  /**
   * Reads one byte string, and adds its position to `request`. Returns false, and consumes nothing, if it is
   * incomplete.
   */
  #readArgument(): boolean {
    const { request } = this;
    const before = this.#at;
    if (before >= this.#bytes.length) return false;
    const kind = this.#bytes[before] as number;
    if (kind !== DOLLAR) throw protocolError(`expected '$', got '${String.fromCharCode(kind)}'`);
    const length = this.#readNumber('bulk');
    if (length === INCOMPLETE) return false;
    if (length < 0 || length > MAX_REQUEST_BYTES) throw protocolError('invalid bulk length');
    const start = this.#at;
    const end = start + length;
    if (end - this.#start > MAX_REQUEST_BYTES) throw protocolError('too big request');
    if (end + 2 > this.#bytes.length) {
      // The content or its CRLF is incomplete. Rewind to the `$`, and note how many bytes to wait for.
      this.#at = before;
      this.#neededBytes = end + 2 - this.#start;
      return false;
    }
    if (this.#bytes[end] !== CR || this.#bytes[end + 1] !== LF) throw protocolError('invalid bulk length');
    request.starts[request.count] = start - this.#start;
    request.ends[request.count++] = end - this.#start;
    this.#at = end + 2;
    return true;
  }

  /**
   * Reads the number in a line such as `*3` or `$5`, or returns `INCOMPLETE`.
   * @param lengthName how errors name the number: `multibulk` for an array, `bulk` for a string
   */
  #readNumber(lengthName: string): number {
    const bytes = this.#bytes;
    let at = this.#at + 1;
    const isNegative = bytes[at] === MINUS;
    if (isNegative) at++;
    let n = 0;
    const first = at;
    for (; at < bytes.length && bytes[at] !== CR; at++) {
      const digit = (bytes[at] as number) - ZERO;
      if (!(digit >= 0 && digit <= 9) || at - first > MAX_LENGTH_DIGITS)
        throw protocolError(`invalid ${lengthName} length`);
      n = n * 10 + digit;
    }
    if (at + 1 >= bytes.length) return INCOMPLETE;
    if (at === first || bytes[at + 1] !== LF) throw protocolError(`invalid ${lengthName} length`);
    this.#at = at + 2;
    return isNegative ? -n : n;
  }

  /** Reads a request that is a line of text. Returns false if it is incomplete. */
  #readLine(): boolean {
    const end = this.#bytes.indexOf(LF, this.#at);
    const lengthSoFar = (end < 0 ? this.#bytes.length : end) - this.#start;
    if (lengthSoFar > MAX_LINE_BYTES) throw protocolError('too big inline request');
    if (end < 0) return false;
    parseInlineRequest(this.#bytes.subarray(this.#at, end), this.request);
    this.#at = end + 1;
    return true;
  }
}

export function encodeRequest(words: readonly Buffer[]): Buffer {
  const lineEnd = Buffer.from('\r\n');
  const parts = words.flatMap((word) => [Buffer.from(`$${word.length}\r\n`), word, lineEnd]);
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts]);
}
