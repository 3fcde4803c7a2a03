/**
 * An index from each container (such as a set) to the cells of its elements, with the number of live elements. Removed
 * elements stay listed until their cells are dropped. The index is local and not replicated.
 *
 * A small container lists its elements in the order in which they became live here, as Redis clients expect of hashes.
 * They form a circular list outside the JavaScript heap, so that millions of documents give the garbage collector
 * nothing to do. Example: the set in cell 7 has the elements 8, 9 and 12. Its last element is 12, and the links are
 * 12 → 8 → 9 → 12.
 *
 * Removed elements cannot be dropped while a node of the cluster is unreachable, so they can far outnumber the live
 * ones: a set of ten active calls may list a million. The first read of such a *sparse* container builds a second list
 * with only the live elements (`candidates`), so that the cost of later reads is proportional to their results.
 *
 * Cost: containers of up to 64 elements use three `CellTable`s, which are paged arrays indexed by cell number, with 0
 * for "none". Together they take 12 bytes per cell of an allocated page. A larger container uses a `CellSet`, which
 * needs as little as one bit per element, and grows without being copied as a whole.
 */
import { CellSet } from './cell-set.js';
import { CellTable, type CellValues } from './cell-table.js';
import { CellMap } from './cell-map.js';

/** Containers up to this size use a circular list. */
const MAX_SMALL_SIZE = 64;
/** A small container packs its two counts into one number: listed elements × ONE_LISTED + live elements. */
const ONE_LISTED = 1 << 8;
/** Stored in `#counts` instead of the counts if the container is in `#large`. */
const IS_LARGE = -1;

/** A container is sparse if it lists SPARSE_FACTOR times as many elements as are live, and at least MIN_SPARSE. */
const SPARSE_FACTOR = 4;
const MIN_SPARSE = 256;

/** Cells that can be counted and iterated over. */
export type CellNumbers = readonly number[] | Int32Array;

interface LargeContainer {
  readonly elements: CellSet;
  /** Number of listed elements, removed ones included. */
  size: number;
  live: number;
  /** Only the live elements; undefined unless most elements are removed. */
  liveElements: CellSet | undefined;
}

export class Containers {
  /** @internal A folded map lists no elements until a caller asks for their cells (rows/rows.ts). */
  rows: { liveFields(parent: number): number; unfold(parent: number): void } | undefined;
  /** Container → its counts, or `IS_LARGE`; 0 if it has no elements. */
  readonly #counts: CellValues;
  /** Small container → its last element. */
  readonly #last: CellValues;
  /** Element of a small container → the next one. The first one follows the last. */
  readonly #next: CellValues;
  readonly #large = new CellMap<LargeContainer>();
  readonly #isLive: (element: number) => boolean;

  /** @param isLive must agree with the calls of `setLive` */
  constructor(isLive: (element: number) => boolean, newTable: () => CellValues = () => new CellTable()) {
    this.#isLive = isLive;
    this.#counts = newTable();
    this.#last = newTable();
    this.#next = newTable();
  }

  /** Lists the new cell of an element. It does not count as live until `setLive` is called. */
  add(parent: number, element: number): void {
    const counts = this.#counts.get(parent);
    if (counts !== IS_LARGE && sizeIn(counts) < MAX_SMALL_SIZE) {
      this.#counts.set(parent, counts + ONE_LISTED);
      return this.#append(parent, element);
    }
    const large = counts === IS_LARGE ? this.#largeOf(parent) : this.#enlarge(parent);
    large.elements.add(element);
    large.size++;
  }

  /** A bulk `add` and `setLive` for an empty container: lists the first `count` (1 to 64) of `elements` as live. */
  fill(parent: number, elements: Int32Array, count: number): void {
    let previous = elements[count - 1] as number;
    this.#counts.set(parent, count * ONE_LISTED + count);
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
      const large = this.#largeOf(parent);
      large.live += change;
      if (isLive) large.liveElements?.add(element);
      else large.liveElements?.delete(element);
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
    if (counts === 0) return this.rows?.liveFields(parent) ?? 0;
    return counts === IS_LARGE ? this.#largeOf(parent).live : liveIn(counts);
  }

