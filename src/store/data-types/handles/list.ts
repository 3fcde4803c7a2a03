/**
 * List: values in an order that the writers choose (crdt/containers/list.ts). Each element has an identifier, which keeps its
 * meaning when other regions insert or remove elements. An index does not, so writes name elements by identifier.
 *
 * Each element is a cell, named by its identifier, and the list is sorted by these names. The base class finds cells by
 * identifier (`elementCell`) or by a range of indexes (`cellsIn`), and reads and writes their values. Its method
 * `expiring` runs a write and sets the key's expiry atomically.
 */
import { checkWhole, describeValue } from '../../../base/argument.js';
import { checkElement } from '../../../base/element.js';
import { MerganserError } from '../../../base/error.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { copyForCaller, type LazyValue, type Storable, toStorable } from '../../../base/value.js';
import { positionBetween } from '../../../crdt/containers/list-position.js';
import * as type from '../../../crdt/containers/list.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { OrderedValues } from './ordered-values.js';
import { EffectKind } from '../../writes/effects.js';
import { pushItem } from '../../writes/elements/element-writes.js';
import type { Listing } from './listing.js';

export interface ListElement<T = unknown> {
  /** Identifies the element until it is removed, in every region. */
  readonly id: string;
  readonly value: T;
}

export class List<T = unknown> extends OrderedValues {
  constructor(access: Access, key: string) {
    super(access, key, type.list.tag);
  }

  /** Adds a value at the end. Errors: BAD_VALUE, VALUE_TOO_LARGE, TYPE_CONFLICT; then nothing has changed. */
  append(value: T, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.append(value));
    const storable = toStorable(value);
    pushItem(this.elements, storable, /* isAtStart */ false);
  }

  /** Adds a value at the start. Errors: as `append`. */
  prepend(value: T, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.prepend(value));
    const storable = toStorable(value);
    pushItem(this.elements, storable, /* isAtStart */ true);
  }

  /** Adds a value before an element. Errors: as `append`, BAD_ARGUMENT if the element does not exist. */
  insertBefore(id: string, value: T, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.insertBefore(id, value));
    // Throws for an id of the wrong type, before `toStorable` would use the id in an error message.
    if (typeof id !== 'string') checkElement(id);
    const storable = toStorable(value, id);
    this.#insert(this.#indexOf(id), storable);
  }

  /** Adds a value after an element. Errors: as `append`, BAD_ARGUMENT if the element does not exist. */
  insertAfter(id: string, value: T, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.insertAfter(id, value));
    if (typeof id !== 'string') checkElement(id);
    const storable = toStorable(value, id);
    this.#insert(this.#indexOf(id) + 1, storable);
  }

  /** Replaces the value of an element. Errors: as `append`, BAD_ARGUMENT if the element does not exist. */
  set(id: string, value: T, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.set(id, value));
    if (typeof id !== 'string') checkElement(id);
    const storable = toStorable(value, id);
    // Throws if the element does not exist.
    this.#requireCell(id);
    this.writeValue(id, storable);
  }

  /** Removes an element, if it exists. A value that another region sets at the same time survives. */
  delete(id: string, options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.elementCell(id);
    if (cell !== NO_CELL) this.removeElement(cell);
  }

  /** The value of an element, deeply frozen; undefined if the element does not exist. */
  get(id: string, options?: NoOptions): T | undefined {
    refuseOptions(options);
    return copyForCaller(this.lazyGet(id)) as T | undefined;
  }

  /** @internal */
  lazyGet(id: string): LazyValue | undefined {
    return this.valueIn(this.elementCell(id));
  }

  /** All values in order. */
  values(options?: NoOptions): T[] {
    refuseOptions(options);
    return this.listValues().toArray().map(copyForCaller) as T[];
  }

  /** @internal */
  listValues(): Listing<LazyValue> {
    return this.listCells(this.cellsIn(0, this.size()), (cell) => this.valueIn(cell));
  }

  /** @internal */
  listIds(): Listing<string> {
    return this.listCells(this.cellsIn(0, this.size()), (cell) => this.access.replica.cells.name(cell));
  }

  /** The elements with indexes in [from, to), which start at 0. */
  range(from: number, to: number, options?: NoOptions): ListElement<T>[] {
    refuseOptions(options);
    return this.listRange(from, to)
      .toArray()
      .map(({ id, value }) => ({ id, value: copyForCaller(value) as T }));
  }

  /** @internal */
  listRange(from: number, to: number): Listing<ListElement<LazyValue>> {
    const { cells } = this.access.replica;
    const listed = this.cellsIn(checkWhole('from', from, 0), checkWhole('to', to, 0));
    return this.listCells(listed, (cell) => {
      const value = this.valueIn(cell);
      return value === undefined ? undefined : { id: cells.name(cell), value };
    });
  }

  /** The cell of an element. Errors: BAD_ARGUMENT if the element does not exist. */
  #requireCell(id: string): number {
    const cell = this.elementCell(id);
    if (cell !== NO_CELL && this.isLive(cell)) return cell;
    throw new MerganserError('BAD_ARGUMENT', `${describeValue(this.key)} has no element ${describeValue(id)}`);
  }

  /** Errors: BAD_ARGUMENT if the element does not exist. */
  #indexOf(id: string): number {
    const cell = this.#requireCell(id);
    return this.sortedIndex()?.rank(cell) as number;
  }

  /**
   * Inserts an element at `index`. The list is sorted by identifier, so the new identifier is chosen between those of
   * the two neighbours. The unique number keeps concurrent insertions at the same index apart.
   */
  #insert(index: number, value: Storable): void {
    const id = positionBetween(this.nameAt(index - 1), this.nameAt(index), this.newUniqueNumber());
    this.writeValue(id, value);
    this.access.effects?.note(EffectKind.list, this.elementCell(id), 1);
  }
}
