/**
 * The code that the *sketches* share: `unique`, `quantiles` and `top`, which summarise many values approximately. A
 * sketch does not record the contribution of single writes, so a deletion cannot separate the writes that it has seen
 * from concurrent writes.
 *
 * A sketch therefore consists of *parts*. Each part is a summary of its own, such as one table of frequent items, and a
 * query combines all parts. A part belongs to the actor that began it. A deletion removes a whole part if it has seen
 * the first write of that part, so concurrent writes to the part are removed too.
 *
 * Each actor has a *mark*, the dot (sequence number) up to which its writes are deleted (deletion-marks.ts). The mark
 * lies just below the first write of the actor's part, so it also distinguishes that part from the actor's earlier
 * parts.
 *
 * Example: `us` deletes a sketch with a part of `eu`, while `eu` and `ap` each add a value. The value of `eu` is lost
 * with its part. `ap` had not seen the sketch yet and has begun a new part, which stays.
 *
 * A state is passed as `slots` and `head`: a linked list with each actor's last dot and mark. The parts are in a
 * `Sketch` object, which `addObject` attaches to the list and `cellObject` returns.
 *
 * Encoding: the marks, the number of parts that have changed, and for each of them its actor and its changes.
 * BRIEF can precede marks that omit past writers with parts.
 * Source: an observed-remove set (Shapiro et al., SSS 2011) whose elements are the parts.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { addObject, cellObject } from '../memory/cell-object.js';
import { dotsOf } from '../merge/chain.js';
import { writeActor, BRIEF, skipsBrief } from '../merge/chain-codec.js';
import type { Crdt, TypeName, WireContext } from '../crdt.js';
import {
  markOf,
  mergeMarks,
  objectWithMarks,
  readMarks,
  type MergeSide,
  writeMarks,
  presentWriters,
} from '../merge/deletion-marks.js';
import type { Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { activeActors, knownTail, entriesFor } from '../merge/tails.js';

/** How one type of sketch copies, merges and encodes its parts. `actor` is always the actor that began the part. */
export interface PartType<P> {
  /** Minimum size of an encoded part, including its actor. */
  readonly minBytes: number;
  copy(part: P): P;
  /** Merges another version of the part, earlier or later. Retains no reference to `from`. */
  join(into: P, from: P): void;
  /** Whether the part may have writes that a replica with the version vector `since` lacks. */
  hasChanged(part: P, actor: number, since: VersionVector): boolean;
  /**
   * Encodes at least the changes after `since`; without `since`, the whole part.
   * @param top the sender's version vector, relative to which dots are encoded
   */
  write(part: P, actor: number, w: Writer, top: VersionVector, since: VersionVector | undefined): void;
  /**
   * Returns undefined for a part without content. Errors: MALFORMED_MESSAGE.
   * @param lastDots returns, for each actor, the dot of its last write to the sketch
   */
  read(r: Reader, actor: number, context: WireContext, lastDots: () => VersionVector): P | undefined;
  /** Whether `read` will call `lastDots`, so that the state must name its past writers too. */
  readonly needsLastDots?: (part: P, since: VersionVector) => boolean;
  /** Encodes equal parts as equal bytes, regardless of their history. */
  canonical(part: P, w: Writer): void;
}

/** Parts by the actor that began them. */
export type Parts<P> = ReadonlyMap<number, P>;

export interface Sketch<P> {
  readonly parts: Map<number, P>;
  /** Caches the estimate over all parts; only unique.ts fills it. Merges and the writes of unique.ts reset it. */
  cachedResult: number | undefined;
  /** As in `MergeSide`; only in a received state. */
  readonly isBrief?: true;
}

const NO_PARTS: Parts<never> = new Map<number, never>();

export function partsOf<P>(slots: Slots, head: number): Parts<P> {
  return cellObject<Sketch<P>>(slots, head)?.parts ?? NO_PARTS;
}

/** The actors of the parts, sorted by name. */
export function ownersInOrder(slots: Slots, parts: Parts<unknown>): number[] {
  return [...parts.keys()].sort((a, b) => slots.actors.compare(a, b));
}

/** Adds the part of an actor that has none. Returns the new head. */
export function addPart<P>(slots: Slots, head: number, actor: number, part: P): number {
  const state = cellObject<Sketch<P>>(slots, head);
  if (state === undefined) return addObject(slots, head, sketchOf(new Map([[actor, part]])));
  state.parts.set(actor, part);
  return head;
}

function sketchOf<P>(parts: Map<number, P>): Sketch<P> {
  return { parts, cachedResult: undefined };
}

