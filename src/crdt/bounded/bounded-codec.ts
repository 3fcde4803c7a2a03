/**
 * Encodes the state of a bounded counter (bounded-state.ts) for messages and digests. The state consists of:
 *
 *   - the bounds
 *   - the *generation*, which each delete of the counter increments
 *   - one *row* per actor (writer): the sum of its changes, and its *rights*, the amounts by which it may change the
 *     counter without asking other nodes
 *
 * In memory, the counter is a linked list of slots that begins at `head`. Each actor has a slot with the generation and
 * the *dot* (sequence number) of its last change. One more slot refers to an object with the bounds and the rows. A
 * deleted counter has no such object. In a message:
 *
 *   byte         flags: HAS_STATE, HAS_BOUNDS, HAS_MIN, HAS_MAX, IS_WIDENED, IS_BRIEF
 *   bounds       with HAS_BOUNDS: initial, [min,] [max]; with IS_WIDENED, again the present [min,] [max]
 *   generation   with HAS_STATE
 *   count        of the actors whose last change the receiver may lack, and for each of them:
 *     actor      its number, with a flag for whether a row follows
 *     dot        of its last change, as the distance below `top`, the sender's version vector
 *     row        see escrow-codec.ts. Absent if the actor's last change belongs to an earlier generation
 *   count        with IS_BRIEF: of the rows that omit their gifts and takeovers, and then their actors
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import { generationOf, stateOf, stateWithoutRows } from './bounded-state.js';
import { addObject } from '../memory/cell-object.js';
import { checkNewInChain, readDot, writeActor, writeDot } from '../merge/chain-codec.js';
import type { WireContext } from '../crdt.js';
import { type Bounds, type Row, widened, EMPTY_ROW } from './escrow.js';
import { readRow, writeRow } from './escrow-codec.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { endOfChanges } from '../merge/tails.js';
import { withTransfersOf } from './rows.js';

/** The first byte of a counter that was never written. */
const NO_STATE = 0;
const HAS_STATE = 1;
const HAS_BOUNDS = 2;
const HAS_MIN = 4;
const HAS_MAX = 8;
const IS_WIDENED = 16;
const IS_BRIEF = 32;

/** An actor takes at least its number and its dot. */
const MIN_ACTOR_BYTES = 2;

/** Encodes the rows that have changed after `since`, the receiver's version vector; without `since`, all rows. */
export function write(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  if (head === NO_SLOT) w.byte(NO_STATE);
  else writeHeader(slots, head, w);
  writeRows(slots, head, slotsChangedSince(slots, head, since), [], w, top);
}

/** The gifts and takeovers of a lasting node name all pods that it has met, but seldom change. */
export function writeBrief(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector,
  applied: VersionVector,
): boolean {
  const dots = stateOf(slots, head)?.transfersDots;
  if (dots === undefined) return false;
  const changed = slotsChangedSince(slots, head, since);
  const brief = changed
    .map((slot) => slots.actor(slot))
    .filter((actor) => (dots.get(actor) ?? Number.POSITIVE_INFINITY) <= applied.get(actor));
  if (brief.length === 0) return false;
  writeHeader(slots, head, w, IS_BRIEF);
  writeRows(slots, head, changed, brief, w, top);
  w.uint(brief.length);
  for (const actor of brief) w.uint(actor);
  return true;
}

function writeRows(
  slots: Slots,
  head: number,
  changed: readonly number[],
  brief: readonly number[],
  w: Writer,
  top: VersionVector,
): void {
  const state = stateOf(slots, head);
  w.uint(changed.length);
  for (const slot of changed) {
    const actor = slots.actor(slot);
    const row = state?.rows.get(actor);
    w.uint(withFlag(actor, row !== undefined));
    writeDot(w, actor, slots.dot(slot), top);
    if (row === undefined) continue;
    // A row contains maps from actors to rights. The callback encodes such a map, identifying the actors by number.
    writeRow(brief.includes(actor) ? withTransfersOf(row, EMPTY_ROW) : row, w, (rightsByActor) => {
      for (const [other, rights] of rightsByActor) {
        w.uint(other);
        w.uint(rights);
      }
    });
  }
}

