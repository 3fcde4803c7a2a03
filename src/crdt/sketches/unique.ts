/**
 * Unique: estimates the number of distinct elements that were added in any region, in a few kilobytes. It is a
 * HyperLogLog (hyperloglog.ts): the hash of an element selects a *register* and gives a *rank*, and each register keeps
 * its highest rank. An *entry* packs a register's index and a rank into one number. Adding an element that raises no
 * register is not a write.
 *
 * Replication sends deltas where it can. The list `recent` has the latest register changes with their dots (sequence
 * numbers). The version vector `floor` covers all other changes: those evicted from the list, and those that arrived
 * without dots. A peer that has everything up to the floor is sent only the listed changes that it lacks. Any other
 * peer is sent all registers.
 *
 * Example: a peer has everything up to the 90th write of `us`. The changes of the writes 95 and 98 are still in the
 * list, and the floor is at 80. The peer receives these two changes instead of the registers.
 *
 * The value of a key, the *sketch*, can only be deleted as a whole. It consists of *parts*, each with a full set of
 * registers. Usually all actors share one part. There are several only if actors created the sketch concurrently; later
 * writes then go to `firstPart`.
 * Not guaranteed: membership tests and removal of single elements.
 * Cost: for each part, the registers and up to 512 recent changes of 24 bytes. The first count after a change combines
 * all parts.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 */
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { cellObject } from '../memory/cell-object.js';
import { readDot, writeDot } from '../merge/chain-codec.js';
import type { Crdt, WireContext } from '../crdt.js';
import { recordChange, recordWrite } from '../merge/deletion-marks.js';
import { checkEntry, readWhole, RECENT, writeWhole } from './hyperloglog-codec.js';
import { indexOf, entryOf, rankOf, Registers } from './hyperloglog.js';
import { addPart, type Parts, partsOf, type PartType, type Sketch, sketchType } from './sketch.js';
import type { Slots } from '../memory/slots.js';
import { VersionVector } from '../version-vector.js';

export { clear } from '../merge/deletion-marks.js';

interface UniquePart {
  readonly registers: Registers;
  /**
   * Changes that `floor` does not cover, oldest first. Each takes three numbers: entry (register and rank, see
   * hyperloglog.ts), actor, dot.
   */
  readonly recent: number[];
  /** Covers the dots of all register changes that are not in `recent`. */
  readonly floor: VersionVector;
}

const MAX_RECENT_CHANGES = 512;
/** Numbers per change in `recent`, and the offsets of the actor and the dot among them. */
const STRIDE = 3;
const ACTOR = 1;
const DOT = 2;
/** An encoded change has at least one byte each for its entry, actor and dot. */
const MIN_CHANGE_BYTES = 3;

/** Raises a register to the rank in `entry`, and appends the change to `recent`. Ignores a rank that is not higher. */
function raiseRegister(part: UniquePart, entry: number, actor: number, dot: number): void {
  if (!part.registers.raise(entry)) return;
  const { recent, floor } = part;
  if (recent.length === MAX_RECENT_CHANGES * STRIDE) {
    // The list is full: its older half is dropped, and the floor is raised to cover it.
    const oldest = recent.splice(0, (MAX_RECENT_CHANGES / 2) * STRIDE);
    for (let i = 0; i < oldest.length; i += STRIDE) floor.raise(oldest[i + ACTOR] as number, oldest[i + DOT] as number);
  }
  recent.push(entry, actor, dot);
}

function emptyPart(): UniquePart {
  return { registers: new Registers(), recent: [], floor: new VersionVector() };
}

/**
 * The callbacks with which sketch.ts copies, merges and encodes a part. `since` is the version vector that the receiver
 * already has, if known. `top` is the sender's version vector, relative to which dots are encoded.
 */
const partType: PartType<UniquePart> = {
  // An encoded part has at least one byte each for its creator, its form and a count.
  minBytes: 3,
  copy: ({ registers, recent, floor }) => ({
    registers: registers.copy(),
    recent: recent.slice(),
    floor: floor.clone(),
  }),
  join(into, { registers, recent, floor }) {
    for (let i = 0; i < recent.length; i += STRIDE) {
      raiseRegister(into, recent[i] as number, recent[i + ACTOR] as number, recent[i + DOT] as number);
    }
    // Merge the changes that are not in `recent`. Their exact dots are unknown, so if they raise a register, take over
    // the floor that covers them. An empty floor means that there are no such changes.
    if (floor.dots.length === 0) return;
    const hasRaised = into.registers.join(registers);
    if (hasRaised) into.floor.join(floor);
  },
  hasChanged: ({ recent, floor }, _actor, since) => !since.covers(floor) || countNew(recent, since) > 0,
  write(part, _actor, w, top, since) {
    if (since === undefined || !since.covers(part.floor)) writeWhole(part.registers, w);
    else writeRecent(part.recent, w, top, since);
  },
  read(r, _actor, context, lastDots) {
    const form = r.byte();
    // Whole registers arrive without dots, so their floor is `lastDots`: each actor's last write to the sketch.
    const part =
      form === RECENT ? readRecent(r, context) : { registers: readWhole(form, r), recent: [], floor: lastDots() };
    return part.registers.used === 0 ? undefined : part;
  },
  needsLastDots: ({ floor }, since) => !since.covers(floor),
  canonical: ({ registers }, w) => writeWhole(registers, w),
};

