/**
 * A number for each of a few actors, such as a dot: one array of pairs, ascending by actor. Missing actors have 0.
 *
 * Cost: 48 bytes and 16 per actor, where a version vector takes 8 for each actor that the replica has ever known.
 */
import type { VersionVector } from '../version-vector.js';

export type ByActor = readonly number[] & { readonly pairs: unique symbol };

export const NO_ACTORS: ByActor = fromPairs([]);
/** Shorter lists get no spare capacity, which would exceed their content. */
const LONG_LIST = 32;

function fromPairs(pairs: readonly number[]): ByActor {
  return pairs as ByActor;
}

function positionOf(list: ByActor, actor: number): number {
  let low = 0;
  for (let high = list.length >>> 1; low < high;) {
    const middle = (low + high) >>> 1;
    if ((list[2 * middle] as number) < actor) low = middle + 1;
    else high = middle;
  }
  return 2 * low;
}

export function numberOf(list: ByActor, actor: number): number {
  const at = positionOf(list, actor);
  return at < list.length && list[at] === actor ? (list[at + 1] as number) : 0;
}

/** May change the list in place. */
export function setNumber(list: ByActor, actor: number, n: number): ByActor {
  if (list.length === 0) return fromPairs([actor, n]);
  const at = positionOf(list, actor);
  const pairs = list as readonly number[] as number[];
  if (at < list.length && list[at] === actor) pairs[at + 1] = n;
  else if (list.length < LONG_LIST) return fromPairs(list.toSpliced(at, 0, actor, n));
  else pairs.splice(at, 0, actor, n);
  return list;
}

/** Like `setNumber`, unless the actor has a higher number. */
export function raiseNumber(list: ByActor, actor: number, n: number): ByActor {
  return n > numberOf(list, actor) ? setNumber(list, actor, n) : list;
}

/** `raiseNumber` for each actor of `other`. */
export function joinNumbers(list: ByActor, other: ByActor): ByActor {
  if (list.length === 0) return copyOf(other);
  let joined = list;
  for (let at = 0; at < other.length; at += 2)
    joined = raiseNumber(joined, other[at] as number, other[at + 1] as number);
  return joined;
}

export function countActors(list: ByActor): number {
  return list.length >>> 1;
}

export function copyOf(list: ByActor): ByActor {
  return list.length === 0 ? list : fromPairs(list.slice());
}

export function forEachActor(list: ByActor, visit: (actor: number, n: number) => void): void {
  for (let at = 0; at < list.length; at += 2) visit((list[at] as number) | 0, list[at + 1] as number);
}

export function everyActor(list: ByActor, test: (actor: number, n: number) => boolean): boolean {
  for (let at = 0; at < list.length; at += 2) if (!test((list[at] as number) | 0, list[at + 1] as number)) return false;
  return true;
}

export function filterActors(list: ByActor, isKept: (actor: number, n: number) => boolean): ByActor {
  const kept: number[] = [];
  forEachActor(list, (actor, n) => isKept(actor, n) && kept.push(actor, n));
  return kept.length === list.length ? list : fromPairs(kept.slice());
}

export function areCovered(dots: ByActor, by: VersionVector): boolean {
  for (let at = 0; at < dots.length; at += 2)
    if ((dots[at + 1] as number) > by.get((dots[at] as number) | 0)) return false;
  return true;
}
