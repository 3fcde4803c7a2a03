/**
 * The bookkeeping of the tails of chains (merge/tails.ts): which slots they have, and what a replica must have seen to
 * know them.
 *
 * Cost: 20 bytes per slot of such a chain; once there is a tail, 4 bytes per slot of the pool.
 */
import { assert } from '../../base/assert.js';
import { VersionVector } from '../version-vector.js';
import { ObjectPool } from './object-pool.js';

/** A slot at the time when the tail was formed. */
export interface SlotRecord {
  readonly slot: number;
  readonly kind: number;
  readonly actor: number;
  readonly dot: number;
}

const KIND = 0;
const SLOT = 1;
const ACTOR = 2;
const FIELDS = 3;
/** No slot and no tail has this number. */
const NONE = 0;
/** To check a shorter chain can cost less than to compare two version vectors. */
const LONG_CHAIN = 32;

export class Tail {
  /** The results of `ofTail`, by their functions. */
  summaries: Map<unknown, unknown> | undefined;
  first: number;
  /** Of all slots of the chain, ascending by kind. SLOT is NONE for an active one. */
  readonly #records: Int32Array;
  readonly #dots: Float64Array;

  constructor(settled: readonly SlotRecord[], active: readonly SlotRecord[]) {
    assert(settled.length > 0, 'a tail has a slot');
    const all = [...settled, ...active.map((record) => ({ ...record, slot: NONE }))].sort((a, b) => a.kind - b.kind);
    this.first = (settled[0] as SlotRecord).slot;
    this.#records = new Int32Array(FIELDS * all.length);
    this.#dots = new Float64Array(all.length);
    all.forEach(({ kind, slot, actor, dot }, i) => {
      this.#records[FIELDS * i + KIND] = kind;
      this.#records[FIELDS * i + SLOT] = slot;
      this.#records[FIELDS * i + ACTOR] = actor;
      this.#dots[i] = dot;
    });
  }

  get isLong(): boolean {
    return this.#dots.length >= LONG_CHAIN;
  }

  /** Whether `seen` covers all writes that the cell had when the tail was formed. No later write has changed the tail. */
  isCoveredBy({ dots: seen }: VersionVector): boolean {
    const records = this.#records;
    const dots = this.#dots;
    for (let i = 0; i < dots.length; i++) {
      const actor = records[FIELDS * i + ACTOR] as number;
      if ((dots[i] as number) > (actor < seen.length ? (seen[actor] as number) : 0)) return false;
    }
    return true;
  }

  find(kind: number): number {
    const at = this.#positionOf(kind);
    return this.#records[at + KIND] === kind ? (this.#records[at + SLOT] as number) : NONE;
  }

  /** The dot that the slot of this kind had when the tail was formed. */
  dotOf(kind: number): number {
    return this.#dots[this.#positionOf(kind) / FIELDS] as number;
  }

  has(kind: number): boolean {
    return this.find(kind) !== NONE;
  }

  delete(kind: number): void {
    this.#records[this.#positionOf(kind) + SLOT] = NONE;
    this.summaries = undefined;
  }

  forEachSlot(visit: (slot: number) => void): void {
    for (let at = SLOT; at < this.#records.length; at += FIELDS)
      if (this.#records[at] !== NONE) visit(this.#records[at] as number);
  }

  #positionOf(kind: number): number {
    let low = 0;
    for (let high = this.#dots.length - 1; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#records[FIELDS * middle + KIND] as number) < kind) low = middle + 1;
      else high = middle;
    }
    return FIELDS * low;
  }
}

const NO_INDEXES = new Int32Array(0);

export class TailTable {
  size = 0;
  readonly #tails = new ObjectPool();
  /** By slot: the index of its tail. */
  #indexes = NO_INDEXES;
  /** Covers all long tails, so that one comparison serves all cells of a frame. */
  #upperBound = new VersionVector();

  has(slot: number): boolean {
    return slot < this.#indexes.length && this.#indexes[slot] !== NONE;
  }

  /** The tail of a slot that has one. */
  of(slot: number): Tail {
    assert(this.has(slot), 'only a settled slot has a tail');
    return this.#tails.get(this.#indexes[slot] as number) as Tail;
  }

  isKnownTo(tail: Tail, seen: VersionVector): boolean {
    return (tail.isLong && seen.coversFixed(this.#upperBound)) || tail.isCoveredBy(seen);
  }

  add(settled: readonly SlotRecord[], active: readonly SlotRecord[]): void {
    assert(!settled.some(({ slot }) => this.has(slot)), 'a slot is in one tail at most');
    const tail = new Tail(settled, active);
    if (tail.isLong) {
      this.#upperBound = this.#upperBound.clone();
      for (const { actor, dot } of [...settled, ...active]) this.#upperBound.raise(actor, dot);
    }
    const index = this.#tails.add(tail);
    this.size++;
    tail.forEachSlot((slot) => {
      if (slot >= this.#indexes.length) {
        const before = this.#indexes;
        this.#indexes = new Int32Array(2 * slot);
        this.#indexes.set(before);
      }
      this.#indexes[slot] = index;
    });
  }

  /** Takes a slot out of a tail that has further ones. */
  delete(slot: number, kind: number): void {
    const tail = this.of(slot);
    assert(tail.find(kind) === slot, 'a slot leaves its tail under its own kind');
    tail.delete(kind);
    this.#indexes[slot] = NONE;
  }

  /** If the slot is in a tail, makes all slots of that tail active. */
  dissolve(slot: number): void {
    if (this.has(slot)) this.#drop(this.#indexes[slot] as number);
  }

  #drop(index: number): void {
    (this.#tails.get(index) as Tail).forEachSlot((slot) => (this.#indexes[slot] = NONE));
    this.#tails.drop(index);
    this.size--;
  }
}
