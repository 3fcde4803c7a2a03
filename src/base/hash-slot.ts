/**
 * Maps keys to partitions, as Redis Cluster maps them to nodes: each key has one of 16,384 *hash slots*, and each
 * partition is a range of hash slots. If a key contains a *hash tag*, a non-empty text between its first `{` and the
 * next `}`, only that text is hashed. So `{user:7}:name` and `{user:7}:calls` are always in the same partition.
 *
 * Source: the Redis Cluster specification, "Key distribution model". The checksum is CRC-16/XMODEM.
 */
import { unescaped } from './escaped-bytes.js';
import { charCodeAt } from './text.js';
import { temporaryUtf8 } from './temporary-utf8.js';

export const HASH_SLOTS = 16_384;

const OPENING_BRACE = 0x7b;
const CLOSING_BRACE = 0x7d;

const CRC_OF_BYTE = /* @__PURE__ */ Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = (crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0);
  return crc;
});

/** The hash slot of the key in `bytes[start..end)`. */
export function hashSlotOfBytes(bytes: Uint8Array, start = 0, end: number = bytes.length): number {
  let opening = start;
  let crc = 0;
  while (opening < end && bytes[opening] !== OPENING_BRACE) crc = addToCrc(crc, bytes[opening++]!);
  if (opening === end) return crc % HASH_SLOTS;
  let closing = opening + 1;
  while (closing < end && bytes[closing] !== CLOSING_BRACE) closing++;
  const hasTag = closing < end && closing > opening + 1;
  return (hasTag ? crc16(bytes, opening + 1, closing) : crc16(bytes, start, end)) % HASH_SLOTS;
}

/** The hash slot of a key of the store. A binary key has that of the bytes which its Redis client has sent. */
export function hashSlotOfKey(key: string): number {
  const opening = key.indexOf('{');
  const closing = opening < 0 ? -1 : key.indexOf('}', opening);
  const hasTag = closing > opening + 1;
  // Most keys are ASCII, and need no encoding. What follows a hash tag does not matter.
  let crc = 0;
  for (let i = 0, end = hasTag ? closing : key.length; i < end; i++) {
    const code = charCodeAt.call(key, i);
    if (code >= 0x80) return hashSlotOfBytes(unescaped(temporaryUtf8(key)));
    if (!hasTag || i > opening) crc = addToCrc(crc, code);
  }
  return crc % HASH_SLOTS;
}

function addToCrc(crc: number, byte: number): number {
  return ((crc << 8) & 0xffff) ^ CRC_OF_BYTE[(crc >> 8) ^ byte]!;
}

function crc16(bytes: Uint8Array, start: number, end: number): number {
  let crc = 0;
  for (let i = start; i < end; i++) crc = addToCrc(crc, bytes[i]!);
  return crc;
}

/** @param count the number of partitions of the cluster */
export function partitionOfHashSlot(hashSlot: number, count: number): number {
  return Math.floor((hashSlot * count) / HASH_SLOTS);
}

/** The partition of a key, from 0 to `count` − 1. */
export function partitionOfKey(key: string, count: number): number {
  return partitionOfHashSlot(hashSlotOfKey(key), count);
}

/** Whether a text contains a whole hash tag. All keys that begin with it are then in one partition. */
export function hasHashTag(prefix: string): boolean {
  return /^[^{]*\{[^}]+\}/.test(prefix);
}

/** The first and the last hash slot of a partition. */
export function hashSlotsOf(partition: number, count: number): readonly [number, number] {
  const firstOf = (one: number): number => Math.ceil((one * HASH_SLOTS) / count);
  return [firstOf(partition), firstOf(partition + 1) - 1];
}
