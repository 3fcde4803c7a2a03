/**
 * Unique: an estimate of the number of distinct elements that were added in any region, in a few kilobytes
 * (hyperloglog.ts). Adding an element that changes no register is not a write.
 *
 * Recent register changes are kept with their dots, so that a peer receives only those it lacks. Changes that have left
 * this list, or arrived as part of a whole state, are covered by a version vector, the `floor`; a peer that does not
 * cover the floor receives the whole state.
 *
 * Example: a peer has everything up to the 90th write of `us`. The changes of the writes 95 and 98 are still in the
 * list, and the floor is at 80. The peer receives these two changes instead of the registers.
 *
 * The sketch can only be deleted as a whole (generation.ts).
 * Not guaranteed: membership tests and removal of single elements.
 * Cost: the registers, and up to 512 recent changes of 24 bytes.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 */
import { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { readDot, writeDot } from './chain-codec.js';
import type { Crdt, WireContext } from './crdt.js';
import { type Content, contentOf, startNextGeneration, generational, prepareChange } from './generation.js';
import { indexOf, MAX_RANK, MAX_SPARSE, entryOf, entryWith, rankOf, REGISTERS, Registers } from './hyperloglog.js';
import type { Slots } from './slots.js';
import { VersionVector } from './version-vector.js';

interface UniqueState {
  readonly registers: Registers;
  /**
   * Changes that `floor` does not cover, oldest first. Each takes three numbers: entry (register and rank, see
   * hyperloglog.ts), actor, dot.
   */
  readonly recent: number[];
  readonly floor: VersionVector;
}

const MAX_RECENT_CHANGES = 512;
/** Numbers per change in `recent`, and the offsets of the actor and the dot among them. */
const STRIDE = 3;
const ACTOR = 1;
const DOT = 2;
/** Size of the dense encoding: four registers in three bytes. */
const DENSE_BYTES = (REGISTERS * 3) / 4;

/** Forms of the encoding: recent changes only, or all registers. */
const RECENT = 0;
const SPARSE = 1;
const DENSE = 2;

/** Raises a register under a dot. Has no effect if the register is already as high. */
function raiseRegister(state: UniqueState, entry: number, actor: number, dot: number): void {
  if (!state.registers.raise(entry)) return;
  const { recent, floor } = state;
  if (recent.length === MAX_RECENT_CHANGES * STRIDE) {
    // The list is full: its older half is dropped, and the floor is raised to cover it.
    const oldest = recent.splice(0, (MAX_RECENT_CHANGES / 2) * STRIDE);
    for (let i = 0; i < oldest.length; i += STRIDE) floor.raise(oldest[i + ACTOR] as number, oldest[i + DOT] as number);
  }
  recent.push(entry, actor, dot);
}

const content: Content<UniqueState> = {
  empty: () => ({ registers: new Registers(), recent: [], floor: new VersionVector() }),
  isEmpty: ({ registers }) => registers.used === 0,
  copy: ({ registers, recent, floor }) => ({
    registers: registers.copy(),
    recent: recent.slice(),
    floor: floor.clone(),
  }),
  join(into, { registers, recent, floor }) {
    for (let i = 0; i < recent.length; i += STRIDE) {
      raiseRegister(into, recent[i] as number, recent[i + ACTOR] as number, recent[i + DOT] as number);
    }
    // All other registers came with dots that the floor covers.
    if (floor.dots.length > 0 && into.registers.join(registers)) into.floor.join(floor);
  },
  write(state, w, top, since) {
    if (since === undefined || !since.covers(state.floor)) writeWhole(state.registers, w);
    else writeRecent(state.recent, w, top, since);
  },
  read(r, context, mods) {
    const form = r.byte();
    if (form !== RECENT) return { registers: readWhole(form, r), recent: [], floor: mods };
    const state: UniqueState = { registers: new Registers(), recent: [], floor: new VersionVector() };
    readRecent(state, r, context);
    return state;
  },
  canonical: ({ registers }, _actors, w) => writeWhole(registers, w),
};

function writeRecent(recent: readonly number[], w: Writer, top: VersionVector, since: VersionVector): void {
  w.byte(RECENT);
  // Whether the change at this position has a dot that `since` does not cover.
  const isNew = (i: number): boolean => (recent[i + DOT] as number) > since.get(recent[i + ACTOR] as number);
  let count = 0;
  for (let i = 0; i < recent.length; i += STRIDE) if (isNew(i)) count++;
  w.uint(count);
  for (let i = 0; i < recent.length; i += STRIDE) {
    if (!isNew(i)) continue;
    const actor = recent[i + ACTOR] as number;
    w.uint(recent[i] as number);
    w.uint(actor);
    writeDot(w, actor, recent[i + DOT] as number, top);
  }
}

function readRecent(state: UniqueState, r: Reader, context: WireContext): void {
  const count = r.count(3);
  if (count > MAX_RECENT_CHANGES)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} changed registers are over the limit`);
  for (let left = count; left > 0; left--) {
    const entry = checkEntry(r.uint());
    const actor = context.actor(r.uint());
    raiseRegister(state, entry, actor, readDot(r, actor, context));
  }
}

/** Chooses the sparse or the dense encoding by the number of registers in use. */
function writeWhole(registers: Registers, w: Writer): void {
  if (registers.used <= MAX_SPARSE) {
    w.byte(SPARSE);
    w.uint(registers.used);
    let previous = 0;
    registers.forEach((entry) => {
      w.uint(entry - previous);
      previous = entry;
    });
    return;
  }
  w.byte(DENSE);
  const packed = new Uint8Array(DENSE_BYTES);
  for (let index = 0, at = 0; index < REGISTERS; index += 4) {
    let bits = 0;
    for (let i = 0; i < 4; i++) bits = (bits << 6) | registers.rank(index + i);
    packed[at++] = bits >>> 16;
    packed[at++] = bits >>> 8;
    packed[at++] = bits;
  }
  w.bytes(packed);
}

/** The counterpart of `writeWhole`, whose first byte is the form. */
function readWhole(form: number, r: Reader): Registers {
  const registers = new Registers();
  if (form === SPARSE) readSparse(registers, r);
  else if (form === DENSE) readDense(registers, r);
  else throw new MerganserError('MALFORMED_MESSAGE', `registers in an unknown form, ${form}`);
  return registers;
}

function readSparse(registers: Registers, r: Reader): void {
  const count = r.count(1);
  if (count > MAX_SPARSE)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} registers in the sparse form are over the limit`);
  let previous = 0;
  for (let left = count; left > 0; left--) {
    const entry = checkEntry(previous + r.uint());
    // Each entry must add a new register.
    if (!registers.raise(entry) || registers.used !== count - left + 1) {
      throw new MerganserError('MALFORMED_MESSAGE', 'registers are out of order');
    }
    previous = entry;
  }
}

