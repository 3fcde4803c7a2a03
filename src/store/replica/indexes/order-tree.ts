/**
 * Sorted indexes: the members of each sorted set by (score, name), the visible members of each presence by name, and
 * the values in an index of a collection (collections/value-index.ts). They answer ranks and ranges without sorting. An
 * index is local and not replicated; all replicas arrive at the same order.
 *
 * Each index is a counted B+-tree. Its leaves contain *members*, which are cells, and its inner nodes contain children.
 * Both are *entries* of their node. An inner node knows the number of members below each child, and its first score.
 *
 * Example, with three members per leaf:
 *
 *   inner node   [3 members from score 10]      [2 members from score 40]
 *   leaves       [ann 10, bob 20, cat 20]       [dan 40, eve 70]
 *
 * The rank of `eve` is 4: one member precedes it in its leaf, and 3 are in the leaves before. The member with rank 3 is
 * in the second leaf, because the first one has only the ranks 0 to 2.
 *
 * A million members need three levels: leaves, inner nodes and root. A cell knows its leaf, so removing a member
 * searches a single leaf. If a member's new score still belongs in that leaf, the member moves only within it. A full
 * node is split. If the next entry belongs at its end, the split is uneven, so members added in order fill their
 * leaves. A nearly empty node is merged into a neighbour.
 *
 * A member is identified by the number of its cell. A node is a number too: its address in the typed arrays of
 * `OrderTreeNodes`, which all trees of an `OrderTrees` share. These accessors read a node:
 *
 *   `size(node)`       the number of its entries; `total(node)` is the number of members in its subtree
 *   `item(node, i)`    entry `i`: a member in a leaf, a child in an inner node
 *   `score(node, i)`   the score of that member, or the first score below that child
 *   `count(node, i)`   the number of members below that child
 *
 * Hot loops read the arrays directly: the items in `words(node)` from `itemsAt` on, and the scores in `numbers(node)`
 * from `scoresAt` on.
 *
 * Invariants: the index contains exactly the live, visible members under their current scores; an inner node has the
 * current first score and the number of members of each child.
 * Cost: that of order-tree-nodes.ts, without objects per member or node. A change among a million members touches about
 * twenty cache lines.
 * Source: Comer, The Ubiquitous B-Tree (1979).
 */
import type { Cells } from '../cells/cells.js';
import { compareNames, compareNameWith } from './name-order.js';
import { INNER_CAPACITY, itemsAt, LEAF_CAPACITY, NO_NODE, type OrderTreeNodes, scoresAt } from './order-tree-nodes.js';
import { adjacentLeaf, TreeCursor } from './order-tree-cursor.js';

/** Scores per cache line. */
const SCORES_PER_LINE = 8;

/** The position of a reader that goes through the members in order. */
export interface Bookmark {
  /**
   * Number of members before the position. If a member is inserted before the position, the bookmark moves back to that
   * member, so that the reader misses none.
   */
  rank: number;
  /** Lets the reader invalidate its bookmark: calling `bookmark` with a different version restarts at rank 0. */
  readonly version: number;
}

export interface StreamSummary {
  /** The number of members that are no entries. They come last. */
  metadata: number;
  /** The decoded trace (elements/stream-entries.ts), until its cell changes. */
  trace: unknown;
  /** The readers of the bookmarks that all cursors share (handles/stream-pages.ts). */
  places?: unknown[];
}

/** The index of one key. */
export class OrderTree {
  size = 0;
  /**
   * Reader → its bookmark; created on first use. Any value can identify a reader. A stream's consumer group uses its
   * own cell, which is a member of this tree, and `setScore` deletes the bookmark when that member is removed.
   */
  #bookmarks: Map<unknown, Bookmark> | undefined;
  /** Set for the tree of a stream, and maintained by order-trees.ts. */
  stream: StreamSummary | undefined;
  /** The outermost leaves; NO_NODE until they are needed after a change of the tree's shape. */
  #firstLeaf = NO_NODE;
  #lastLeaf = NO_NODE;
  /** The place of the last insertion, beside which lists and streams usually continue. Reset when a node is freed. */
  #fingerLeaf = NO_NODE;
  #fingerAt = 0;
  #root = NO_NODE;
  /** Number of levels above the leaves. */
  #height = 0;
  /** Provides the names that break ties between equal scores. If undefined, the cell numbers break ties. */
  readonly #cells: Cells | undefined;
  readonly #nodes: OrderTreeNodes;