/** Whether the change at `recent[i]` has a dot that `since` does not cover. */
function isNew(recent: readonly number[], i: number, since: VersionVector): boolean {
  return (recent[i + DOT] as number) > since.get(recent[i + ACTOR] as number);
}

function countNew(recent: readonly number[], since: VersionVector): number {
  let count = 0;
  for (let i = 0; i < recent.length; i += STRIDE) if (isNew(recent, i, since)) count++;
  return count;
}

function writeRecent(recent: readonly number[], w: Writer, top: VersionVector, since: VersionVector): void {
  w.byte(RECENT);
  w.uint(countNew(recent, since));
  for (let i = 0; i < recent.length; i += STRIDE) {
    if (!isNew(recent, i, since)) continue;
    const actor = recent[i + ACTOR] as number;
    w.uint(recent[i] as number);
    w.uint(actor);
    writeDot(w, actor, recent[i + DOT] as number, top);
  }
}

function readRecent(r: Reader, context: WireContext): UniquePart {
  const part = emptyPart();
  const count = r.count(MIN_CHANGE_BYTES);
  if (count > MAX_RECENT_CHANGES)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} changed registers are over the limit`);
  for (let left = count; left > 0; left--) {
    const entry = checkEntry(r.uint());
    const actor = context.actor(r.uint());
    raiseRegister(part, entry, actor, readDot(r, actor, context));
  }
  return part;
}

/** Whether adding the element would raise a register. */
export function wouldRaiseRegister(slots: Slots, head: number, element: string): boolean {
  const entry = entryOf(element);
  for (const { registers } of partsOf<UniquePart>(slots, head).values())
    if (registers.rank(indexOf(entry)) >= rankOf(entry)) return false;
  return true;
}

/** Records a write, and adds a part if the sketch has none. Returns the new head. */
function prepareWrite(slots: Slots, head: number, actor: number, dot: number): number {
  const sketch = cellObject<Sketch<UniquePart>>(slots, head);
  if (sketch !== undefined) sketch.cachedResult = undefined;
  // A deletion removes a whole part if it has seen the part's creation, which `recordWrite` records. For an addition
  // to an existing part, `recordChange` merely notes the dot for replication.
  if (sketch !== undefined && sketch.parts.size > 0) return recordChange(slots, head, actor, dot);
  return addPart(slots, recordWrite(slots, head, actor, dot), actor, emptyPart());
}

/** The part to which all actors write. Parts are ordered by the name of the actor that created them. */
function firstPart(slots: Slots, head: number): UniquePart {
  const parts = partsOf<UniquePart>(slots, head);
  let first = -1;
  for (const actor of parts.keys()) if (first === -1 || slots.actors.compare(actor, first) < 0) first = actor;
  return parts.get(first) as UniquePart;
}

export function add(slots: Slots, head: number, actor: number, dot: number, element: string): number {
  const newHead = prepareWrite(slots, head, actor, dot);
  raiseRegister(firstPart(slots, newHead), entryOf(element), actor, dot);
  return newHead;
}

/** The registers of all parts together. The caller must not change them. */
function jointRegisters(parts: Parts<UniquePart>): Registers {
  const [largest = new Registers(), ...others] = [...parts.values()]
    .map(({ registers }) => registers)
    .sort((a, b) => b.used - a.used);
  const all = others.length === 0 ? largest : largest.copy();
  for (const registers of others) all.join(registers);
  return all;
}

/** The combined registers of all parts. The caller must not change them. */
export function registersOf(slots: Slots, head: number): Registers {
  return jointRegisters(partsOf(slots, head));
}

/** A copy of the combined registers of all parts. */
export function copyRegisters(slots: Slots, head: number): Registers {
  return jointRegisters(partsOf(slots, head)).copy();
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

/** Adds all elements of another estimate. */
export function addRegisters(slots: Slots, head: number, actor: number, dot: number, registers: Registers): number {
  if (registers.used === 0) return recordChange(slots, head, actor, dot);
  const newHead = prepareWrite(slots, head, actor, dot);
  const part = firstPart(slots, newHead);
  registers.forEachAbove(part.registers, (entry) => raiseRegister(part, entry, actor, dot));
  return newHead;
}

/** The estimated number of distinct elements, as an integer. */
export function count(slots: Slots, head: number): number {
  const sketch = cellObject<Sketch<UniquePart>>(slots, head);
  return sketch === undefined ? 0 : (sketch.cachedResult ??= jointRegisters(sketch.parts).estimate());
}

export const unique: Crdt = sketchType(/* tag */ 13, 'unique', partType);
