/**
 * The pending entries of large consumer groups (handles/stream-group.ts), by consumer and in the order of their
 * identifiers. A group gets its index at the first read that needs it, and loses it with its last pending entry.
 *
 * A write only moves the changed cell to the group's *unsorted* cells. The next read asks for their consumers, so that
 * merging a frame decodes no values.
 *
 * Cost: about 25 bytes per pending entry, outside the heap.
 */
import { METADATA_BYTE } from '../../../crdt/containers/stream.js';
import type { Cells } from '../../replica/cells/cells.js';
import { CellSet } from '../../replica/indexes/cell-set.js';
import { CellTable } from '../../replica/indexes/cell-table.js';
import type { OrderTree } from '../../replica/indexes/order-tree.js';
import { OrderTrees } from '../../replica/indexes/order-trees.js';
import type { Replica } from '../../replica/replica.js';

/** The values of `#owners` that are not the number of a consumer. */
const NOT_LISTED = 0;
const UNSORTED = -1;

interface Group {
  /** The start of the names of its pending entries. */
  readonly prefix: string;
  readonly unsorted: CellSet;
  /** Name → number, which identifies the consumer's tree. */
  readonly consumers: Map<string, number>;
  size: number;
}

/** How the caller reads a group. */
export interface PendingSource {
  readonly stream: number;
  readonly name: string;
  readonly prefix: string;
  cells(): ArrayLike<number>;
  consumerOf(cell: number): string;
}

export class PendingIndex {
  readonly #cells: Cells;
  readonly #trees: OrderTrees;
  /** The cell of a pending entry → the number of its consumer. */
  readonly #owners = new CellTable();
  /** The cell of a stream → its groups by name. */
  readonly #streams = new Map<number, Map<string, Group>>();
  /** Numbers that a consumer has had, and that are free again. */
  readonly #freeNumbers: number[] = [];
  #lastNumber = 0;
  readonly #observers: Replica['containerObservers'];

  constructor({ cells, containerObservers, furtherIndexes }: Replica) {
    this.#observers = containerObservers;
    furtherIndexes.push(this);
    this.#cells = cells;
    this.#trees = new OrderTrees(cells);
  }

  get bytes(): number {
    return this.#trees.bytes + this.#owners.bytes;
  }

  /** Called for each change of a cell of a stream that has an index. */
  readonly #note = (stream: number, cell: number, isLive: boolean): void => {
    const groups = this.#streams.get(stream);
    // The first word of a child's key is its parent, and the second begins its name.
    if (groups === undefined || (this.#cells.keyWord(cell, 1) & 0xff) !== METADATA_BYTE) return;
    const cellName = this.#cells.name(cell);
    for (const [name, group] of groups) {
      if (!cellName.startsWith(group.prefix)) continue;
      this.#remove(group, cell);
      if (isLive) this.#add(group, cell);
      if (group.size > 0) return;
      for (const number of group.consumers.values()) this.#freeNumbers.push(number);
      groups.delete(name);
      if (groups.size > 0) return;
      this.#streams.delete(stream);
      this.#observers.delete(stream);
      return;
    }
  };

  /** The entries of a consumer; undefined if it has none. The group must have pending entries. */
  entriesOf(source: PendingSource, consumer: string): OrderTree | undefined {
    const number = this.#sorted(source).consumers.get(consumer);
    return number === undefined ? undefined : this.#trees.treeOf(number);
  }

  /** The number of entries of each consumer that has some. The group must have pending entries. */
  counts(source: PendingSource): Map<string, number> {
    const group = this.#sorted(source);
    this.#forgetIdleConsumers(group);
    return new Map(Array.from(group.consumers, ([name, number]) => [name, this.#trees.treeOf(number)?.size ?? 0]));
  }

  #sorted(source: PendingSource): Group {
    const group = this.#streams.get(source.stream)?.get(source.name) ?? this.#create(source);
    for (const cell of group.unsorted.toArray()) {
      this.#cells.records.packIfDue();
      const consumer = source.consumerOf(cell);
      const number = group.consumers.get(consumer) ?? this.#freeNumbers.pop() ?? ++this.#lastNumber;
      group.consumers.set(consumer, number);
      group.unsorted.delete(cell);
      this.#owners.set(cell, number);
      this.#trees.update(number, cell, /* score */ 0);
    }
    if (group.consumers.size > 2 * group.size) this.#forgetIdleConsumers(group);
    return group;
  }

  #create(source: PendingSource): Group {
    const group: Group = { prefix: source.prefix, unsorted: new CellSet(), consumers: new Map(), size: 0 };
    const cells = source.cells();
    for (let i = 0; i < cells.length; i++) this.#add(group, cells[i] as number);
    const groups = this.#streams.get(source.stream) ?? new Map<string, Group>();
    this.#streams.set(source.stream, groups.set(source.name, group));
    this.#observers.set(source.stream, this.#note);
    return group;
  }

  #forgetIdleConsumers({ consumers }: Group): void {
    for (const [name, number] of consumers) {
      if (this.#trees.treeOf(number) !== undefined) continue;
      consumers.delete(name);
      this.#freeNumbers.push(number);
    }
  }

  #add(group: Group, cell: number): void {
    group.unsorted.add(cell);
    this.#owners.set(cell, UNSORTED);
    group.size++;
  }

  #remove(group: Group, cell: number): void {
    const owner = this.#owners.get(cell);
    if (owner === NOT_LISTED) return;
    if (owner === UNSORTED) group.unsorted.delete(cell);
    else this.#trees.update(owner, cell, undefined);
    this.#owners.set(cell, NOT_LISTED);
    group.size--;
  }
}
