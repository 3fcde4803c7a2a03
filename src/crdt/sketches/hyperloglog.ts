/**
 * The registers of a HyperLogLog, which estimates the number of distinct elements from the rarest pattern among their
 * hashes. The first 14 bits of an element's hash select one of 2^14 registers; its rank is the position of the first 1
 * among the other 50 bits, and a register keeps the highest rank. Merging takes the maximum of each register, so order
 * and repetition have no effect.
 *
 * Example: the first 14 bits of a hash are the number 5, and 0001… follows. This raises register 5 to rank 4. One in 16
 * hashes has that pattern, so about 16 distinct elements have probably selected this register.
 *
 * Up to 2,048 registers in use are stored as a sorted list of *entries* (index, rank), more of them as one byte per
 * register. The number of registers in use alone decides which form is used, so equal registers have equal
 * representations.
 *
 * The estimate is Ertl's, computed from the number of registers per rank. It needs no tables of measured corrections
 * and holds over the whole range. The standard error is 1.04 / √2^14 = 0.8 %; a few thousand elements are counted
 * almost exactly. It uses only +, −, ×, ÷ and √. IEEE 754 defines their results exactly, so all replicas return the
 * same estimate.
 *
 * Source: Flajolet, Fusy, Gandouet, Meunier (AofA 2007); Heule, Nunkesser, Hall (EDBT 2013) for 64-bit hashes and the
 * sparse form; Ertl, arXiv 1702.01284 for the estimate; MurmurHash3 (Appleby, public domain) for the hash.
 * Cost: 4 bytes per register in use, or 16 KiB for more than 2,048. Hashing a short element takes about 10 ns, an
 * estimate after a change 20 µs.
 */
import { mix } from '../../base/hash.js';

const INDEX_BITS = 14;
/** Number of registers. */
export const REGISTERS: number = 1 << INDEX_BITS;
/** Hash bits that determine the rank. */
const RANK_HASH_BITS = 64 - INDEX_BITS;
/** The highest rank: all of those bits are 0. */
export const MAX_RANK: number = RANK_HASH_BITS + 1;
/** An entry combines the index of a register and a rank in one number: index · 64 + rank. */
const RANK_FIELD_BITS = 6;
const RANK_MASK = (1 << RANK_FIELD_BITS) - 1;
/** Maximum size of the sparse list. */
export const MAX_SPARSE = 2048;
/** Initial capacity of the sparse list. */
const FIRST_SPARSE = 8;
const TOP_BITS = 0x80808080 | 0;
const LOW_BITS = ~TOP_BITS;

export function entryWith(index: number, rank: number): number {
  return (index << RANK_FIELD_BITS) | rank;
}

export function rankOf(entry: number): number {
  return entry & RANK_MASK;
}

export function indexOf(entry: number): number {
  return entry >>> RANK_FIELD_BITS;
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}

/**
 * The entry for an element, from a 64-bit hash of its UTF-16 code units. Two 32-bit lanes use the constants of
 * MurmurHash3's 32-bit form and of the first lane of its 128-bit form. This function must never change, because an
 * element would be counted twice if two releases hashed it differently.
 */
export function entryOf(element: string): number {
  const { length } = element;
  // The seeds of the two lanes. `a` becomes the upper half of the hash, and `b` the lower half.
  let a = 0x6d657267;
  let b = 0x616e7365;
  for (let i = 0; i < length; i += 2) {
    // Pack two code units into a word, and run one MurmurHash3 round on each lane.
    const word = element.charCodeAt(i) | (i + 1 < length ? element.charCodeAt(i + 1) << 16 : 0);
    a = (Math.imul(rotate(a ^ Math.imul(rotate(Math.imul(word, 0xcc9e2d51), 15), 0x1b873593), 13), 5) + 0xe6546b64) | 0;
    b = (Math.imul(rotate(b ^ Math.imul(rotate(Math.imul(word, 0x239b961b), 16), 0xab0e9789), 19), 5) + 0x561ccd1b) | 0;
  }
  a = mix(a ^ length);
  b = mix(b ^ length);
  // The highest bits of `a` are the index. The rank counts the leading zeros in the rest of `a`, and then in `b`.
  const remainingBits = a & ((1 << (32 - INDEX_BITS)) - 1);
  const zeros = remainingBits === 0 ? 32 - INDEX_BITS + Math.clz32(b) : Math.clz32(remainingBits) - INDEX_BITS;
  return entryWith(a >>> (32 - INDEX_BITS), zeros + 1);
}

