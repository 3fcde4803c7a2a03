/**
 * Keeps past writers out of the way of writes, merges and deltas. Their slots *settle* at the end of their chain, in its
 * *tail*, and the others are *active*. A tail is local to a replica, and changes no state: loops can skip it, searches
 * use its index, and a delta can omit it if the receiver knows it.
 *
 * Invariants: a change of a settled slot, or the removal of any slot, dissolves the tail. A type that changes an actor's
 * content without its slot calls `activate`. The head, the inline slot and the CELL slot are active.
 * Cost: O(N log N) to form a tail; usually one pass per frame to tell whether its receiver knows the tails.
 */
import { assert } from '../../base/assert.js';
import { type Crdt, FIRST_REGISTERED_TAG } from '../crdt.js';
import { INLINE } from '../memory/slot-layout.js';
import { actorOfKind, CELL, isActorKind, NO_SLOT, type Slots } from '../memory/slots.js';
import type { SlotRecord, Tail } from '../memory/tail-table.js';
import type { VersionVector } from '../version-vector.js';

/** To list this many actors in each delta costs less than to track which of them it may omit. */
export const FEW_WRITERS = 4;
/** A tail has objects on the heap, so a state without any needs more past writers for one. */
const MANY_WRITERS = 16;

/** A wrong guess costs only time. */
export function isPastWriter({ actors }: Slots, actor: number): boolean {
  return actors.nodes.running(actors.get(actor).node) !== actors.newestIssuer(actor).incarnation;
}

/**
 * Moves past writers into the tail. Call it before a change, so that peers already know the new tail. The state must
 * have the dot of each write that it reflects, which it may not between frames that are applied together.
 * @param verifies for tests: a single past writer gets a tail, and a tail is checked before it grows
 */
export function settle(slots: Slots, head: number, type: Crdt, self: number, verifies: boolean): void {
  const { canSettle } = type;
  if (canSettle === undefined || type.tag >= FIRST_REGISTERED_TAG) return;
  const usual = type.content === 'object per cell' ? FEW_WRITERS : MANY_WRITERS;
  const least = verifies || slots.tailOf(head) !== undefined ? 1 : usual;
  let count = 0;
  let inline = head;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot), count++) if (slot >= INLINE) inline = slot;
  if (count <= least) return;
  // The first writer has the inline slot, which cannot settle. The object can take its place.
  const object = type.content === 'object per cell' ? slots.find(head, CELL) : NO_SLOT;
  if (object !== NO_SLOT && object !== inline && isPastWriter(slots, slots.actor(inline))) slots.swap(inline, object);
  const atInline = actorOfKind(slots.actor(inline));
  const atHead = actorOfKind(slots.actor(head));
  let past: Set<number> | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const actor = slots.actor(slot);
    const stays = !isActorKind(actor) || actor === self || actor === atHead || actor === atInline;
    if (!stays && canSettle(slots, head, slot) && isPastWriter(slots, actor)) (past ??= new Set()).add(actor);
  }
  if (past === undefined || past.size < least) return;
  if (verifies) verifyTail(slots, head);
  formTail(slots, head, past);
}

function formTail(slots: Slots, head: number, past: ReadonlySet<number>): void {
  const [active, settled]: [SlotRecord[], SlotRecord[]] = [[], []];
  for (let slot = head; slot !== NO_SLOT;) {
    const { actor: kind, dot, next } = slots.load(slot);
    const actor = actorOfKind(kind);
    (slots.tails.has(slot) || past.has(actor) ? settled : active).push({ slot, kind, actor, dot });
    slot = next;
  }
  assert(active[0]?.slot === head, 'the head is active');
  assert(
    settled.every(({ slot, kind }) => slot < INLINE && kind !== CELL),
    'the inline slot and the CELL slot are active',
  );
  dissolveTail(slots, head);
  [...active, ...settled].forEach(({ slot }, i, all) => slots.link(slot, all[i + 1]?.slot ?? NO_SLOT));
  slots.tails.add(settled, active);
}

/** Compares a tail with its chain. It visits every slot, so only the verifying mode calls it. */
export function verifyTail(slots: Slots, head: number): void {
  const tail = slots.tailOf(head);
  if (tail === undefined) return;
  assert(tail.first !== head, 'the head is active');
  let unvisited = 0;
  tail.forEachSlot(() => unvisited++);
  for (let slot = tail.first; slot !== NO_SLOT; unvisited--) {
    const { actor: kind, dot, next } = slots.load(slot);
    assert(tail.find(kind) === slot && slots.tails.of(slot) === tail, 'only settled slots follow a settled one');
    assert(tail.dotOf(kind) === dot, 'a change of a settled slot dissolves the tail');
    slot = next;
  }
  assert(unvisited === 0, 'the removal of a slot dissolves the tail');
}

export function dissolveTail(slots: Slots, head: number): void {
  slots.tails.dissolve(slots.tailOf(head)?.first ?? NO_SLOT);
}

/** Takes an actor without a BASE slot out of the tail, if it is there. Peers that knew the tail know its rest. */
export function activate(slots: Slots, head: number, actor: number): void {
  const slot = slots.tails.size === 0 ? NO_SLOT : slots.find(head, actor);
  if (!slots.tails.has(slot)) return;
  const tail = slots.tails.of(slot);
  if (slots.next(tail.first) === NO_SLOT) return slots.tails.dissolve(slot);
  slots.tails.delete(slot, actor);
  if (slot === tail.first) {
    tail.first = slots.next(slot);
    return;
  }
  let previous = tail.first;
  while (slots.next(previous) !== slot) previous = slots.next(previous);
  slots.link(previous, slots.next(slot));
  slots.link(slot, slots.next(head));
  slots.link(head, slot);
}

/** The tail, if a replica with the writes `seen` has all writes that have changed it. */
export function knownTail(slots: Slots, head: number, seen: VersionVector | undefined): Tail | undefined {
  const tail = seen && slots.tailOf(head);
  return tail !== undefined && slots.tails.isKnownTo(tail, seen as VersionVector) ? tail : undefined;
}

/** The slot from which on nothing is new to a replica with the writes `seen`; NO_SLOT for the end of the chain. */
export function endOfChanges(slots: Slots, head: number, seen: VersionVector | undefined): number {
  return knownTail(slots, head, seen)?.first ?? NO_SLOT;
}

export function activeActors(slots: Slots, head: number): Set<number> {
  const actors = new Set<number>();
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (isActorKind(slots.actor(slot))) actors.add(slots.actor(slot));
  return actors;
}

/** Summarises the tail, which begins at `first`, and remembers the result. Undefined without a tail. */
export function ofTail<T>(
  slots: Slots,
  head: number,
  summarise: (slots: Slots, first: number, head: number) => T,
): T | undefined {
  const tail = slots.tailOf(head);
  if (tail === undefined) return undefined;
  const summaries = (tail.summaries ??= new Map());
  if (!summaries.has(summarise)) summaries.set(summarise, summarise(slots, tail.first, head));
  return summaries.get(summarise) as T;
}

/** The entries of some actors. */
export function entriesFor<T>(all: Pick<ReadonlyMap<number, T>, 'get'>, actors: Iterable<number>): Map<number, T> {
  const some = new Map<number, T>();
  for (const actor of actors) {
    const one = all.get(actor);
    if (one !== undefined) some.set(actor, one);
  }
  return some;
}
