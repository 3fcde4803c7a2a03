/**
 * Counts distinct values, also after removals: it keeps how often each 32-bit hash occurs, or for sketches each entry
 * of a register. Where many hashes would be sent, or need not be kept, a HyperLogLog replaces them.
 */
import { fromBase64url, toBase64url } from '../../../../base/base64url.js';
import { Reader, Writer } from '../../../../base/bytes.js';
import { hashText, mix } from '../../../../base/hash.js';
import { readWhole, writeWhole } from '../../../../crdt/sketches/hyperloglog-codec.js';
import { entryWith, indexOf, rankOf, REGISTERS, Registers } from '../../../../crdt/sketches/hyperloglog.js';
import type { Aggregate } from './aggregate.js';
import { IntMap } from './int-map.js';

const MAX_SENT_HASHES = 1024;
/** For a count that sees no removals. */
const MAX_KEPT_HASHES = 90_000;

/** A number and its text count as one value, because files do not tell them apart. */
export function hashOfValue(value: string | number | boolean): number {
  return mix(hashText(`${value}`));
}

function entryOfHash(hash: number): number {
  return entryWith(hash & (REGISTERS - 1), Math.clz32(hash | (REGISTERS - 1)) + 1);
}

export class Distinct implements Aggregate {
  readonly #isLive: boolean;
  /** Undefined once only `#registers` count. */
  #counts: IntMap | undefined = new IntMap();
  /** Whether `#counts` has entries of registers instead of hashes. */
  #hasSketches = false;
  /** Built on demand, and discarded when a register may have fallen. */
  #registers: Registers | undefined;
  /** In a live count, the sketches among the merged states. The others can be hashes. */
  #merged: Distinct | undefined;

  constructor(isLive: boolean) {
    this.#isLive = isLive;
  }

  add(input: number | Registers, sign: number): void {
    if (typeof input === 'number') return this.#count(input, entryOfHash(input), sign);
    this.#hasSketches = true;
    if (this.#isLive) input.forEach((entry) => this.#count(entry, entry, sign));
    else this.#dropCounts().join(input);
  }

  get value(): number | null {
    if (this.#merged !== undefined) {
      const union = new Registers();
      for (const part of [this, this.#merged]) union.join(part.#sketch());
      return union.estimate() || null;
    }
    const count = this.#counts === undefined || this.#hasSketches ? this.#sketch().estimate() : this.#counts.size;
    return count === 0 ? null : count;
  }

  get bytes(): number {
    return (this.#counts?.bytes ?? 0) + Math.min(REGISTERS, 8 * (this.#registers?.used ?? 0));
  }

  state(): number[] | string {
    if (this.#counts === undefined || this.#hasSketches || this.#counts.size > MAX_SENT_HASHES) {
      const w = new Writer();
      writeWhole(this.#sketch(), w);
      return toBase64url(w.finish());
    }
    const hashes: number[] = [];
    this.#counts.forEach((hash) => hashes.push(hash));
    return hashes;
  }

  merge(state: number[] | string, sign: number): void {
    if (typeof state !== 'string') return state.forEach((hash) => this.add(hash, sign));
    const r = new Reader(fromBase64url(state) as Uint8Array);
    const registers = readWhole(r.byte(), r);
    if (!this.#isLive) return void this.#dropCounts().join(registers);
    const merged = (this.#merged ??= new Distinct(true));
    merged.add(registers, sign);
    if (merged.#counts?.size === 0) this.#merged = undefined;
  }

  #count(item: number, entry: number, sign: number): void {
    const left = this.#counts?.add(item, sign);
    if (sign > 0) this.#registers?.raise(entry);
    else if (left === 0 && this.#registers?.rank(indexOf(entry)) === rankOf(entry)) this.#registers = undefined;
    if (!this.#isLive && this.#counts?.size === MAX_KEPT_HASHES) this.#dropCounts();
  }

  #sketch(): Registers {
    if (this.#registers !== undefined) return this.#registers;
    const registers = new Registers();
    this.#counts?.forEach((item) => registers.raise(this.#hasSketches ? item : entryOfHash(item)));
    return (this.#registers = registers);
  }

  #dropCounts(): Registers {
    const registers = this.#sketch();
    this.#counts = undefined;
    return registers;
  }
}