  constructor(cells: Cells | undefined, nodes: OrderTreeNodes) {
    this.#cells = cells;
    this.#nodes = nodes;
  }

  /** Sets a member's score; undefined removes the member. */
  setScore(cell: number, score: number | undefined): void {
    if (this.#bookmarks === undefined || this.#bookmarks.size === 0) return this.#placeMember(cell, score);
    const oldRank = this.rank(cell);
    this.#placeMember(cell, score);
    const newRank = this.rank(cell);
    if (oldRank === newRank) return;
    // The removed member may itself identify a reader.
    if (newRank === undefined) this.#bookmarks.delete(cell);
    for (const bookmark of this.#bookmarks.values()) {
      // A removal before the bookmark shifts it by one. An insertion before it rewinds it to the inserted member.
      if (oldRank !== undefined && oldRank < bookmark.rank) bookmark.rank--;
      if (newRank !== undefined && newRank < bookmark.rank) bookmark.rank = newRank;
    }
  }

  /** The bookmark of a reader, which is created if necessary. */
  bookmark(reader: unknown, version = 0): Bookmark {
    this.#bookmarks ??= new Map();
    let bookmark = this.#bookmarks.get(reader);
    if (bookmark?.version !== version) {
      bookmark = { rank: 0, version };
      this.#bookmarks.set(reader, bookmark);
    }
    return bookmark;
  }

  removeBookmark(reader: unknown): void {
    this.#bookmarks?.delete(reader);
  }

  /** Frees a tree of one leaf that no reader follows, without visiting its members. Returns whether it did. */
  releaseIfSmall(): boolean {
    if (this.#height > 0 || (this.#bookmarks?.size ?? 0) > 0) return false;
    this.#nodes.free(this.#root);
    this.#root = NO_NODE;
    this.size = 0;
    return true;
  }

  /** Inserts, moves or removes a member, without regard to bookmarks. */
  #placeMember(cell: number, score: number | undefined): void {
    const nodes = this.#nodes;
    const leaf = nodes.leafOf(cell);
    if (score === undefined) {
      if (leaf === NO_NODE) return;
      nodes.setLeaf(cell, NO_NODE);
      this.#removeAt(leaf, nodes.positionOf(leaf, cell));
      return;
    }
    if (leaf !== NO_NODE || this.#height === 0 || !this.#insertAtFinger(cell, score))
      this.#placeBySearch(leaf, cell, score);
  }

  /** @param leaf the member's present leaf, or NO_NODE */
  #placeBySearch(leaf: number, cell: number, score: number): void {
    const nodes = this.#nodes;
    if (this.#root === NO_NODE) this.#root = nodes.newLeaf();
    const target = this.#leafFor(score, cell);
    if (leaf === NO_NODE) this.#insert(target, cell, score);
    else if (leaf === target) this.#moveWithinLeaf(leaf, cell, score);
    else {
      // Insert before removing, because the removal can merge leaves and so free `target`.
      const at = nodes.positionOf(leaf, cell);
      this.#insert(target, cell, score);
      this.#removeAt(leaf, at);
    }
  }

  /** The score of a member. */
  scoreOf(cell: number): number {
    const leaf = this.#nodes.leafOf(cell);
    return this.#nodes.score(leaf, this.#nodes.positionOf(leaf, cell));
  }

  /** Number of members before this one; undefined if the member is not in the index. */
  rank(cell: number): number | undefined {
    const nodes = this.#nodes;
    const leaf = nodes.leafOf(cell);
    if (leaf === NO_NODE) return undefined;
    let rank = nodes.positionOf(leaf, cell);
    for (let node = leaf; nodes.parent(node) !== NO_NODE; node = nodes.parent(node))
      rank += this.#membersBefore(nodes.parent(node), nodes.indexInParent(node));
    return rank;
  }

  /** Number of members with a lower score, or with `orEqual` also those with an equal one. */
  countBelow(score: number, orEqual: boolean): number {
    return this.#countWhile((node, i) => isBelow(this.#nodes.score(node, i), score, orEqual));
  }

  /** Number of names before this one, if all members have the same score. `orEqual` also counts the name itself. */
  countNamesBefore(name: Uint8Array, orEqual: boolean): number {
    const isBefore = (node: number, i: number): boolean => {
      const order = compareNameWith(this.#cells as Cells, this.#firstMember(node, i), name);
      return order < 0 || (orEqual && order === 0);
    };
    // Many searches are for the start, and each probe may unpack a page.
    return this.size > 0 && isBefore(this.#root, 0) ? this.#countWhile(isBefore) : 0;
  }

  /** The ranks [from, to) of the names that begin with `prefix`, if all members have the same score. */
  ranksWithPrefix(prefix: Uint8Array): [from: number, to: number] {
    // The byte 0xff never occurs in UTF-8, so `end` sorts after every name with the prefix.
    const end = new Uint8Array(prefix.length + 1).fill(0xff, prefix.length);
    end.set(prefix);
    return [this.countNamesBefore(prefix, /* orEqual */ false), this.countNamesBefore(end, /* orEqual */ false)];
  }

  /**
   * Counts the leading members that satisfy `holds`, by a binary search on each level. `holds` tests the first member
   * of entry `i` of a node. It must be true up to some member, and false for all later members.
   */
  #countWhile(holds: (node: number, i: number) => boolean): number {
    const nodes = this.#nodes;
    let sum = 0;
    for (let node = this.#root; node !== NO_NODE;) {
      const size = nodes.size(node);
      // Test the last entry first, because streams usually search near their end.
      let low = size > 0 && holds(node, size - 1) ? size : 0;
      for (let high = size - 1; low < high;) {
        const middle = (low + high) >>> 1;
        if (holds(node, middle)) low = middle + 1;
        else high = middle;
      }
      if (!nodes.isInner(node)) return sum + low;
      if (low === 0) return sum;
      // `holds` is true for the first `low` children. All but the last of them count in full; descend into the last.
      sum += this.#membersBefore(node, low - 1);
      node = nodes.item(node, low - 1);
    }
    return sum;
  }

  /** Visits the members with ranks in [from, to) in order. Stops and returns false if `visit` returns false. */
  range(from: number, to: number, visit: (cell: number, score: number) => boolean | void): boolean {
    const nodes = this.#nodes;
    let remaining = Math.min(to, this.size) - from;
    if (remaining <= 0) return true;
    let { leaf, at } = this.cursorAt(from);
    for (;;) {
      const words = nodes.words(leaf);
      const numbers = nodes.numbers(leaf);
      const items = itemsAt(leaf);
      const scores = scoresAt(leaf, nodes.capacity(leaf));
      const end = Math.min(nodes.size(leaf), at + remaining);
      remaining -= end - at;
      for (; at < end; at++) {
        this.#cells?.records.packIfDue();
        if (visit(words[items + at] as number, numbers[scores + at] as number) === false) return false;
      }
      if (remaining === 0) return true;
      leaf = adjacentLeaf(nodes, leaf, 1);
      at = 0;
    }
  }

  /** The members with ranks in [from, to) in order, and their scores. Cost: some nanoseconds per member. */
  copy(from: number, to: number): { readonly cells: Int32Array; readonly scores: Float64Array } {
    const nodes = this.#nodes;
    const count = Math.max(0, Math.min(to, this.size) - from);
    const cells = new Int32Array(count);
    const scores = new Float64Array(count);
    if (count === 0) return { cells, scores };
    let { leaf, at } = this.cursorAt(from);
    for (let done = 0; ;) {
      const length = Math.min(nodes.size(leaf) - at, count - done);
      const first = itemsAt(leaf) + at;
      const firstScore = scoresAt(leaf, nodes.capacity(leaf)) + at;
      cells.set(nodes.words(leaf).subarray(first, first + length), done);
      scores.set(nodes.numbers(leaf).subarray(firstScore, firstScore + length), done);
      done += length;
      if (done === count) return { cells, scores };
      leaf = adjacentLeaf(nodes, leaf, 1);
      at = 0;
    }
  }

  /** The position of an existing rank. At each level, it counts from the nearer end of the node. */
  cursorAt(rank: number, isReversed = false): TreeCursor {
    const nodes = this.#nodes;
    if (this.#height > 0 && rank < LEAF_CAPACITY) {
      const first = this.#outermostLeaf(false);
      if (rank < nodes.size(first)) return new TreeCursor(nodes, first, rank, isReversed);
    } else if (this.#height > 0 && this.size - rank <= LEAF_CAPACITY) {
      const last = this.#outermostLeaf(true);
      const at = nodes.size(last) - (this.size - rank);
      if (at >= 0) return new TreeCursor(nodes, last, at, isReversed);
    }
    return this.#descendTo(rank, isReversed);
  }

  #descendTo(rank: number, isReversed: boolean): TreeCursor {
    const nodes = this.#nodes;
    let node = this.#root;
    let total = this.size;
    let rankInNode = rank;
    for (let level = this.#height; level > 0; level--) {
      let child: number;
      if (rankInNode < total / 2) {
        for (child = 0; nodes.count(node, child) <= rankInNode; child++) rankInNode -= nodes.count(node, child);
      } else {
        let fromEnd = total - rankInNode;
        for (child = nodes.size(node) - 1; nodes.count(node, child) < fromEnd; child--)
          fromEnd -= nodes.count(node, child);
        rankInNode = nodes.count(node, child) - fromEnd;
      }
      total = nodes.count(node, child);
      node = nodes.item(node, child);
    }
    return new TreeCursor(nodes, node, rankInNode, isReversed);
  }

  /** Changes the score of a member that stays in its leaf. */
  #moveWithinLeaf(leaf: number, cell: number, score: number): void {
    const nodes = this.#nodes;
    const at = nodes.positionOf(leaf, cell);
    const oldScore = nodes.score(leaf, at);
    if (score === oldScore) return;
    const preceding = this.#countAtOrBefore(leaf, nodes.capacity(leaf), nodes.size(leaf), score, cell);
    // If the score rises, the count includes the member's own old entry.
    const to = score > oldScore ? preceding - 1 : preceding;
    nodes.move(leaf, at, to, score);
    if (at === 0 || to === 0) this.#updateFirstScore(leaf);
  }

  /** Inserts a member into the leaf that `#leafFor` has chosen. If the leaf is full, makes room and retries. */
  #insert(leaf: number, cell: number, score: number): void {
    const nodes = this.#nodes;
    const size = nodes.size(leaf);
    // A leaf is smaller than LEAF_CAPACITY only if it is the root. Using the constant lets the processor load the
    // scores without first waiting for the leaf's header.
    const capacity = this.#height === 0 ? nodes.capacity(leaf) : LEAF_CAPACITY;
    const at = this.#countAtOrBefore(leaf, capacity, size, score, cell);
    if (size === nodes.capacity(leaf)) {
      if (size === LEAF_CAPACITY) this.#split(leaf, at);
      else this.#growRootLeaf(leaf);
      this.#insert(this.#leafFor(score, cell), cell, score);
      return;
    }
    this.#insertAt(leaf, at, cell, score);
  }