function readDense(registers: Registers, r: Reader): void {
  const packed = r.view(DENSE_BYTES);
  if (packed.length !== DENSE_BYTES) throw new MerganserError('MALFORMED_MESSAGE', 'registers are missing');
  for (let index = 0; index < REGISTERS; index++) {
    // A register takes 6 bits and spans at most two bytes.
    const bit = index * 6;
    const twoBytes = ((packed[bit >>> 3] as number) << 8) | (packed[(bit >>> 3) + 1] ?? 0);
    const rank = (twoBytes >>> (10 - (bit & 7))) & 63;
    if (rank !== 0) registers.raise(checkEntry(entryWith(index, rank)));
  }
  if (registers.used <= MAX_SPARSE)
    throw new MerganserError('MALFORMED_MESSAGE', 'too few registers for the dense form');
}

function checkEntry(entry: number): number {
  const rank = rankOf(entry);
  if (entry < entryWith(REGISTERS, 0) && rank > 0 && rank <= MAX_RANK) return entry;
  throw new MerganserError('MALFORMED_MESSAGE', 'invalid register or rank');
}

/** Whether adding the element would raise a register. */
export function wouldRaiseRegister(slots: Slots, head: number, element: string): boolean {
  const entry = entryOf(element);
  const state = contentOf<UniqueState>(slots, head);
  return state === undefined || state.registers.rank(indexOf(entry)) < rankOf(entry);
}

export function add(slots: Slots, head: number, actor: number, dot: number, element: string): number {
  const newHead = prepareChange(slots, head, actor, dot, content);
  raiseRegister(contentOf<UniqueState>(slots, newHead) as UniqueState, entryOf(element), actor, dot);
  return newHead;
}

/** The registers of the estimate, for `addRegisters`. */
export function registersOf(slots: Slots, head: number): Uint8Array {
  return encodeRegisters(contentOf<UniqueState>(slots, head)?.registers ?? new Registers());
}

export function encodeRegisters(registers: Registers): Uint8Array {
  const w = new Writer();
  writeWhole(registers, w);
  return w.finish();
}

/** The inverse of `encodeRegisters`. Errors: MALFORMED_MESSAGE. */
export function decodeRegisters(bytes: Uint8Array): Registers {
  const r = new Reader(bytes);
  return readWhole(r.byte(), r);
}

/** Adds all elements of another estimate. Errors: MALFORMED_MESSAGE; then nothing has changed. */
export function addRegisters(slots: Slots, head: number, actor: number, dot: number, bytes: Uint8Array): number {
  const registers = decodeRegisters(bytes);
  const newHead = prepareChange(slots, head, actor, dot, content);
  const state = contentOf<UniqueState>(slots, newHead) as UniqueState;
  registers.forEach((entry) => raiseRegister(state, entry, actor, dot));
  return newHead;
}

/** Counts the distinct elements of several estimates together, in the memory of one. */
export class JointEstimate {
  readonly #all = new Registers();

  /** @param bytes the `registersOf` an estimate */
  add(bytes: Uint8Array): void {
    this.#all.join(decodeRegisters(bytes));
  }

  count(): number {
    return this.#all.estimate();
  }

  /** The registers, for `addRegisters`. */
  encode(): Uint8Array {
    return encodeRegisters(this.#all);
  }
}

/** The estimated number of distinct elements, as an integer. */
export function count(slots: Slots, head: number): number {
  return contentOf<UniqueState>(slots, head)?.registers.estimate() ?? 0;
}

/** Deletes the content of this generation. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  return startNextGeneration(slots, head, actor, dot);
}

export const unique: Crdt = generational(13, 'unique', content);
