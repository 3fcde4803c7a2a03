/**
 * One request of a Redis client: the name of a command (argument 0) and its other arguments, as positions in the
 * received bytes. Commands read each argument in the form that they need, so an argument becomes a string only where
 * the store needs one.
 *
 * Reading an argument that the request lacks throws a syntax error, so a command need not check that an option is
 * followed by its value. Only `start` and `end` skip this check, because the fast paths call them.
 *
 * The reader of a connection reuses one `Request`, so it is valid only until the next request is read; `copy` returns
 * one that stays valid.
 */
import { decodeShort, charCodeAt } from '../../../../base/text.js';
import { isPlainName, nameOf } from '../keys/names.js';
import { NOT_FLOAT, NOT_INTEGER, RedisError, syntaxError } from './redis-error.js';
import { copySpan, type Span, spanOf } from '../../../../base/span.js';
import { databaseOf, DATABASES, markOf } from '../../../../base/databases.js';

/** An integer with at most this many digits is exact as a `number`. */
const SAFE_DIGITS = 15;
/** The longest text of an integer with 64 bits: a minus sign and 19 digits. */
const MAX_INT64_CHARACTERS = 20;
const [MINUS, ZERO, UPPER_A, UPPER_Z, LOWER_CASE_BIT] = [0x2d, 0x30, 0x41, 0x5a, 0x20];
const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;
const FLOAT = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITY = /^[+-]?inf(?:inity)?$/i;
/** The range of Redis' integers. */
export const MIN_INT64: bigint = -(2n ** 63n);
export const MAX_INT64: bigint = 2n ** 63n - 1n;

/** Memory for a request without arguments, and for each argument besides its content. */
const REQUEST_BYTES = 600;
const ARGUMENT_BYTES = 16;

const MARKS: readonly Span[] = Array.from({ length: DATABASES }, (_, database) => spanOf(markOf(database)));

const NO_BYTES = Buffer.alloc(0);
/** A direct-mapped cache for `word`. The few words in use then need neither decoding nor hashing. */
const WORDS: string[] = Array.from({ length: 256 }, () => '');
const CACHED_WORD = /^[ -~]{1,40}$/;

export class Request {
  /** The received bytes. The connection's reader sets this field and the next five for each request. */
  #bytes: Buffer = NO_BYTES;
  /** The memory of `bytes`, if its source provides that. Reset with `bytes`. */
  view: DataView | undefined = undefined;
  /** The position in `bytes` to which `starts` and `ends` are relative. */
  base = 0;
  /** Number of arguments, with the name of the command. */
  count = 0;
  /** Where each argument begins and ends. Entries from `count` on are left over from earlier requests. */
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  /** The prefix that the store gives the keys of the client's database (base/databases.ts); empty for database 0. */
  keyPrefix = '';

  get bytes(): Buffer {
    return this.#bytes;
  }

  set bytes(bytes: Buffer) {
    this.#bytes = bytes;
    this.view = undefined;
  }

  /** Approximate memory of a copy, in bytes. */
  get usedBytes(): number {
    return REQUEST_BYTES + ARGUMENT_BYTES * this.count + (this.ends[this.count - 1] ?? 0);
  }

  /** Length of an argument in bytes. */
  length(i: number): number {
    this.#checkPresent(i);
    return (this.ends[i] as number) - (this.starts[i] as number);
  }

  /** The bytes of an argument, not copied. */
  bytesAt(i: number): Buffer {
    this.#checkPresent(i);
    return this.#bytes.subarray(this.start(i), this.end(i));
  }

