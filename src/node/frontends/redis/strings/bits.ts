/** Single bits of strings, for commands/bitmaps.ts and bitfield.ts. Bit 0 is the highest one of the first byte. */
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import type { WrittenRange } from '../../../../crdt/register/register-bits.js';
import type { Part } from '../../../../crdt/memory/long-string.js';
import type { StoredValue } from '../../../../crdt/register/revision.js';

/** The `mergeNote` for docs/build/redis.md: the outcome if two regions write concurrently. */
export const BITS_STAY = 'writes of different bits or fields all stay; of the same one, one wins';
export const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';
export const MAX_BITS: number = MAX_VALUE_BYTES * 8;

/** Bits after the end of the string are 0. */
export function bitAt(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset >>> 3] ?? 0) >>> (7 - (offset & 7))) & 1;
}

export function setBit(bytes: Uint8Array, offset: number, bit: number): void {
  const mask = 1 << (7 - (offset & 7));
  const byte = bytes[offset >>> 3] as number;
  bytes[offset >>> 3] = bit === 1 ? byte | mask : byte & ~mask;
}

/** The range of a write, if it counts. Clearing a clear bit does not, so that it undoes no concurrent setting. */
export function writtenRanges(start: number, size: number, isChanged: boolean, isZero: boolean): WrittenRange[] {
  if (size === 1 && isZero && !isChanged) return [];
  return [{ start, size, isOptional: !isChanged || (size === 1 && !isZero) }];
}

/** The bits that a command writes, kept apart from the stored string. */
export class EditedBits {
  readonly before: StoredValue;
  /** In bytes. */
  readonly length: number;
  readonly ranges: WrittenRange[] = [];
  readonly #body: Uint8Array;
  /** By position. */
  readonly #written = new Map<number, Uint8Array>();

  /** @param minBits the string is padded with zeros to this length */
  constructor(before: StoredValue, minBits: number) {
    this.before = before;
    this.#body = before.body;
    this.length = Math.max(before.length, Math.ceil(minBits / 8));
  }

  get(offset: number): number {
    const written = this.#written.get(offset >>> 3);
    return written === undefined ? bitAt(this.#body, offset) : bitAt(written, offset & 7);
  }

  set(offset: number, bit: number): void {
    const at = offset >>> 3;
    const byte = this.#written.get(at) ?? Uint8Array.of(this.#body[at] ?? 0);
    this.#written.set(at, byte);
    setBit(byte, offset & 7, bit);
  }

  get parts(): Part[] {
    return [...this.#written].map(([at, bytes]) => ({ at, bytes })).sort((a, b) => a.at - b.at);
  }
}
