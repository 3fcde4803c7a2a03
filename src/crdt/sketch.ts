/**
 * The common part of the sketches `unique`, `quantiles` and `top`. They do not record the contribution of single
 * writes, so a deletion cannot separate the writes that it has seen from concurrent ones.
 *
 * A sketch therefore consists of *parts*, which a query combines. Each part belongs to the actor that began it, and
 * holds a *run* of writes. A deletion removes a part if it has seen the first write of that part. Concurrent writes to
 * the part are removed too. Each actor has a *mark*, the dot up to which its writes are deleted (deletion-marks.ts).
 * The mark lies just below the first write of the actor's part, so it also distinguishes that part from earlier ones.
 *
 * Example: `us` deletes a sketch with a part of `eu`, while `eu` and `ap` each add a value. The value of `eu` is lost
 * with its part. `ap` had not seen the sketch yet and has begun a new part, which stays.
 *
 * Encoding: the marks, the number of parts that have changed, and for each of them its actor and its changes.
 * Source: an observed-remove set (Shapiro et al., SSS 2011) whose elements are the parts.
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { addObject, cellObject } from './cell-object.js';
import { joinDotsInto } from './chain.js';
import { writeActor } from './chain-codec.js';
import type { Crdt, TypeName, WireContext } from './crdt.js';
import { markOf, mergeMarks, objectWithMarks, readMarks, type MergeSide, writeMarks } from './deletion-marks.js';
import type { Slots } from './slots.js';
import { VersionVector } from './version-vector.js';

/** How one type of sketch copies, merges and encodes its parts. `actor` is always the actor that began the part. */
export interface PartType<P> {
  /** Minimum size of an encoded part, including its actor. */
  readonly minBytes: number;
  copy(part: P): P;
  /** Merges another version of the part, earlier or later. Retains no reference to `from`. */
  join(into: P, from: P): void;
  /** Whether a replica that covers `since` can lack something of the part. */
  hasChanged(part: P, actor: number, since: VersionVector): boolean;
  /** Encodes everything, or at least what a replica covering `since` can lack. */
  write(part: P, actor: number, w: Writer, top: VersionVector, since: VersionVector | undefined): void;
  /**
   * Returns undefined for a part without content. Errors: MALFORMED_MESSAGE.
   * @param mods for each actor, the dot of its last write to the sketch
   */
  read(r: Reader, actor: number, context: WireContext, mods: VersionVector): P | undefined;
  /** Encodes equal parts as equal bytes, regardless of their history. */
  canonical(part: P, w: Writer): void;
}

/** Parts by the actor that began them. */
export type Parts<P> = ReadonlyMap<number, P>;

export interface Sketch<P> {
  readonly parts: Map<number, P>;
  /** Caches the estimate over all parts; only unique.ts fills it. Merges and the writes of unique.ts reset it. */
  cachedResult: number | undefined;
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
  state?.parts.set(actor, part);
  return state === undefined ? addObject(slots, head, sketchOf(new Map([[actor, part]]))) : head;
}

function sketchOf<P>(parts: Map<number, P>): Sketch<P> {
  return { parts, cachedResult: undefined };
}

function merge<P>(local: MergeSide, other: MergeSide, type: PartType<P>): number {
  const { slots } = local;
  const mine = cellObject<Sketch<P>>(slots, local.head);
  if (mine !== undefined) mine.cachedResult = undefined;
  // Apply the other side's deletions to the local parts.
  let head = mergeMarks(local, other, 'whole run', (actor) => mine?.parts.delete(actor));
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

function read<P>(slots: Slots, r: Reader, context: WireContext, type: PartType<P>): number {
  const head = readMarks(slots, r, context);
  const parts = new Map<number, P>();
  for (let left = r.count(type.minBytes); left > 0; left--) {
    const actor = context.actor(r.uint());
    if (parts.has(actor)) throw new MerganserError('MALFORMED_MESSAGE', 'duplicate actor in a cell');
    const mods = new VersionVector();
    joinDotsInto(slots, head, mods);
    const part = type.read(r, actor, context, mods);
    if (part !== undefined) parts.set(actor, part);
  }
  return parts.size === 0 ? head : addObject(slots, head, sketchOf(parts));
}

/** Creates a data type from the functions of its parts. */
export function sketchType<P>(tag: number, name: TypeName, type: PartType<P>): Crdt {
  return {
    ...objectWithMarks<Sketch<P>>(
      ({ parts }) => sketchOf(new Map([...parts].map(([actor, part]) => [actor, type.copy(part)]))),
      (local, other) => merge(local, other, type),
    ),
    tag,
    name,
    isLive: (slots, head) => partsOf(slots, head).size > 0,
    write(slots, head, w, top, since) {
      writeMarks(slots, head, w, top);
      writeParts(partsOf<P>(slots, head), type, w, top, since);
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