  /** Returns false unless the member belongs directly before or after the finger, and that leaf has room. */
  #insertAtFinger(cell: number, score: number): boolean {
    const nodes = this.#nodes;
    const leaf = this.#fingerLeaf;
    const finger = this.#fingerAt;
    const size = leaf === NO_NODE ? 0 : nodes.size(leaf);
    if (finger >= size || size === LEAF_CAPACITY) return false;
    const isAfter = this.#precedes(leaf, finger, cell, score);
    const other = isAfter ? finger + 1 : finger - 1;
    const fits =
      other >= 0 && other < size
        ? this.#precedes(leaf, other, cell, score) !== isAfter
        : leaf === this.#outermostLeaf(isAfter);
    if (fits) this.#insertAt(leaf, isAfter ? other : finger, cell, score);
    return fits;
  }

  #precedes(leaf: number, i: number, cell: number, score: number): boolean {
    const other = this.#nodes.hasScores ? this.#nodes.score(leaf, i) : score;
    return other < score || (other === score && this.#isTieAtOrBefore(leaf, i, cell));
  }

  /** For a tree with inner nodes. */
  #outermostLeaf(isLast: boolean): number {
    if (this.#firstLeaf === NO_NODE) {
      this.#firstLeaf = this.#descendTo(0, false).leaf;
      this.#lastLeaf = this.#descendTo(this.size - 1, false).leaf;
    }
    return isLast ? this.#lastLeaf : this.#firstLeaf;
  }

  #insertAt(leaf: number, at: number, cell: number, score: number): void {
    const nodes = this.#nodes;
    this.#fingerLeaf = this.#height > 0 ? leaf : NO_NODE;
    this.#fingerAt = at;
    nodes.insert(leaf, at, score, cell);
    nodes.setLeaf(cell, leaf);
    if (at === 0 && nodes.hasScores && (nodes.size(leaf) === 1 || nodes.score(leaf, 1) !== score))
      this.#updateFirstScore(leaf);
    this.#addToCounts(leaf, 1);
  }

  #removeAt(leaf: number, at: number): void {
    const nodes = this.#nodes;
    nodes.remove(leaf, at);
    const size = nodes.size(leaf);
    if (at === 0 && size > 0 && nodes.hasScores) this.#updateFirstScore(leaf);
    this.#addToCounts(leaf, -1);
    // Trying at every size would cost more than the few bytes that an earlier merge saves.
    if (size < LEAF_CAPACITY / 4 && size % 8 === 0) this.#mergeIfSparse(leaf);
  }

  /** The leaf in which (score, cell) belongs: the last leaf that begins at or before it, or else the first leaf. */
  #leafFor(score: number, cell: number): number {
    const nodes = this.#nodes;
    let node = this.#root;
    for (let level = this.#height; level > 0; level--) {
      const preceding = this.#countAtOrBefore(node, INNER_CAPACITY, nodes.size(node), score, cell);
      node = nodes.item(node, Math.max(0, preceding - 1));
    }
    return node;
  }

  /**
   * The number of entries in the node that sort at or before (score, cell). To wait for only one cache miss, it first
   * compares the last score of each cache line, and then searches within the right line.
   */
  #countAtOrBefore(node: number, capacity: number, size: number, score: number, cell: number): number {
    const nodes = this.#nodes;
    const scores = nodes.numbers(node);
    const first = scoresAt(node, capacity);
    // All entries have the new score, so only names decide.
    if (size > SCORES_PER_LINE && scores[first] === score && scores[first + size - 1] === score)
      return this.#countAtOrBeforeByName(node, size, cell);
    // A shortcut for appending, because scores such as timestamps usually grow.
    if (size > 0 && (scores[first + size - 1] as number) < score) return size;
    let i = 0;
    for (; i + SCORES_PER_LINE <= size; i += SCORES_PER_LINE) {
      const other = scores[first + i + SCORES_PER_LINE - 1] as number;
      if (other > score || (other === score && !this.#isTieAtOrBefore(node, i + SCORES_PER_LINE - 1, cell))) break;
    }
    for (; i < size; i++) {
      const other = scores[first + i] as number;
      if (other > score || (other === score && !this.#isTieAtOrBefore(node, i, cell))) break;
    }
    return i;
  }

  /**
   * `#countAtOrBefore` for a node in which all scores are equal. Uses a binary search, because reading each name is a
   * cache miss.
   */
  #countAtOrBeforeByName(node: number, size: number, cell: number): number {
    // Test both ends first, because lists and streams usually grow there.
    if (this.#isTieAtOrBefore(node, size - 1, cell)) return size;
    if (!this.#isTieAtOrBefore(node, 1, cell)) return this.#isTieAtOrBefore(node, 0, cell) ? 1 : 0;
    let low = 2;
    for (let high = size - 1; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#isTieAtOrBefore(node, middle, cell)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The tie-break for equal scores: whether the first member of entry `i` sorts at or before `cell`. */
  #isTieAtOrBefore(node: number, i: number, cell: number): boolean {
    const first = this.#firstMember(node, i);
    return this.#cells === undefined ? first <= cell : compareNames(this.#cells, first, cell) <= 0;
  }

  /** The first member of an entry: the entry itself in a leaf, or the first member below a child. */
  #firstMember(node: number, i: number): number {
    const nodes = this.#nodes;
    let holder = node;
    let item = nodes.item(node, i);
    while (nodes.isInner(holder)) {
      holder = item;
      item = nodes.item(holder, 0);
    }
    return item;
  }

  /** Number of members in the subtrees of the first `at` children of an inner node. */
  #membersBefore(node: number, at: number): number {
    const nodes = this.#nodes;
    const size = nodes.size(node);
    if (at <= size / 2) return nodes.countIn(node, 0, at);
    const total = node === this.#root ? this.size : nodes.count(nodes.parent(node), nodes.indexInParent(node));
    return total - nodes.countIn(node, at, size);
  }

  /** Propagates a new first score to the parents. */
  #updateFirstScore(node: number): void {
    const nodes = this.#nodes;
    const score = nodes.score(node, 0);
    for (let child = node; nodes.parent(child) !== NO_NODE; child = nodes.parent(child)) {
      nodes.setScore(nodes.parent(child), nodes.indexInParent(child), score);
      if (nodes.indexInParent(child) !== 0) return;
    }
  }

  /** Counts an added or removed member in the tree's size, and in all ancestors of its leaf. */
  #addToCounts(leaf: number, change: 1 | -1): void {
    this.size += change;
    this.#nodes.addToAncestors(leaf, change);
  }

  /** Replaces a small root leaf with a leaf of twice the capacity. */
  #growRootLeaf(leaf: number): void {
    const nodes = this.#nodes;
    this.#root = nodes.newLeaf(leaf);
    nodes.moveEntries(leaf, 0, this.#root);
    nodes.free(leaf);
  }

  /**
   * Splits a full node in half. If the next entry belongs at either end, that side gets at most an eighth.
   * @param at the position at which the next entry will be inserted
   */
  #split(node: number, at: number): void {
    const nodes = this.#nodes;
    this.#firstLeaf = NO_NODE;
    // First ensure that the node has a parent with room for the new sibling.
    if (nodes.parent(node) === NO_NODE) {
      this.#root = nodes.newInner();
      this.#height++;
      nodes.insert(this.#root, 0, nodes.score(node, 0), node);
    } else if (nodes.size(nodes.parent(node)) === INNER_CAPACITY)
      this.#split(nodes.parent(node), nodes.indexInParent(node) + 1);
    const size = nodes.size(node);
    // `newLeaf(node)` doubles the capacity of `node` only up to LEAF_CAPACITY, so the sibling has the same capacity.
    const sibling = nodes.isInner(node) ? nodes.newInner() : nodes.newLeaf(node);
    if (at === 0 && !nodes.hasScores && !nodes.isInner(node)) return this.#splitOffFirst(node, sibling);
    const keptEntries = at >= size - 1 ? size - size / 8 : at <= 1 ? size / 8 : size / 2;
    nodes.moveEntries(node, keptEntries, sibling);
    const parent = nodes.parent(node);
    nodes.addCount(parent, nodes.indexInParent(node), -nodes.total(sibling));
    nodes.insert(parent, nodes.indexInParent(node) + 1, nodes.score(sibling, 0), sibling);
  }

  /** Moves the first member into an empty leaf before its own, for a list that grows at its start. */
  #splitOffFirst(leaf: number, sibling: number): void {
    const nodes = this.#nodes;
    const cell = nodes.item(leaf, 0);
    nodes.remove(leaf, 0);
    nodes.insert(sibling, 0, 0, cell);
    nodes.setLeaf(cell, sibling);
    nodes.addCount(nodes.parent(leaf), nodes.indexInParent(leaf), -1);
    nodes.insert(nodes.parent(leaf), nodes.indexInParent(leaf), 0, sibling);
  }

  /** Releases an empty root. An inner root with a single child is replaced by that child. */
  #shrinkRoot(): void {
    const nodes = this.#nodes;
    const root = this.#root;
    if (nodes.size(root) === 0) {
      nodes.free(root);
      this.#root = NO_NODE;
      this.#height = 0;
    } else if (nodes.size(root) === 1 && nodes.isInner(root)) {
      this.#root = nodes.item(root, 0);
      nodes.free(root);
      this.#height--;
      nodes.makeRoot(this.#root);
      this.#shrinkRoot();
    }
  }

  /**
   * Removes an empty node, or merges a node that is less than a quarter full with its left sibling (a first child, with
   * its right sibling). The parent then has one child less, so it is checked in turn.
   */
  #mergeIfSparse(node: number): void {
    const nodes = this.#nodes;
    const parent = nodes.parent(node);
    if (parent === NO_NODE) return this.#shrinkRoot();
    const size = nodes.size(node);
    if (size >= nodes.capacity(node) / 4) return;
    const emptied = size === 0 ? node : this.#mergeChildren(parent, Math.max(0, nodes.indexInParent(node) - 1));
    if (emptied === NO_NODE) return;
    const at = nodes.indexInParent(emptied);
    nodes.remove(parent, at);
    this.#fingerLeaf = this.#firstLeaf = NO_NODE;
    nodes.free(emptied);
    if (at === 0 && nodes.size(parent) > 0) this.#updateFirstScore(parent);
    this.#mergeIfSparse(parent);
  }

  /**
   * Moves all entries of child `at + 1` into child `at`, if that leaves it at most three quarters full. Returns the
   * emptied child, which the caller must remove, or NO_NODE.
   */
  #mergeChildren(parent: number, at: number): number {
    const nodes = this.#nodes;
    if (at + 1 >= nodes.size(parent)) return NO_NODE;
    const [left, right] = [nodes.item(parent, at), nodes.item(parent, at + 1)];
    if (nodes.size(left) + nodes.size(right) > (nodes.capacity(left) * 3) / 4) return NO_NODE;
    nodes.addCount(parent, at, nodes.count(parent, at + 1));
    nodes.moveEntries(right, 0, left);
    return right;
  }
}

function isBelow(score: number, limit: number, orEqual: boolean): boolean {
  return score < limit || (orEqual && score === limit);
}