function slotsChangedSince(slots: Slots, head: number, since: VersionVector | undefined): number[] {
  const changed: number[] = [];
  for (let slot = head, end = endOfChanges(slots, head, since); slot !== end; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    // The CELL slot belongs to no actor: it refers to the state object.
    if (actor === CELL) continue;
    if (since === undefined || slots.dot(slot) > since.get(actor)) changed.push(slot);
  }
  return changed;
}

/** Writes the flags, the bounds and the generation. */
function writeHeader(slots: Slots, head: number, w: Writer, flags = 0): void {
  const bounds = stateOf(slots, head)?.bounds;
  if (bounds === undefined) w.byte(HAS_STATE);
  else {
    const { original } = bounds;
    const sides = (bounds.min === undefined ? 0 : HAS_MIN) | (bounds.max === undefined ? 0 : HAS_MAX);
    w.byte(HAS_STATE | HAS_BOUNDS | flags | sides | (original === undefined ? 0 : IS_WIDENED));
    w.int(bounds.initial);
    for (const n of [original?.min, original?.max, bounds.min, bounds.max]) if (n !== undefined) w.int(n);
  }
  w.uint(generationOf(slots, head));
}

/** Returns the first slot of the decoded state. Errors: MALFORMED_MESSAGE. */
export function read(slots: Slots, r: Reader, context: WireContext): number {
  const flags = r.byte();
  const bounds = readBounds(r, flags);
  const generation = flags === NO_STATE ? 0 : r.uint();
  const state = bounds === undefined ? undefined : stateWithoutRows(bounds);
  let head = NO_SLOT;
  for (let left = r.count(MIN_ACTOR_BYTES); left > 0; left--) {
    const actorAndFlag = r.uint();
    // Translate the sender's number for the actor into the local number, and refuse an actor that appears twice.
    const actor = context.actor(withoutFlag(actorAndFlag));
    checkNewInChain(slots, head, actor);
    head = slots.push(head, actor, readDot(r, actor, context), generation);
    if (!hasFlag(actorAndFlag)) continue;
    if (state === undefined) throw new MerganserError('MALFORMED_MESSAGE', 'a counter has no bounds');
    state.rows.set(actor, readRow(r, context));
  }
  if (state !== undefined && (flags & IS_BRIEF) !== 0)
    state.briefRows = new Set(Array.from({ length: r.count(1) }, () => context.actor(r.uint())));
  // The generation is stored in the slots of the actors, so a state without slots cannot tell to which generation its
  // bounds belong. Discard the bounds in that case: no actor has changed, so the receiver already has them.
  return state === undefined || head === NO_SLOT ? head : addObject(slots, head, state);
}

function readBounds(r: Reader, flags: number): Bounds | undefined {
  if ((flags & HAS_BOUNDS) === 0) return undefined;
  const initial = r.int();
  const min = (flags & HAS_MIN) === 0 ? undefined : r.int();
  const max = (flags & HAS_MAX) === 0 ? undefined : r.int();
  let bounds: Bounds = { min, max, initial };
  if ((flags & IS_WIDENED) === 0) return bounds;
  if (min !== undefined) bounds = widened(bounds, 'down', r.int());
  return max === undefined ? bounds : widened(bounds, 'up', r.int());
}

/** Encodes the state for digests. Actors appear by name and sorted, because their numbers differ between replicas. */
export function canonical(slots: Slots, head: number, w: Writer): void {
  if (head === NO_SLOT) return;
  writeHeader(slots, head, w);
  const state = stateOf(slots, head);
  if (state === undefined) return;
  const sortedByName = (actors: Iterable<number>): number[] => [...actors].sort((a, b) => slots.actors.compare(a, b));
  for (const actor of sortedByName(state.rows.keys())) {
    writeActor(slots, actor, w);
    w.uint(slots.dot(slots.find(head, actor)));
    writeRow(state.rows.get(actor) as Row, w, (rightsByActor) => {
      for (const other of sortedByName(rightsByActor.keys())) {
        writeActor(slots, other, w);
        w.uint(rightsByActor.get(other) as number);
      }
    });
  }
}
