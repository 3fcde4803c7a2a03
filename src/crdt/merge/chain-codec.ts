/**
 * Encodes a state with integer values, such as that of a counter or of a set element. Other types use only the
 * functions for dots and actors.
 *
 * A state is a *chain* (linked list) of slots { actor, dot, value }, identified by its first slot, the *head*. Despite
 * its name, `slots.actor` returns the *kind* of a slot, which is one of these:
 *
 *   actor slot   the actor's value, and the dot of its last change. The kind is the actor's number
 *   BASE slot    an optional second slot of an actor: the part of its sum that was reset
 *   CELL slot    belongs to no actor. Here it only marks a decoded state as whole
 *
 * A sender encodes either the *whole* state, or a *delta* with the slots that the receiver lacks. In the format, a flag
 * is one bit that is packed into a number:
 *
 *   count     of the slots; flag: they are the whole state. Then for each slot:
 *     actor   its number; flag: this is a BASE slot
 *     dot     as the distance below `top`, the sender's version vector
 *     value
 *
 * Example: the sender's version vector has us:1000. The slot { actor: us, dot: 998, value: 5 } is encoded as the number
 * of `us`, 2, and 5.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import type { WireContext } from '../crdt.js';
import { actorOfKind, baseKindOf, CELL, isActorKind, isBaseKind, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { endOfChanges } from './tails.js';

/** `readChain` marks a whole state, as opposed to a delta, by prepending a slot of the kind CELL with this value. */
export const IS_WHOLE = 1;
/** The marker slot belongs to no actor, so it has no dot. */
const NO_DOT = 0;

/** An encoded slot consists of three numbers. */
const MIN_SLOT_BYTES = 3;

/**
 * Encodes the chain that begins at `head`.
 * @param since the dots that the receiver has, so that old slots can be left out; undefined for the whole state
 */
export function writeChain(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  // Fast path for the usual chain: a single slot, which the receiver lacks.
  if (head !== NO_SLOT) {
    const { actor: kind, dot, value, next } = slots.load(head);
    if (next === NO_SLOT && isActorKind(kind) && (since === undefined || dot > since.get(kind))) {
      // The count is 1, and the flag means "whole state".
      w.uint(withFlag(1, since === undefined));
      w.uint(withFlag(kind, false));
      writeDot(w, kind, dot, top);
      return w.int(value);
    }
  }
  const known = endOfChanges(slots, head, since);
  const isWhole = since === undefined || mayLackReset(slots, head, known, top, since);
  const end = isWhole ? NO_SLOT : known;
  let count = 0;
  for (let slot = head; slot !== end; slot = slots.next(slot))
    if (isWhole || hasChangedSince(slots, head, slot, top, since)) count++;
  w.uint(withFlag(count, isWhole));
  for (let slot = head; slot !== end; slot = slots.next(slot))
    if (isWhole || hasChangedSince(slots, head, slot, top, since)) writeSlot(slots, slot, w, top);
}

export function writeSlot(slots: Slots, slot: number, w: Writer, top: VersionVector): void {
  const { actor: kind, dot, value } = slots.load(slot);
  const actor = actorOfKind(kind);
  w.uint(withFlag(actor, isBaseKind(kind)));
  writeDot(w, actor, dot, top);
  w.int(value);
}

/**
 * Whether a receiver with the dots `since` may not know that a counter was reset (counter.ts). A reset also changes the
 * slots of actors without new dots, and a delta would omit these slots. So such a receiver needs the whole state.
 * There are two cases, both recognised by the dot of a BASE slot:
 *
 *   - `eu` resets the counter with its dot 9, and so has a BASE slot at 9. A receiver with eu:8 lacks the reset.
 *   - After a reset, the counter's slots were garbage-collected. `us` then increments it with its dot 12, and gets a
 *     new BASE slot just below, at 11. A receiver with us:11 may still have the old slots, so the test uses `>=`.
 */
