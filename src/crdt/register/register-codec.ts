/**
 * The encoding of a register's writes, in messages and in memory:
 *
 *   write           [EXTENDED, extension] [CACHED] [EXPIRES, ttl] [ADDED or COPIED, sum] time, value
 *   evicted write   EVICTED, time
 *
 * Brackets mark optional parts. Each begins with a code:
 *
 *   EXTENDED  see register-extension.ts
 *   CACHED    the value belongs to a cache, so replicas may evict it. An evicted write keeps only its time
 *   EXPIRES   `ttl` counts whole milliseconds from the time of the write
 *   ADDED     the actor has written a number, and has since incremented it by `sum` in total
 *   COPIED    the same, but the actor has copied another actor's write in order to increment it (register-sums.ts)
 *
 * `time` is a timestamp of the hybrid logical clock. Among concurrent writes, the latest time wins.
 *
 * Example: a plain write consists of its time and its value. A write to a cache that expires after a minute is CACHED,
 * EXPIRES, 60000, time, value.
 */
import { ANY_STRING, type Reader, type Writer } from '../../base/bytes.js';
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP, toMilliseconds } from '../../base/hlc.js';
import { type LazyValue, writeValue } from '../../base/value.js';
import {
  CARRIED,
  type Extension,
  NO_VALUE,
  OUTLIVES_VALUE,
  readExtension,
  TOUCH,
  writeExtension,
} from './register-extension.js';
import { lowestBit } from '../../base/bits.js';

/** Prefix codes of an encoded write. All are below FIRST_TIMESTAMP, so a reader can tell a code from the time. */
const EXPIRES = 0;
const CACHED = 1;
export const EVICTED = 2;
const ADDED = 3;
const COPIED = 4;
export const EXTENDED = 5;

/** The part of an encoded write that precedes its value. */
export interface WriteHeader {
  /** Hybrid timestamp of the write. */
  readonly time: number;
  /** When the value expires, in milliseconds since 1970, or NEVER. */
  readonly until: number;
  /** Whether replicas may evict the value. */
  readonly isCached: boolean;
  /** The sum of the actor's increments. */
  readonly added: number;
  /** Whether another actor wrote the value, and this one incremented it. */
  readonly isCopy: boolean;
  readonly extension?: Extension | undefined;
}

export function encodeWrite(w: Writer, header: WriteHeader, value: LazyValue): void {
  encodeHeader(w, header);
  writeValue(w, value);
}

export function encodeHeader(w: Writer, { time, until, isCached, added, isCopy, extension }: WriteHeader): void {
  if (extension !== undefined) {
    w.uint(EXTENDED);
    writeExtension(w, extension);
  }
  if (isCached) w.uint(CACHED);
  if (until !== NEVER) {
    w.uint(EXPIRES);
    w.int(until - millisecondOf(time));
  }
  if (added !== 0 || isCopy) {
    w.uint(isCopy ? COPIED : ADDED);
    w.int(added);
  }
  w.uint(time);
}

/** Reads a write up to its value. @param first the first number of the write, if the caller has already read it */
export function readHeader(r: Reader, first: number = r.uint()): WriteHeader {
  const extension = first === EXTENDED ? readExtension(r) : undefined;
  let next = extension === undefined ? first : r.uint();
  const isCached = next === CACHED;
  if (isCached) next = r.uint();
  const ttl = next === EXPIRES ? r.int() : undefined;
  if (ttl !== undefined) next = r.uint();
  const isCopy = next === COPIED;
  const added = isCopy || next === ADDED ? r.int() : 0;
  // `encodeWrite` never writes ADDED with the sum 0. For such malformed input, `time` becomes the code ADDED itself,
  // which register-state.ts refuses as an invalid time.
  const time = added !== 0 || isCopy ? r.uint() : next;
  const until = ttl === undefined ? NEVER : millisecondOf(time) + ttl;
  return { time, until, isCached, added, isCopy, extension };
}

export function millisecondOf(time: number): number {
  return Math.floor(toMilliseconds(time));
}

/** Whether the encoded write at `start` may have an expiry. */
export function hasExpiryAt(bytes: Uint8Array, start: number): boolean {
  return bytes[start] === EXTENDED || bytes[bytes[start] === CACHED ? start + 1 : start] === EXPIRES;
}

/** The result of `plainValueAt` for a write with increments, where the stored bytes are not the visible value. */
export const NOT_PLAIN = 0;
/** The bit of each byte of a varint that announces a further one. */
const CONTINUATIONS = 0x80808080 | 0;

/**
 * The position of the value in an encoded write, or NOT_PLAIN.
 * @param start the position of the write
 */
export function plainValueAt(bytes: Uint8Array, start: number, view?: DataView): number {
  let at = afterTouch(bytes, start, view);
  if (bytes[at] === CACHED) at++;
  if (bytes[at] === EXPIRES) at = endOfNumber(bytes, at + 1);
  // A small number is the code ADDED, COPIED or EXTENDED. Any other is the time, which the value follows.
  return (bytes[at] as number) < FIRST_TIMESTAMP ? NOT_PLAIN : endOfNumber(bytes, at, view);
}

export const SHORT_STRING_AT = 10;

/** For the usual write, a timestamp of eight bytes and a string below 128 bytes, returns that length. Otherwise -1. */
export function shortStringLength(block: DataView, start: number): number {
  // Each test proves that the write extends to the word of the next one.
  if ((block.getInt32(start, true) & CONTINUATIONS) !== CONTINUATIONS) return -1;
  if ((block.getInt32(start + 4, true) & CONTINUATIONS) !== CONTINUATIONS >>> 8) return -1;
  const codeAndLength = block.getUint16(start + 8, true);
  return (codeAndLength & 0x80ff) === ANY_STRING ? codeAndLength >>> 8 : -1;
}

/** Skips an extension that concerns only the expiry of a value. Returns `start` for any other write. */
export function afterTouch(bytes: Uint8Array, start: number, view?: DataView): number {
  const flags = bytes[start + 1] as number;
  if (bytes[start] !== EXTENDED || (flags & ~(TOUCH | OUTLIVES_VALUE | CARRIED)) !== 0) return start;
  let at = start + 2;
  let numbers = (flags & CARRIED) === 0 ? 0 : 3;
  if ((flags & TOUCH) !== 0) {
    const valueDotAt = endOfNumber(bytes, at, view);
    at = endOfNumber(bytes, valueDotAt);
    const stamps = bytes[at++] as number;
    if (bytes[valueDotAt] === NO_VALUE || stamps > 127) return start;
    numbers += stamps;
  }
  for (; numbers > 0; numbers--) at = endOfNumber(bytes, at, view);
  return at;
}

/** The position after the varint at `start`. Only the last byte of a varint is below 128. */
function endOfNumber(bytes: Uint8Array, start: number, view?: DataView): number {
  // A timestamp takes five to eight bytes, so the second word has its last one.
  if (view !== undefined && start + 8 <= bytes.length && (~view.getInt32(start, true) & CONTINUATIONS) === 0) {
    const lastBytes = ~view.getInt32(start + 4, true) & CONTINUATIONS;
    if (lastBytes !== 0) return start + 5 + (lowestBit(lastBytes) >>> 3);
  }
  let at = start;
  while ((bytes[at] as number) > 127) at++;
  return at + 1;
}
