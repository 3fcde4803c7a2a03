/**
 * The common part of types that keep a JavaScript object per cell, such as bounded and window. A cell's state is a
 * chain of slots (slots.ts), and one special slot, CELL, refers to the object. The other slots are the *mods*: for each
 * actor, the dot of its last change of the cell. They decide whether a peer needs the cell.
 *
 * Example, a window to which two regions have added: { us, dot 12 } → { CELL, the buckets } → { eu, dot 7 }.
 *
 * `head` is the first slot of the chain. The value of the CELL slot is an index into the table `slots.objects`.
 *
 * Encoding of the mods: count, then for each actor its number and the distance of the dot below `top`, the sender's
 * version vector. The type encodes its object.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { cloneChain } from '../merge/chain.js';
import { readDot, writeDot } from '../merge/chain-codec.js';
import type { Crdt, WireContext } from '../crdt.js';
import { CELL, NO_SLOT, type Slots } from './slots.js';
import type { VersionVector } from '../version-vector.js';

/** An encoded mod takes at least one byte each for its actor and its dot. */
const MIN_MOD_BYTES = 2;

/** The method with which an object frees its memory outside the heap, if it has any. */
export const RELEASE: unique symbol = Symbol('release');

function dropObject(slots: Slots, slot: number): void {
  const index = slots.value(slot);
  (slots.objects.get(index) as { [RELEASE]?: () => void } | undefined)?.[RELEASE]?.();
  slots.objects.drop(index);
}

/** The cell's object; undefined if it has none. */
export function cellObject<T>(slots: Slots, head: number): T | undefined {
  const slot = slots.find(head, CELL);
  return slot === NO_SLOT ? undefined : (slots.objects.get(slots.value(slot)) as T);
}

/** Adds the object to a chain that has none. Returns the new head. */
export function addObject(slots: Slots, head: number, object: unknown): number {
  return slots.insert(head, CELL, /* dot */ 0, slots.objects.add(object));
}

/** Frees the object of a chain, if it has one. Returns the new head. */
export function removeObject(slots: Slots, head: number): number {
  const slot = slots.find(head, CELL);
  if (slot === NO_SLOT) return head;
  dropObject(slots, slot);
  return slots.remove(head, slot);
}

/** Records `dot` as the actor's last dot on the cell. Returns the new head. */
export function recordDot(slots: Slots, head: number, actor: number, dot: number): number {
  const slot = slots.find(head, actor);
  if (slot === NO_SLOT) return slots.push(head, actor, dot, /* value */ 0);
  slots.setDot(slot, dot);
  return head;
}

/**
 * Encodes the mods: the last dot of each actor.
 * @param listed the actors to encode; undefined for all
 * @param writeMore encodes further data of a slot, after its dot
 */
export function writeMods(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  listed?: ReadonlySet<number>,
  writeMore?: (slot: number) => void,
): void {
  let count = listed?.size ?? 0;
  if (listed === undefined)
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (slots.actor(slot) !== CELL) count++;
  w.uint(count);
  for (let slot = head; count > 0; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (actor === CELL || listed?.has(actor) === false) continue;
    count--;
    w.uint(actor);
    writeDot(w, actor, slots.dot(slot), top);
    writeMore?.(slot);
  }
}

/** Decodes the mods into a new chain without an object. Returns its head. */
export function readMods(slots: Slots, r: Reader, context: WireContext): number {
  const count = r.count(MIN_MOD_BYTES);
  let head = NO_SLOT;
  for (let i = 0; i < count; i++) {
    const actor = context.actor(r.uint());
    head = recordDot(slots, head, actor, readDot(r, actor, context));
  }
  return head;
}

export function cloneWithObject<T>(slots: Slots, head: number, copy: (object: T) => T): number {
  return cloneChain(slots, head, (slot) => {
    const value = slots.value(slot);
    return slots.actor(slot) === CELL ? slots.objects.add(copy(slots.objects.get(value) as T)) : value;
  });
}

function freeWithObject(slots: Slots, head: number): void {
  const objectSlot = slots.find(head, CELL);
  if (objectSlot !== NO_SLOT) dropObject(slots, objectSlot);
  slots.freeChain(head);
}

/**
 * The part of the `Crdt` interface that these types share. By default, a cell is never dropped, even after a deletion,
 * because changes that precede the deletion may still arrive. A type that can drop its cells overrides `isGhost` and
 * `forget`.
 * @param copy returns an independent copy of the object
 */
export function objectInCell<T>(
  copy: (object: T) => T,
): Pick<Crdt, 'hasChildren' | 'causal' | 'content' | 'isGhost' | 'forget' | 'clone' | 'free'> {
  return {
    hasChildren: false,
    // Removals are recorded explicitly, so a message may omit the unchanged parts of a state.
    causal: false,
    content: 'object per cell',
    // Only an empty chain counts as a tombstone that can be dropped.
    isGhost: (_slots, head) => head === NO_SLOT,
    // Keep the state even if a peer's list of all its cells omits this cell.
    forget: (_slots, head) => head,
    clone: (slots, head) => cloneWithObject(slots, head, copy),
    free: freeWithObject,
  };
}
