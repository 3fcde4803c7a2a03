/**
 * Shortens the search for the place of an insertion among many concurrent ones (doc-integration.ts, also for the terms).
 *
 * Insertions with the same origin and right origin are ordered by their clients. So a search can begin at any of them
 * that has a lower client. Each insertion whose own search was long becomes such a *landmark*.
 *
 * Cost: n insertions at one position take about 10 n comparisons in any order, instead of up to n² / 2.
 */
import * as Y from 'yjs';

export class Landmarks {
  /** Parent → position → the landmarks, ascending by client. Items can be merged, so only their ids are kept. */
  readonly #ids = new Map<unknown, Map<string, Y.ID[]>>();

  /** @param item is integrated */
  add(item: Y.Item): void {
    const positions = this.#ids.get(item.parent) ?? new Map<string, Y.ID[]>();
    const position = positionOf(item);
    const ids = positions.get(position) ?? [];
    this.#ids.set(item.parent, positions.set(position, ids));
    ids.splice(countBelow(ids, item.id.client), 0, item.id);
  }

  /** The last landmark that precedes a new item. */
  before(item: Y.Item, { store }: Y.Doc): Y.Item | undefined {
    const ids = this.#ids.get(item.parent)?.get(positionOf(item));
    const id = ids?.[countBelow(ids, item.id.client) - 1];
    const found = id && Y.getItem(store, id);
    return found instanceof Y.Item && Y.compareIDs(found.origin, item.origin) ? found : undefined;
  }
}

function positionOf({ origin, rightOrigin, parentSub }: Y.Item): string {
  // An origin implies the field, whose name can be long.
  const field = origin === null && rightOrigin === null ? parentSub : null;
  return JSON.stringify([origin, rightOrigin, field]);
}

function countBelow(ids: readonly Y.ID[], client: number): number {
  let [low, high] = [0, ids.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ids[middle] as Y.ID).client < client) low = middle + 1;
    else high = middle;
  }
  return low;
}