export class Registers {
  /** Entries in ascending order, `#used` of them valid; undefined once `#dense` is in use. */
  #sparse: Uint32Array | undefined = new Uint32Array(FIRST_SPARSE);
  /** The rank of each register, by index. Replaces `#sparse` when more than MAX_SPARSE registers are in use. */
  #dense: Uint8Array | undefined;
  #used = 0;
  /** The last estimate; negative if it must be recomputed. */
  #estimate = 0;

  /** Number of registers that are not 0. */
  get used(): number {
    return this.#used;
  }

  rank(index: number): number {
    if (this.#dense !== undefined) return this.#dense[index] as number;
    const at = this.#find(index);
    const entry = at < this.#used ? ((this.#sparse as Uint32Array)[at] as number) : 0;
    return indexOf(entry) === index ? rankOf(entry) : 0;
  }

  /** Raises the register to at least the rank of the entry. Returns whether it changed. */
  raise(entry: number): boolean {
    const changed = this.#dense === undefined ? this.#raiseSparse(entry) : this.#raiseDense(this.#dense, entry);
    if (changed) this.#estimate = -1;
    return changed;
  }

  /** Merges `other` by taking the maximum of each register. Returns whether any register was raised. */
  join(other: Registers): boolean {
    if (other.#dense !== undefined) return this.#joinDense(this.#dense ?? this.#toDense(), other.#dense);
    let changed = false;
    other.forEach((entry) => {
      if (this.raise(entry)) changed = true;
    });
    return changed;
  }

  /** Joins four registers at a time. Ranks are below 128, so the top bit of each byte is free for its comparison. */
  #joinDense(dense: Uint8Array, other: Uint8Array): boolean {
    const [words, otherWords] = [new Int32Array(dense.buffer), new Int32Array(other.buffer)];
    let differences = 0;
    let used = 0;
    for (let i = 0; i < REGISTERS / 4; i++) {
      const own = words[i] as number;
      const theirs = otherWords[i] as number;
      // 0xff in each byte in which `own` is at least `theirs`.
      const stays = Math.imul((((own | TOP_BITS) - theirs) & TOP_BITS) >>> 7, 0xff);
      const joined = (own & stays) | (theirs & ~stays);
      differences |= joined ^ own;
      // 1 in each byte that is not 0. The product has their sum in its top byte.
      used += Math.imul(((joined + LOW_BITS) & TOP_BITS) >>> 7, 0x01010101) >>> 24;
      words[i] = joined;
    }
    this.#used = used;
    if (differences !== 0) this.#estimate = -1;
    return differences !== 0;
  }

  /** Like `forEach`, for the registers that are higher than those of `other`. The visitor may raise `other`. */
  forEachAbove(other: Registers, visit: (entry: number) => void): void {
    const [dense, otherDense] = [this.#dense, other.#dense];
    if (dense === undefined || otherDense === undefined)
      return this.forEach((entry) => rankOf(entry) > other.rank(indexOf(entry)) && visit(entry));
    const [words, otherWords] = [new Int32Array(dense.buffer), new Int32Array(otherDense.buffer)];
    for (let i = 0; i < REGISTERS / 4; i++)
      for (let index = 4 * i; words[i] !== otherWords[i] && index < 4 * i + 4; index++)
        if ((dense[index] as number) > (otherDense[index] as number)) visit(entryWith(index, dense[index] as number));
  }

  /** Visits the entry of each register that is not 0, in ascending order. */
  forEach(visit: (entry: number) => void): void {
    const dense = this.#dense;
    if (dense === undefined) {
      const sparse = this.#sparse as Uint32Array;
      for (let i = 0; i < this.#used; i++) visit(sparse[i] as number);
      return;
    }
    for (let index = 0; index < REGISTERS; index++) {
      const rank = dense[index] as number;
      if (rank !== 0) visit(entryWith(index, rank));
    }
  }

  copy(): Registers {
    const copy = new Registers();
    copy.#sparse = this.#sparse?.slice();
    copy.#dense = this.#dense?.slice();
    copy.#used = this.#used;
    copy.#estimate = this.#estimate;
    return copy;
  }

  /** The estimated number of distinct elements, as an integer. */
  estimate(): number {
    if (this.#estimate < 0) this.#estimate = estimateFrom(this.#histogram());
    return this.#estimate;
  }

  #histogram(): Int32Array {
    const ranks = new Int32Array(MAX_RANK + 1);
    const dense = this.#dense;
    if (dense === undefined) this.forEach((entry) => ranks[rankOf(entry)]!++);
    else for (let index = 0; index < REGISTERS; index++) ranks[dense[index] as number]!++;
    ranks[0] = REGISTERS - this.#used;
    return ranks;
  }

  #raiseDense(dense: Uint8Array, entry: number): boolean {
    const index = indexOf(entry);
    const rank = rankOf(entry);
    const previousRank = dense[index] as number;
    if (rank <= previousRank) return false;
    if (previousRank === 0) this.#used++;
    dense[index] = rank;
    return true;
  }

  #raiseSparse(entry: number): boolean {
    let sparse = this.#sparse as Uint32Array;
    const index = indexOf(entry);
    const at = this.#find(index);
    if (at < this.#used && indexOf(sparse[at] as number) === index) {
      // The indices are equal, so comparing the entries compares their ranks.
      if (entry <= (sparse[at] as number)) return false;
      sparse[at] = entry;
      return true;
    }
    if (this.#used === MAX_SPARSE) return this.#raiseDense(this.#toDense(), entry);
    if (this.#used === sparse.length) {
      const longer = new Uint32Array(sparse.length * 2);
      longer.set(sparse);
      this.#sparse = longer;
      sparse = longer;
    }
    sparse.copyWithin(at + 1, at, this.#used);
    sparse[at] = entry;
    this.#used++;
    return true;
  }

  /** Converts the sparse list into one byte per register. */
  #toDense(): Uint8Array {
    const dense = new Uint8Array(REGISTERS);
    this.forEach((entry) => {
      dense[indexOf(entry)] = rankOf(entry);
    });
    this.#dense = dense;
    this.#sparse = undefined;
    return dense;
  }

  /** The position of the register in the list, or where it would be inserted. */
  #find(index: number): number {
    const sparse = this.#sparse as Uint32Array;
    let low = 0;
    let high = this.#used;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (indexOf(sparse[middle] as number) < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Ertl's estimate: REGISTERS² / (2 · ln 2 · z), where z is the sum of 2^−rank over all registers. The loop computes z
 * by Horner's method. `sigma` and `tau` replace the terms of the registers with rank 0 and MAX_RANK.
 * @param ranks the number of registers with each rank, starting at rank 0
 */
function estimateFrom(ranks: Int32Array): number {
  const countOf = (rank: number): number => ranks[rank] as number;
  let z = REGISTERS * tau(1 - countOf(MAX_RANK) / REGISTERS);
  for (let rank = RANK_HASH_BITS; rank > 0; rank--) z = 0.5 * (z + countOf(rank));
  z += REGISTERS * sigma(countOf(0) / REGISTERS);
  return Math.round((REGISTERS / (2 * Math.LN2)) * (REGISTERS / z));
}

/**
 * Ertl's σ, the correction for empty registers: σ(x) = x + Σ x^(2^k) · 2^(k−1) for k ≥ 1. Adds terms until the sum
 * stops changing.
 * @param fraction the fraction of registers that are 0
 */
function sigma(fraction: number): number {
  if (fraction === 1) return Number.POSITIVE_INFINITY;
  let power = fraction;
  let sum = fraction;
  for (let weight = 1; ; weight *= 2) {
    power *= power;
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/**
 * Ertl's τ, the correction for saturated registers: τ(x) = (1 − x − Σ (1 − x^(2^−k))² · 2^−k) / 3 for k ≥ 1.
 * @param fraction the fraction of registers below MAX_RANK
 */
function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0;
  let root = fraction;
  let sum = 1 - fraction;
  for (let weight = 0.5; ; weight *= 0.5) {
    root = Math.sqrt(root);
    const next = sum - (1 - root) * (1 - root) * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
