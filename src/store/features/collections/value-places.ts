/**
 * The tree of values in an index of a collection (value-index.ts). A *place* is a node of this tree, and stands for one
 * value of a field. Example: in an index of `region` and `state`, the place 'up' below the place 'eu' stands for
 * { region: 'eu', state: 'up' }.
 *
 * Places are stored as cells in a private `Cells` table (cells.ts), which is unrelated to the replica's table. The name
 * of a cell is the encoded value, and its parent is the place above. So the table's hash index finds a value below a
 * given place. For ranges, `#order` also keeps the places below each place sorted.
 */
import { EncodedPrimitive } from '../../../base/encoded-primitive.js';
import { MAX_CELLS } from '../../../base/limits.js';
import type { Value } from '../../../base/value.js';
import { Cells, NO_CELL, NO_PARENT } from '../../replica/cells/cells.js';
import type { OrderTree } from '../../replica/indexes/order-tree.js';
import { PARENT_BYTES } from '../../replica/cells/name-buffer.js';
import { CONSTANT, type Kind, kindOf, NUMBER, orderedPart, rankOfConstant, STRING, UNORDERED } from './value-order.js';
import { OrderTrees } from '../../replica/indexes/order-trees.js';

export const NO_PLACE: number = NO_CELL;
/** The kinds of values, in their order. CONSTANT is missing, null, false or true; UNORDERED is objects and the like. */
export const ASCENDING: readonly Kind[] = [CONSTANT, NUMBER, STRING, UNORDERED];
const KINDS = 4;
/** The type tag of a place's cell is FIRST_TAG + the kind of its value. Kinds begin at 0, which is not a valid tag. */
const FIRST_TAG = 1;
const ROOT_TAG = FIRST_TAG + KINDS;
const NO_FLAGS = 0;
const WORD_BYTES = 4;

/**
 * The value of a field; undefined if it is missing. An `EncodedPrimitive` here is always a string that was not decoded.
 */
export type IndexedValue = Value | EncodedPrimitive | undefined;

/** A reusable buffer for converting a number to its eight bytes. */
const scratch = new Float64Array(1);
const scratchBytes = new Uint8Array(scratch.buffer);

export class ValuePlaces {
  /** Uses plain `ArrayBuffer`s, because V8 counts their size, so that the node's memory limit includes the index. */
  readonly #cells = new Cells(MAX_CELLS, ArrayBuffer);
  /** One sorted index for each place and kind of value (`treeNumber`), with the places below that place. */
  readonly #order = new OrderTrees(this.#cells);
  readonly root: number = this.#cells.create(ROOT_TAG, this.#cells.encode('', NO_PARENT), NO_PARENT, NO_FLAGS);

  /** The place of these values, one for each level below the root, or NO_PLACE. */
  find(values: readonly (Value | undefined)[]): number {
    let place = this.root;
    for (const value of values) {
      place = this.findBelow(place, value);
      if (place === NO_PLACE) break;
    }
    return place;
  }

  /** The place of `value` below `above`, or NO_PLACE. */
  findBelow(above: number, value: Value | undefined): number {
    const kind = kindOf(value);
    return this.#cells.find(FIRST_TAG + kind, this.#encode(kind, value, above), above);
  }

  /**
   * Returns the place of `value` below `above`, and creates it if necessary.
   * @param guess the likely result, which is tried before the hash look-up
   */
  findOrCreate(above: number, value: IndexedValue, guess: number = NO_PLACE): number {
    const isEncoded = value instanceof EncodedPrimitive;
    const kind = isEncoded ? STRING : kindOf(value);
    // Write the name into the look-up buffer (see `#encode`). An encoded string is copied without decoding.
    const length = isEncoded
      ? this.#cells.encodePart(value.bytes, value.start, value.end, above)
      : this.#encode(kind, value, above);
    const found = this.#cells.findNear(guess, FIRST_TAG + kind, length, above);
    if (found !== NO_PLACE) return found;
    const place = this.#cells.create(FIRST_TAG + kind, length, above, NO_FLAGS);
    this.#order.update(treeNumber(above, kind), place, this.#scoreOf(place, kind, value));
    return place;
  }

  above(place: number): number {
    return this.#cells.parent(place);
  }

  /** Removes a place that has none below it. Returns the place above it. */
  remove(place: number): number {
    const above = this.#cells.parent(place);
    const kind = (this.#cells.tag(place) - FIRST_TAG) as Kind;
    // The score `undefined` removes the place from its sorted index.
    this.#order.update(treeNumber(above, kind), place, undefined);
    this.#cells.drop(place);
    return above;
  }

  /** The places with values of one kind below a place, in order; undefined if there are none. */
  placesBelow(place: number, kind: Kind): OrderTree | undefined {
    return this.#order.treeOf(treeNumber(place, kind));
  }

  hasPlacesBelow(place: number): boolean {
    return ASCENDING.some((kind) => this.placesBelow(place, kind) !== undefined);
  }

  /** Number of sorted indexes. */
  get treeCount(): number {
    return this.#order.size;
  }

  /** Memory outside the heap in bytes. */
  get bytes(): number {
    return this.#cells.bytes + this.#order.bytes;
  }

  /**
   * Writes a value as a cell name into the look-up buffer of `#cells`, where the next `find` or `create` reads it.
   * Returns the length of the name.
   */
  #encode(kind: Kind, value: Value | undefined, above: number): number {
    // `orderedPart` truncates a long string to the prefix by which it is indexed.
    if (kind === STRING) return this.#cells.encode(orderedPart(value as string), above);
    // Adding 0 turns −0 into 0. All unordered values share one place.
    if (kind === NUMBER) scratch[0] = (value as number) + 0;
    else scratch[0] = kind === CONSTANT ? rankOfConstant(value) : 0;
    return this.#cells.encodeBytes(scratchBytes, above);
  }

  /**
   * The number by which a sorted index orders a place. The score of a string consists of its first six bytes, so most
   * comparisons need not read the string. Strings with equal scores, such as 'person 1' and 'person 2', are ordered by
   * all their bytes (indexes/name-order.ts).
   */
  #scoreOf(place: number, kind: Kind, value: IndexedValue): number {
    if (kind === NUMBER) return value as number;
    if (kind !== STRING) return rankOfConstant(value as Value | undefined);
    // The name is stored in 32-bit words. Word 0 is the number of the place above, so the string begins at word 1.
    const length = this.#cells.keyLength(place) - PARENT_BYTES;
    const firstWord = length > 0 ? this.#cells.keyWord(place, 1) : 0;
    const secondWord = length > WORD_BYTES ? this.#cells.keyWord(place, 2) : 0;
    return bigEndian(firstWord) * 2 ** 16 + (bigEndian(secondWord) >>> 16);
  }
}

/** Identifies the sorted index that has the values of one kind below a place. */
function treeNumber(place: number, kind: Kind): number {
  return place * KINDS + kind;
}

/** Reverses the four bytes of a word, so that the first byte of a name is the most significant. */
function bigEndian(word: number): number {
  return ((word << 24) | ((word & 0xff00) << 8) | ((word >>> 8) & 0xff00) | (word >>> 24)) >>> 0;
}
