/** Damages memory for tests: no dot is issued and no watcher is notified. */
import { typeOfName } from '../../src/crdt/registry.js';
import type { TypeName } from '../../src/crdt/crdt.js';
import { BASE, CELL } from '../../src/crdt/memory/slots.js';
import type { Engine } from '../../src/store/engine.js';

export class Corruption {
  readonly #store: Engine;

  constructor(store: Engine) {
    this.#store = store;
  }

  cell(type: TypeName, key: string, element?: string): number {
    const { cells } = this.#store.replica;
    const tag = typeOfName(type)?.tag as number;
    const root = cells.find(tag, cells.encode(key, 0), 0);
    return element === undefined ? root : this.below(root, element);
  }

  /** Returns a cell below the root of a container. */
  below(root: number, element: string): number {
    const { cells } = this.#store.replica;
    return cells.find(cells.tag(root), cells.encode(element, root), root);
  }

  /** Returns a field of a map. */
  field(key: string, type: TypeName, field: string): number {
    const { cells } = this.#store.replica;
    const root = this.cell('map', key);
    return cells.find(typeOfName(type)?.tag as number, cells.encode(field, root), root);
  }

  /** Changes the pair of numbers in one node's BASE slot. */
  setPair(cell: number, node: string, first: number, second: number): void {
    const { actors, cells, slots } = this.#store.replica;
    const base = slots.find(cells.head(cell), BASE | (actors.actorOfIncarnation(node, 1) as number));
    slots.pairs.set(slots.value(base), first, second);
    this.#store.replica.reindex(cell);
  }

  /** Changes the number in one node's slot. */
  setValue(cell: number, node: string, value: number): void {
    this.#store.replica.slots.setValue(this.#slot(cell, node), value);
    this.#store.replica.reindex(cell);
  }

  setDot(cell: number, node: string, dot: number): void {
    this.#store.replica.slots.setDot(this.#slot(cell, node), dot);
  }

  dropSlot(cell: number, node: string): void {
    const { cells, slots } = this.#store.replica;
    cells.setHead(cell, slots.remove(cells.head(cell), this.#slot(cell, node)));
    this.#store.replica.reindex(cell);
  }

  /** Removes the whole state. */
  dropState(cell: number): void {
    this.#store.replica.cells.setHead(cell, 0);
    this.#store.replica.reindex(cell);
  }

  /** Changes the object of a slot or of the cell. */
  change(cell: number, change: (object: never) => unknown): void {
    const { cells, slots } = this.#store.replica;
    let slot = slots.find(cells.head(cell), CELL);
    if (slot === 0) slot = cells.head(cell);
    slots.setValue(slot, slots.objects.add(change(slots.objects.get(slots.value(slot)) as never)));
  }

  /** Changes the last byte of an encoded value. */
  flip(cell: number): void {
    const { cells, slots } = this.#store.replica;
    const slot = cells.head(cell);
    const bytes = slots.arena.view(slots.reference(slots.value(slot))).slice();
    bytes[bytes.length - 1] = (bytes.at(-1) as number) ^ 1;
    slots.release(slots.value(slot));
    slots.setValue(slot, slots.storeBytes(bytes, 0, bytes.length));
  }

  #slot(cell: number, node: string): number {
    const { actors, cells, slots } = this.#store.replica;
    return slots.find(cells.head(cell), actors.actorOfIncarnation(node, 1) as number);
  }
}
