/**
 * An index of documents by the values of one or several fields. It is a tree of values: the values of the first field
 * are below the root, below each of them those of the second field, and so on. Documents are listed at the last value.
 *
 * Example: an index of `region` and `state`. Documents 17 and 42 are { region: 'eu', state: 'up' }, document 8 is
 * { region: 'eu', state: 'down' }, and document 9 is { region: 'us', state: 'up' }.
 *
 *   root ─┬─ 'eu' ─┬─ 'down' → document 8
 *         │        └─ 'up'   → documents 17, 42
 *         └─ 'us' ─── 'up'   → document 9
 *
 * A *place* is a node of this tree (value-places.ts). Places and documents are both identified by numbers. The places
 * below a place are found by hash, for equalities. For ranges, they are also the *members* of *sorted indexes*
 * (`OrderTree`, called `tree` in the code). There is one sorted index per *kind* of value. In ascending order, the
 * kinds are constants (missing, null, false, true), numbers, strings, and unordered values such as objects.
 *
 * Numbers in the last field, such as times, usually differ in each document, so they get no places of their own.
 * Instead, the place above has a sorted index of the documents themselves, ordered by that number (`#numbers`). If the
 * second field were `age`, a query for `region` = 'eu' and `age` > 3 would find the place 'eu', and read its sorted
 * index from the first document above 3.
 *
 * One field may be a *list* (an array or a set), such as `skills[]`. A document is then listed once per element, and
 * `#numbers` is not used. A long list would block the node, so `put` and `remove` only queue it. The caller must then
 * call `continueArrays` until `isUnfinished` is false.
 *
 * Invariant: a place exists only while a document is listed at it or below it.
 * Cost: 4 bytes per document for its position, plus 0.2 to 4 at its place or about 20 in `#numbers`; about 90 bytes per
 * place. All of this is outside the JavaScript heap. Moving a document among a million takes about a microsecond.
 */
import { finish, type Steps } from '../../../base/steps.js';
import { utf8 } from '../../../base/text.js';
import type { Value } from '../../../base/value.js';
import type { OrderTree } from '../../replica/indexes/order-tree.js';
import { CellTable } from '../../replica/indexes/cell-table.js';
import { DocumentsByPlace } from './documents-by-place.js';
import type { Field } from './field.js';
import {
  CONSTANT,
  type Kind,
  kindOf,
  NUMBER,
  orderedPart,
  rankOfConstant,
  type STRING,
  UNORDERED,
} from './value-order.js';
import { ASCENDING, type IndexedValue, NO_PLACE, ValuePlaces } from './value-places.js';
import { OrderTrees } from '../../replica/indexes/order-trees.js';

export const NO_FIELD = -1;
const NOT_LISTED = 0;
/** Arguments for counting the members before a value: whether members with exactly that value count too. */
const WITH_EQUAL = true;
const WITHOUT_EQUAL = false;
const DESCENDING: readonly Kind[] = ASCENDING.toReversed();
/** The batch sizes of `visitBackwards`. The first batch is small, because a query with a limit may need no more. */
const FIRST_BATCH = 16;
const BATCH = 1024;
/** Elements of a list that enter or leave an index in one step, of about a millisecond. */
const ELEMENTS_PER_STEP = 512;

/** Approximate heap memory per place with several documents, per sorted index, per list, and per list element. */
const GROUP_BYTES = 350;
const TREE_BYTES = 100;
const LIST_BYTES = 80;
const ELEMENT_BYTES = 8;

/** Values of one kind between two limits. */
export interface Range {
  readonly kind: typeof NUMBER | typeof STRING;
  readonly low?: { readonly value: number | string; readonly isIncluded: boolean } | undefined;
  readonly high?: { readonly value: number | string; readonly isIncluded: boolean } | undefined;
  /** The first characters of a string. */
  readonly prefix?: string | undefined;
}

/** The value at which a visit begins. It is wrapped, because `undefined` (a missing field) is a valid start too. */
interface FirstValue {
  readonly value: Value | undefined;
}

/** The source from which an index reads the fields of documents (documents.ts). */
export interface FieldSource {
  /** A running total of extra work. The index adds its work on lists, so that its caller pauses in time. */
  workUnits: number;
  valueOf(document: number, field: Field): Value | undefined;
  /** The elements of a set that is too large to read at once; undefined for any other field. */
  largeSetOf(document: number, field: Field): Iterable<string> | undefined;
  /** Like `valueOf`. A short string can stay encoded, and is valid until the next call. */
  indexedValueOf(document: number, field: Field): IndexedValue;
}

