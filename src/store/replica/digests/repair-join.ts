/**
 * Joins two states of a cell that should be equal, but differ because one is damaged. The caller, repair.ts, deletes
 * slots with invalid dots (rule 1), and chooses between rule 2 (`replace`) and rules 3 and 4 (`join`):
 *
 *   rule 2   a state that has lost operations is replaced by the other state
 *   rule 3   otherwise the later dot of each actor wins; at equal dots, a live entry wins over a removed one
 *   rule 4   at equal dots with different contents, guess: the author's version wins, or else the larger one
 *
 * The merge of each type does most of the work. But where two slots have the same dot, a merge assumes that they have
 * the same content, or that an empty slot was removed. So the losing slots are taken out of their states first.
 *
 * Example: both replicas have a slot with the dot us:4, but only the other one has its value. A merge would treat the
 * value as removed. Rule 3 takes the local slot out, and the merge then copies the other one.
 *
 * A state is a linked list (*chain*) of slots, identified by its first slot, the *head*. `slots.actor` returns the
 * *kind* of a slot:
 *
 *   an actor's number   the actor's ordinary slot, with its last dot and a value
 *   BASE + actor        a second slot of the actor. In a sorted set, it refers to a pair of numbers in `slots.pairs`
 *   CELL                refers to one object with the data of the whole cell, such as the entries of a log
 *
 * In a *causal* type, such as a set or register, the slot of a removed entry has the value REMOVED. Contents are
 * compared by their *canonical* bytes, an encoding that is the same at all replicas.
 */
import { Writer } from '../../../base/bytes.js';
import { compareBytes } from '../../../base/byte-array.js';
import { actorsInOrder } from '../../../crdt/merge/chain.js';
import type { Crdt } from '../../../crdt/crdt.js';
import { BYTES, type EntryStorage, OBJECTS, REMOVED } from '../../../crdt/merge/observed-remove.js';
import { actorOfKind, baseKindOf, CELL, isBaseKind, NO_SLOT, Slots } from '../../../crdt/memory/slots.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Replica } from '../replica.js';

/** The causal context of a replica that has seen no writes. */
export const EMPTY_CONTEXT: VersionVector = new VersionVector();

/** How to decide between equal dots with different contents (rule 4). */
export interface RepairOptions {
  /** The actor under which the other replica writes. */
  readonly peer: number | undefined;
  /** Whether guessing is allowed. Otherwise each side keeps its own version. */
  readonly mayGuess: boolean;
}

/** Joins states of one cell: a local one, and one in `#otherSlots`. Each method returns the head of the result. */
export class StateJoin {
  readonly #slots: Slots;
  readonly #self: number;
  readonly #type: Crdt;
  readonly #otherSlots: Slots;
  readonly #options: RepairOptions;

  constructor({ slots, self }: Replica, type: Crdt, otherSlots: Slots, options: RepairOptions) {
    this.#slots = slots;
    this.#self = self;
    this.#type = type;
    this.#otherSlots = otherSlots;
    this.#options = options;
  }

  /** Rule 2: discards the local state, and copies the other one. */
  replace(head: number, otherHead: number): number {
    if (head !== NO_SLOT) this.#type.free(this.#slots, head);
    return this.#merge(NO_SLOT, this.#otherSlots, otherHead);
  }

  /** Rules 3 and 4: combines both states. The method depends on where the type keeps its content. */
  join(head: number, otherHead: number): number {
    const { content } = this.#type;
    const haveObjects = this.#slots.find(head, CELL) !== NO_SLOT && this.#otherSlots.find(otherHead, CELL) !== NO_SLOT;
    if (content === 'object per cell' && haveObjects) return this.#joinObjects(head, otherHead);
    // With 'pair per BASE', an actor can have a second slot (BASE), and its two slots must win or lose together.
    const [mine, theirs] =
      content === 'pair per BASE'
        ? this.#removeLosingActors(head, otherHead)
        : this.#removeLosingSlots(head, otherHead);
    return this.#merge(mine, this.#otherSlots, theirs);
  }

