/**
 * Reads documents. A document is a map (handles/map.ts): each of its fields is a cell below the document's cell.
 * The parameter `document` is always the number of that cell.
 *
 * Most fields are *registers* (plain values), which are read directly. Counters, sets and other types take a slow path
 * through `MapHandle`. So do fields with the flag CONTESTED, which have cells of several types under one name. The cell
 * of a removed field stays for a while, without the flag LIVE.
 *
 * Small documents are cached as JavaScript objects after they were read (document-cache.ts). The *changes feed*, the
 * store's list of changed cells, invalidates the cache through its callback `onMove`. The feed collects changes in
 * batches, and `seal` ends a batch. `onMove` reports only a cell's first change in each batch. So a document that has
 * changed in the current batch must not be cached: its next change could go unreported.
 *
 * Cost: 0.3 microseconds for a document that was read before; for others another 0.1 to 0.5 per field, and more for
 * sets.
 */
import { ANY_STRING } from '../../../base/bytes.js';
import { EncodedPrimitive } from '../../../base/encoded-primitive.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { MAX_ELEMENT_BYTES } from '../../../base/limits.js';
import { fitsInBytes } from '../../../base/text.js';
import { copyForCaller, type LazyValue, type Value } from '../../../base/value.js';
import { map } from '../../../crdt/containers/map.js';
import * as registers from '../../../crdt/register/register.js';
import { set } from '../../../crdt/containers/set.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Access } from '../../writes/access.js';
import { CONTESTED, LIVE, NO_CELL } from '../../replica/cells/cells.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { bytesOfField, DocumentCache, type Fields, type IdentifiedDocument } from './document-cache.js';
import { type Field, UNREAD, valueWithin } from './field.js';
import { FieldNames } from './field-names.js';
import { type Filter, isMatch } from './query.js';
import { MAX_COMPARED_CHARACTERS } from './value-order.js';
import type { IndexedValue } from './value-places.js';
import { addField, sortedFields } from './sorted-fields.js';
import { isLiveField } from '../../../crdt/row/fields.js';

const REGISTER = registers.register.tag;

/** The modulus of stamps (`stampOf`). It is far below 2^53, so that stamps can be added without rounding. */
const STAMP_MODULUS = 2 ** 45;

/** Reading this many bytes of a value takes as long as reading a small document. */
const BYTES_PER_READ = 256;
/** Reading this many elements of a set takes as long as reading a small document. */
const ELEMENTS_PER_READ = 8;

/** A set with more elements is *large*: queries look its elements up, and indexes read it in pages of this size. */
const SET_PAGE = 256;
/**
 * A read for a client divides DECODED_BYTES evenly among the fields, and leaves a value encoded if it exceeds its part.
 * Values of up to MIN_DECODED_BYTES are always decoded.
 */
const DECODED_BYTES = 64 << 10;
const MIN_DECODED_BYTES = 32;

/** `read` seals the changes feed itself after this many reads that it could not cache for lack of a seal. */
const READS_PER_SEAL = 256;

/** In a document for a client, large values stay encoded: the node copies their bytes into its answer. */
export type Form = 'decoded' | 'for a client';

export class Documents {
  readonly #access: Access;
  readonly #cache: DocumentCache;
  /** Counts the reads that were not cached because the document had changed since the last `Changes.seal`. */
  #readsAwaitingSeal = 0;
  readonly #names: FieldNames;
  /** The reused result of `indexedValueOf`. */
  readonly #primitive = new EncodedPrimitive();
  /**
   * A running total of the extra work caused by large values, many indexes and live queries. Its unit is the time to
   * read one small document. Code that works in steps watches how much it grows, to decide when to pause.
   */
  workUnits = 0;

