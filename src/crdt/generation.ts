/**
 * The common part of types that can only be deleted as a whole: sketches such as `unique`, `quantiles` and `top`, which
 * do not record the contribution of single writes. The content belongs to a numbered generation, and a deletion starts
 * the next, empty one. Merging keeps the state of the later generation and joins states of the same generation. A write
 * that is concurrent with a deletion is lost; concurrent deletions start the same generation.
 *
 * Example: `us` deletes a sketch of generation 3 while `eu` adds a value to it. After merging, the sketch has
 * generation 4 and is empty.
 *
 * A partial state is sufficient for a replica that is a generation behind: every write of a generation follows the
 * deletion that started it, so a replica that has not seen the deletion covers none of those writes and receives them
 * all.
 *
 * Invariants: the generation number outlives the content, because writes of earlier generations may still arrive; such
 * a cell is never dropped. The last dots of all actors are kept beside the content, as in cell-object.ts.
 * Source: "delete wins" of the HyperLogLog in Redis Active-Active.
 * Cost: a deleted key keeps its cell, about 200 bytes.
 */
import type { ActorTable } from '../base/actor.js';
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { MAX_DOT } from '../base/limits.js';
import { addObject, cellObject, objectInCell, readMods, recordDot, writeMods } from './cell-object.js';
import { mergeLatest, joinDotsInto } from './chain.js';
import type { Crdt, TypeName, WireContext } from './crdt.js';
import type { Slots } from './slots.js';
import { VersionVector } from './version-vector.js';

/** The content of a generation. Its join is that of a lattice and needs no context. */
export interface Content<T> {
  empty(): T;
  isEmpty(content: T): boolean;
  copy(content: T): T;
  /** into := into ⊔ from. Retains no reference to `from`. */
  join(into: T, from: T): void;
  /** Encodes everything, or at least the part that a replica covering `since` can lack. */
  write(content: T, w: Writer, top: VersionVector, since: VersionVector | undefined): void;
  /** @param mods for each actor, the dot of its last write that the content includes. Errors: MALFORMED_MESSAGE. */
  read(r: Reader, context: WireContext, mods: VersionVector): T;
  /** Encodes equal content as equal bytes, regardless of its history. */
  canonical(content: T, actors: ActorTable, w: Writer): void;
}

/** Messages contain the number of the generation plus 1, or this for a cell that was never written. */
const NO_CONTENT = 0;

interface Generation<T> {
  number: number;
  /** Undefined after a deletion, because even an empty content takes hundreds of bytes. */
  content: T | undefined;
}

/** The current content, or undefined. */
export function contentOf<T>(slots: Slots, head: number): T | undefined {
  return cellObject<Generation<T>>(slots, head)?.content;
}

/** The number of the current generation. The cell must have content. */
export function generationOf(slots: Slots, head: number): number {
  return (cellObject<Generation<unknown>>(slots, head) as Generation<unknown>).number;
}

/** Encodes what precedes the content in a message. @param number undefined if the cell has no content */
export function writeGeneration(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  number: number | undefined,
): void {
  writeMods(slots, head, w, top);
  w.uint(number === undefined ? NO_CONTENT : number + 1);
}

/** Prepares the chain for a change of the content under a dot. Returns the new head. */
export function prepareChange<T>(slots: Slots, head: number, actor: number, dot: number, type: Content<T>): number {
  const newHead = recordDot(slots, head, actor, dot);
  const state = cellObject<Generation<T>>(slots, newHead);
  if (state === undefined)
    return addObject(slots, newHead, { number: 0, content: type.empty() } satisfies Generation<T>);
  state.content ??= type.empty();
  return newHead;
}

/** Starts the next generation. */
export function startNextGeneration(slots: Slots, head: number, actor: number, dot: number): number {
  const state = cellObject<Generation<unknown>>(slots, head);
  if (state === undefined) return head;
  state.number++;
  state.content = undefined;
  return recordDot(slots, head, actor, dot);
}

function merge<T>(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  type: Content<T>,
): number {
  const newHead = mergeLatest(slots, head, localContext, otherSlots, otherHead);
  const theirs = cellObject<Generation<T>>(otherSlots, otherHead);
  if (theirs === undefined) return newHead;
  const mine = cellObject<Generation<T>>(slots, newHead);
  if (mine === undefined) return addObject(slots, newHead, copyOf(theirs, type));
  if (theirs.number < mine.number) return newHead;
  if (theirs.number > mine.number || mine.content === undefined) Object.assign(mine, copyOf(theirs, type));
  else if (theirs.content !== undefined) type.join(mine.content, theirs.content);
  return newHead;
}

function copyOf<T>({ number, content }: Generation<T>, type: Content<T>): Generation<T> {
  return { number, content: content === undefined || type.isEmpty(content) ? undefined : type.copy(content) };
}

/**
 * Checks a received generation number. It cannot exceed MAX_DOT, because each deletion takes a dot. Errors:
 * MALFORMED_MESSAGE.
 */
export function checkGeneration(number: number): number {
  if (number <= MAX_DOT) return number;
  throw new MerganserError('MALFORMED_MESSAGE', 'a generation number is out of range');
}

function read<T>(slots: Slots, r: Reader, context: WireContext, type: Content<T>): number {
  const head = readMods(slots, r, context);
  const encoded = r.uint();
  if (encoded === NO_CONTENT) return head;
  const number = checkGeneration(encoded - 1);
  const mods = new VersionVector();
  joinDotsInto(slots, head, mods);
  const state: Generation<T> = { number, content: type.read(r, context, mods) };
  return addObject(slots, head, state);
}

/** Creates a data type from the functions of its content. */
export function generational<T>(tag: number, name: TypeName, type: Content<T>): Crdt {
  return {
    ...objectInCell<Generation<T>>((state) => copyOf(state, type)),
    tag,
    name,
    isLive(slots, head) {
      const content = contentOf<T>(slots, head);
      return content !== undefined && !type.isEmpty(content);
    },
    merge: (slots, head, localContext, otherSlots, otherHead) =>
      merge(slots, head, localContext, otherSlots, otherHead, type),
    write(slots, head, w, top, since) {
      const state = cellObject<Generation<T>>(slots, head);
      writeGeneration(slots, head, w, top, state?.number);
      if (state !== undefined) type.write(state.content ?? type.empty(), w, top, since);
    },
    read: (slots, r, context) => read(slots, r, context, type),
    canonical(slots, head, w) {
      const state = cellObject<Generation<T>>(slots, head);
      if (state === undefined) return;
      w.uint(state.number);
      type.canonical(state.content ?? type.empty(), slots.actors, w);
    },
  };
}
