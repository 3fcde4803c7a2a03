/**
 * Deletion without a permanent tombstone, for logs, sketches and docs.
 *
 * The state of such a cell is a linked list of slots that begins at `head`. One slot, with the pseudo-actor CELL,
 * refers to the *object* that holds the content. Every other slot belongs to an actor, and has two sequence numbers:
 *
 *   dot    the actor's last change to the cell
 *   mark   the actor's writes up to this number are deleted. The slot is *empty* if its mark equals its dot
 *
 * Example: `us` has written to a log with the dots 3 and 5, and `eu` deletes the key. The slot of `us` then has the dot
 * 5 and the mark 5. If `us` has meanwhile written with the dot 8, merging gives the dot 8 and the mark 5: write 8
 * survives.
 *
 * A mark covers only writes that the deleting replica had seen. So the version vector can replace it: if an actor's
 * slot is missing or empty, its writes to the cell count as deleted up to its entry in the replica's version vector.
 * A cell with only empty slots is therefore a *ghost*, a tombstone that may be dropped. Dropping it changes no later
 * merge, whichever replicas still have it, and whichever writes arrive late.
 *
 * Invariant: the mark is the `value` of the slot. Even a delta has all slots that are not empty, unless it is brief.
 * Encoding: count, then for each slot its actor, the distance of its dot below `top` (the sender's version vector), and
 * the distance of its mark below the dot.
 * Source: causal contexts in place of tombstones (Almeida, Shoker, Baquero, JPDC 2018).
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { objectInCell, removeObject, writeMods } from '../memory/cell-object.js';
import { actorsInOrder } from './chain.js';
import { checkNewInChain, readDot, writeActor } from './chain-codec.js';
import type { Crdt, WireContext } from '../crdt.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import { VersionVector } from '../version-vector.js';
import { activeActors, knownTail, ofTail } from './tails.js';

/** An encoded slot takes at least one byte each for its actor, its dot and its mark. */
const MIN_SLOT_BYTES = 3;
const NO_CONTEXT = new VersionVector();

/** Whether this is the slot of an actor with writes that are not deleted. */
export function hasWrites(slots: Slots, slot: number): boolean {
  return slot !== NO_SLOT && slots.actor(slot) !== CELL && slots.value(slot) < slots.dot(slot);
}

/** The dot up to which the actor's writes are deleted; Infinity if the actor has no surviving write in this cell. */
export function markOf(slots: Slots, head: number, actor: number): number {
  const slot = slots.find(head, actor);
  return hasWrites(slots, slot) ? slots.value(slot) : Number.POSITIVE_INFINITY;
}

/** Records a write. If the actor has no surviving write yet, its mark is set just below `dot`. Returns the new head. */
export function recordWrite(slots: Slots, head: number, actor: number, dot: number): number {
  return setLastDot(slots, head, actor, dot, /* markIfEmpty */ dot - 1);
}

/**
 * Records a change that must be replicated but is not a write, such as a deletion: an empty slot stays empty. Returns
 * the new head.
 */
export function recordChange(slots: Slots, head: number, actor: number, dot: number): number {
  return setLastDot(slots, head, actor, dot, /* markIfEmpty */ dot);
}

/** Sets the actor's last dot. A missing or empty slot gets `markIfEmpty`; any other slot keeps its mark. */
function setLastDot(slots: Slots, head: number, actor: number, dot: number, markIfEmpty: number): number {
  const slot = slots.find(head, actor);
  if (slot === NO_SLOT) return slots.push(head, actor, dot, markIfEmpty);
  if (!hasWrites(slots, slot)) slots.setValue(slot, markIfEmpty);
  slots.setDot(slot, dot);
  return head;
}

/** Deletes all writes that this replica has seen. Returns the new head. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  const newHead = removeObject(slots, recordChange(slots, head, actor, dot));
  for (let slot = newHead; slot !== NO_SLOT; slot = slots.next(slot)) slots.setValue(slot, slots.dot(slot));
  return newHead;
}

export function isGhost(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (hasWrites(slots, slot)) return false;
  return true;
}

function hasEmptyTail(slots: Slots, head: number): boolean {
  return ofTail(slots, head, isGhost) === true;
}

/** The actors that a delta must list, because an empty slot means the same as a missing one. Undefined means all. */
export function presentWriters(
  slots: Slots,
  head: number,
  since: VersionVector | undefined,
): ReadonlySet<number> | undefined {
  return hasEmptyTail(slots, head) && knownTail(slots, head, since) !== undefined
    ? activeActors(slots, head)
    : undefined;
}

/** The slots of one side of a merge, and the version vector of its replica. */
export interface MergeSide {
  readonly slots: Slots;
  readonly head: number;
  readonly context: VersionVector;
  /** Whether a missing slot tells nothing (`Crdt.writeBrief`). */
  readonly isBrief?: boolean;
}

/**
 * Merges the slots of the other side into the local ones. If no write survives, frees the cell's object, which holds
 * the content. Returns the new head.
 * @param scope how far a deletion reaches. 'seen writes' (logs): only up to the mark. 'whole run' (docs, sketches):
 *   also the actor's later writes in the same slot, because they build on the deleted writes
 * @param onDeleted called with each actor that has lost local writes, so that the caller can remove their content
 */
