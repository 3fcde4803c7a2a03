/**
 * A fast path for Redis commands, which reads and changes texts and numbers by the raw bytes of their keys. The general
 * path decodes the key into a string, and creates a *handle*: an object with the methods of the key's type.
 *
 * Each method serves only the usual case. Otherwise it changes nothing and returns undefined (`setText`: false), and
 * the caller falls back to a handle. Typical reasons are a long value, an expired key, or a *contested* name, under
 * which regions have created keys of several types. `#isFastPathOpen` has the conditions that all methods share.
 *
 * The key is the part of `bytes` from `start` to `end`. It must be valid UTF-8, and not reserved.
 */
import { ANY_INTEGER, ANY_STRING, Writer } from '../base/bytes.js';
import type { EncodedPrimitive } from '../base/encoded-primitive.js';
import { MAX_KEY_BYTES } from '../base/limits.js';
import { isUtf8 } from '../base/text.js';
import * as counters from '../crdt/counter.js';
import * as registers from '../crdt/register.js';
import type { Access } from './access.js';
import { NEEDS_CHECK, CONTESTED, LIVE, NO_CELL, NO_PARENT } from './cells.js';
import { overwriteLiveRegister } from './register-overwrite.js';

const REGISTER = registers.register.tag;
const COUNTER = counters.counter.tag;
/** Longer texts gain little, because most of the time is spent on copying them. */
const MAX_TEXT_BYTES = 1024;

export class ByteKeys {
  readonly #access: Access;
  /** Scratch buffer of `setText` for the encoded write: its timestamp, then its value. */
  readonly #write = new Writer();

  constructor(access: Access) {
    this.#access = access;
  }

  /**
   * Reads the value of a register or counter into `into`. Returns true if the value was read, false if the key does not
   * exist, and undefined if the caller must use a handle. Throws if the store refuses reads.
   */
  read(bytes: Uint8Array, start: number, end: number, into: EncodedPrimitive): boolean | undefined {
    const access = this.#access;
    const { cells, sessionSums, slots } = access.replica;
    if (!this.#isFastPathOpen(start, end)) return undefined;
    access.guard.checkReadable();
    // A lookup takes two calls: `encodePart` puts the name into a scratch buffer, and `find` searches for that name.
    const nameLength = cells.encodePart(bytes, start, end, NO_PARENT);
    const register = cells.find(REGISTER, nameLength, NO_PARENT);
    // If there is no register, `find` has set `rival` to the key of another type with this name, or to NO_CELL.
    const cell = register === NO_CELL ? cells.rival : register;
    if (cell === NO_CELL) return false;
    // `isUsable` is false if the key has expired or is contested. LIVE means that readers see a value in the cell.
    if (!access.isUsable(cell) || !cells.hasFlag(cell, LIVE)) return undefined;
    const tag = cells.tag(cell);
    if (tag === REGISTER) return registers.readPrimitive(slots, cells.head(cell), into) ? true : undefined;
    // The increments of exactly-once sessions are stored outside the counter's cell (handles/session-sums.ts). If the
    // store has any, leave the read to a handle, which adds them.
    if (tag !== COUNTER || sessionSums.size > 0) return undefined;
    into.kind = ANY_INTEGER;
    into.number = counters.value(slots, cells.head(cell));
    return Math.abs(into.number) < Number.MAX_SAFE_INTEGER ? true : undefined;
  }

  /**
   * Sets a register to a text, which is the part of `bytes` from `textStart` to `textEnd`. The value does not
   * expire. Returns whether the register was set. Throws if the store refuses writes or has no memory.
   * @param followsWrite true directly after another write. The timestamp then reuses that write's reading of the wall
   *   clock, which is faster
   */
  setText(
    bytes: Uint8Array,
    start: number,
    end: number,
    textStart: number,
    textEnd: number,
    followsWrite = false,
  ): boolean {
    const access = this.#access;
    const { guard, replica } = access;
    const { cells, self, slots } = replica;
    // If a default TTL is configured, the key may need an expiry, which this path cannot write.
    if (!this.#isFastPathOpen(start, end) || access.defaultExpiry !== undefined) return false;
    if (textEnd - textStart > MAX_TEXT_BYTES || !isUtf8(bytes, textStart, textEnd)) return false;
    guard.checkWritable();
    guard.checkMemory();
    const nameLength = cells.encodePart(bytes, start, end, NO_PARENT);
    const found = cells.find(REGISTER, nameLength, NO_PARENT);
    // Decline if a key of another type has this name, or if the register has expired or is contested.
    const needsHandle = found === NO_CELL ? cells.rival !== NO_CELL : !access.isUsable(found);
    if (needsHandle) return false;
    const cell = found === NO_CELL ? replica.findOrCreate(REGISTER, nameLength, NO_PARENT) : found;
    this.#encodeText(followsWrite ? replica.clock.nextAtOnce() : replica.clock.next(), bytes, textStart, textEnd);
    const { buffer, length: writeEnd } = this.#write;
    // NEEDS_CHECK is set if the key has an expiry or is contested.
    const isPlainOverwrite = cells.hasFlag(cell, LIVE) && !cells.hasFlag(cell, NEEDS_CHECK);
    if (isPlainOverwrite) {
      // No index changes, so skip `mutate`, the general write path. `compact` reclaims the memory of old values.
      slots.compact();
      overwriteLiveRegister(replica, guard, cell, buffer, 0, writeEnd);
    } else access.mutate(cell, (head, dot) => registers.assignEncoded(slots, head, self, dot, buffer, 0, writeEnd));
    return true;
  }

  /** Encodes the write of a text into `#write`. */
  #encodeText(time: number, bytes: Uint8Array, start: number, end: number): void {
    const write = this.#write;
    const size = end - start;
    write.restart();
    write.uint(time);
    write.byte(ANY_STRING);
    write.uint(size);
    const at = write.extend(size);
    const { buffer } = write;
    for (let i = 0; i < size; i++) buffer[at + i] = bytes[start + i] as number;
  }

  /**
   * Adds `n` to an existing counter. Returns the new value, or undefined if the caller must use a handle. Throws if the
   * store refuses reads.
   */
  increment(bytes: Uint8Array, start: number, end: number, n: number): number | undefined {
    const access = this.#access;
    const { cells, sessionSums, slots } = access.replica;
    if (!this.#isFastPathOpen(start, end) || sessionSums.size > 0) return undefined;
    access.guard.checkReadable();
    const cell = cells.find(COUNTER, cells.encodePart(bytes, start, end, NO_PARENT), NO_PARENT);
    if (cell === NO_CELL || !access.isUsable(cell)) return undefined;
    const sum = counters.value(slots, cells.head(cell)) + n;
    if (!Number.isSafeInteger(sum)) return undefined;
    // By default, `incrementFast` also declines a key with an expiry. Allow it, because `isUsable` found it unexpired.
    const declinedFlags = CONTESTED;
    const wasIncremented = access.incrementFast(cell, n, declinedFlags);
    return wasIncremented ? sum : undefined;
  }

  /**
   * False if cells may be out of date because a large frame of a peer is still being merged (`overlay`), if some keys
   * are configured as evictable cache entries (`caches`), or if the key is too long.
   */
  #isFastPathOpen(start: number, end: number): boolean {
    const { caches, overlay } = this.#access.replica;
    return overlay === undefined && caches === undefined && end - start <= MAX_KEY_BYTES;
  }
}
