/**
 * Encodes, copies and frees the states of observed-remove types (observed-remove.ts). In these types, a removal
 * affects only the writes that it has seen.
 *
 * A state is a linked list that begins at `head`, with one slot per actor. A slot holds the actor's last write, its
 * *entry*. The slot is *live* unless its value is REMOVED. A live slot has one of three kinds of content:
 *
 *   - a number in the slot itself, such as the time of an expiry (`STATE_WITH_NUMBERS`);
 *   - encoded bytes, such as the value of a register (`stateWithContent`);
 *   - a JavaScript object, such as the sessions of a member in a presence (`stateWithObjects`).
 *
 * States with numbers are encoded by chain-codec.ts, and the others as follows:
 *
 *   count       of the slots, and for each of them:
 *     actor     its number, with a flag for whether the slot is live
 *     dot       as the distance below `top`, the sender's version vector
 *     content   of a live slot
 *
 * Source: observed-remove.ts.
 * Cost: 20 bytes per actor, and the content.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import { actorsInOrder, cloneChain } from './chain.js';
import { checkNewInChain, readChain, readDot, writeActor, writeSlot, writeDot } from './chain-codec.js';
import type { Crdt, WireContext } from '../crdt.js';
import { cloneEntries, type EntryStorage, NUMBERS, OBJECTS, observedRemove, REMOVED } from './observed-remove.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { endOfChanges } from './tails.js';

/** An encoded slot has at least its actor and its dot. */
const MIN_SLOT_BYTES = 2;

/** Encodes content that is stored outside the slots. The `value` of a live slot is then a reference to its content. */
interface ContentCodec {
  /** Copies and frees the content. */
  readonly storage: EntryStorage;
  write(slots: Slots, value: number, w: Writer, slot: number): void;
  /** Decodes and stores the content, and returns the reference to it. Errors: MALFORMED_MESSAGE. */
  read(slots: Slots, r: Reader, isKnown: boolean, actor: number): number;
}

interface ObjectCodec<T> {
  write(w: Writer, object: T): void;
  /** Errors: MALFORMED_MESSAGE. */
  read(r: Reader): T;
}

/** The members of `Crdt` that this file provides. Those from `causal` to `forget` come from `observedRemove`. */
type CommonParts =
  | 'causal'
  | 'isLive'
  | 'isGhost'
  | 'merge'
  | 'forget'
  | 'write'
  | 'read'
  | 'canonical'
  | 'clone'
  | 'free';

/** A tail has no entries, so searches for entries end before it. */
const REMOVED_SETTLE: Pick<Crdt, 'canSettle'> = { canSettle: (slots, _head, slot) => slots.value(slot) === REMOVED };

/** The `Crdt` functions for a type that stores a plain number in each slot. */
export const STATE_WITH_NUMBERS: Pick<Crdt, CommonParts> = {
  ...observedRemove(NUMBERS),
  ...REMOVED_SETTLE,
  write(slots, head, w, top, since) {
    const end = endOfChanges(slots, head, since);
    w.uint(withFlag(countSent(slots, head, end, since), /* isWhole */ true));
    for (let slot = head; slot !== end; slot = slots.next(slot))
      if (isSent(slots, slot, since)) writeSlot(slots, slot, w, top);
  },
  read: (slots, r, context) => readChain(slots, r, context, /* hasBases */ false),
  canonical: (slots, head, w) => writeCanonicalEntries(slots, head, w, (slot) => w.int(slots.value(slot))),
  clone: cloneChain,
  free: (slots, head) => slots.freeChain(head),
};

/** The object of a live slot, in a type built with `stateWithObjects`. */
export function objectAt<T>(slots: Slots, slot: number): T {
  return slots.objects.get(slots.value(slot)) as T;
}

