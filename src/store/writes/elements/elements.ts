/**
 * Reads a map, set, sorted set, list or stream on bytes. It is a cursor: `find` and `next` move it to an element, whose
 * name and value are then read in place. element-writes.ts has the changes, and api/element-cursor.ts offers both to
 * front ends.
 *
 *   const fields = store.elements(map.tag, key);
 *   for (let left = fields.selectAll(); left > 0; left--) use(fields.next().name, fields.text);
 *
 * Keys and names must be valid UTF-8, and keys must not be reserved. A cursor serves one synchronous operation. A write
 * ends its selection, and a span is valid only until the store is used again.
 */
import { checkElement } from '../../../base/element.js';
import { MAX_ELEMENT_BYTES } from '../../../base/limits.js';
import { longWork } from '../../../base/long-work.js';
import { decodeSpan, type Span, copySpan } from '../../../base/span.js';
import { ITEMS_PER_STEP } from '../../../base/steps.js';
import type { LazyValue } from '../../../base/value.js';
import * as counters from '../../../crdt/scalars/counter.js';
import { flag } from '../../../crdt/scalars/flag.js';
import { map } from '../../../crdt/containers/map.js';
import * as registers from '../../../crdt/register/register.js';
import { set } from '../../../crdt/containers/set.js';
import { score } from '../../../crdt/containers/sorted.js';
import type { Access } from '../access.js';
import { CONTESTED, LIVE, NO_CELL } from '../../replica/cells/cells.js';
import type { OrderTree } from '../../replica/indexes/order-tree.js';
import type { TreeCursor } from '../../replica/indexes/order-tree-cursor.js';
import { withHiddenCounter } from './hidden-counter.js';
import type { Replica } from '../../replica/replica.js';
import { examineName } from '../../replica/cells/same-name.js';
import { expiry } from '../../../crdt/scalars/expiry.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { stringInBlock } from '../../../crdt/register/register-reads.js';

const [MAP, REGISTER, COUNTER] = [map.tag, registers.register.tag, counters.counter.tag];
const PREFETCHED_CELLS = 15;
const NO_CELLS: readonly number[] = [];
/** Above this many candidates, at least a quarter of them are live (indexes/containers.ts). */
const FEW_CANDIDATES = 256;

export class Elements {
  // With `declare`, V8 needs no initializer function, and inlines the construction.
  declare readonly access: Access;
  declare readonly replica: Replica;
  declare readonly tag: number;
  declare readonly key: Span | string;
  /** The cell of the key, or NO_CELL. Valid while `cells.lookupVersion` equals `lookupVersion`. */
  declare container: number;
  declare lookupVersion: number;
  /** The current element. */
  declare cell: number;
  /** The selection is either a list of cells or a range of the order. */
  declare private listed: ArrayLike<number>;
  declare private ordered: TreeCursor | undefined;
  declare private visited: number;

  /** Errors: KEY_TOO_LONG, TYPE_CONFLICT. */
  constructor(access: Access, tag: number, key: Span | string, container: number = access.readableCellOf(tag, key)) {
    this.access = access;
    this.replica = access.replica;
    this.tag = tag;
    this.key = key;
    this.container = container;
    this.lookupVersion = access.replica.cells.lookupVersion;
    this.cell = NO_CELL;
    this.listed = NO_CELLS;
    this.ordered = undefined;
    this.visited = 0;
  }

  get exists(): boolean {
    return this.replica.cells.hasFlag(this.container, LIVE);
  }

  /** A field that is live as several types counts once for each. */
  get size(): number {
    return this.replica.containers.live(this.container);
  }

  /** The order of a sorted set, list or stream; undefined if it is empty. */
  get order(): OrderTree | undefined {
    return this.container === NO_CELL ? undefined : this.replica.orderTrees.treeOf(this.container);
  }

  /**
   * Loads the cells after the key, which are usually its first fields, and their values into the CPU cache. The
   * processor then waits for memory twice, instead of twice for each field.
   */
  prefetch(count: number): void {
    const { cells, slots } = this.replica;
    if (this.container === NO_CELL || count < 2) return;
    cells.prefetchConsecutive(this.container, 1 + Math.min(count, PREFETCHED_CELLS));
    if (this.tag === MAP) slots.prefetchValuesAfter(this.container, Math.min(count, PREFETCHED_CELLS));
  }

  /** Moves to an element, and returns whether it exists. Errors: KEY_TOO_LONG. */
  find(name: Span): boolean {
    const { container, replica, tag } = this;
    const { cells } = replica;
    checkName(name);
    cells.records.packIfDue();
    this.ordered = undefined;
    if (container === NO_CELL) return false;
    const length = cells.encodeSpan(name, container);
    const found = cells.find(tag === MAP ? REGISTER : tag, length, container);
    const cell = found === NO_CELL ? cells.rival : found;
    const isShared = cells.hasFlag(cell, CONTESTED) || cells.tag(cell) === expiry.tag;
    this.cell = isShared ? shownField(replica, cell) : cell;
    return cells.hasFlag(this.cell, LIVE);
  }

