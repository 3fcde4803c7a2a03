/**
 * Shortens the search for the place of an insertion among many concurrent insertions, which doc-placement.ts scans
 * from left to right.
 *
 * The *position* of an insertion is its pair of neighbours at the time of the edit (`origin` and `rightOrigin`). Yjs
 * orders insertions at the same position by the number of their *client* (editor). So the scan can begin at any of them
 * that has a lower client number. Each insertion that needed a long scan is kept as such a starting point, a
 * *landmark*.
 *
 * Example: the insertions of clients 20 and 60 are landmarks. The scan for client 70 begins at client 60.
 *
 * Cost: n insertions at one position take about 10 n comparisons in any order, instead of up to n² / 2.
 */
import * as Y from 'yjs';

export class Landmarks {
  /** Parent → position → the landmarks, ascending by client. Items can be merged, so only their ids are kept. */
  readonly #ids = new Map<unknown, Map<string, Y.ID[]>>();

  /** Makes an item a landmark. The item must be in the document already. */
  add(item: Y.Item): void {
    const positions = this.#ids.get(item.parent) ?? new Map<string, Y.ID[]>();
    const position = positionOf(item);
    const ids = positions.get(position) ?? [];
    positions.set(position, ids);
    this.#ids.set(item.parent, positions);
    ids.splice(countBelow(ids, item.id.client), 0, item.id);
  }

  /** The last landmark that precedes a new item. */
  before(item: Y.Item, { store }: Y.Doc): Y.Item | undefined {
    const ids = this.#ids.get(item.parent)?.get(positionOf(item));
    const id = ids?.[countBelow(ids, item.id.client) - 1];
    const found = id && Y.getItem(store, id);
    // The landmark is unusable if Yjs has since garbage-collected it, or merged it into an item with another origin.
    return found instanceof Y.Item && Y.compareIDs(found.origin, item.origin) ? found : undefined;
  }
}

/** The position of an item within its parent, as a map key. `parentSub` is the field name if the parent is a map. */
function positionOf({ origin, rightOrigin, parentSub }: Y.Item): string {
  // Field names can be long, so include the name only if there is no origin. An origin already identifies the field.
  const field = origin === null && rightOrigin === null ? parentSub : null;
  return JSON.stringify([origin, rightOrigin, field]);
}

/** The number of ids with a lower client than `client`, by binary search. */
function countBelow(ids: readonly Y.ID[], client: number): number {
  let [low, high] = [0, ids.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ids[middle] as Y.ID).client < client) low = middle + 1;
    else high = middle;
  }
  return low;
}
