/**
 * An index from each container (such as a set) to the cells of its elements, with the number of live elements. Removed
 * elements stay listed until their cells are dropped. The index is local and not replicated.
 *
 * A small container lists its elements in the order in which they became live here, as Redis clients expect of hashes.
 * They form a circular list outside the JavaScript heap, so that millions of documents give the garbage collector
 * nothing to do. Example: the set in cell 7 has the elements 8, 9 and 12. Its last element is 12, and the links are
 * 12 → 8 → 9 → 12.
 *
 * Cost: 12 bytes per cell near containers of up to 64 elements; larger ones use cell-set.ts, down to an eighth of a
 * byte. A large container is never copied as a whole.
 */
import { CellSet } from './cell-set.js';
import { CellTable } from './cell-table.js';

/** Containers up to this size use a circular list. */
const SMALL = 64;
/** The counts of a small container share a number: `ONE_LISTED` for each listed element, plus 1 for each live one. */
const ONE_LISTED = 1 << 8;
/** In place of the counts, for a container in `#large`. */
const IS_LARGE = -1;

/** Cells that can be counted and iterated over. */
export type CellNumbers = readonly number[] | Int32Array;

interface LargeContainer {
  readonly elements: CellSet;
  /** Number of listed elements, removed ones included. */
  size: number;
  live: number;
}

export class Containers {
  /** Container → its counts, or `IS_LARGE`; 0 if it has no elements. */
  readonly #counts = new CellTable();
  /** Small container → its last element. */
  readonly #last = new CellTable();
  /** Element of a small container → the next one. The first one follows the last. */
  readonly #next = new CellTable();
  readonly #large = new Map<number, LargeContainer>();

  add(parent: number, element: number): void {
    const counts = this.#counts.get(parent);
    if (counts !== IS_LARGE && sizeIn(counts) < SMALL) {
      this.#counts.set(parent, counts + ONE_LISTED);
      return this.#append(parent, element);
    }
    const large = counts === IS_LARGE ? this.#largeOf(parent) : this.#enlarge(parent);
    large.elements.add(element);
    large.size++;
  }

  /** Lists the first elements of a container: at least 1 and at most 64, all of them live. */
  fill(parent: number, elements: Int32Array, count: number): void {
    let previous = elements[count - 1] as number;
    this.#counts.set(parent, count * (ONE_LISTED + 1));
    this.#last.set(parent, previous);
    for (let i = 0; i < count; i++) {
      const element = elements[i] as number;
      this.#next.set(previous, element);
      previous = element;
    }
  }

  /** Records that an element became live, or was removed. */
  setLive(parent: number, element: number, isLive: boolean): void {
    const counts = this.#counts.get(parent);
    const change = isLive ? 1 : -1;
    if (counts === IS_LARGE) {
      this.#largeOf(parent).live += change;
      return;
    }
    this.#counts.set(parent, counts + change);
    if (!isLive || this.#last.get(parent) === element) return;
    // Moves the element to the end, because a removed element that becomes live again counts as the newest.
    this.#unlink(parent, element);
    this.#append(parent, element);
  }

  /** Number of live elements. */
  live(parent: number): number {
    const counts = this.#counts.get(parent);
    return counts === IS_LARGE ? this.#largeOf(parent).live : liveIn(counts);
  }

  /** Number of listed elements, removed ones included. */
  size(parent: number): number {
    const counts = this.#counts.get(parent);
    return counts === IS_LARGE ? this.#largeOf(parent).size : sizeIn(counts);
  }

  /** Cells of all listed elements, removed ones included. Cost: copies the list. */
  children(parent: number): CellNumbers {
    const counts = this.#counts.get(parent);
    if (counts === IS_LARGE) return this.#largeOf(parent).elements.toArray();
    const elements: number[] = [];
    let element = this.#last.get(parent);
    for (let left = sizeIn(counts); left > 0; left--) elements.push((element = this.#next.get(element)));
    return elements;
  }

  /** The first `limit` of `children` whose cells are not below `from`. Cost: that of the result. */
  childrenFrom(parent: number, from: number, limit: number): number[] {
    const found: number[] = [];
    const visit = (cell: number): boolean => cell < from || found.push(cell) < limit;
    if (this.#counts.get(parent) === IS_LARGE) this.#largeOf(parent).elements.every(visit, from);
    else this.children(parent).every(visit);
    return found;
  }

  /** The cell at this position of `children`, which must exist. Cost: some microseconds. */
  childAt(parent: number, position: number): number {
    if (this.#counts.get(parent) === IS_LARGE) return this.#largeOf(parent).elements.at(position);
    return this.children(parent)[position] as number;
  }

  /** Unlists an element whose cell is about to be dropped. Returns whether the container is now empty. */
  remove(parent: number, element: number): boolean {
    const size = this.size(parent);
    const counts = this.#counts.get(parent);
    if (size <= 1) {
      this.#counts.set(parent, 0);
      this.#last.set(parent, 0);
      this.#large.delete(parent);
    } else if (counts === IS_LARGE) {
      const large = this.#largeOf(parent);
      large.elements.delete(element);
      large.size--;
    } else {
      this.#counts.set(parent, counts - ONE_LISTED);
      this.#unlink(parent, element);
    }
    return size <= 1;
  }

  /** Memory of the small containers in bytes. */
  get bytes(): number {
    return this.#counts.bytes + this.#last.bytes + this.#next.bytes;
  }

  #append(parent: number, element: number): void {
    const last = this.#last.get(parent);
    this.#next.set(element, last === 0 ? element : this.#next.get(last));
    if (last !== 0) this.#next.set(last, element);
    this.#last.set(parent, element);
  }

  /** Takes an element out of a list that has others as well. */
  #unlink(parent: number, element: number): void {
    const last = this.#last.get(parent);
    let previous = last;
    while (this.#next.get(previous) !== element) previous = this.#next.get(previous);
    this.#next.set(previous, this.#next.get(element));
    if (element === last) this.#last.set(parent, previous);
  }

  #largeOf(parent: number): LargeContainer {
    return this.#large.get(parent) as LargeContainer;
  }

  /** Moves the elements of a small container into a `CellSet`. */
  #enlarge(parent: number): LargeContainer {
    const large = { elements: new CellSet(), size: this.size(parent), live: this.live(parent) };
    for (const element of this.children(parent)) large.elements.add(element);
    this.#large.set(parent, large);
    this.#counts.set(parent, IS_LARGE);
    return large;
  }
}

function sizeIn(counts: number): number {
  return Math.trunc(counts / ONE_LISTED);
}

function liveIn(counts: number): number {
  return counts % ONE_LISTED;
}
