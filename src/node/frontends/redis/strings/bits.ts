/** Single bits of strings, for commands/bitmaps.ts and bitfield.ts. Bit 0 is the highest one of the first byte. */
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import type { WrittenRange } from '../../../../crdt/register/register-bits.js';
import { editableCopy } from './string-edits.js';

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

/** A copy with room for this many bits. */
export function copyWithRoomFor(bytes: Uint8Array, bits: number): Buffer {
  return editableCopy(bytes, Math.ceil(bits / 8));
}
