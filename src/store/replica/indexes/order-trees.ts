/**
 * The sorted indexes of all keys of a replica (order-tree.ts). The tree of a small container would take more memory
 * than its packed members, so it exists only from its first reader on, until the container is idle.
 */
import type { Cells } from '../cells/cells.js';
import { CellTable, type CellValues } from './cell-table.js';
import type { Containers } from './containers.js';
import { OrderTree } from './order-tree.js';
import { LEAF_CAPACITY, NO_NODE, OrderTreeNodes } from './order-tree-nodes.js';
import { list } from '../../../crdt/containers/list.js';
import { METADATA_BYTE, stream } from '../../../crdt/containers/stream.js';
import { CellMap } from './cell-map.js';

/** The data from which the tree of a container can be built. */
interface Members {
  readonly containers: Containers;
  /** The table for the leaf of each member. */
  readonly leaves: CellValues;
  /** Undefined for a cell that belongs into no tree. */
  scoreOf(cell: number): number | undefined;
}

export class OrderTrees {
  /** The cell of a key → the index of its members. Empty indexes are deleted. */
  #byParent = new CellMap<OrderTree>();
  readonly #cells: Cells | undefined;
  readonly #nodes: OrderTreeNodes;
  /** For lists and streams, which are ordered by name alone. Both kinds of nodes share the table of leaves. */
  readonly #unscoredNodes: OrderTreeNodes;
  readonly #members: Members | undefined;
  /** Containers whose trees `releaseIdle` frees. */
  #idle: number[] = [];

  /** @param cells provides the names that order members with equal scores; if absent, their numbers order them */
  constructor(cells?: Cells, members?: Members) {
    this.#members = members;
    const leaves = members?.leaves ?? new CellTable();
    this.#nodes = new OrderTreeNodes(leaves, /* hasScores */ true);
    this.#unscoredNodes = new OrderTreeNodes(leaves, /* hasScores */ false);
    this.#cells = cells;
  }

  /** Sets a member's score; undefined removes the member. */
  update(parent: number, cell: number, score: number | undefined): void {
    let order = this.#byParent.get(parent);
    if (order === undefined) {
      // The member may still name the leaf of a released tree.
      if (this.#members !== undefined && parent > 0) this.#nodes.setLeaf(cell, NO_NODE);
      if (score === undefined || this.#isSmall(parent)) return;
      order = this.#build(parent);
    }
    this.#place(order, cell, score);
    if (order.size === 0) this.#byParent.delete(parent);
  }

  /** Loads the leaves of these cells into the processor's cache. Not for lists and streams. */
  prefetch(cells: readonly number[]): void {
    if (this.#byParent.size > 0) this.#nodes.prefetch(cells);
  }

  /** Number of indexes. */
  get size(): number {
    return this.#byParent.size;
  }

  /** Whether a cell is a member of any index. */
  has(cell: number): boolean {
    return this.#nodes.leafOf(cell) !== NO_NODE;
  }

  /** The index of a key; undefined if it has no members. Valid until `releaseIdle`. */
  treeOf(parent: number): OrderTree | undefined {
    return this.#byParent.get(parent) ?? this.#buildIfNeeded(parent);
  }

  noteIdle(parent: number): void {
    // Without calls of `releaseIdle`, the list would grow for ever.
    if (this.#idle.length < this.#byParent.size && this.#byParent.get(parent) !== undefined && this.#isSmall(parent))
      this.#idle.push(parent);
  }

  /** Must be called between commands. */
  releaseIdle(): void {
    if (this.#idle.length === 0) return;
    for (const parent of this.#idle)
      if (this.#byParent.get(parent)?.releaseIfSmall() === true) this.#byParent.delete(parent);
    this.#idle = [];
  }

  /** Memory outside the heap in bytes. */
  get bytes(): number {
    return this.#nodes.bytes + this.#unscoredNodes.bytes;
  }

  #place(order: OrderTree, cell: number, score: number | undefined): void {
    const { size } = order;
    order.setScore(cell, score);
    if (order.stream === undefined) return;
    const firstWord = (this.#cells as Cells).keyWord(cell, 1);
    if ((firstWord & 0xff) >= METADATA_BYTE) order.stream.metadata += order.size - size;
    if (firstWord === METADATA_BYTE) order.stream.trace = undefined;
  }

  /** Numbers up to 0 are no containers (key-order.ts). */
  #isSmall(parent: number): boolean {
    return parent > 0 && this.#members !== undefined && this.#members.containers.size(parent) <= LEAF_CAPACITY;
  }

  #hasMembers(parent: number): boolean {
    return parent > 0 && this.#members !== undefined && this.#members.containers.live(parent) > 0;
  }

  #buildIfNeeded(parent: number): OrderTree | undefined {
    if (!this.#hasMembers(parent)) return undefined;
    const order = this.#build(parent);
    if (order.size > 0) return order;
    this.#byParent.delete(parent);
    return undefined;
  }

  #build(parent: number): OrderTree {
    const tag = parent > 0 && this.#members !== undefined ? this.#cells?.tag(parent) : undefined;
    const order = new OrderTree(
      this.#cells,
      tag === list.tag || tag === stream.tag ? this.#unscoredNodes : this.#nodes,
    );
    if (tag === stream.tag) order.stream = { metadata: 0, trace: undefined };
    this.#byParent.set(parent, order);
    if (!this.#hasMembers(parent)) return order;
    const members = this.#members as Members;
    for (const cell of members.containers.candidates(parent)) {
      this.#nodes.setLeaf(cell, NO_NODE);
      this.#place(order, cell, members.scoreOf(cell));
    }
    return order;
  }
}