/** Receives a document. Returns whether to continue. */
export type Visit = (document: number) => boolean;

export class ValueIndex {
  readonly fields: readonly Field[];

  /** The first four bytes of each field's name, as one 32-bit word, for `firstFieldWith`. */
  readonly #nameStarts: readonly number[];
  /** The same for the names that have dots (`Field.dotted`). */
  readonly #dottedStarts: readonly number[];
  readonly #places = new ValuePlaces();
  /** The posting lists: the documents at each place of the last field. */
  readonly #documents = new DocumentsByPlace();
  /**
   * The documents with a number in the last field, sorted by it. Each place of the preceding field has its own tree.
   */
  readonly #numbers = new OrderTrees();
  /**
   * Document → its *position*, which tells where to remove the document when it changes:
   *
   *   p > 0        in `#documents`, at the place p
   *   p < 0        in `#numbers`, in the sorted index of the place -p
   *   NOT_LISTED   not in the index
   */
  readonly #positions = new CellTable();
  /** Replaces `#positions` if a field is a list: document → its places, one for each element. */
  readonly #listPlaces: Map<number, number[]> | undefined;
  /**
   * The queue of `continueArrays`: documents with lists too long for one step.
   * The lists themselves are not queued, because together they may not fit into the heap.
   */
  readonly #queuedLists = new Map<number, 'put' | 'remove'>();
  /** The document of `#queuedLists` that is being processed, with its paused work. */
  #listInProgress: { readonly document: number; readonly steps: Steps<void> } | undefined;
  /** Number of places in `#listPlaces`. */
  #listedElements = 0;

  constructor(fields: readonly Field[]) {
    this.fields = fields;
    this.#nameStarts = fields.map(({ cellName }) => cellName.words[0] as number);
    this.#dottedStarts = fields.map((field) => (field.dotted ?? field).cellName.words[0] as number);
    if (fields.some(({ isList }) => isList)) this.#listPlaces = new Map();
  }

  /** Whether it has exactly these fields, in this order. */
  hasFields(names: readonly string[]): boolean {
    return names.length === this.fields.length && this.fields.every(({ name }, i) => name === names[i]);
  }

  /** Whether a document can be missing or listed several times, because a field is an array. */
  get hasList(): boolean {
    return this.#listPlaces !== undefined;
  }

