/**
 * Incremental maintenance of a list whose rows have ids: only the changed rows are read, and a binary search finds
 * their places. Rows that the order leaves tied keep their places, and a new row follows its ties.
 */
import { finish, ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { ValueEncoder } from '../../../protocol/value-encoder.js';
import { type RowList, toRow } from './row-list.js';

/** Keeps a list equal to its read without repeating the read. */
export interface View {
  /** Called before each whole read, whose result includes all changes so far. */
  restart(): void;
  /** Applies the changes in its last step. Returns false, with the list unchanged, if a whole read is needed. */
  update(list: RowList): Steps<boolean>;
  readonly usedBytes: number;
  end(): void;
}

export interface RowSource<Item, Key> {
  /** The most rows of the read. */
  readonly limit: number;
  /** Each id that may have changed, with its item if the read would find it. Undefined if the ids are unknown. */
  takeChanges(): readonly (readonly [id: string, item: Item | undefined])[] | undefined;
  idOf(item: Item): string;
  keyOf(item: Item): Key;
  compare(a: Key, b: Key): number;
  end(): void;
}

/** Approximate memory of a place with its id and key. */
const PLACE_BYTES = 160;

interface Place<Key> {
  readonly id: string;
  readonly key: Key;
  /** Breaks ties. */
  readonly arrival: number;
}

export function encodeRow(item: unknown): string {
  return toRow(finish(new ValueEncoder().encode(item)));
}

export class SortedView<Item, Key> implements View {
  readonly #source: RowSource<Item, Key>;
  /** Parallel to the rows; undefined until the first change after a whole read. */
  #places: Place<Key>[] | undefined;
  #byId = new Map<string, Place<Key>>();
  #arrivals = 0;

  constructor(source: RowSource<Item, Key>) {
    this.#source = source;
  }

  get usedBytes(): number {
    return this.#byId.size * PLACE_BYTES;
  }

  restart(): void {
    this.#source.takeChanges();
    this.#places = undefined;
    this.#byId = new Map();
  }

  end(): void {
    this.#source.end();
  }

  *update(list: RowList): Steps<boolean> {
    const source = this.#source;
    const places = (this.#places ??= yield* this.#placesOf(list));
    const changes = places && source.takeChanges();
    if (places === undefined || changes === undefined) return false;
    // Unseen rows may follow a full list, so no row can enter after its last one.
    const last = places.length >= source.limit ? places.at(-1) : undefined;
    const staying: [Place<Key>, string][] = [];
    const leaving: Place<Key>[] = [];
    const entering: [Place<Key>, string][] = [];
    for (const [id, item] of changes) {
      const old = this.#byId.get(id);
      const place = item === undefined ? undefined : this.#newPlace(item);
      if (old !== undefined && place !== undefined && source.compare(old.key, place.key) === 0) {
        staying.push([old, encodeRow(item)]);
        continue;
      }
      if (old !== undefined) leaving.push(old);
      if (place !== undefined && (last === undefined || this.#compare(place, last) < 0))
        entering.push([place, encodeRow(item)]);
    }
    if (last !== undefined && leaving.length > entering.length) return false;
    for (const [place, row] of staying) list.replace(this.#indexOf(places, place), row);
    for (const place of leaving) this.#remove(list, places, this.#indexOf(places, place));
    for (const [place, row] of entering) {
      const index = this.#indexOf(places, place);
      places.splice(index, 0, place);
      list.insert(index, row);
      this.#byId.set(place.id, place);
    }
    while (places.length > source.limit) this.#remove(list, places, places.length - 1);
    return true;
  }

  /** Undefined if rows have changed during the pauses of the read, so that they are out of order or repeated. */
  *#placesOf(list: RowList): Steps<Place<Key>[] | undefined> {
    const places: Place<Key>[] = [];
    const byId = new Map<string, Place<Key>>();
    while (places.length < list.length) {
      const [previous, place] = [places.at(-1), this.#newPlace(list.valueAt(places.length) as Item)];
      if (byId.has(place.id) || (previous !== undefined && this.#compare(previous, place) > 0)) return undefined;
      byId.set(place.id, place);
      if (places.push(place) % (ITEMS_PER_STEP / 4) === 0) yield;
    }
    this.#byId = byId;
    return places;
  }

  #newPlace(item: Item): Place<Key> {
    return { id: this.#source.idOf(item), key: this.#source.keyOf(item), arrival: this.#arrivals++ };
  }

  #compare(a: Place<Key>, b: Place<Key>): number {
    return this.#source.compare(a.key, b.key) || a.arrival - b.arrival;
  }

  /** The number of places before this one. */
  #indexOf(places: readonly Place<Key>[], place: Place<Key>): number {
    let [low, high] = [0, places.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(places[middle] as Place<Key>, place) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #remove(list: RowList, places: Place<Key>[], index: number): void {
    for (const { id } of places.splice(index, 1)) this.#byId.delete(id);
    list.remove(index);
  }
}