  /** Number of listed elements, removed ones included. */
  size(parent: number): number {
    const counts = this.#counts.get(parent);
    return counts === IS_LARGE ? this.#largeOf(parent).size : sizeIn(counts);
  }

  /** Cells of all listed elements, removed ones included. Cost: copies the list. */
  children(parent: number): CellNumbers {
    this.rows?.unfold(parent);
    const counts = this.#counts.get(parent);
    if (counts === IS_LARGE) return this.#largeOf(parent).elements.toArray();
    const elements: number[] = [];
    let element = this.#last.get(parent);
    for (let left = sizeIn(counts); left > 0; left--) {
      element = this.#next.get(element);
      elements.push(element);
    }
    return elements;
  }

  /**
   * Like `children`, for callers that skip removed elements: returns all live elements, but only a limited number of
   * removed ones. Cost: at most SPARSE_FACTOR times that of listing only the live elements.
   */
  candidates(parent: number): CellNumbers {
    return this.#refreshCandidateSet(parent)?.toArray() ?? this.children(parent);
  }

  /** The length of `candidates`. */
  candidateCount(parent: number): number {
    this.rows?.unfold(parent);
    const set = this.#refreshCandidateSet(parent);
    const hasOnlyLive = set !== undefined && set === this.#largeOf(parent).liveElements;
    return hasOnlyLive ? this.live(parent) : this.size(parent);
  }

  /** The first `limit` candidates with a cell number of at least `from`. Cost: proportional to the result. */
  candidatesFrom(parent: number, from: number, limit: number): number[] {
    const found: number[] = [];
    const visit = (cell: number): boolean => {
      if (cell < from) return true;
      found.push(cell);
      return found.length < limit;
    };
    const set = this.#refreshCandidateSet(parent);
    if (set === undefined) this.children(parent).every(visit);
    else set.every(visit, from);
    return found;
  }

  /** The cell at this position of `candidates`, which must exist. Cost: some microseconds. */
  candidateAt(parent: number, position: number): number {
    return this.#refreshCandidateSet(parent)?.at(position) ?? (this.children(parent)[position] as number);
  }

  /**
   * Builds or drops `liveElements`, depending on how sparse the container is now. Returns the set that readers should
   * scan: `liveElements` if it exists, otherwise all elements. Returns undefined for a small container.
   */
  #refreshCandidateSet(parent: number): CellSet | undefined {
    if (this.#counts.get(parent) !== IS_LARGE) return undefined;
    const large = this.#largeOf(parent);
    // Hysteresis: drop the list only at half the ratio at which it is built, because building it scans all elements.
    if (large.size < (SPARSE_FACTOR / 2) * large.live) large.liveElements = undefined;
    else if (large.size >= Math.max(MIN_SPARSE, SPARSE_FACTOR * large.live))
      large.liveElements ??= this.#findLive(large);
    return large.liveElements ?? large.elements;
  }

  /** Collects the live elements. Cost: ten nanoseconds per listed element, up to the last live one. */
  #findLive({ elements, live }: LargeContainer): CellSet {
    const found = new CellSet();
    let missing = live;
    elements.every((element) => {
      if (missing > 0 && this.#isLive(element)) {
        found.add(element);
        missing--;
      }
      return missing > 0;
    });
    return found;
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

  /** Appends to the circular list of a small container. The only element of a list links to itself. */
  #append(parent: number, element: number): void {
    const last = this.#last.get(parent);
    this.#next.set(element, last === 0 ? element : this.#next.get(last));
    if (last !== 0) this.#next.set(last, element);
    this.#last.set(parent, element);
  }

  /** Removes an element from a circular list, which must have at least two elements. */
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
    const large = {
      elements: new CellSet(),
      size: this.size(parent),
      live: this.live(parent),
      liveElements: undefined,
    };
    for (const element of this.children(parent)) large.elements.add(element);
    this.#large.set(parent, large);
    this.#counts.set(parent, IS_LARGE);
    return large;
  }
}

function sizeIn(counts: number): number {
  return (counts / ONE_LISTED) | 0;
}

function liveIn(counts: number): number {
  return counts % ONE_LISTED;
}