  /** Moves to a random element of a set. Returns false if there is none. @param random returns a number in [0, 1) */
  findRandom(random: () => number): boolean {
    const { cells, containers } = this.replica;
    if (this.size === 0) return false;
    const count = containers.candidateCount(this.container);
    if (count <= FEW_CANDIDATES) {
      const position = Math.floor(random() * this.selectAll());
      this.cell = this.listed[position] as number;
      return true;
    }
    do this.cell = containers.candidateAt(this.container, Math.floor(random() * count));
    while (!cells.hasFlag(this.cell, LIVE));
    return true;
  }

  /** Selects all elements for `next`, and returns their number. A small map has the order of their creation. */
  selectAll(): number {
    const { replica } = this;
    const { records } = replica.cells;
    replica.cells.prefetchSink = records.touchColumns(records.addressOf(this.container));
    this.prefetch(this.size);
    // `candidates` returns a copy, which is filtered in place.
    const listed = replica.containers.candidates(this.container) as number[] | Int32Array;
    let count = 0;
    for (let i = 0; i < listed.length; i++) {
      const cell = listed[i] as number;
      const flags = replica.cells.flags(cell);
      if ((flags & LIVE) !== 0 && ((flags & CONTESTED) === 0 || shownField(replica, cell) === cell))
        listed[count++] = cell;
    }
    this.listed = listed;
    this.ordered = undefined;
    this.visited = 0;
    return count;
  }

  /** Selects the existing ones of the ranks [from, to) for `next`, and returns their number. */
  selectRange(from: number, to: number, isReversed = false): number {
    const { order } = this;
    const first = Math.max(0, from);
    const end = Math.min(to, order?.size ?? 0);
    if (order === undefined || first >= end) return 0;
    this.ordered = order.cursorAt(isReversed ? end - 1 : first, isReversed);
    this.visited = 0;
    return end - first;
  }

  /** Moves to the next selected element, which must exist. */
  next(): this {
    const { ordered, visited } = this;
    this.replica.cells.records.packIfDue();
    if (visited > 0) ordered?.advance();
    this.cell = ordered === undefined ? (this.listed[visited] as number) : ordered.cell;
    if (++this.visited % ITEMS_PER_STEP === 0) longWork.noteProgress();
    return this;
  }

  get name(): Span {
    return this.replica.cells.nameSpan(this.cell);
  }

  /** The position of the current element in the order. */
  get rank(): number | undefined {
    return this.order?.rank(this.cell);
  }

  /** The number of members with a lower score. With `orEqual`, those with this score count too. */
  countBelow(limit: number, orEqual: boolean): number {
    return this.order?.countBelow(limit, orEqual) ?? 0;
  }

  get score(): number {
    const { cells, slots } = this.replica;
    return this.ordered === undefined ? score(slots, cells.head(this.cell)) : this.ordered.score;
  }

  /** The encoded value of an item (base/bytes.ts); undefined if `value` must compute or load it. */
  get encoded(): Span | undefined {
    const { cells, slots } = this.replica;
    return registers.encodedValue(slots, cells.head(this.cell));
  }

  /** The content of a string or of bytes; undefined if `value` must be used. */
  get text(): Span | undefined {
    const { cells, slots } = this.replica;
    const block = cells.soleBlockAddress(this.cell, this.tag === MAP ? REGISTER : this.tag);
    return block === -1 ? this.searchText() : stringInBlock(slots, block);
  }

  private searchText(): Span | undefined {
    const { cells, slots } = this.replica;
    const isRegister = this.tag !== MAP || cells.tag(this.cell) === REGISTER;
    return isRegister ? registers.storedString(slots, cells.head(this.cell)) : undefined;
  }

  /** The value of an item in a form that stays valid, without decoding it if possible. */
  copyOfValue(): LazyValue {
    const { encoded } = this;
    if (encoded === undefined) return this.value as LazyValue;
    const copy = new Uint8Array(encoded.end - encoded.start);
    copySpan(encoded, copy, 0);
    return new EncodedValue(copy);
  }

  /** Any value of a field or item. Only a counter beyond the safe integers is a `bigint`. */
  get value(): LazyValue | bigint {
    const { cell, replica } = this;
    const { cells, containers, slots } = replica;
    const head = cells.head(cell);
    switch (cells.tag(cell)) {
      case COUNTER: {
        const count = counters.value(slots, head);
        return Math.abs(count) < Number.MAX_SAFE_INTEGER ? count : counters.exactSum(slots, head);
      }
      case flag.tag:
        return true;
      case set.tag: {
        const live = Array.from(containers.candidates(cell)).filter((element) => cells.hasFlag(element, LIVE));
        for (const element of live) replica.moment.hold(cells.keyLength(element));
        return live.map((element) => cells.name(element)).sort();
      }
      default:
        return withHiddenCounter(replica, cell, registers.lazyValue(slots, head) as LazyValue);
    }
  }
}

/** Errors: KEY_TOO_LONG. */
export function checkName(name: Span | string): void {
  if (typeof name === 'string') checkElement(name);
  else if (name.end - name.start > MAX_ELEMENT_BYTES) checkElement(decodeSpan(name));
}

/** The live cells with the name of a field, starting with the one that readers see. */
export function liveCellsOfField(replica: Replica, cell: number): number[] {
  const { cells } = replica;
  const parent = cells.parent(cell);
  const { bytes, start, end } = cells.nameSpan(cell);
  return examineName(replica, cells.encodePart(bytes, start, end, parent), parent).live;
}

function shownField(replica: Replica, cell: number): number {
  return liveCellsOfField(replica, cell)[0] ?? NO_CELL;
}