/** Merges a received state into the local one. Returns the new head. */
function merge<P>(local: MergeSide, other: MergeSide, type: PartType<P>): number {
  const { slots } = local;
  const mine = cellObject<Sketch<P>>(slots, local.head);
  if (mine !== undefined) mine.cachedResult = undefined;
  const isBrief = cellObject<Sketch<P>>(other.slots, other.head)?.isBrief === true;
  // Apply the other side's deletions. With 'whole run', a deletion also covers the actor's later writes to the same
  // part. The callback receives each actor that loses its local part.
  let head = mergeMarks(local, isBrief ? { ...other, isBrief } : other, 'whole run', (actor) =>
    mine?.parts.delete(actor),
  );
  for (const [actor, theirs] of partsOf<P>(other.slots, other.head)) {
    // Skip a received part if it was deleted (the mark is infinite), or if its actor has since begun a new part (the
    // merged mark differs from the sender's).
    const mark = markOf(slots, head, actor);
    const isDeleted = mark === Number.POSITIVE_INFINITY || mark !== markOf(other.slots, other.head, actor);
    if (isDeleted) continue;
    const part = partsOf<P>(slots, head).get(actor);
    if (part === undefined) head = addPart(slots, head, actor, type.copy(theirs));
    else type.join(part, theirs);
  }
  return head;
}

/** Encodes the parts that have changed after `since`; without `since`, all parts. Call `writeMarks` first. */
export function writeParts<P>(
  parts: Parts<P>,
  type: PartType<P>,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  const changed = [...parts].filter(([actor, part]) => since === undefined || type.hasChanged(part, actor, since));
  w.uint(changed.length);
  for (const [actor, part] of changed) {
    w.uint(actor);
    type.write(part, actor, w, top, since);
  }
}

/** Decodes the marks and the parts. Returns the head of the new state. Errors: MALFORMED_MESSAGE. */
function read<P>(slots: Slots, r: Reader, context: WireContext, type: PartType<P>): number {
  const isBrief = skipsBrief(r);
  const head = readMarks(slots, r, context);
  const parts = new Map<number, P>();
  for (let left = r.count(type.minBytes); left > 0; left--) {
    const actor = context.actor(r.uint());
    if (parts.has(actor)) throw new MerganserError('MALFORMED_MESSAGE', 'duplicate actor in a cell');
    const part = type.read(r, actor, context, () => dotsOf(slots, head));
    if (part !== undefined) parts.set(actor, part);
  }
  if (isBrief) return addObject(slots, head, { ...sketchOf(parts), isBrief });
  return parts.size === 0 ? head : addObject(slots, head, sketchOf(parts));
}

/** Creates a data type from the functions of its parts. */
export function sketchType<P>(tag: number, name: TypeName, type: PartType<P>): Crdt {
  return {
    // The functions that all types with marks share, built from a deep copy and a merge.
    ...objectWithMarks<Sketch<P>>(
      ({ parts }) => sketchOf(new Map([...parts].map(([actor, part]) => [actor, type.copy(part)]))),
      (local, other) => merge(local, other, type),
    ),
    tag,
    name,
    isLive: (slots, head) => partsOf(slots, head).size > 0,
    write(slots, head, w, top, since) {
      const parts = partsOf<P>(slots, head);
      const needsAll = since !== undefined && [...parts.values()].some((part) => type.needsLastDots?.(part, since));
      writeMarks(slots, head, w, top, needsAll ? undefined : presentWriters(slots, head, since));
      writeParts(parts, type, w, top, since);
    },
    read: (slots, r, context) => read(slots, r, context, type),
    canonical(slots, head, w) {
      const parts = partsOf<P>(slots, head);
      for (const actor of ownersInOrder(slots, parts)) {
        writeActor(slots, actor, w);
        type.canonical(parts.get(actor) as P, w);
      }
    },
  };
}

/** Like `sketchType`, for parts that only their own actors change. Those of past writers then settle with their slots. */
export function singleWriterSketch<P>(tag: number, name: TypeName, type: PartType<P>): Crdt {
  return {
    ...sketchType(tag, name, type),
    canSettle: () => true,
    copyParts(from: Sketch<P>, actors, into: Sketch<P> = sketchOf(new Map())) {
      for (const [actor, part] of entriesFor(from.parts, actors)) into.parts.set(actor, type.copy(part));
      return into;
    },
    writeBrief(slots, head, w, top, since) {
      if (knownTail(slots, head, since) === undefined) return false;
      const listed = activeActors(slots, head);
      w.uint(BRIEF);
      writeMarks(slots, head, w, top, listed);
      writeParts(entriesFor(partsOf<P>(slots, head), listed), type, w, top, since);
      return true;
    },
  };
}
