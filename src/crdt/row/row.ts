/**
 * A *row* is a compact form of a map whose fields are plain registers with the same history: each operation wrote or
 * removed all of them, under consecutive dots. The map's own cell then has this state, and the fields have no cells.
 * It adds no merge rule. Rows of one shape merge as each of their fields would, and any others are first *unfolded*
 * into registers (store/rows/).
 *
 * The chain has a slot for each actor, with the dot of the last field, and a CELL slot whose dot names the shape.
 *
 *   entry   = time, and for each field: length, value
 *   encoded = number of the shape in this message, flagged if its bytes follow; the slots (observed-remove-codec.ts)
 *
 * Example: `us` writes three fields with the dots 8, 9 and 10. The row has the slot us:10.
 *
 * Source: one timestamp per row in Cassandra; runs that split on demand in Yjs.
 * Cost: 32 bytes, and a byte per field, beside the values.
 */
import { assert } from '../../base/assert.js';
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { skipValue } from '../../base/value.js';
import type { Crdt, WireContext } from '../crdt.js';
import { evictedAt } from '../memory/evicted.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import { hasDotsBeyond } from '../merge/chain.js';
import { readState, stateWithContent } from '../merge/observed-remove-codec.js';
import { anyLive, BYTES, mergeDots, overwrite, REMOVED, removeEntry } from '../merge/observed-remove.js';
import type { VersionVector } from '../version-vector.js';
import { internShape, MAX_SHAPE_BYTES, type Shape, shapeWithId } from './shape.js';

/** Replaces the tag of maps in messages. An older release refuses it as an unknown type, and not as damage. */
export const ROW_TAG = 21;
/** The longest entry. No value of a row is so large that readers would leave it encoded. */
export const MAX_ROW_BYTES = 1000;

const ENTRIES = stateWithContent({
  storage: BYTES,
  write: (slots, stored, w) => slots.arena.appendTo(w, stored),
  read: () => malformed('has no shape'),
});

/** The head is always the slot with the shape. */
export function shapeOf(slots: Slots, head: number): Shape {
  return shapeWithId(slots.dot(head));
}

export function widthOf(slots: Slots, head: number): number {
  return shapeOf(slots, head).names.length;
}

export function forEachDot(slots: Slots, head: number, visit: (actor: number, dot: number) => void): void {
  for (let slot = slots.next(head); slot !== NO_SLOT; slot = slots.next(slot))
    for (let i = widthOf(slots, head) - 1; i >= 0; i--) visit(slots.actor(slot), slots.dot(slot) - i);
}

/** @param dot that of the last field */
export function newRow(slots: Slots, shape: Shape, actor: number, dot: number, { buffer, length }: Writer): number {
  return slots.insert(withShape(slots, NO_SLOT, shape), actor, dot, slots.storeBytes(buffer, 0, length));
}

/** Removes all fields. @param dot that of the last field */
export function clearRow(slots: Slots, head: number, actor: number, dot: number): number {
  slots.link(head, overwrite(slots, slots.next(head), actor, dot, REMOVED, BYTES));
  return head;
}

/** @param sent the numbers of the shapes that the message has so far */
export function writeRow(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
  sent: Map<Shape, number>,
): void {
  const shape = shapeOf(slots, head);
  const known = sent.get(shape);
  w.uint(withFlag(known ?? sent.set(shape, sent.size + 1).size, known === undefined));
  if (known === undefined) w.bytes(shape.bytes);
  ENTRIES.write(slots, slots.next(head), w, top, since);
}

export const ROW_STATE: Omit<Crdt, 'tag' | 'name' | 'hasChildren'> = {
  causal: true,
  content: 'bytes per slot',
  isLive: anyLive,
  isGhost: (slots, head) => !anyLive(slots, head),
  merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
    if (head === NO_SLOT && !hasDotsBeyond(otherSlots, otherHead, localContext)) return NO_SLOT;
    const shape = shapeOf(otherSlots, otherHead);
    const own = head === NO_SLOT ? withShape(slots, NO_SLOT, shape) : head;
    assert(shapeOf(slots, own) === shape, 'rows of different shapes are unfolded before they merge');
    return mergeDots(slots, own, localContext, otherSlots, otherHead, otherContext, BYTES);
  },
  forget(slots, head, floor) {
    if (head === NO_SLOT) return head;
    // Whoever has seen one field of an entry has seen all of them.
    for (let slot = slots.next(head); slot !== NO_SLOT; slot = slots.next(slot))
      if (slots.dot(slot) - widthOf(slots, head) < floor.get(slots.actor(slot))) removeEntry(slots, slot, BYTES);
    return head;
  },
  write: (slots, head, w, top, since) =>
    head === NO_SLOT ? w.uint(0) : writeRow(slots, head, w, top, since, new Map()),
  read(slots, r, context) {
    const code = r.uint();
    if (code === 0) return NO_SLOT;
    const shape = readShape(r, code, context);
    const width = shape.names.length;
    const entries = readState(
      { read: (_slots, _r, isKnown) => readEntry(slots, r, width, isKnown) },
      slots,
      r,
      context,
    );
    for (let slot = entries; slot !== NO_SLOT; slot = slots.next(slot))
      if (slots.dot(slot) < width) malformed('has more fields than dots');
    return withShape(slots, entries, shape);
  },
  canonical: (slots, head, w) => ENTRIES.canonical(slots, head, w),
  clone: (slots, head) =>
    head === NO_SLOT ? head : withShape(slots, ENTRIES.clone(slots, slots.next(head)), shapeOf(slots, head)),
  free(slots, head) {
    if (head !== NO_SLOT) slots.foldedFields -= widthOf(slots, head);
    ENTRIES.free(slots, head);
  },
};

function withShape(slots: Slots, entries: number, { id, names }: Shape): number {
  slots.foldedFields += names.length;
  return slots.push(entries, CELL, id, REMOVED);
}

function readShape(r: Reader, code: number, { shapes = [] }: WireContext): Shape {
  const index = withoutFlag(code) - 1;
  if (!hasFlag(code)) return shapes[index] ?? malformed('has an unknown shape');
  const shape = internShape(r.source, r.skipBytes(MAX_SHAPE_BYTES), r.position) ?? malformed('has invalid names');
  // A spooled message is read several times.
  if (index !== shapes.length && shapes[index] !== shape) malformed('has a shape out of order');
  return (shapes[index] = shape);
}

function readEntry(slots: Slots, r: Reader, width: number, isKnown: boolean): number {
  const start = r.position;
  const time = r.uint();
  if (time < FIRST_TIMESTAMP) malformed('has no time');
  for (let i = 0; i < width; i++) {
    const lengthAt = r.position;
    const end = r.uint() + r.position;
    if (r.position - lengthAt > 2) malformed('is too long');
    skipValue(r);
    if (r.position !== end) malformed('has a value of the wrong length');
  }
  if (r.position - start > MAX_ROW_BYTES) malformed('is too long');
  return isKnown ? evictedAt(time) : slots.storeBytes(r.source, start, r.position - start);
}

function malformed(problem: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', `a row ${problem}`);
}