/** The `Crdt` functions for a type in which each live slot refers to an immutable JavaScript object. */
export function stateWithObjects<T>(codec: ObjectCodec<T>): Pick<Crdt, CommonParts | 'content'> {
  const content: ContentCodec = {
    storage: OBJECTS,
    write: (slots, value, w) => codec.write(w, slots.objects.get(value) as T),
    read: (slots, r) => slots.objects.add(codec.read(r)),
  };
  return { ...stateWithContent(content), content: 'object per slot' };
}

/** The `Crdt` functions for a type that stores its content outside the slots. `codec` encodes, copies and frees it. */
export function stateWithContent(codec: ContentCodec): Pick<Crdt, CommonParts> {
  const { storage } = codec;
  return {
    ...observedRemove(storage),
    ...REMOVED_SETTLE,
    write: (slots, head, w, top, since) => writeState(codec, slots, head, w, top, since),
    read: (slots, r, context) => readState(codec, slots, r, context),
    canonical: (slots, head, w) =>
      writeCanonicalEntries(slots, head, w, (slot) => codec.write(slots, slots.value(slot), w, slot)),
    clone: (slots, head) => cloneEntries(slots, head, storage),
    free(slots, head) {
      for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
        const value = slots.value(slot);
        if (value !== REMOVED) storage.release(slots, value);
      }
      slots.freeChain(head);
    },
  };
}

/** `Crdt.write` for a state with content. */
export function writeState(
  codec: Pick<ContentCodec, 'write'>,
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  const end = endOfChanges(slots, head, since);
  w.uint(countSent(slots, head, end, since));
  for (let slot = head; slot !== end; slot = slots.next(slot)) {
    if (!isSent(slots, slot, since)) continue;
    const { actor, dot, value } = slots.load(slot);
    w.uint(withFlag(actor, value !== REMOVED));
    writeDot(w, actor, dot, top);
    if (value !== REMOVED) codec.write(slots, value, w, slot);
  }
}

/** The receiver treats a missing entry as removed. So it needs all live slots, and of the others only the new dots. */
function isSent(slots: Slots, slot: number, since: VersionVector | undefined): boolean {
  return since === undefined || slots.value(slot) !== REMOVED || slots.dot(slot) > since.get(slots.actor(slot));
}

function countSent(slots: Slots, head: number, end: number, since: VersionVector | undefined): number {
  let count = 0;
  for (let slot = head; slot !== end; slot = slots.next(slot)) if (isSent(slots, slot, since)) count++;
  return count;
}

/**
 * Decodes a state, and returns its head. `context.actor` translates the actor numbers of the sender into local ones.
 */
export function readState(codec: Pick<ContentCodec, 'read'>, slots: Slots, r: Reader, context: WireContext): number {
  let head = NO_SLOT;
  for (let left = r.count(MIN_SLOT_BYTES); left > 0; left--) {
    const actorAndFlag = r.uint();
    const actor = context.actor(withoutFlag(actorAndFlag));
    checkNewInChain(slots, head, actor);
    const dot = readDot(r, actor, context);
    const isKnown = context.known !== undefined && dot <= context.known.get(actor);
    head = slots.push(head, actor, dot, hasFlag(actorAndFlag) ? codec.read(slots, r, isKnown, actor) : REMOVED);
  }
  return head;
}

/**
 * Encodes the live entries in the form that is the same on all replicas, for digests.
 * @param writeContent encodes the content of an entry, if it has any
 * @param isIncluded selects the slots to encode; by default the live ones
 */
export function writeCanonicalEntries(
  slots: Slots,
  head: number,
  w: Writer,
  writeContent: (slot: number) => void = () => {},
  isIncluded: (slot: number) => boolean = (slot) => slots.value(slot) !== REMOVED,
): void {
  for (const actor of actorsInOrder(slots, head)) {
    const slot = slots.find(head, actor);
    if (!isIncluded(slot)) continue;
    writeActor(slots, actor, w);
    w.uint(slots.dot(slot));
    writeContent(slot);
  }
}