function mayLackReset(slots: Slots, head: number, end: number, top: VersionVector, since: VersionVector): boolean {
  for (let slot = head; slot !== end; slot = slots.next(slot)) {
    const kind = slots.actor(slot);
    if (
      isBaseKind(kind) &&
      slots.dot(slot) >= since.get(actorOfKind(kind)) &&
      top.get(actorOfKind(kind)) > since.get(actorOfKind(kind))
    )
      return true;
  }
  return false;
}

/** Whether the slot's actor has changed the cell after `since`. A BASE slot is sent together with its actor's slot. */
function hasChangedSince(slots: Slots, head: number, slot: number, top: VersionVector, since: VersionVector): boolean {
  const kind = slots.actor(slot);
  const actor = actorOfKind(kind);
  if (top.get(actor) <= since.get(actor)) return false;
  const actorSlot = isBaseKind(kind) ? slots.find(head, actor) : slot;
  return actorSlot !== NO_SLOT && slots.dot(actorSlot) > since.get(actor);
}

/**
 * Decodes a chain, and returns its head. Errors: MALFORMED_MESSAGE.
 * @param hasBases whether the type has BASE slots
 */
export function readChain(slots: Slots, r: Reader, context: WireContext, hasBases: boolean): number {
  const countAndFlag = r.uint();
  const count = withoutFlag(countAndFlag);
  if (count * MIN_SLOT_BYTES > r.left)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} slots announced, ${r.left} bytes left`);
  let head = NO_SLOT;
  for (let i = 0; i < count; i++) {
    const actorAndFlag = r.uint();
    const isBase = hasFlag(actorAndFlag);
    if (isBase && !hasBases) throw new MerganserError('MALFORMED_MESSAGE', 'unexpected BASE slot');
    const actor = context.actor(withoutFlag(actorAndFlag));
    const kind = isBase ? baseKindOf(actor) : actor;
    checkNewInChain(slots, head, kind);
    const dot = readDot(r, actor, context);
    head = slots.push(head, kind, dot, r.int());
  }
  const isWhole = hasFlag(countAndFlag);
  return isWhole ? slots.push(head, CELL, NO_DOT, IS_WHOLE) : head;
}

/**
 * Whether a decoded chain is the sender's whole state. Only then may a merge conclude that the sender has removed the
 * actors that are missing.
 */
export function isSentWhole(slots: Slots, head: number): boolean {
  return head !== NO_SLOT && slots.actor(head) === CELL;
}

/** Errors: MALFORMED_MESSAGE if the chain that is being decoded already has a slot of this actor and kind. */
export function checkNewInChain(slots: Slots, head: number, kind: number): void {
  if (slots.find(head, kind) !== NO_SLOT) throw new MerganserError('MALFORMED_MESSAGE', 'duplicate actor in a cell');
}

/** Announces the output of `Crdt.writeBrief`, before a count of actors, which is never so large. */
export const BRIEF: number = 2 ** 16;

export function skipsBrief(r: Reader): boolean {
  const start = r.position;
  if (r.uint() === BRIEF) return true;
  r.position = start;
  return false;
}

/** Encodes a dot as its distance below the actor's entry in `top`, so that a recent dot takes few bytes. */
export function writeDot(w: Writer, actor: number, dot: number, top: VersionVector): void {
  w.uint(top.get(actor) - dot);
}

/**
 * Reverses `writeDot`. Dots begin at 1, but 0 is valid too, because a BASE slot can lie just below an actor's first
 * dot. Errors: MALFORMED_MESSAGE.
 */
export function readDot(r: Reader, actor: number, context: WireContext): number {
  const dot = context.top.get(actor) - r.uint();
  if (dot < 0) throw new MerganserError('MALFORMED_MESSAGE', 'a dot is not positive');
  // A repair collects the decoded dots, to check that its replica has seen them all.
  context.highestDots?.raise(actor, dot);
  return dot;
}

/** Encodes an actor by its name, which unlike its number is the same on all replicas. For digests. */
export function writeActor(slots: Slots, actor: number, w: Writer): void {
  const { node, incarnation } = slots.actors.get(actor);
  w.string(node);
  w.uint(incarnation);
}