  constructor(access: Access) {
    this.#access = access;
    this.#names = new FieldNames(access.replica.cells);
    this.#cache = new DocumentCache(() => access.replica.host.documentCacheBytes);
    // A change of any cell of a document removes the document from the cache.
    access.replica.changes.onMove = (cell) => {
      if (!this.#cache.isEmpty) this.#cache.delete(access.replica.keyCellOf(cell));
    };
  }

  /** The cell of a document; NO_CELL if there is none. Errors: BAD_KEY, KEY_TOO_LONG, TYPE_CONFLICT. */
  find(key: string): number {
    return this.ifLive(this.#access.readableCell(map.tag, key));
  }

  /** `find` for the result of a look-up. */
  ifLive(cell: number): number {
    // Merge any received changes that are still pending for the document or its fields.
    this.#access.replica.resolveTree(cell);
    return this.#access.replica.cells.hasFlag(cell, LIVE) ? cell : NO_CELL;
  }

  /** The cell of a document, shown or not; NO_CELL if there is none. */
  cellOf(key: string): number {
    return this.#access.replica.cells.findKey(map.tag, key);
  }

  /** Whether readers see the document: it exists, has not expired, and its name does not belong to another type. */
  isShown(document: number): boolean {
    const { cells } = this.#access.replica;
    cells.records.packIfDue();
    const flags = cells.flags(document);
    if ((flags & LIVE) === 0) return false;
    // The fast path: no merge is pending, the key has not expired, and no other type uses its name.
    if (this.#access.isUsable(document)) return true;
    return this.#access.typeOf(cells.name(document)) === map.name;
  }

  /** The key of a document. */
  keyOf(document: number): string {
    return this.#access.replica.cells.name(document);
  }

  /** A document with its id, frozen. @param prefix the part of its key before the id */
  readEntry(document: number, prefix: string, form: Form = 'decoded'): IdentifiedDocument {
    const known = this.#cache.get(document)?.entry;
    if (known !== undefined) return known;
    const key = this.keyOf(document);
    const entry = Object.freeze({ id: key.slice(prefix.length), doc: this.read(document, form) });
    this.#cache.addId(document, entry, key.length);
    return entry;
  }

  /** All fields of a document, frozen, in the order of their names. */
  read(document: number, form: Form = 'decoded'): Fields {
    const cached = this.#cache.get(document);
    if (cached !== undefined) return cached.doc;
    const { cells, changes, containers, rows, slots } = this.#access.replica;
    cells.records.packIfDue();
    const names: string[] = [];
    const values: Value[] = [];
    let bytes = 0;
    const row = rows.read(document);
    row?.names().forEach((name, i) => {
      const value = inForm(row.seek(i).value, form);
      addField(names, values, name, value);
      bytes += bytesOfField(name, value);
    });
    let hasJustChanged = row !== undefined && changes.hasJustChanged(document);
    // The cells of all live fields, and of some or all removed fields.
    const children = row === undefined ? containers.candidates(document) : [];
    // A document may be cached only if `onMove` is certain to report its next change. That must also hold for removed
    // fields, which can be set again. So do not cache if `candidates` has omitted some of the removed fields.
    let mayCache = children.length === containers.size(document);
    const maxDecodedBytes =
      form === 'decoded' ? Infinity : Math.max(MIN_DECODED_BYTES, DECODED_BYTES / children.length);
    slots.prefetchValues(children);
    for (const cell of children) {
      const isRegister = cells.tag(cell) === REGISTER;
      const isLive = cells.hasFlag(cell, LIVE);
      // This method reads only registers. The handle of a map reads all types.
      const needsHandle = cells.hasFlag(cell, CONTESTED) || (isLive && !isRegister);
      if (needsHandle) return this.#readByHandle(document, form, maxDecodedBytes);
      // A change in the current batch of the feed rules out caching (see the header).
      if (changes.hasJustChanged(cell)) hasJustChanged = true;
      // At this point, a field that is not a register has been removed. It rules out caching, because a removed set has
      // cells for its elements, and this loop does not check them for recent changes.
      if (!isRegister) mayCache = false;
      if (!isLive) continue;
      // `valueOnce` reads a register without caching its value, and leaves it encoded if it exceeds `maxDecodedBytes`.
      const stored = registers.valueOnce(slots, cells.head(cell), maxDecodedBytes);
      const value = inForm(this.#chargeForSize(stored), form);
      const name = this.#names.of(cell);
      addField(names, values, name, value);
      bytes += bytesOfField(name, value);
    }
    const fields = sortedFields(names, values);
    if (mayCache && !hasJustChanged) this.#cache.add(document, fields, bytes);
    // Usually the node seals the feed in each step. No step runs while a program writes and then reads in a synchronous
    // loop, so seal here from time to time; otherwise its documents would never be cached.
    else if (mayCache && ++this.#readsAwaitingSeal % READS_PER_SEAL === 0) changes.seal();
    return Object.freeze(fields);
  }

  /** The slow path of `read`, for documents with fields other than registers. Its result is not cached. */
  #readByHandle(document: number, form: Form, maxDecodedBytes: number): Fields {
    const names = this.#handle(document).fields();
    const fields = names.map((name) => [name, inForm(this.#readAnyField(document, name, maxDecodedBytes), form)]);
    return Object.freeze(Object.fromEntries(fields) as Fields);
  }

  /** The value of a field of any type. */
  #readAnyField(document: number, name: string, maxDecodedBytes?: number): LazyValue | undefined {
    const { cells, slots } = this.#access.replica;
    const [cell] = this.#access.liveFields(document, name);
    const isRegister = cell !== undefined && cells.tag(cell) === REGISTER;
    const value = isRegister
      ? registers.valueOnce(slots, cells.head(cell), maxDecodedBytes)
      : this.#handle(document).get(name);
    if (Array.isArray(value)) this.workUnits += Math.floor(value.length / ELEMENTS_PER_READ);
    return this.#chargeForSize(value);
  }

  /** Returns the value, and adds its size to `workUnits`. */
  #chargeForSize(value: LazyValue | undefined): LazyValue | undefined {
    if (typeof value === 'string') this.workUnits += Math.floor(value.length / BYTES_PER_READ);
    else if (EncodedValue.is(value)) this.workUnits += Math.floor(value.encoded.length / BYTES_PER_READ);
    return value;
  }

  /**
   * A fingerprint that changes with every visible change of a document, with high probability. Live queries use it to
   * skip unchanged documents. It is the sum of the hashes of all dots (identifiers of writes) in the fields.
   */
  stampOf(document: number): number {
    const { cells, containers, rows, slots } = this.#access.replica;
    let stamp = 0;
    if (rows.isFolded(document)) {
      for (const { versions } of rows.fieldsOf(document).filter(isLiveField))
        for (const { actor, dot } of versions) stamp = (stamp + hashDot(document, actor, dot)) % STAMP_MODULUS;
      return stamp;
    }
    for (const cell of containers.candidates(document)) {
      if (!cells.hasFlag(cell, LIVE)) continue;
      for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
        stamp += hashDot(document, slots.actor(slot), slots.dot(slot));
      // A set field has no state of its own, but cells for its elements.
      if (cells.head(cell) === NO_SLOT) stamp += this.stampOf(cell);
    }
    return stamp % STAMP_MODULUS;
  }

  /**
   * The value of one field, for comparisons in queries. Content that a query cannot compare may be replaced by the
   * placeholder UNREAD. The elements of a set have no particular order.
   */
  valueOf(document: number, field: Field): Value | undefined {
    const { cells, rows, slots } = this.#access.replica;
    const [name] = field.path;
    const row = rows.read(document);
    if (row !== undefined) return this.#within(document, field, row.find(name) ? row.value : undefined);
    const cell = this.#registerCell(document, field);
    const largeSet = cell === undefined ? this.#largeSetCell(document, field) : NO_CELL;
    if (largeSet !== NO_CELL) return field.isList ? [...this.#elementsOf(document, field)] : UNREAD;
    const value =
      cell === undefined
        ? this.#readAnyField(document, name)
        : this.#chargeForSize(registers.valueOnce(slots, cells.head(cell)));
    return this.#within(document, field, value);
  }

  #within(document: number, field: Field, value: LazyValue | undefined): Value | undefined {
    // `valueWithin` follows the rest of a path, such as `city` in `customer.city`.
    if (field.path.length === 1 && typeof value !== 'object') return value;
    const found = valueWithin(field, value);
    return found === undefined && field.dotted !== undefined ? this.valueOf(document, field.dotted) : found;
  }

  /** Like `valueOf`, but a short string stays encoded. The result is then valid only until the next call. */
  indexedValueOf(document: number, field: Field): IndexedValue {
    if (field.path.length > 1 || !this.#readPrimitive(document, field)) return this.valueOf(document, field);
    const { kind, start, end } = this.#primitive;
    return kind === ANY_STRING && end - start <= MAX_COMPARED_CHARACTERS ? this.#primitive : this.#primitive.value;
  }

  /** Points `#primitive` at the stored bytes of a field. Returns false unless they are a single primitive value. */
  #readPrimitive(document: number, field: Field): boolean {
    const { cells, rows, slots } = this.#access.replica;
    const row = rows.read(document);
    if (row !== undefined) return row.find(field.path[0]) && this.#primitive.read(row.bytes, row.start);
    const cell = this.#registerCell(document, field);
    return cell !== undefined && registers.readPrimitive(slots, cells.head(cell), this.#primitive);
  }

  /**
   * Looks a field up as a register. There are three results:
   *
   *   a cell      the field is a register
   *   NO_CELL     the field is absent. Reading NO_CELL as a register gives undefined
   *   undefined   the field has a cell of another type, so the caller must take the slow path
   */
  #registerCell(document: number, field: Field): number | undefined {
    const { cells } = this.#access.replica;

    // Guess the cell from the previous look-up: documents of one collection usually have a field at the same distance
    // from their own cell.
    const cell = cells.findChild(document + field.distance, REGISTER, field.cellName, document);
    if (cell !== NO_CELL) field.distance = cell - document;
    // `rival` is a second result of the look-up: a cell with the same name and another type.
    const hasOtherType = cells.rival !== NO_CELL || cells.hasFlag(cell, CONTESTED);
    return hasOtherType ? undefined : cell;
  }

  /** Whether readers see the document, and it fulfils all conditions. */
  matches(document: number, filters: readonly Filter[]): boolean {
    return this.isShown(document) && filters.every((filter) => this.fulfils(document, filter));
  }

  /** Whether a document fulfils one condition. */
  fulfils(document: number, filter: Filter): boolean {
    const { field, values } = filter;
    const largeSet = field.isList ? this.#largeSetCell(document, field) : NO_CELL;
    if (largeSet === NO_CELL || values === undefined) return isMatch(filter, this.valueOf(document, field));
    // An equality on a large set: look up the wanted values instead of reading all elements.
    this.workUnits += Math.floor(values.length / ELEMENTS_PER_READ);
    const { cells } = this.#access.replica;
    const isElement = (value: Value | undefined): value is string =>
      typeof value === 'string' && fitsInBytes(value, MAX_ELEMENT_BYTES);
    return values
      .filter(isElement)
      .some((value) => cells.hasFlag(this.#access.elementCell(set.tag, largeSet, value), LIVE));
  }

  /**
   * Iterates over a field that is a large set; undefined for any other field. The elements are read lazily in pages, so
   * the caller can pause. If the set changes during a pause, even unchanged elements may be missed.
   */
  largeSetOf(document: number, field: Field): Iterable<string> | undefined {
    return this.#largeSetCell(document, field) === NO_CELL ? undefined : this.#elementsOf(document, field);
  }

  *#elementsOf(document: number, field: Field): Generator<string, void> {
    const { cells, containers } = this.#access.replica;
    for (let from = 0; ;) {
      // Look the set up again for each page, because its cell may be dropped and reused during a pause.
      const largeSet = this.#largeSetCell(document, field);
      const page = largeSet === NO_CELL ? [] : containers.candidatesFrom(largeSet, from, SET_PAGE);
      if (page.length === 0) return;
      this.workUnits += SET_PAGE / ELEMENTS_PER_READ;
      from = (page.at(-1) as number) + 1;
      yield* page.filter((cell) => cells.hasFlag(cell, LIVE)).map((cell) => cells.name(cell));
    }
  }

  /** The cell of a field that is a large set, or NO_CELL. */
  #largeSetCell(document: number, field: Field): number {
    if (this.#access.replica.rows.isFolded(document)) return NO_CELL;
    if (field.path.length > 1 || this.#registerCell(document, field) !== undefined) return NO_CELL;
    const [cell = NO_CELL] = this.#access.liveFields(document, field.path[0]);
    return cell !== NO_CELL && this.#access.replica.containers.live(cell) > SET_PAGE ? cell : NO_CELL;
  }

  /** Collects the cells that are dropped until `end` is called, so that paused work can detect stale cell numbers. */
  watchDrops(): ReturnType<Access['replica']['watchDrops']> {
    return this.#access.replica.watchDrops();
  }

  #handle(document: number): MapHandle {
    return new MapHandle(this.#access, this.#access.replica.cells.name(document));
  }
}

/** Prepares a stored value for a reader. A client gets an encoded value as it is; otherwise the result is a copy. */
function inForm(value: LazyValue | undefined, form: Form): Value {
  return (form === 'for a client' && EncodedValue.is(value) ? value : copyForCaller(value)) as Value;
}

/** A hash of 45 bits for one write below a cell. */
function hashDot(cell: number, actor: number, dot: number): number {
  const low = Math.imul((dot | 0) ^ Math.imul(cell, 0x9e3779b1), 0x85ebca6b) ^ actor;
  const high = Math.imul((dot / 2 ** 32) ^ Math.imul(low ^ (low >>> 15), 0x2c1b3c6d), 0x297a2d39);
  return (high >>> 0) * 2 ** 13 + (low >>> 19);
}