  /** Lists a document under its present values. */
  put(document: number, source: FieldSource): void {
    if (this.#listPlaces !== undefined) return this.#putOrRemoveList(document, source);
    const last = this.fields.length - 1;
    const oldPosition = this.#positions.get(document);
    // Try the old place before a hash look-up, because often the document stays there, or only its number changes.
    const guess = placeOf(oldPosition);
    let above = this.#places.root;
    for (let i = 0; i < last; i++)
      above = this.#places.findOrCreate(above, source.indexedValueOf(document, this.fields[i] as Field), guess);
    this.#putLast(document, oldPosition, above, source);
  }

  /**
   * A quick test whether a changed field affects this index. Returns the offset in `fields` of the first field with a
   * name that begins with the four bytes `nameStart`, or NO_FIELD. The caller passes the offset to `putFrom`.
   */
  firstFieldWith(nameStart: number): number {
    const nameStarts = this.#nameStarts;
    for (let i = 0; i < nameStarts.length; i++)
      if (nameStarts[i] === nameStart || this.#dottedStarts[i] === nameStart) return i;
    return NO_FIELD;
  }

  /**
   * Like `put`, if the fields before `fields[field]` have not changed. If only the last field of a listed document has
   * changed, the old position leads to the place above, so the other fields need not be read.
   */
  putFrom(document: number, field: number, source: FieldSource): void {
    const isLastField = field === this.fields.length - 1;
    const oldPosition = isLastField ? this.#positions.get(document) : NOT_LISTED;
    if (oldPosition === NOT_LISTED) return this.put(document, source);
    const above = isInNumbers(oldPosition) ? placeOf(oldPosition) : this.#places.above(oldPosition);
    this.#putLast(document, oldPosition, above, source);
  }

  /**
   * Lists a document under the value of the last field.
   * @param above the place that stands for the values of all fields but the last
   */
  #putLast(document: number, oldPosition: number, above: number, source: FieldSource): void {
    const value = source.indexedValueOf(document, this.fields[this.fields.length - 1] as Field);
    const isNumber = typeof value === 'number';
    const position = isNumber ? inNumbersOf(above) : this.#places.findOrCreate(above, value, placeOf(oldPosition));
    if (position === oldPosition) {
      if (isNumber) this.#numbers.update(above, document, value);
      return;
    }
    this.#positions.set(document, position);
    // The old number is removed first, because a document can be in only one tree of `#numbers`.
    this.#removeNumber(oldPosition, document);
    if (isNumber) this.#numbers.update(above, document, value);
    else this.#documents.add(position, document);
    // Leave the old place last. Leaving prunes empty ancestors, and could otherwise prune one that the new position
    // needs.
    if (oldPosition !== NOT_LISTED) this.#leave(oldPosition, document);
  }

  /** Loads the entries of these documents into the processor's cache. */
  prefetch(documents: readonly number[]): void {
    this.#positions.prefetch(documents);
    this.#numbers.prefetch(documents);
  }

  remove(document: number): void {
    if (this.#listPlaces !== undefined) return this.#putOrRemoveList(document, undefined);
    const position = this.#positions.get(document);
    if (position === NOT_LISTED) return;
    this.#positions.set(document, NOT_LISTED);
    this.#removeNumber(position, document);
    this.#leave(position, document);
  }

  /** The place above the values of the first field. */
  get root(): number {
    return this.#places.root;
  }

  /** Number of documents at a place of the last field. */
  countAt(place: number): number {
    return this.#documents.count(place);
  }

  /**
   * The documents that have a value in the field below `place`, which is `depth` levels below the root.
   * @param countBelow counts the documents below the place of the value, if it has one
   */
  sumOverValue(place: number, depth: number, value: Value | undefined, countBelow: (place: number) => number): number {
    if (typeof value === 'number' && this.#areMembersDocuments(depth, NUMBER)) {
      const tree = this.#numbers.treeOf(place);
      return tree === undefined ? 0 : tree.countBelow(value, WITH_EQUAL) - tree.countBelow(value, WITHOUT_EQUAL);
    }
    const below = this.#places.findBelow(place, value);
    return below === NO_PLACE ? 0 : countBelow(below);
  }

  /**
   * Like `sumOverValue`, for the values in a range, or for all.
   * @param countBelow also receives the number of places that are left; returns undefined to stop
   */
  sumOverRange(
    place: number,
    depth: number,
    range: Range | undefined,
    countBelow: (place: number, left: number) => number | undefined,
  ): number {
    let sum = 0;
    for (const kind of range === undefined ? ASCENDING : [range.kind]) {
      const areMembersDocuments = this.#areMembersDocuments(depth, kind);
      const tree = areMembersDocuments ? this.#numbers.treeOf(place) : this.#places.placesBelow(place, kind);
      if (tree === undefined) continue;
      const [from, to] = range === undefined ? [0, tree.size] : rankRange(tree, range);
      let left = Math.max(0, to - from);
      if (areMembersDocuments) sum += left;
      else
        tree.range(from, to, (below) => {
          const count = countBelow(below, left--);
          sum += count ?? 0;
          return count !== undefined;
        });
    }
    return sum;
  }

  /**
   * Estimates how many documents `visit` would list. The result is exact if the fields after `equal` have at most
   * `samples` values. Numbers in the last field need no samples, because their sorted index counts them directly.
   */
  estimate(equal: readonly (Value | undefined)[], range: Range | undefined, samples: number): number {
    const depth = Math.min(equal.length, this.fields.length - 1);
    const place = this.#places.find(depth === equal.length ? equal : equal.slice(0, depth));
    if (place === NO_PLACE) return 0;
    if (depth === equal.length) return this.#estimateBelow(place, depth, range, samples);
    return this.sumOverValue(place, depth, equal[depth], (last) => this.countAt(last));
  }

  /**
   * Estimates the documents below `place`, which is `depth` levels below the root. Counts the documents below the first
   * `samples` places of each kind, and extrapolates. Example: if 10 sampled places out of 200 have 30 documents
   * together, the estimate is 600.
   */
  #estimateBelow(place: number, depth: number, range: Range | undefined, samples: number): number {
    if (depth === this.fields.length) return this.#documents.count(place);
    let sum = 0;
    for (const kind of range === undefined ? ASCENDING : [range.kind]) {
      const areMembersDocuments = this.#areMembersDocuments(depth, kind);
      const tree = areMembersDocuments ? this.#numbers.treeOf(place) : this.#places.placesBelow(place, kind);
      if (tree === undefined) continue;
      const [from, to] = range === undefined ? [0, tree.size] : rankRange(tree, range);
      const members = Math.max(0, to - from);
      const sampled = Math.min(members, samples);
      if (areMembersDocuments) sum += members;
      else
        tree.range(from, from + sampled, (below) => {
          // The sampled places share the budget of samples. `range` does not apply to deeper levels.
          const samplesEach = Math.floor(samples / sampled);
          const documents = this.#estimateBelow(below, depth + 1, undefined, samplesEach);
          sum += (documents * members) / sampled;
        });
    }
    return sum;
  }

  /** Whether the sorted index of a kind at this depth has documents as its members, and not places. */
  #areMembersDocuments(depth: number, kind: Kind): boolean {
    return kind === NUMBER && depth === this.fields.length - 1 && !this.hasList;
  }

