/**
 * The memory layout of slots. A slot is one actor's part of a cell's state, and the slots of a cell form a linked list
 * (slots.ts). A slot has 20 bytes: its value (a Float64), and the three Int32 *words* DOT, ACTOR and NEXT.
 * Memory is allocated in *segments*, each of which is viewed both as words and as Float64.
 *
 * An *inline slot* lies in the record of its cell (store/replica/cells/cells.ts). A record has 16 words, and fills one
 * cache line:
 *
 *   word   0, 1          2      3     4       5      6, 7    8 to 15
 *          cell fields   HEAD   DOT   ACTOR   NEXT   value   the name of the cell
 *
 * All other slots lie in the *pool*. There, 16 slots form a group, so that the values are aligned without gaps:
 *
 *   word   0 to 31     32 to 79
 *          16 values   16 × (DOT, ACTOR, NEXT)
 *
 * Example: slot 18 is the third of the second group. A group takes 80 words, or 40 Float64. So the slot's value has the
 * index 40 + 2, and its words begin at 80 + 32 + 2 × 3. The slot INLINE + 7 is the inline slot of cell 7.
 */

/**
 * The offsets of a slot's words. DOT has the lower 32 bits of the dot. ACTOR has the actor in its lower half, and the
 * upper 16 bits of the dot in its upper half. NEXT has the number of the next slot in the cell's chain.
 */
export const DOT = 0;
export const ACTOR = 1;
export const NEXT = 2;
const WORDS_PER_SLOT = 3;
const WORDS_PER_VALUE = 2;
export const SLOT_BYTES = 20;

// Inline slots.

/** The number of cell 0's inline slot. The slots of the pool have lower numbers. */
export const INLINE: number = 2 ** 30;
/** The NEXT of an inline slot that is not in use. */
export const VACANT = -1;

/** The segments with the records of all cells, as two views of the same bytes (store/replica/paging/page-table.ts). */
export interface CellRecords {
  readonly words: Int32Array[];
  readonly values: Float64Array[];
  /** The position of a cell's record in the segments. Valid until the next safe point, or until a cell is dropped. */
  addressOf(cell: number): number;
  /** A safe point: may pack cells that were not used lately, which invalidates their pool slots and references. */
  packIfDue(): void;
}
export const RECORD_WORDS = 16;
/** A segment has 2^RECORDS_BITS records. */
export const RECORDS_BITS = 14;
const RECORDS_MASK = (1 << RECORDS_BITS) - 1;
/**
 * Unused words before the first record. Large allocations begin 16 bytes after a page boundary. These 48 bytes bring
 * the offset to 64, which aligns each record with a cache line.
 */
export const FRONT_WORDS = 12;
/** The word of a record that holds the number of the cell's first slot. */
export const HEAD = 2;
/** The first word of the inline slot in a record. */
export const INLINE_WORD = 3;
/** The offset of the inline slot's value in a record, in units of Float64: the words 6 and 7. */
export const INLINE_VALUE = 3;

/** The index of the first word of a record in its segment. */
export function recordAt(address: number): number {
  return FRONT_WORDS + (address & RECORDS_MASK) * RECORD_WORDS;
}

// The pool.

/** A segment has 2^POOL_BITS slots. */
export const POOL_BITS = 16;
const POOL_MASK = (1 << POOL_BITS) - 1;
const GROUP_BITS = 4;
const GROUP_SLOTS = 1 << GROUP_BITS;
const GROUP_MASK = GROUP_SLOTS - 1;
const GROUP_VALUE_WORDS = GROUP_SLOTS * WORDS_PER_VALUE;
const GROUP_WORDS = GROUP_VALUE_WORDS + GROUP_SLOTS * WORDS_PER_SLOT;
const GROUP_FLOATS = GROUP_WORDS / WORDS_PER_VALUE;

/** The index of a pool slot's value among the Float64 of its segment. */
export function valueIndex(slot: number): number {
  return ((slot & POOL_MASK) >>> GROUP_BITS) * GROUP_FLOATS + (slot & GROUP_MASK);
}

/** The index of a pool slot's first word in its segment. */
export function wordIndex(slot: number): number {
  return ((slot & POOL_MASK) >>> GROUP_BITS) * GROUP_WORDS + GROUP_VALUE_WORDS + (slot & GROUP_MASK) * WORDS_PER_SLOT;
}

/** The first slot of a cell's state, from the cell's record. */
export function headIn(records: CellRecords, cell: number): number {
  const address = records.addressOf(cell);
  return (records.words[address >>> RECORDS_BITS] as Int32Array)[recordAt(address) + HEAD] as number;
}
