/**
 * Writes the replies to Redis clients into a preallocated buffer. All connections share one writer: each connection
 * takes its replies out before another one is served.
 *
 * A client chooses version 2 or 3 of RESP, the protocol of Redis. RESP 2 lacks some types: it has an array of names and
 * values for a map, a text for a floating-point number, and 1 for true. A *bulk* is RESP's string of any bytes.
 *
 * The buffer, called the *block*, has three areas. When it is full, the pending bytes move to a new block.
 *
 *   [0, #start)      taken: the socket may still be sending them, so they are not overwritten, except after `reuse`
 *   [#start, #end)   pending: `take` removes them all for sending. `truncate` discards their tail, for example after
 *                    an error. `cut` removes and returns their tail
 *   [#end, …)        free
 *
 * Cost: one allocation for many replies; a large value is not copied twice.
 */
import { isBytes } from '../../../../base/byte-array.js';
import type { ErrorCounts } from '../server/error-counts.js';
import { LongReplyError } from './redis-error.js';
import { charCodeAt } from '../../../../base/text.js';
import { copyShort, type Span } from '../../../../base/span.js';

/** Size of the buffers. */
const BLOCK_BYTES = 256 << 10;
/** `take` replaces a block larger than this. It would otherwise occupy memory until later replies have filled it. */
const MAX_KEPT_BLOCK_BYTES = 8 << 20;
/**
 * The limit for one reply, or for all replies of a transaction. Without it, a short request that names a large value
 * many times could exhaust the memory.
 */
const MAX_REPLY_BYTES = 65 << 20;
/** Room for a line with a number: an integer, or the header of a string or array. */
const NUMBER_BYTES = 40;
/** Bytes up to this length are copied one by one, which is faster than a call of `set`. */
const SHORT_BYTES = 64;
const TWO_DIGITS = 99;
const MAX_INT32 = 0x7fffffff;
const [CR, LF, ZERO, MINUS, LETTER_O, LETTER_K] = [0x0d, 0x0a, 0x30, 0x2d, 0x4f, 0x4b];
/** As a little-endian number. */
const CRLF = 0x0a0d;
/** The first byte of each type of reply: + - : $ * */
const [STATUS, ERROR, INTEGER, BULK, ARRAY] = [0x2b, 0x2d, 0x3a, 0x24, 0x2a];
/** The types that only RESP 3 has: _ , # % ~ > */
const [NULL, DOUBLE, BOOLEAN, MAP, SET, PUSH] = [0x5f, 0x2c, 0x23, 0x25, 0x7e, 0x3e];

export class ReplyWriter {
  /** Version of RESP that the current client uses. */
  respVersion: 2 | 3 = 2;
  /** Counts the errors that are written; undefined while they do not reach a client. */
  errorCounts: ErrorCounts | undefined;
  /** The last error that was written for a client. */
  lastError: string | undefined;
  /** Called before a long reply allocates this many bytes. Throws if they do not fit. */
  checkMemory: ((bytes: number) => void) | undefined;
  #hasLimit = true;
  #maxBytes = MAX_REPLY_BYTES;
  #block: Buffer = Buffer.alloc(0);
  #view: DataView = new DataView(this.#block.buffer);
  /** The replies that were not taken yet are the bytes of `#block` in [#start, #end). */
  #start = 0;
  #end = 0;

  /** Replaces the block once, because V8 would discard the code of all commands when that happens for the first time. */
  constructor() {
    this.#moveToNewBlock();
  }

  /** Bytes that were not taken yet. */
  get size(): number {
    return this.#end - this.#start;
  }