  span(i: number): Span {
    this.#checkPresent(i);
    return { bytes: this.#bytes, start: this.start(i), end: this.end(i), view: this.view };
  }

  /** `name(i)` in UTF-8. */
  nameSpan(i: number): Span {
    const span = this.span(i);
    return isPlainName(span) ? span : spanOf(Buffer.from(this.name(i)));
  }

  /** `key(i)` in UTF-8. */
  keySpan(i: number): Span {
    const name = this.nameSpan(i);
    if (this.keyPrefix === '') return name;
    const mark = MARKS[databaseOf(this.keyPrefix)] as Span;
    const bytes = Buffer.allocUnsafe(mark.end + name.end - name.start);
    copySpan(mark, bytes, 0);
    copySpan(name, bytes, mark.end);
    return spanOf(bytes);
  }

  /** All arguments, not copied. */
  all(): Buffer[] {
    return Array.from({ length: this.count }, (_, i) => this.bytesAt(i));
  }

  /** An argument decoded as UTF-8. Invalid bytes are lost, so use `name` or `key` for identifiers. */
  text(i: number): string {
    this.#checkPresent(i);
    const start = this.start(i);
    const end = this.end(i);
    return decodeShort(this.#bytes, start, end) ?? this.#bytes.toString('utf8', start, end);
  }

  /** An argument that names an option or a subcommand, in lower case; empty if the request has no argument `i`. */
  word(i: number): string {
    if (i >= this.count) return '';
    const { bytes, start, end } = this.span(i);
    if (start === end) return '';
    const hash = 31 * (bytes[start] as number) + 7 * (bytes[(start + end) >> 1] as number) + (bytes[end - 1] as number);
    const place = (hash + end - start) % WORDS.length;
    if (this.is(i, WORDS[place] as string)) return WORDS[place] as string;
    const word = this.text(i).toLowerCase();
    if (CACHED_WORD.test(word)) WORDS[place] = word;
    return word;
  }

  /** Whether `word(i)` is this ASCII word. Creates no string. */
  is(i: number, word: string): boolean {
    if (i >= this.count) return false;
    const start = this.start(i);
    if (this.end(i) - start !== word.length) return false;
    for (let at = 0; at < word.length; at++) {
      const byte = this.#bytes[start + at] as number;
      const lower = byte >= UPPER_A && byte <= UPPER_Z ? byte | LOWER_CASE_BIT : byte;
      if (lower !== charCodeAt.call(word, at)) return false;
    }
    return true;
  }

  /** Whether this word is among the arguments from `first` on. */
  hasWord(word: string, first: number): boolean {
    for (let i = first; i < this.count; i++) if (this.is(i, word)) return true;
    return false;
  }

  /**
   * Checks an optional last argument at position `i`: it must be absent or one of `words`, and nothing may follow it.
   */
  endsWithOptional(i: number, ...words: readonly string[]): boolean {
    return this.count === i || (this.count === i + 1 && words.includes(this.word(i)));
  }

  /** A key in the client's database, as the store names it. */
  key(i: number): string {
    return this.keyPrefix === '' ? this.name(i) : this.keyPrefix + this.name(i);
  }

  /** Where an argument begins in `bytes`. */
  start(i: number): number {
    return this.base + (this.starts[i] as number);
  }

  /** Where an argument ends in `bytes`. */
  end(i: number): number {
    return this.base + (this.ends[i] as number);
  }

  /** The arguments in [from, to) as keys. */
  keys(from: number, to: number = this.count): string[] {
    const keys: string[] = [];
    for (let i = from; i < to; i++) keys.push(this.key(i));
    return keys;
  }

  /**
   * An element, a field or a channel as a *name*. Redis allows any bytes there, but the store needs text. So bytes that
   * are not valid UTF-8 are escaped, and different arguments always give different names (names.ts).
   */
  name(i: number): string {
    this.#checkPresent(i);
    return nameOf(this.#bytes, this.start(i), this.end(i));
  }

  /** The arguments in [from, to) as names. */
  names(from: number, to: number = this.count): string[] {
    return Array.from({ length: to - from }, (_, i) => this.name(from + i));
  }

  /** An integer that JavaScript represents exactly. Errors: the reply `error` for any other argument. */
  integer(i: number, error: string = NOT_INTEGER): number {
    const n = this.#shortInteger(i, false) ?? Number(this.bigint(i, error));
    if (!Number.isSafeInteger(n)) throw new RedisError(error);
    return n;
  }

  /**
   * A 64-bit index or count, clamped to the safe integers of JavaScript. Clients send the largest 64-bit integer to
   * mean "all", and clamping keeps that meaning. Errors: as `bigint`.
   */
  clamped(i: number, error: string = NOT_INTEGER): number {
    return (
      this.#shortInteger(i, false) ??
      Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number(this.bigint(i, error)), Number.MAX_SAFE_INTEGER))
    );
  }

  /** A signed integer with 64 bits. Errors: the reply `error` for any other argument. */
  bigint(i: number, error: string = NOT_INTEGER): bigint {
    const n = this.length(i) > MAX_INT64_CHARACTERS ? undefined : integerIn(this.text(i));
    if (n === undefined) throw new RedisError(error);
    return n;
  }

  /** A number, which can be infinite. Errors: the reply `error` for any other argument. */
  float(i: number, error: string = NOT_FLOAT): number {
    const n = this.#shortInteger(i, true) ?? floatIn(this.text(i));
    if (n === undefined) throw new RedisError(error);
    return n;
  }

  /**
   * A request with the first `keptCount` arguments, followed by the arguments in [from, to). Shares `bytes`. Example:
   * for SADD k a b c, `subrequest(2, 3, 5)` is SADD k b c.
   */
  subrequest(keptCount: number, from: number, to: number): Request {
    const part = new Request();
    part.bytes = this.#bytes;
    part.base = this.base;
    part.keyPrefix = this.keyPrefix;
    part.#appendPositions(this, 0, keptCount);
    part.#appendPositions(this, from, to);
    return part;
  }

  /** A request with the same arguments that stays valid. */
  copy(): Request {
    const copy = new Request();
    const end = this.ends[this.count - 1] ?? 0;
    copy.bytes = Buffer.allocUnsafe(end);
    copySpan({ bytes: this.#bytes, start: this.base, end: this.base + end, view: undefined }, copy.bytes, 0);
    copy.keyPrefix = this.keyPrefix;
    copy.#appendPositions(this, 0, this.count);
    return copy;
  }

  /** Undefined unless the argument is a safe integer. Times in microseconds have SAFE_DIGITS + 1 digits. */
  #shortInteger(i: number, allowsLeadingZero: boolean): number | undefined {
    const { bytes, start, end } = this.span(i);
    const first = start < end && bytes[start] === MINUS ? start + 1 : start;
    if (first === end || end - first > SAFE_DIGITS + 1) return undefined;
    if (bytes[first] === ZERO && end - start > 1 && !allowsLeadingZero) return undefined;
    let n = 0;
    for (let at = first; at < end; at++) {
      const digit = (bytes[at] as number) - ZERO;
      if (digit < 0 || digit > 9) return undefined;
      n = n * 10 + digit;
    }
    if (n > Number.MAX_SAFE_INTEGER) return undefined;
    return first === start ? n : -n;
  }

  #checkPresent(i: number): void {
    if (i >= this.count) throw syntaxError();
  }

  /** Appends the arguments in [from, to) of another request to this new one. */
  #appendPositions(source: Request, from: number, to: number): void {
    for (let i = from; i < to; i++) {
      this.starts.push(source.starts[i] as number);
      this.ends.push(source.ends[i] as number);
    }
    this.count = this.starts.length;
  }
}

/** Parses an integer as Redis does: signed, with 64 bits, without `+` or leading zeros. Undefined for other texts. */
export function integerIn(text: string): bigint | undefined {
  if (!INTEGER.test(text)) return undefined;
  if (text.length <= SAFE_DIGITS) return BigInt(Number(text));
  const n = BigInt(text);
  return n >= MIN_INT64 && n <= MAX_INT64 ? n : undefined;
}

/** Parses a decimal number, `inf` or `-inf`. Undefined for other texts. */
export function floatIn(text: string): number | undefined {
  if (FLOAT.test(text)) return Number.isFinite(Number(text)) ? Number(text) : undefined;
  if (!INFINITY.test(text)) return undefined;
  return text.startsWith('-') ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}