  /**
   * Visits the documents that have the values `equal` in the first fields, in the order of the remaining fields.
   * @param range restricts the first remaining field
   * @param first the value of the first remaining field at which to begin, to skip earlier pages
   * @returns whether `visit` never returned false
   */
  visit(
    equal: readonly (Value | undefined)[],
    range: Range | undefined,
    isDescending: boolean,
    visit: Visit,
    first?: FirstValue,
  ): boolean {
    const value = this.#lastNumber(equal);
    if (value !== undefined) {
      // A number in the last field has no place, so turn its equality into a range of one value.
      const limit = { value, isIncluded: true };
      return this.visit(equal.slice(0, -1), { kind: NUMBER, low: limit, high: limit }, isDescending, visit);
    }
    const place = this.#places.find(equal);
    return place === NO_PLACE || this.#visitBelow(place, equal.length, range, isDescending, visit, first);
  }

  /** Returns the last of `values` if it must be looked up in `#numbers`; otherwise undefined. */
  #lastNumber(values: readonly (Value | undefined)[]): number | undefined {
    const value = values.length === this.fields.length && !this.hasList ? values.at(-1) : undefined;
    return typeof value === 'number' ? value : undefined;
  }

  /** Returns a test whether a document has one of `values`, without reading it. Only for an index of one field. */
  testOf(values: readonly (Value | undefined)[]): (document: number) => boolean {
    const numbers = this.#numbers.treeOf(this.#places.root);
    const places = new Set(values.map((value) => (typeof value === 'number' ? NO_PLACE : this.#places.find([value]))));
    return (document) => {
      const position = this.#positions.get(document);
      if (position === NOT_LISTED) return false;
      return isInNumbers(position) ? values.includes(numbers?.scoreOf(document)) : places.has(position);
    };
  }

  /** Approximate memory in the heap that depends on the documents. */
  get heapBytes(): number {
    const lists = (this.#listPlaces?.size ?? 0) * LIST_BYTES + this.#listedElements * ELEMENT_BYTES;
    return (
      lists + this.#documents.groupCount * GROUP_BYTES + (this.#places.treeCount + this.#numbers.size) * TREE_BYTES
    );
  }

  /** Memory outside the heap in bytes. */
  get bytes(): number {
    return this.#places.bytes + this.#numbers.bytes + this.#documents.bytes + this.#positions.bytes;
  }

  /**
   * `put` or `remove` for an index with a list field. A short list is processed at once, and a long one is queued for
   * `continueArrays`. Any unfinished work for the same document is abandoned.
   * @param source undefined to remove the document
   */
  #putOrRemoveList(document: number, source: FieldSource | undefined): void {
    if (this.#listInProgress?.document === document) this.#listInProgress = undefined;
    const elements = this.#elementsOf(document, source);
    // A large set arrives as an iterator of unknown length, and is always queued.
    const count = Array.isArray(elements) ? elements.length : Number.POSITIVE_INFINITY;
    if (source !== undefined) source.workUnits += Math.min(count, ELEMENTS_PER_STEP);
    const oldCount = this.#listPlaces?.get(document)?.length ?? 0;
    if (count + oldCount > ELEMENTS_PER_STEP) {
      this.#queuedLists.set(document, source === undefined ? 'remove' : 'put');
      return;
    }
    this.#queuedLists.delete(document);
    finish(this.#listInSteps(document, this.#valuesOf(document, source), elements));
  }

  /** The values of all fields, with undefined for the list. */
  #valuesOf(document: number, source: FieldSource | undefined): (Value | undefined)[] {
    return this.fields.map((field) => (field.isList ? undefined : source?.valueOf(document, field)));
  }

  /** The elements of the document's list field; none if `source` is undefined, or if the value is no array or set. */
  #elementsOf(document: number, source: FieldSource | undefined): Iterable<Value> {
    const field = this.fields.find(({ isList }) => isList) as Field;
    const largeSet = source?.largeSetOf(document, field);
    if (largeSet !== undefined) return largeSet;
    const list = source?.valueOf(document, field);
    return Array.isArray(list) ? (list as readonly Value[]) : [];
  }

  /**
   * Whether long arrays are only partly listed. The index must not be read until `continueArrays` has completed them.
   */
  get isUnfinished(): boolean {
    return this.#queuedLists.size > 0;
  }

  /**
   * Runs one step of the queued work on long lists. The index does not notice if a queued document changes, so the
   * caller must still call `put` or `remove` for each change.
   * @param mayRead whether a document can still be read; otherwise it leaves the index
   */
  continueArrays(source: FieldSource, mayRead: (document: number) => boolean): void {
    const [next] = this.#queuedLists;
    if (next === undefined) return;
    if (this.#listInProgress === undefined) {
      const [document, action] = next;
      const from = action === 'put' && mayRead(document) ? source : undefined;
      const steps = this.#listInSteps(document, this.#valuesOf(document, from), this.#elementsOf(document, from));
      this.#listInProgress = { document, steps };
    }
    if (this.#listInProgress.steps.next().done !== true) return;
    this.#queuedLists.delete(this.#listInProgress.document);
    this.#listInProgress = undefined;
  }

  /**
   * Lists a document under these elements, and no others. At each pause, `#listPlaces` has the places at which it is
   * listed, so the steps can be abandoned.
   * @param values one per field of the index; each element in turn takes the position of the list field
   */
  *#listInSteps(document: number, values: readonly (Value | undefined)[], elements: Iterable<Value>): Steps<void> {
    const placesByDocument = this.#listPlaces as Map<number, number[]>;
    const places = placesByDocument.get(document) ?? [];
    placesByDocument.set(document, places);
    const outdated = new Set<number>();
    const present = new Set<number>();
    let work = 0;
    // 1. Presume that all old places are outdated.
    for (const place of places) {
      outdated.add(place);
      if (++work % ELEMENTS_PER_STEP === 0) yield;
    }
    // 2. Keep or add the place of each element. `present` filters out repeated elements.
    for (const element of elements) {
      let place = this.#places.root;
      for (const [i, { isList }] of this.fields.entries())
        place = this.#places.findOrCreate(place, isList ? element : values[i]);
      const wasListed = outdated.delete(place);
      if (!wasListed && !present.has(place)) {
        this.#documents.add(place, document);
        places.push(place);
        this.#listedElements++;
      }
      present.add(place);
      if (++work % ELEMENTS_PER_STEP === 0) yield;
    }
    // 3. Leave the places that are still outdated. The last entry of `places` fills each gap.
    for (let i = places.length - 1; outdated.size > 0; i--) {
      const place = places[i] as number;
      if (outdated.delete(place)) {
        this.#leave(place, document);
        places[i] = places.at(-1) as number;
        places.pop();
        this.#listedElements--;
      }
      if (++work % ELEMENTS_PER_STEP === 0) yield;
    }
    if (places.length === 0) placesByDocument.delete(document);
    // Store a copy, because it has no spare capacity and so takes less memory.
    else placesByDocument.set(document, places.slice());
  }

  /** Removes a document from `#numbers`, if its position is there. An update to `undefined` is a removal. */
  #removeNumber(position: number, document: number): void {
    if (isInNumbers(position)) this.#numbers.update(placeOf(position), document, undefined);
  }

  /**
   * Removes a document from its old position, and prunes empty places. If the position is in `#numbers`, the caller
   * must have called `#removeNumber`, and only the pruning is left.
   */
  #leave(position: number, document: number): void {
    if (!isInNumbers(position)) {
      const wasLastDocument = this.#documents.delete(position, document);
      if (!wasLastDocument) return;
    }
    this.#removeIfEmpty(placeOf(position));
  }

  /** Removes `start` and then its ancestors, stopping at the first place that still has anything below it. */
  #removeIfEmpty(start: number): void {
    for (let place = start; place !== this.#places.root;) {
      if (this.#numbers.treeOf(place) !== undefined || this.#places.hasPlacesBelow(place)) return;
      const parent = this.#places.remove(place);
      place = parent;
    }
  }

  /** The recursive part of `visit`: visits the documents below `place`, which is `depth` levels below the root. */
  #visitBelow(
    place: number,
    depth: number,
    range: Range | undefined,
    isDescending: boolean,
    visit: Visit,
    first?: FirstValue,
  ): boolean {
    if (depth === this.fields.length) return this.#documents.every(place, visit);
    const kinds = isDescending ? DESCENDING : ASCENDING;
    // Skip the kinds that come before the kind of `first`.
    for (const kind of first === undefined ? kinds : kinds.slice(kinds.indexOf(kindOf(first.value)))) {
      const areMembersDocuments = this.#areMembersDocuments(depth, kind);
      const tree = areMembersDocuments ? this.#numbers.treeOf(place) : this.#places.placesBelow(place, kind);
      if (tree === undefined || (range !== undefined && range.kind !== kind)) continue;
      let [from, to] = range === undefined ? [0, tree.size] : rankRange(tree, range);
      // Within the kind of `first`, skip the values before it. Unordered values are all equal, so none is skipped.
      const beginsAtFirst = first !== undefined && kind === kindOf(first.value) && kind !== UNORDERED;
      if (beginsAtFirst) {
        // The sorted index of constants stores each constant as a number.
        const value = kind === CONSTANT ? rankOfConstant(first.value) : (first.value as number | string);
        if (isDescending) to = Math.min(to, countBefore(tree, value, WITH_EQUAL));
        else from = Math.max(from, countBefore(tree, value, WITHOUT_EQUAL));
      }
      const visitMember = areMembersDocuments
        ? visit
        : (below: number): boolean => this.#visitBelow(below, depth + 1, undefined, isDescending, visit);
      const mayContinue = isDescending
        ? visitBackwards(tree, from, to, visitMember)
        : tree.range(from, to, visitMember);
      if (!mayContinue) return false;
    }
    return true;
  }
}

