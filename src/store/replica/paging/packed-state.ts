/**
 * Moves the state of an element or field into delta-encoded words, and back. Its slots, pairs and short values are
 * released. Longer values stay where they are, so that they can still move to disk.
 *
 *   slot = form, kind and upper bits of the dot, lower bits of the dot, content      the last slot of the chain first
 *
 * Unlike the codecs of frames, this one keeps the order of the slots, and needs no version vector.
 */
import { HEADER_WORDS, OFFSET_MASK } from '../../../crdt/memory/arena-segments.js';
import { type Crdt, FIRST_REGISTERED_TAG } from '../../../crdt/crdt.js';
import { INLINE } from '../../../crdt/memory/slot-layout.js';
import { FIRST_BLOCK, isBaseKind, NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import type { DeltaReader, DeltaWriter } from './word-deltas.js';

const MAX_SLOTS = 4;
const MAX_VALUE_BYTES = 64;
const POISON = -1;
const TWO_32 = 2 ** 32;

/** The lanes of a slot. */
const FORM = 0;
const KIND = 1;
const DOT = 2;
const CONTENT = 3;
const SLOT_LANES = CONTENT + MAX_VALUE_BYTES / 4;
/** States use the lanes below this one. */
export const STATE_LANES: number = MAX_SLOTS * SLOT_LANES;
export const MAX_STATE_BYTES: number = Math.ceil(STATE_LANES * 4.25);

/** A form has these flags, and above them the length of the value. Without a pair or a value, it has a number. */
const IS_HEAD = 1;
const IS_INLINE = 2;
const HAS_PAIR = 4;
const LENGTH_SHIFT = 3;

const CHAIN = new Int32Array(MAX_SLOTS);
const WORDS = new Int32Array(MAX_VALUE_BYTES / 4);
const NUMBERS = new Float64Array(WORDS.buffer);

export function isPackable({ tag, content }: Crdt, slots: Slots, head: number): boolean {
  if (tag >= FIRST_REGISTERED_TAG || content === 'object per slot' || content === 'object per cell') return false;
  let count = 0;
  for (let slot = head; slot !== NO_SLOT && count <= MAX_SLOTS; slot = slots.next(slot)) count++;
  return count > 0 && count <= MAX_SLOTS;
}

/** Encodes and releases a state that `isPackable`. */
export function packState({ content }: Crdt, slots: Slots, head: number, w: DeltaWriter): void {
  let count = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) CHAIN[count++] = slot;
  for (let lane = 0; count > 0; lane += SLOT_LANES) {
    const slot = CHAIN[--count] as number;
    const { actor: kind, dot, value } = slots.load(slot);
    const form =
      takeContent(content, slots, value, kind) | (count === 0 ? IS_HEAD : 0) | (slot >= INLINE ? IS_INLINE : 0);
    w.put(lane + FORM, form);
    w.put(lane + KIND, ((dot / TWO_32) << 16) | kind);
    w.put(lane + DOT, dot | 0);
    w.putRun(lane + CONTENT, WORDS, 0, wordsOf(form));
  }
  slots.freePacked(head);
}

/** Returns the head of the state. @param owner its cell, whose inline slot must be vacant; or NO_OWNER */
export function unpackState(slots: Slots, owner: number, r: DeltaReader): number {
  // A fault can interrupt the change of another cell.
  const { inline } = slots;
  let head = NO_SLOT;
  for (let lane = 0, form = 0; (form & IS_HEAD) === 0; lane += SLOT_LANES) {
    form = r.get(lane + FORM);
    const kind = r.get(lane + KIND);
    const dot = (r.get(lane + DOT) >>> 0) + (kind >>> 16) * TWO_32;
    r.getRun(lane + CONTENT, WORDS, 0, wordsOf(form));
    slots.inline = (form & IS_INLINE) === 0 ? NO_SLOT : INLINE + owner;
    head = slots.push(head, kind & 0xffff, dot, storeContent(slots, owner, form));
  }
  slots.inline = inline;
  return head;
}

export function skipState(r: DeltaReader): void {
  for (let lane = 0, form = 0; (form & IS_HEAD) === 0; lane += SLOT_LANES) {
    form = r.get(lane + FORM);
    for (let i = KIND, end = CONTENT + wordsOf(form); i < end; i++) r.get(lane + i);
  }
}

/** Moves the content of a slot to WORDS. Returns its form. */
function takeContent(content: Crdt['content'], slots: Slots, value: number, kind: number): number {
  const { arena, pairs } = slots;
  if (content === 'bytes per slot' && value >= FIRST_BLOCK && value < (MAX_VALUE_BYTES + 1) * TWO_32) {
    const length = (value / TWO_32) | 0;
    const { words } = arena.segmentOf(value);
    const at = (value & OFFSET_MASK) + HEADER_WORDS;
    const last = (length - 1) >>> 2;
    for (let i = 0; i < last; i++) WORDS[i] = words[at + i] as number;
    // Stale bytes after the value would compress badly.
    WORDS[last] = (words[at + last] as number) & (-1 >>> (-length * 8));
    // A span of the value that was held across the safe point must not look intact.
    words[at] = POISON;
    arena.release(value);
    return length << LENGTH_SHIFT;
  }
  if (content === 'pair per BASE' && isBaseKind(kind)) {
    NUMBERS[0] = pairs.first(value);
    NUMBERS[1] = pairs.second(value);
    pairs.drop(value);
    return HAS_PAIR;
  }
  NUMBERS[0] = value;
  return 0;
}

/** The value of a slot with the content in WORDS. */
function storeContent(slots: Slots, owner: number, form: number): number {
  const length = form >>> LENGTH_SHIFT;
  if (length > 0) return slots.arena.storeWords(WORDS, 0, length, owner);
  const first = NUMBERS[0] as number;
  return (form & HAS_PAIR) === 0 ? first : slots.pairs.add(first, NUMBERS[1] as number);
}

function wordsOf(form: number): number {
  const length = form >>> LENGTH_SHIFT;
  if (length > 0) return (length + 3) >>> 2;
  return (form & HAS_PAIR) === 0 ? 2 : 4;
}
