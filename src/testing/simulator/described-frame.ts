/**
 * Formats a frame (a batch of replicated changes) for the transcript of a simulation. The text lists the writes that
 * the frame covers, and the key and dots of each cell (a key, or one of its elements). A *dot* identifies a write:
 * `n1@100:7` is write 7 of node `n1` in its incarnation 100.
 *
 * A frame refers to cells and actors (authors of writes) by numbers that are local to the sender. It must therefore be
 * formatted at the moment of sending, and `replica` is always the sender's replica.
 */
import type { Reader } from '../../base/bytes.js';
import type { Crdt } from '../../crdt/crdt.js';
import { BASE, CELL, NO_SLOT, Slots } from '../../crdt/memory/slots.js';
import { typeOfTag } from '../../crdt/registry.js';
import type { Replica } from '../../store/replica/replica.js';
import { readDefinitions } from '../../sync/wire/actor-numbers.js';

/** The longest name of a cell that is read. */
const MAX_NAME_BYTES = 1 << 20;

/**
 * Returns a line such as `FRAME epoch 1 seq 4 covers n1@100:5–7; counter calls {n1@100:7}`.
 * @param r positioned after the first byte, which has the kind of the message
 */
export function describeFrame(r: Reader, replica: Replica): string {
  const { place, isFull } = readFrameStart(r);
  // Skip the definitions of actor numbers, because `replica` knows the actors.
  readDefinitions(r);
  const ranges = describeRanges(r, replica).join(', ') || 'nothing new';
  // Skips the ghost floor, a version vector that only full frames have.
  if (isFull) for (let left = r.uint(); left > 0; left--) r.uint();
  const cells = describeCells(r, replica).join(', ') || 'no cells';
  return `FRAME ${place}${isFull ? ' full' : ''} covers ${ranges}; ${cells}`;
}

/**
 * Reads the first fields of a frame (sync/wire/frame.ts). `place` is its epoch and sequence number as text. `isFull` is
 * set if the frame has all cells of the sender, rather than only the changed ones.
 */
export function readFrameStart(r: Reader): { readonly place: string; readonly isFull: boolean } {
  r.uint(); // the partition, always 0
  const place = `epoch ${r.uint()} seq ${r.uint()}`;
  r.uint(); // the clock
  return { place, isFull: (r.byte() & 1) === 1 };
}

/**
 * Reads the range of dots for each actor: the receiver must have all dots up to `base`, and the frame brings it to
 * `top`. An empty range is only a precondition, and is shown as "expected".
 */
function describeRanges(r: Reader, replica: Replica): string[] {
  const ranges: string[] = [];
  for (let left = r.uint(); left > 0; left--) {
    const actor = r.uint();
    // Skip `top`, which is encoded relative to the previous frame, and take it from the sender's version vector.
    r.uint();
    const top = replica.vv.get(actor);
    const dotsInRange = r.uint();
    const base = top - dotsInRange;
    ranges.push(
      base === top ? `${nameOfActor(replica, actor)}:${top} expected` : `${nameOfActor(replica, actor)}:${base}–${top}`,
    );
  }
  return ranges;
}

/** Reads and describes the cells of a frame (sync/wire/cell-encoder.ts). Omits cells that were sent without a state. */
function describeCells(r: Reader, replica: Replica): string[] {
  const descriptions: string[] = [];
  let cell = 0;
  while (!r.done) {
    // Bit 0: a definition of the cell follows. Bit 1: the cell has no state. The higher bits are the difference from
    // the previous cell number, in zigzag encoding.
    const code = r.uint();
    const isDefinedHere = code % 2 === 1;
    const hasState = (code & 2) === 0;
    const zigzag = Math.floor(code / 4);
    cell += zigzag % 2 === 1 ? -(zigzag + 1) / 2 : zigzag / 2;
    const type = typeOfTag(isDefinedHere ? readCellDefinition(r) : replica.cells.tag(cell));
    if (hasState && type !== undefined)
      descriptions.push(`${type.name} ${pathOf(replica, cell)} {${describeState(r, replica, type)}}`);
  }
  return descriptions;
}

/** Reads the definition of a cell (type tag, parent and name), and returns the type tag. */
function readCellDefinition(r: Reader): number {
  const tag = r.byte();
  r.uint(); // the parent
  r.bytes(MAX_NAME_BYTES);
  return tag;
}

/**
 * Decodes the state of a cell, a linked list of *slots*, and lists their dots. Most slots belong to one actor. The slot
 * CELL has data of the whole cell, and BASE + actor is an actor's second slot, as for a counter reset.
 */
function describeState(r: Reader, replica: Replica, type: Crdt): string {
  const slots = new Slots(replica.actors);
  // Decode into scratch slots. The actor numbers on the wire need no translation, because `replica` is the sender.
  const head = type.read(slots, r, { top: replica.vv, actor: (wire) => wire });
  const dots: string[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (actor === CELL) dots.push('whole');
    else dots.push(`${actor >= BASE ? 'base of ' : ''}${nameOfActor(replica, actor % BASE)}:${slots.dot(slot)}`);
  }
  return dots.join(' ');
}

/** `key`, or `key[element]`. */
function pathOf({ cells }: Replica, cell: number): string {
  return cells.isChild(cell) ? `${cells.name(cells.parent(cell))}[${cells.name(cell)}]` : cells.name(cell);
}

function nameOfActor(replica: Replica, actor: number): string {
  if (actor >= replica.actors.size) return `actor ${actor}`;
  const { node, incarnation } = replica.actors.get(actor);
  return `${node}@${incarnation}`;
}
