/**
 * The posting lists of an index: the documents at each *place*, a number that stands for one combination of field
 * values (value-index.ts). A place with a single document needs no object, only its entry in a table of integers:
 *
 *   entry   documents at the place
 *   0       none
 *   17      only document 17
 *   −3      two or more, which `#groups[3]` lists. When only one remains, the entry names it and the group is freed
 *
 * Cost: 4 bytes per place, and 0.2 to 4 per document of a group.
 */
import { CellSet } from '../../replica/indexes/cell-set.js';
import { CellTable } from '../../replica/indexes/cell-table.js';

/** Several documents at one place. */
interface Group {
  readonly documents: CellSet;
  size: number;
}

export class DocumentsByPlace {
  /** The entry of each place. */
  readonly #entries = new CellTable();
  /** Index 0 is unused, because the entry 0 means no document. */
  readonly #groups: (Group | undefined)[] = [undefined];
  readonly #freeGroups: number[] = [];

  /** The document must not be at this place yet. */
  add(place: number, document: number): void {
    const entry = this.#entries.get(place);
    if (entry === 0) this.#entries.set(place, document);
    else if (entry > 0) this.#entries.set(place, -this.#createGroup(entry, document));
    else {
      const group = this.#group(entry);
      group.documents.add(document);
      group.size++;
    }
  }

  /** The document must be at this place. Returns whether the place is now empty. */
  delete(place: number, document: number): boolean {
    const entry = this.#entries.get(place);
    if (entry > 0) {
      this.#entries.set(place, 0);
      return true;
    }
    const group = this.#group(entry);
    group.documents.delete(document);
    if (--group.size === 1) {
      this.#entries.set(place, group.documents.toArray()[0] as number);
      this.#groups[-entry] = undefined;
      this.#freeGroups.push(-entry);
    }
    return false;
  }

  count(place: number): number {
    const entry = this.#entries.get(place);
    return entry < 0 ? this.#group(entry).size : Math.min(entry, 1);
  }

  /** Like `Array.every`, for the documents at a place. */
  every(place: number, visit: (document: number) => boolean): boolean {
    const entry = this.#entries.get(place);
    if (entry < 0) return this.#group(entry).documents.every(visit);
    return entry === 0 || visit(entry);
  }

  /** Number of places with several documents. */
  get groupCount(): number {
    return this.#groups.length - 1 - this.#freeGroups.length;
  }

  /** Memory outside the heap in bytes. */
  get bytes(): number {
    return this.#entries.bytes;
  }

  /** The group to which a negative entry refers. */
  #group(entry: number): Group {
    return this.#groups[-entry] as Group;
  }

  /** Creates a group of two documents. Returns its index in `#groups`. */
  #createGroup(first: number, second: number): number {
    const number = this.#freeGroups.pop() ?? this.#groups.push(undefined) - 1;
    const documents = new CellSet();
    documents.add(first);
    documents.add(second);
    this.#groups[number] = { documents, size: 2 };
    return number;
  }
}