  /** Removes all written replies from the writer, and returns them without a copy. */
  take(): Buffer {
    const replies = this.#block.subarray(this.#start, this.#end);
    this.#start = this.#end;
    if (this.#block.length > MAX_KEPT_BLOCK_BYTES) this.#moveToNewBlock();
    return replies;
  }

  /**
   * Lets the next replies overwrite the `size` bytes that `take` has just returned. Call it only if they have been
   * sent. Reuse is faster, because this memory is still in the CPU cache.
   */
  reuse(size: number): void {
    // An oversized block is not reused, so that it fills up and is released. `take` may have released it already.
    if (this.#block.length > BLOCK_BYTES || this.#start < size) return;
    this.#start -= size;
    this.#end = this.#start;
  }

  /** Removes the replies after the first `size` bytes. */
  truncate(size: number): void {
    this.#end = this.#start + size;
  }

  /** Removes the replies after the first `size` bytes, and returns them. They are not overwritten. */
  cut(size: number): Buffer {
    const removed = this.#block.subarray(this.#start + size, this.#end);
    this.truncate(size);
    // Later replies must not overwrite `removed`, which is a view of the block. Usually, return a copy. If it is huge,
    // it is cheaper to return the view, and to continue in a new block.
    if (removed.length <= Math.max(size, MAX_KEPT_BLOCK_BYTES)) return Buffer.from(removed);
    this.#moveToNewBlock();
    return removed;
  }

  /** Like `cut`, without a copy. The next reply overwrites the result. */
  cutInPlace(size: number): Span {
    const removed = { bytes: this.#block, start: this.#start + size, end: this.#end, view: this.#view };
    this.truncate(size);
    return removed;
  }

  /** Appends replies that are already encoded, such as the result of `cut`. */
  append(replies: Buffer): void {
    this.#reserve(replies.length);
    this.#block.set(replies, this.#end);
    this.#end += replies.length;
  }

  ok(): void {
    this.#reserve(NUMBER_BYTES);
    const block = this.#block;
    const at = this.#end;
    block[at] = STATUS;
    block[at + 1] = LETTER_O;
    block[at + 2] = LETTER_K;
    this.#end = at + 3;
    this.#endLine();
  }

  /** A short text in ASCII. */
  status(text: string): void {
    this.#textLine(STATUS, text);
  }

  error(text: string): void {
    this.errorCounts?.add(text);
    if (this.errorCounts !== undefined) this.lastError = text;
    this.#textLine(ERROR, text.replaceAll(/[\r\n]+/g, ' '));
  }

  /** Drops a fraction, which clients could not parse. */
  integer(n: number | bigint): void {
    if (typeof n === 'bigint') return this.#textLine(INTEGER, `${n}`);
    if (!Number.isSafeInteger(n)) return this.#textLine(INTEGER, `${Math.trunc(n)}`);
    this.#numberLine(INTEGER, n);
  }

  /** 1 for true and 0 for false, in both versions of the protocol. Most commands reply in this way. */
  oneOrZero(value: boolean): void {
    this.#numberLine(INTEGER, value ? 1 : 0);
  }

  /** True or false; 1 or 0 in version 2. */
  boolean(value: boolean): void {
    if (this.respVersion === 2) this.oneOrZero(value);
    else this.#textLine(BOOLEAN, value ? 't' : 'f');
  }

  /** A text or bytes; null for undefined. Errors: ERR if the reply becomes too large. */
  bulk(value: string | Uint8Array | undefined): void {
    if (value === undefined) return this.null();
    if (isBytes(value)) return this.#bulkBytes(value);
    const { length } = value;
    if (length <= SHORT_BYTES) {
      this.#reserveWithinLimit(length + NUMBER_BYTES);
      const { size } = this;
      this.#numberLine(BULK, length);
      if (this.#tryShortAscii(value)) return this.#endLine();
      this.truncate(size);
    }
    const bytes = Buffer.byteLength(value);
    this.#reserveWithinLimit(bytes + NUMBER_BYTES);
    this.#numberLine(BULK, bytes);
    const isAscii = bytes === length;
    if (isAscii) this.#end += this.#block.write(value, this.#end, 'latin1');
    else this.#end += this.#block.write(value, this.#end);
    this.#endLine();
  }

  /** An ASCII number or ID as a bulk. Skips the size limit, so the reply cannot fail after data has been changed. */
  shortBulk(text: string): void {
    this.#numberLine(BULK, text.length);
    this.#reserve(text.length + NUMBER_BYTES);
    if (!this.#tryShortAscii(text)) this.#end += this.#block.write(text, this.#end, 'latin1');
    this.#endLine();
  }

  bulkSpan(span: Span): void {
    const length = span.end - span.start;
    if (length > TWO_DIGITS) return this.#bulkBytes(span.bytes.subarray(span.start, span.end));
    this.#reserveWithinLimit(length + NUMBER_BYTES);
    this.#shortSpan(span);
  }

  /** Writes a span only if it is short and ASCII. */
  tryAsciiSpan(span: Span): boolean {
    const length = span.end - span.start;
    if (length > TWO_DIGITS) return false;
    this.#reserveWithinLimit(length + NUMBER_BYTES);
    const before = this.#end;
    if (this.#shortSpan(span)) return true;
    this.#end = before;
    return false;
  }

  /** For up to 99 bytes. Never refused, so it can report a write that has happened. */
  shortBulkSpan(span: Span): void {
    this.#reserve(TWO_DIGITS + NUMBER_BYTES);
    this.#shortSpan(span);
  }

  /** Returns whether all bytes are ASCII. */
  #shortSpan(span: Span): boolean {
    const length = span.end - span.start;
    const view = this.#view;
    const first = this.#end;
    const content = first + (length < 10 ? 4 : 5);
    const isAscii = copyShort(span, view, content);
    // With one digit, the next statement overwrites the leading zero.
    view.setUint32(content - 4, (ZERO + ((length / 10) | 0)) | ((ZERO + (length % 10)) << 8) | (CRLF << 16), true);
    view.setUint8(first, BULK);
    view.setUint16(content + length, CRLF, true);
    this.#end = content + length + 2;
    return isAscii;
  }

  #bulkBytes(value: Uint8Array): void {
    this.#reserveWithinLimit(value.length + NUMBER_BYTES);
    this.#numberLine(BULK, value.length);
    this.#block.set(value, this.#end);
    this.#end += value.length;
    this.#endLine();
  }

  /** The absence of a string. RESP 2 writes it as a string of the length -1. */
  null(): void {
    if (this.respVersion === 3) this.#textLine(NULL, '');
    else this.#numberLine(BULK, -1);
  }

  /** The absence of an array. RESP 2 writes it as an array of the length -1. */
  nullArray(): void {
    if (this.respVersion === 3) this.#textLine(NULL, '');
    else this.#numberLine(ARRAY, -1);
  }

  /** A floating-point number. */
  double(n: number): void {
    if (this.respVersion === 3) this.#textLine(DOUBLE, textOfFloat(n));
    else if ((n > 0 && Number.isSafeInteger(n)) || Object.is(n, 0)) {
      this.#numberLine(BULK, digitCount(n));
      this.#endWithDigits(n);
    } else this.shortBulk(textOfFloat(n));
  }

  /** Begins an array. The items must follow. */
  array(count: number): void {
    this.#numberLine(ARRAY, count);
  }

  /** Begins a map. The names and values must follow. */
  map(count: number): void {
    if (this.respVersion === 3) this.#numberLine(MAP, count);
    else this.#numberLine(ARRAY, 2 * count);
  }

  /** Begins a set. The members must follow. */
  set(count: number): void {
    this.#numberLine(this.respVersion === 3 ? SET : ARRAY, count);
  }

  /** Begins a pushed message, such as one for a subscriber. Its items must follow. */
  push(count: number): void {
    this.#numberLine(this.respVersion === 3 ? PUSH : ARRAY, count);
  }

  /** Names with their values, for a map that `map` has begun. */
  fields(values: Readonly<Record<string, string | number>>): void {
    for (const [name, value] of Object.entries(values)) {
      this.bulk(name);
      if (typeof value === 'number') this.integer(value);
      else this.bulk(value);
    }
  }

  /** An array of strings. */
  bulks(values: readonly (string | Uint8Array | undefined)[]): void {
    this.array(values.length);
    for (const value of values) this.bulk(value);
  }

  /** Writes a line with the first byte `kind` and an integer, without creating a string. */
  #numberLine(kind: number, n: number): void {
    this.#reserve(NUMBER_BYTES);
    if (n >= 0 && n <= 9) {
      this.#view.setUint32(this.#end, kind | ((ZERO + n) << 8) | (CRLF << 16), true);
      this.#end += 4;
      return;
    }
    this.#block[this.#end++] = kind;
    if (n < 0) this.#block[this.#end++] = MINUS;
    this.#endWithDigits(Math.abs(n));
  }

  #endWithDigits(n: number): void {
    const block = this.#block;
    const first = this.#end;
    let at = (this.#end += digitCount(n));
    let rest = n;
    while (rest > MAX_INT32) {
      const next = Math.floor(rest / 10);
      // Subtract first, because `ZERO + rest` can exceed 2^53 and be rounded.
      block[--at] = ZERO + (rest - next * 10);
      rest = next;
    }
    // Integer division is several times faster.
    for (let small = rest | 0; at > first; small = (small / 10) | 0) block[--at] = ZERO + (small % 10);
    this.#endLine();
  }

  #textLine(kind: number, text: string): void {
    this.#reserve(3 * text.length + NUMBER_BYTES);
    this.#block[this.#end++] = kind;
    if (!this.#tryShortAscii(text)) this.#end += this.#block.write(text, this.#end);
    this.#endLine();
  }

  /** Copies a short ASCII text into reserved room, which is faster than the native encoder. False for other texts. */
  #tryShortAscii(text: string): boolean {
    const { length } = text;
    if (length > SHORT_BYTES) return false;
    const block = this.#block;
    const at = this.#end;
    for (let i = 0; i < length; i++) {
      const code = charCodeAt.call(text, i);
      if (code > 0x7f) return false;
      block[at + i] = code;
    }
    this.#end = at + length;
    return true;
  }

  #endLine(): void {
    const block = this.#block;
    const at = this.#end;
    block[at] = CR;
    block[at + 1] = LF;
    this.#end = at + 2;
  }

  /** Errors: ERR if the reply would become too large with this many further bytes. */
  checkRoom(bytes: number): void {
    if (this.size + bytes > this.#maxBytes && this.#hasLimit)
      throw new LongReplyError(`ERR the reply would have more than ${this.#maxBytes} bytes; request less at once`);
  }

  /** Calls `write` with a lower limit, so that it can add at most this many bytes. */
  withLimit<T>(bytes: number, write: () => T): T {
    const before = this.#maxBytes;
    this.#maxBytes = Math.min(before, this.size + bytes);
    try {
      return write();
    } finally {
      this.#maxBytes = before;
    }
  }

  /**
   * Calls `write` with the size limit disabled. For replies that must not fail, such as elements that are already
   * popped. The caller must bound the size itself.
   */
  withoutLimit<T>(write: () => T): T {
    const hadLimit = this.#hasLimit;
    this.#hasLimit = false;
    try {
      return write();
    } finally {
      this.#hasLimit = hadLimit;
    }
  }

  /** Like `#reserve`, but throws ERR beyond the size limit. Only bulks use it, so an error reply always fits. */
  #reserveWithinLimit(bytes: number): void {
    this.checkRoom(bytes);
    if (this.#block.length - this.#end < bytes) this.#growWithinMemory(bytes);
  }

  #growWithinMemory(bytes: number): void {
    if (this.#hasLimit && this.size + bytes > BLOCK_BYTES) this.checkMemory?.(this.size + bytes);
    this.#moveToNewBlock(bytes);
  }

  /** Makes room for this many bytes. If the block is too full, moves the replies that were not taken to a new one. */
  #reserve(bytes: number): void {
    if (this.#block.length - this.#end < bytes) this.#moveToNewBlock(bytes);
  }

  /** @param bytes the room that the new block needs besides the replies that were not taken */
  #moveToNewBlock(bytes = 0): void {
    const { size } = this;
    const block = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, 2 * (size + bytes)));
    this.#block.copy(block, 0, this.#start, this.#end);
    this.#block = block;
    this.#view = new DataView(block.buffer);
    this.#start = 0;
    this.#end = size;
  }
}

function digitCount(n: number): number {
  let digits = 1;
  for (let limit = 10; n >= limit; limit *= 10) digits++;
  return digits;
}

/** A floating-point number as Redis writes it. */
export function textOfFloat(n: number): string {
  if (Number.isFinite(n) && Math.abs(n) > Number.MAX_SAFE_INTEGER) return textOfLargeInteger(n);
  if (Number.isFinite(n)) return Object.is(n, -0) ? '-0' : `${n}`;
  if (Number.isNaN(n)) return 'nan';
  return n > 0 ? 'inf' : '-inf';
}

/** As in Redis: exact up to 2^62, then the shortest digits, with an exponent if more than seven zeros would follow. */
function textOfLargeInteger(n: number): string {
  if (n < 0) return `-${textOfLargeInteger(-n)}`;
  if (n <= 2 ** 62) return `${BigInt(n)}`;
  const [mantissa = '', exponent] = n.toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const zeros = Number(exponent) + 1 - digits.length;
  return zeros > 7 ? n.toExponential() : digits + '0'.repeat(zeros);
}