  /**
   * Merges with empty causal contexts, so that an entry which one side lacks is copied instead of treated as removed.
   */
  #merge(head: number, otherSlots: Slots, otherHead: number): number {
    return this.#type.merge(this.#slots, head, EMPTY_CONTEXT, otherSlots, otherHead, EMPTY_CONTEXT);
  }

  /**
   * Joins states that keep their data in one object. Where both have the same entry, a merge keeps the version of its
   * first state. To converge, both replicas must put the same state first: the one with the larger canonical bytes.
   */
  #joinObjects(head: number, otherHead: number): number {
    const type = this.#type;
    const order = compareBytes(canonical(type, this.#slots, head), canonical(type, this.#otherSlots, otherHead));
    if (!this.#options.mayGuess || order >= 0) return this.#merge(head, this.#otherSlots, otherHead);
    // The other state must come first: set the local one aside, take over the other, and merge the local one into it.
    const temporary = new Slots(this.#slots.actors);
    const copy = type.merge(temporary, NO_SLOT, EMPTY_CONTEXT, this.#slots, head, EMPTY_CONTEXT);
    return this.#merge(this.replace(head, otherHead), temporary, copy);
  }

  /**
   * For each pair of slots with the same actor and dot, removes the loser if the merge would otherwise let it win. (A
   * merge prefers the local entry, and prefers a removal to a live entry.) Returns the new heads of both states.
   */
  #removeLosingSlots(head: number, otherHead: number): [mine: number, theirs: number] {
    const [slots, otherSlots] = [this.#slots, this.#otherSlots];
    let [mine, theirs] = [head, otherHead];
    for (let slot = head; slot !== NO_SLOT;) {
      const next = slots.next(slot);
      const actor = slots.actor(slot);
      const otherSlot = actor === CELL ? NO_SLOT : otherSlots.find(theirs, actor);
      if (otherSlot !== NO_SLOT && otherSlots.dot(otherSlot) === slots.dot(slot)) {
        if (!this.#doesLocalWin(slot, otherSlot)) {
          releaseContent(this.#type, slots, slot);
          mine = slots.remove(mine, slot);
        } else if (this.#type.causal && otherSlots.value(otherSlot) === REMOVED) {
          // The merge would let this removal delete the local entry.
          theirs = otherSlots.remove(theirs, otherSlot);
        }
      }
      slot = next;
    }
    return [mine, theirs];
  }

  /**
   * Like `#removeLosingSlots`, for types with two slots per actor. At equal dots, the side with the longer canonical
   * encoding of the actor's slots wins. Rule 4 breaks a tie.
   */
  #removeLosingActors(head: number, otherHead: number): [mine: number, theirs: number] {
    const [slots, otherSlots] = [this.#slots, this.#otherSlots];
    let [mine, theirs] = [head, otherHead];
    for (const actor of actorsInOrder(slots, head)) {
      const otherSlot = otherSlots.find(theirs, actor);
      if (otherSlot === NO_SLOT || otherSlots.dot(otherSlot) !== slots.dot(slots.find(mine, actor))) continue;
      const myPart = canonicalOfActor(this.#type, slots, mine, actor);
      const theirPart = canonicalOfActor(this.#type, otherSlots, theirs, actor);
      const doesLocalWin =
        myPart.length === theirPart.length
          ? this.#doesLocalWinGuess(actor, compareBytes(myPart, theirPart))
          : myPart.length > theirPart.length;
      if (doesLocalWin) theirs = removeActor(otherSlots, theirs, actor);
      else mine = removeActor(slots, mine, actor);
    }
    return [mine, theirs];
  }

  /** Whether the local one of two slots with the same dot is kept. */
  #doesLocalWin(slot: number, otherSlot: number): boolean {
    const type = this.#type;
    const [mine, theirs] = [this.#slots.value(slot), this.#otherSlots.value(otherSlot)];
    // Rule 3: a live entry wins over a removed one.
    if (type.causal && (mine === REMOVED || theirs === REMOVED)) return theirs === REMOVED;
    const storage = storageOf(type);
    // Rule 4. Plain numbers are ordered by magnitude, then by sign. References are ordered by the bytes of their
    // content.
    const order =
      storage === undefined
        ? Math.abs(mine) - Math.abs(theirs) || mine - theirs
        : compareBytes(
            canonicalOfSlot(type, storage, this.#slots, slot),
            canonicalOfSlot(type, storage, this.#otherSlots, otherSlot),
          );
    if (order === 0) return true;
    const author = actorOfKind(this.#slots.actor(slot));
    return this.#doesLocalWinGuess(author, order);
  }

  /**
   * Rule 4: chooses between two versions of content that `actor` wrote. The replica that writes as `actor` wins. If
   * neither does, the larger version wins: `order` is positive if that is the local one.
   */
  #doesLocalWinGuess(actor: number, order: number): boolean {
    const { mayGuess, peer } = this.#options;
    if (!mayGuess || actor === this.#self) return true;
    if (actor === peer) return false;
    return order >= 0;
  }
}

/** Copies an actor's ordinary slot and BASE slot into a temporary state, and returns its canonical bytes. */
function canonicalOfActor(type: Crdt, slots: Slots, head: number, actor: number): Uint8Array {
  const temporary = new Slots(slots.actors);
  let copy = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const kind = slots.actor(slot);
    const value = slots.value(slot);
    if (kind === actor) copy = temporary.push(copy, kind, slots.dot(slot), value);
    else if (kind === baseKindOf(actor)) {
      const pair = temporary.pairs.add(slots.pairs.first(value), slots.pairs.second(value));
      copy = temporary.push(copy, kind, slots.dot(slot), pair);
    }
  }
  return canonical(type, temporary, copy);
}

/** Removes the slot of an actor and its BASE slot from a chain. Returns the new head. */
function removeActor(slots: Slots, head: number, actor: number): number {
  const result = slots.remove(head, slots.find(head, actor));
  const base = slots.find(result, baseKindOf(actor));
  if (base === NO_SLOT) return result;
  slots.pairs.drop(slots.value(base));
  return slots.remove(result, base);
}

/** The canonical bytes of a slot and the content to which it refers. */
function canonicalOfSlot(type: Crdt, storage: EntryStorage, slots: Slots, slot: number): Uint8Array {
  const temporary = new Slots(slots.actors);
  const value = storage.copy(temporary, slots, slots.value(slot));
  return canonical(type, temporary, temporary.push(NO_SLOT, slots.actor(slot), slots.dot(slot), value));
}

/** Where a type keeps the content of each live slot; undefined if the slot itself has it. */
function storageOf({ content }: Crdt): EntryStorage | undefined {
  if (content === 'object per slot') return OBJECTS;
  return content === 'bytes per slot' ? BYTES : undefined;
}

/** Frees the object, bytes or pair to which a slot refers. Must be called before the slot is removed from its chain. */
export function releaseContent(type: Crdt, slots: Slots, slot: number): void {
  const storage = storageOf(type);
  if (storage !== undefined && slots.value(slot) !== REMOVED) storage.release(slots, slots.value(slot));
  else if (type.content === 'pair per BASE' && isBaseKind(slots.actor(slot))) slots.pairs.drop(slots.value(slot));
}

/** Encodes a state in its canonical form, in which equal states have equal bytes at all replicas. */
export function canonical(type: Crdt, slots: Slots, head: number): Uint8Array {
  const w = new Writer();
  type.canonical(slots, head, w);
  return w.finish();
}
