/**
 * Finds the first children of a container without element-index.ts. The fields of a document are usually
 * created right after the document, so their cells have the next numbers. A child whose number is 1 to 15 above that of
 * its parent is *adjacent*. It gets no entry in the hash index, which would cost 14 bytes, and a cache miss for each
 * look-up.
 *
 * Instead, the parent's *record* (its 64 bytes in the cell table) has one byte for each distance: a *fingerprint* of
 * the child's name, or 0 if the cell at that distance is not its child. Byte 0 is 1 if the container has ever had a
 * child in the hash index. These 16 bytes occupy the *inline slot*, the part of a record in which other cells keep
 * their state (crdt/memory/slot-layout.ts). A container has no state, so that space is free.
 *
 * Example: the map in cell 20 has fields in the cells 21, 22 and 500. Cell 23 belongs to another key.
 *
 *   byte     0   1      2      3 to 15
 *   content  1   0xa7   0x8c   0
 *
 * A look-up of a name with the fingerprint 0x8c compares it with the name of cell 22. If the names differ, it continues
 * in the hash index, because byte 0 is 1.
 *
 * In the functions of this file, the parent's record begins at `words[record]`.
 * Source: the control bytes of Swiss tables (Abseil, 2017).
 */
import { zeroBytes } from '../../../base/bits.js';
import { INLINE_WORD } from '../../../crdt/memory/slot-layout.js';

const MAX_DISTANCE = 15;
/** The 16 bytes are stored in this many Int32 words. */
const BYTE_WORDS = 4;
/** The value of byte 0 once a child was added to the hash index. */
const HAS_INDEXED_CHILDREN = 1;

export function isAdjacent(parent: number, child: number): boolean {
  return child > parent && child - parent <= MAX_DISTANCE;
}

/** Prepares the record of a new cell, which has no children. */
export function clearAdjacent(words: Int32Array, record: number): void {
  for (let i = 0; i < BYTE_WORDS; i++) words[wordAt(record, i)] = 0;
}

/** Registers the child with the cell number parent + `distance`. `hash` is the hash of its name. */
export function addAdjacent(words: Int32Array, record: number, distance: number, hash: number): void {
  setByte(words, record, distance, fingerprintOf(hash));
}

export function removeAdjacent(words: Int32Array, record: number, distance: number): void {
  setByte(words, record, distance, 0);
}

/** Records that a child was added to the hash index. */
export function noteIndexedChild(words: Int32Array, record: number): void {
  setByte(words, record, 0, HAS_INDEXED_CHILDREN);
}

export function mayHaveIndexedChildren(words: Int32Array, record: number): boolean {
  return ((words[wordAt(record, 0)] as number) & 0xff) !== 0;
}

/** The adjacent children that may have a name with this hash. Bit n of the result stands for the distance n. */
export function adjacentWithHash(words: Int32Array, record: number, hash: number): number {
  const inEachByte = Math.imul(fingerprintOf(hash), 0x01010101);
  let distances = 0;
  // XOR turns the matching bytes into 0. `zeroBytes` returns four bits, one for each byte of the word that is 0.
  for (let i = 0; i < BYTE_WORDS; i++)
    distances |= zeroBytes((words[wordAt(record, i)] as number) ^ inEachByte) << (4 * i);
  return distances;
}

/** Seven bits of the hash. The eighth bit is set, so that a fingerprint differs from 0 and 1. */
function fingerprintOf(hash: number): number {
  return (hash & 0x7f) | 0x80;
}

function setByte(words: Int32Array, record: number, byte: number, value: number): void {
  const at = wordAt(record, byte >>> 2);
  const shift = (byte & 3) * 8;
  words[at] = ((words[at] as number) & ~(0xff << shift)) | (value << shift);
}

/**
 * The index in `words` of the i-th word of fingerprints. They use the words 0, 1, 3 and 4 of the inline slot. Word 2,
 * the slot's NEXT pointer, is skipped, because it must keep marking the slot as vacant.
 */
function wordAt(record: number, i: number): number {
  return record + INLINE_WORD + i + (i >>> 1);
}
