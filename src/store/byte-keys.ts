/**
 * Reads and changes texts and numbers by the bytes of their keys, without creating strings or handles. Redis clients
 * send and receive bytes, so most of their commands need neither.
 *
 * Each method serves the usual case: a single type uses the name, and the value is short. In every other case it
 * changes nothing and returns undefined (`setText`: false); the caller then uses a handle. The methods also decline if
 * the node has caches (caches.ts), and while a large frame is being merged.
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
    const register = cells.find(REGISTER, cells.encodePart(bytes, start, end, NO_PARENT), NO_PARENT);
    // If there is no register, `find` has set `rival` to the key of another type with this name, or to NO_CELL.
    const cell = register === NO_CELL ? cells.rival : register;
    if (cell === NO_CELL) return false;
    // `isUsable` is false if the key has expired, or if several types share its name.
    if (!access.isUsable(cell) || !cells.hasFlag(cell, LIVE)) return undefined;
    const tag = cells.tag(cell);
    if (tag === REGISTER) return registers.readPrimitive(slots, cells.head(cell), into) ? true : undefined;
    // The increments of exactly-once sessions are stored outside the counter's cell (handles/session-sums.ts). If the
    // store has any, leave the read to a handle, which adds them.
    if (tag !== COUNTER || sessionSums.size > 0) return undefined;
    into.kind = ANY_INTEGER;
    into.number = counters.value(slots, cells.head(cell));
    return true;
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
    if (!this.#isFastPathOpen(start, end) || access.defaultExpiry !== undefined) return false;
    if (textEnd - textStart > MAX_TEXT_BYTES || !isUtf8(bytes, textStart, textEnd)) return false;
    guard.checkWritable();
    guard.checkMemory();
    const length = cells.encodePart(bytes, start, end, NO_PARENT);
    const found = cells.find(REGISTER, length, NO_PARENT);
    const needsHandle = found === NO_CELL ? cells.rival !== NO_CELL : !access.isUsable(found);
    if (needsHandle) return false;
    const cell = found === NO_CELL ? replica.findOrCreate(REGISTER, length, NO_PARENT) : found;
    this.#encodeText(followsWrite ? replica.clock.nextAtOnce() : replica.clock.next(), bytes, textStart, textEnd);
    const { buffer, length: writeEnd } = this.#write;
    if (cells.hasFlag(cell, LIVE) && !cells.hasFlag(cell, NEEDS_CHECK)) {
      // The register stays live and has no expiry, so skip `mutate`, which would also update the indexes.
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
    // The last argument lists the flags that rule out the fast path. It omits EXPIRES, which `isUsable` has checked.
    return Number.isSafeInteger(sum) && access.incrementFast(cell, n, CONTESTED) ? sum : undefined;
  }

  /** Whether no large frame is being merged (`overlay`), the node has no caches, and the key is not too long. */
  #isFastPathOpen(start: number, end: number): boolean {
    const { caches, overlay } = this.#access.replica;
    return overlay === undefined && caches === undefined && end - start <= MAX_KEY_BYTES;
  }
}
