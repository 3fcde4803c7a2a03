/**
 * A *retraction* removes one entry of a log, because it is a duplicate. It is a tombstone, which stays until a trim or a
 * clear covers its entry. The list is sorted by the ids of the entries, and immutable, because copies of a state share it.
 */
import type { Slots } from '../memory/slots.js';
import { compareIds, type Id } from './log-entry.js';

export interface Retraction {
  readonly id: Id;
  /** The dot of the retraction itself. */
  readonly actor: number;
  readonly dot: number;
}

export const NO_RETRACTIONS: readonly Retraction[] = [];

export function isRetracted(slots: Slots, retractions: readonly Retraction[], id: Id): boolean {
  const found = retractions[positionOf(slots, retractions, id)];
  return found !== undefined && compareIds(slots, found.id, id) === 0;
}

export function withRetractions(
  slots: Slots,
  retractions: readonly Retraction[],
  added: readonly Retraction[],
): Retraction[] {
  const all = retractions.slice();
  for (const one of added) all.splice(positionOf(slots, all, one.id), 0, one);
  return all;
}

function positionOf(slots: Slots, retractions: readonly Retraction[], id: Id): number {
  let low = 0;
  for (let high = retractions.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareIds(slots, (retractions[middle] as Retraction).id, id) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
