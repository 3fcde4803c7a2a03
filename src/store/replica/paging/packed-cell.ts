/** Moves the record of a cell into delta-encoded words, and back, together with its state, its tail and its columns. */
import type { Crdt } from '../../../crdt/crdt.js';
import { typeOfTag } from '../../../crdt/registry.js';
import {
  HEAD,
  INLINE_WORD,
  NEXT,
  RECORD_WORDS,
  recordAt,
  RECORDS_BITS,
  VACANT,
} from '../../../crdt/memory/slot-layout.js';
import { NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { type Cells, CHILD, inlineSlotOf, KEY, LENGTH_SHIFT, META, TAG_SHIFT, TAIL } from '../cells/cells.js';
import type { CellTable } from '../indexes/cell-table.js';
import { isPackable, packState, STATE_LANES, unpackState } from './packed-state.js';
import type { DeltaReader, DeltaWriter } from './word-deltas.js';

/** Longer tails stay in their arena. */
const TAIL_WORDS = new Int32Array(12);
/** A page of this length takes no further states, so that it always fits into a block of an arena. */
const FULL_PAGE_BYTES = 3400;

/** The lanes of a cell: one for each word of its record, and then these. Keys and children have separate lanes. */
const HAS_STATE = RECORD_WORDS;
const TAIL_LANES = HAS_STATE + 1;
const COLUMN_LANES = TAIL_LANES + TAIL_WORDS.length;
const CELL_LANES = COLUMN_LANES + 4;

/** Omits META and the entry in the feed. */
export function packCell(cells: Cells, slots: Slots, cell: number, w: DeltaWriter): void {
  const { records } = cells;
  const address = records.addressOf(cell);
  const words = records.words[address >>> RECORDS_BITS] as Int32Array;
  const at = recordAt(address);
  const meta = words[at + META] as number;
  const lane = firstLane(meta);
  const head = words[at + HEAD] as number;
  if (meta === 0) return;
  const type = typeOfTag((meta >>> TAG_SHIFT) & 0xff) as Crdt;
  const hasState =
    (meta & CHILD) !== 0 &&
    w.length < FULL_PAGE_BYTES &&
    isPackable(type, slots, head) &&
    !isInlineLent(slots, cell, head);
  w.put(lane + HAS_STATE, hasState ? 1 : 0);
  if (hasState) packState(type, slots, head, w);
  const first = hasState ? KEY : HEAD;
  w.putRun(lane + first, words, at + first, at + endOfRecord(meta));
  const tailWords = packedTailWords(meta);
  if (tailWords > 0) cells.takeTail(cell, TAIL_WORDS);
  for (let i = 0; i < tailWords; i++) w.put(lane + TAIL_LANES + i, TAIL_WORDS[i] as number);
  const { columns } = records;
  for (let i = 0; i < columns.length; i++) w.put(lane + COLUMN_LANES + i, (columns[i] as CellTable).get(address));
}

/** The record must have its META already. */
export function unpackCell(cells: Cells, slots: Slots, cell: number, r: DeltaReader): void {
  const { records } = cells;
  const address = records.addressOf(cell);
  const words = records.words[address >>> RECORDS_BITS] as Int32Array;
  const at = recordAt(address);
  const meta = words[at + META] as number;
  const lane = firstLane(meta);
  words[at + INLINE_WORD + NEXT] = VACANT;
  if (meta === 0) {
    words[at + HEAD] = NO_SLOT;
    return;
  }
  const hasState = r.get(lane + HAS_STATE) === 1;
  if (hasState) words[at + HEAD] = unpackState(slots, cell, r);
  const first = hasState ? KEY : HEAD;
  r.getRun(lane + first, words, at + first, at + endOfRecord(meta));
  const tailWords = packedTailWords(meta);
  for (let i = 0; i < tailWords; i++) TAIL_WORDS[i] = r.get(lane + TAIL_LANES + i);
  if (tailWords > 0) cells.restoreTail(cell, TAIL_WORDS);
  const { columns } = records;
  for (let i = 0; i < columns.length; i++) {
    const value = r.get(lane + COLUMN_LANES + i);
    if (value !== 0) (columns[i] as CellTable).set(address, value);
  }
}

function firstLane(meta: number): number {
  return (meta & CHILD) === 0 ? STATE_LANES : STATE_LANES + CELL_LANES;
}

/** Whether the inline slot has a staged state (frames/staging-area.ts) instead of a part of the cell's own. */
function isInlineLent(slots: Slots, cell: number, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (slot === inlineSlotOf(cell)) return false;
  return slots.next(inlineSlotOf(cell)) !== VACANT;
}

function endOfName(meta: number): number {
  return KEY + (((meta >>> LENGTH_SHIFT) + 3) >>> 2);
}

function packedTailWords(meta: number): number {
  const count = endOfName(meta) - TAIL;
  return count > 1 && count <= TAIL_WORDS.length ? count : 0;
}

/** The first word of the record that need not be kept. */
function endOfRecord(meta: number): number {
  return packedTailWords(meta) > 0 ? TAIL : Math.min(endOfName(meta), RECORD_WORDS);
}
