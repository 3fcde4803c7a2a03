/** A position in an `OrderTree` that moves in one direction. Any change of the tree invalidates it. */
import type { OrderTreeNodes } from './order-tree-nodes.js';

export class TreeCursor {
  // With `declare`, V8 needs no initializer function, and inlines the construction.
  declare leaf: number;
  /** The index in the leaf. */
  declare at: number;
  declare private readonly nodes: OrderTreeNodes;
  declare private readonly step: number;

  constructor(nodes: OrderTreeNodes, leaf: number, at: number, isReversed: boolean) {
    this.leaf = leaf;
    this.at = at;
    this.nodes = nodes;
    this.step = isReversed ? -1 : 1;
  }

  get cell(): number {
    return this.nodes.item(this.leaf, this.at);
  }

  get score(): number {
    return this.nodes.score(this.leaf, this.at);
  }

  /** Moves to the next member, which must exist. */
  advance(): void {
    const { nodes, step } = this;
    this.at += step;
    if (this.at >= 0 && this.at < nodes.size(this.leaf)) return;
    this.leaf = adjacentLeaf(nodes, this.leaf, step);
    this.at = step > 0 ? 0 : nodes.size(this.leaf) - 1;
  }
}

/** The leaf after (`step` 1) or before (−1) this one, which must exist. */
export function adjacentLeaf(nodes: OrderTreeNodes, leaf: number, step: number): number {
  let node = leaf;
  while (nodes.indexInParent(node) === (step > 0 ? nodes.size(nodes.parent(node)) - 1 : 0)) node = nodes.parent(node);
  node = nodes.item(nodes.parent(node), nodes.indexInParent(node) + step);
  while (nodes.isInner(node)) node = nodes.item(node, step > 0 ? 0 : nodes.size(node) - 1);
  return node;
}