/**
 * The position of a document that is in `#numbers`, below this place. It is negative, so it differs from all places.
 */
function inNumbersOf(place: number): number {
  return -place;
}

function isInNumbers(position: number): boolean {
  return position < 0;
}

function placeOf(position: number): number {
  return Math.abs(position);
}

/** Like `OrderTree.range`, from the end. A tree can only be read forwards, so batches are copied and reversed. */
function visitBackwards(tree: OrderTree, from: number, to: number, visit: (member: number) => boolean): boolean {
  for (let end = to, batch = FIRST_BATCH; end > from; batch = BATCH) {
    const start = Math.max(from, end - batch);
    if (!tree.copy(start, end).cells.reverse().every(visit)) return false;
    end = start;
  }
  return true;
}

/** Number of values before this one. `orEqual` also counts the value itself. */
function countBefore(tree: OrderTree, value: number | string, orEqual: boolean): number {
  if (typeof value === 'number') return tree.countBelow(value, orEqual);
  return tree.countNamesBefore(utf8(orderedPart(value)), orEqual);
}

/** The ranks (offsets in the sorted index) of the first member in a range, and of the first member after it. */
function rankRange(tree: OrderTree, { low, high, prefix }: Range): [from: number, to: number] {
  const from = low === undefined ? 0 : countBefore(tree, low.value, !low.isIncluded);
  const to = high === undefined ? tree.size : countBefore(tree, high.value, high.isIncluded);
  if (prefix === undefined) return [from, to];
  const [first, end] = tree.ranksWithPrefix(utf8(prefix));
  return [Math.max(from, first), Math.min(to, end)];
}