export function mergeMarks(
  { slots, head, context }: MergeSide,
  other: MergeSide,
  scope: 'seen writes' | 'whole run',
  onDeleted: (actor: number) => void,
): number {
  const raiseMark = (slot: number, mark: number): void => {
    if (mark <= slots.value(slot)) return;
    const lastDot = slots.dot(slot);
    slots.setValue(slot, scope === 'whole run' ? lastDot : Math.min(mark, lastDot));
  };
  // First, apply the other side's deletions to the local writes.
  const applyDeletion = (slot: number): void => {
    if (!hasWrites(slots, slot)) return;
    const actor = slots.actor(slot);
    const theirMark = knownMark(other.slots, other.slots.find(other.head, actor), other.context.get(actor));
    if (theirMark <= slots.value(slot)) return;
    raiseMark(slot, theirMark);
    onDeleted(actor);
  };
  if (other.isBrief === true)
    for (const actor of activeActors(other.slots, other.head)) applyDeletion(slots.find(head, actor));
  else {
    const end = (hasEmptyTail(slots, head) ? slots.tailOf(head)?.first : undefined) ?? NO_SLOT;
    for (let slot = head; slot !== end; slot = slots.next(slot)) applyDeletion(slot);
  }
  // Then adopt the slots in which the other side has a later dot.
  let newHead = head;
  for (let theirs = other.head; theirs !== NO_SLOT; theirs = other.slots.next(theirs)) {
    const actor = other.slots.actor(theirs);
    if (actor === CELL) continue;
    const dot = other.slots.dot(theirs);
    // Report to the store that the merge has brought a new change, so that it forwards the cell to other peers.
    if (dot > context.get(actor)) slots.hasNewDots = true;
    const mine = slots.find(newHead, actor);
    if (mine !== NO_SLOT && dot <= slots.dot(mine)) continue;
    // Their slot replaces the local one. Reapply the local mark afterwards, because the other side may not have seen a
    // local deletion.
    const myMark = knownMark(slots, mine, context.get(actor));
    if (mine === NO_SLOT) newHead = slots.insert(newHead, actor, dot, /* mark, set below */ 0);
    const slot = slots.find(newHead, actor);
    slots.setDot(slot, dot);
    slots.setValue(slot, other.slots.value(theirs));
    raiseMark(slot, myMark);
  }
  return isGhost(slots, newHead) ? removeObject(slots, newHead) : newHead;
}

/**
 * The dot up to which an actor's writes are deleted at one replica. If the slot is missing or empty, all writes that
 * the replica has seen are deleted.
 * @param seen the actor's entry in that replica's version vector
 */
function knownMark(slots: Slots, slot: number, seen: number): number {
  if (slot === NO_SLOT) return seen;
  return hasWrites(slots, slot) ? slots.value(slot) : Math.max(slots.dot(slot), seen);
}

/** Encodes the slots as the header describes. `writeMods` writes the count, actors and dots. */
export function writeMarks(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  listed?: ReadonlySet<number>,
): void {
  writeMods(slots, head, w, top, listed, (slot) => w.uint(slots.dot(slot) - slots.value(slot)));
}

/** Decodes the output of `writeMarks`, and returns the head. Errors: MALFORMED_MESSAGE. */
export function readMarks(slots: Slots, r: Reader, context: WireContext): number {
  let head = NO_SLOT;
  for (let left = r.count(MIN_SLOT_BYTES); left > 0; left--) {
    const actor = context.actor(r.uint());
    checkNewInChain(slots, head, actor);
    const dot = readDot(r, actor, context);
    const mark = dot - r.uint();
    if (mark < 0) throw new MerganserError('MALFORMED_MESSAGE', 'the mark of a deletion is negative');
    head = slots.push(head, actor, dot, mark);
  }
  return head;
}

/**
 * Encodes the last dot of each actor with surviving writes, identically on all replicas. Empty slots are left out,
 * because some replicas may have dropped them.
 */
export function writeLastWrites(slots: Slots, head: number, w: Writer): void {
  for (const actor of actorsInOrder(slots, head)) {
    const slot = slots.find(head, actor);
    if (!hasWrites(slots, slot)) continue;
    writeActor(slots, actor, w);
    w.uint(slots.dot(slot));
  }
}

/**
 * The part of the `Crdt` interface that types with marks share.
 * @param copy returns an independent copy of the cell's object
 * @param merge merges the other side into the local one, and returns the new head
 */
export function objectWithMarks<T>(
  copy: (object: T) => T,
  merge: (local: MergeSide, other: MergeSide) => number,
): ReturnType<typeof objectInCell> & Pick<Crdt, 'hasGhosts' | 'merge' | 'canSettle'> {
  return {
    ...objectInCell(copy),
    hasGhosts: true,
    canSettle: (slots, _head, slot) => !hasWrites(slots, slot),
    isGhost,
    merge: (slots, head, context, otherSlots, otherHead, otherContext) =>
      merge({ slots, head, context }, { slots: otherSlots, head: otherHead, context: otherContext }),
    // Called when a peer has seen everything in `context`, but no longer has the cell. Merging with its empty state
    // deletes the writes that the peer has seen.
    forget: (slots, head, context) => merge({ slots, head, context: NO_CONTEXT }, { slots, head: NO_SLOT, context }),
  };
}
