/**
 * The sums of one actor in a window, sorted by the starts of their buckets. The newest sum takes nearly all additions,
 * and is kept decoded. The others are in chunks (sum-chunk.ts). A *run* is one chunk, or the newest sum.
 *
 * Cost: constant for a change of the newest bucket or a newer one; one chunk for any other bucket; for a total, the
 * two chunks at its ends, and one step for each chunk between them.
 */
import { assert } from '../../base/assert.js';
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { addExactly, type ExactSum } from '../../base/exact-sum.js';
import type { ChunkPool } from '../memory/chunk-pool.js';
import {
  appendSums,
  CHUNK_SUMS,
  COUNT,
  FIRST,
  hasRoomFor,
  LAST,
  MAX_DOT,
  readChunk,
  SumRun,
  TOTAL,
  writeChunk,
} from './sum-chunk.js';
import {
  chunkAt,
  type ChunkList,
  chunksIn,
  countChunks,
  lastChunk,
  mapChunks,
  NO_CHUNKS,
  withChunk,
  withChunksAt,
  withLastChunk,
} from '../memory/chunk-list.js';

export interface Sum {
  /** The dot of the last addition to the bucket. */
  readonly dot: number;
  readonly n: number;
}

/** Scratch memory. */
const [stored, changed, single] = [new SumRun(), new SumRun(), new SumRun()];

/** A number from a Float64Array would make V8 box this field in every object, for 16 bytes each. */
function unboxed(n: number): number {
  return (n | 0) === n ? n | 0 : n;
}

export class Sums {
  readonly #pool: ChunkPool;
  #chunks = NO_CHUNKS;
  #size = 0;
  /** An upper bound of the dots in the chunks. */
  #chunksDot = 0;
  // The newest sum.
  #start = Number.NEGATIVE_INFINITY;
  #dot = 0;
  #n = 0;

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  get size(): number {
    return this.#size;
  }

  /** The start of the oldest bucket, or infinity. */
  get oldest(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : this.#firstOf(0);
  }

  /** The start of the newest bucket, or minus infinity. */
  get newest(): number {
    return this.#start;
  }

  get runCount(): number {
    return this.#size === 0 ? 0 : countChunks(this.#chunks) + 1;
  }

  readRun(at: number, into: SumRun): SumRun {
    if (at === countChunks(this.#chunks)) return into.only(this.#start, this.#dot, this.#n);
    return into.decode(this.#pool, chunkAt(this.#chunks, at));
  }

  /** Encodes the number of chunks, the chunks, and the start, dot and value of the newest sum. */
  writeStored(w: Writer): void {
    w.uint(countChunks(this.#chunks));
    for (const chunk of chunksIn(this.#chunks)) writeChunk(w, this.#pool, chunk);
    w.int(this.#start);
    w.uint(this.#dot);
    w.int(this.#n);
  }

  /** Replaces the content with the output of `writeStored`, and returns its highest dot. Errors: MALFORMED_MESSAGE. */
  readStored(r: Reader): number {
    const pool = this.#pool;
    this.clear();
    let last = Number.NEGATIVE_INFINITY;
    let ascends = true;
    for (let left = r.uint(); left > 0; left--) {
      const chunk = readChunk(r, pool);
      this.#chunks = withChunk(this.#chunks, chunk);
      this.#size += pool.field(chunk, COUNT) | 0;
      this.#chunksDot = unboxed(Math.max(this.#chunksDot, pool.field(chunk, MAX_DOT)));
      ascends &&= pool.field(chunk, FIRST) > last;
      last = pool.field(chunk, LAST);
    }
    this.#setNewest(single.only(r.int(), r.uint(), r.int()), 0);
    this.#size++;
    if (!ascends || this.#start <= last || this.#start === Number.MAX_SAFE_INTEGER || this.#dot === 0)
      throw new MerganserError('MALFORMED_MESSAGE', 'the buckets of a window are out of order or range');
    return Math.max(this.#chunksDot, this.#dot);
  }

  /** The first run from `from` on that has a later dot; `runCount` if there is none. */
  nextRunAfter(dot: number, from: number): number {
    const count = countChunks(this.#chunks);
    if (this.#chunksDot > dot)
      for (let at = from; at < count; at++) if (this.#pool.field(chunkAt(this.#chunks, at), MAX_DOT) > dot) return at;
    return from <= count && this.#dot > dot ? count : this.runCount;
  }

  get(start: number): Sum | undefined {
    if (start >= this.#start) return start === this.#start ? { dot: this.#dot, n: this.#n } : undefined;
    const { starts, dots, sums, length } = this.readRun(this.#runOf(start), stored);
    for (let i = 0; i < length; i++) if (starts[i] === start) return { dot: dots[i] as number, n: sums[i] as number };
    return undefined;
  }

  /** The latest start at or before `time`, or minus infinity. */
  newestUpTo(time: number): number {
    const { starts, length } = this.readRun(this.#runOf(time), stored);
    for (let i = length - 1; i >= 0; i--) if ((starts[i] as number) <= time) return starts[i] as number;
    return Number.NEGATIVE_INFINITY;
  }

  /** Visits the buckets that start in [from, to), ascending. The visitor must not use any `Sums`. */
  forEachIn(from: number, to: number, visit: (start: number, n: number) => void): void {
    for (let at = this.#runOf(from); at < this.runCount && this.#firstOf(at) < to; at++)
      this.#visitRun(at, from, to, visit);
  }

  /** Adds the buckets that start in [from, to) to a sum. */
  addTo(sum: ExactSum, from: number, to: number): ExactSum {
    const pool = this.#pool;
    let result = sum;
    for (let at = this.#runOf(from); at < this.runCount && this.#firstOf(at) < to; at++) {
      const chunk = at < countChunks(this.#chunks) ? chunkAt(this.#chunks, at) : undefined;
      const isInside = chunk !== undefined && pool.field(chunk, FIRST) >= from && pool.field(chunk, LAST) < to;
      if (isInside && !Number.isNaN(pool.field(chunk, TOTAL))) result = addExactly(result, pool.field(chunk, TOTAL));
      else this.#visitRun(at, from, to, (_, n) => void (result = addExactly(result, n)));
    }
    return result;
  }

  /** Stores a sum, unless the bucket has one with this dot or a later one. */
  put(start: number, dot: number, n: number): void {
    if (start !== this.#start) return this.putRun(single.only(start, dot, n));
    if (dot <= this.#dot) return;
    this.#dot = unboxed(dot);
    this.#n = unboxed(n);
  }

  /** Like `put` for each sum. */
  putRun(run: SumRun): void {
    const { starts, dots, sums, length } = run;
    assert(length <= CHUNK_SUMS, 'a run and a chunk fit into one run');
    let i = 0;
    while (i < length && (starts[i] as number) < this.#start) i = this.#putOlder(run, i);
    if (i < length && starts[i] === this.#start) this.put(this.#start, dots[i] as number, sums[i++] as number);
    if (i === length) return;
    changed.length = 0;
    if (this.#size > 0) changed.push(this.#start, this.#dot, this.#n);
    this.#size += length - i;
    for (; i < length - 1; i++) changed.pushFrom(run, i);
    this.#chunks = this.#append(this.#chunks, changed, 0, changed.length);
    this.#setNewest(run, i);
  }

  /** Deletes the sums that start before `below` and satisfy the test, which is called in ascending order. */
  delete(below: number, isDeleted: (start: number, dot: number) => boolean): void {
    for (let at = 0; at < countChunks(this.#chunks) && this.#firstOf(at) < below;) {
      const { starts, dots, length } = this.readRun(at, stored);
      changed.length = 0;
      for (let i = 0; i < length; i++)
        if ((starts[i] as number) >= below || !isDeleted(starts[i] as number, dots[i] as number))
          changed.pushFrom(stored, i);
      this.#size -= length - changed.length;
      at += changed.length === length ? 1 : this.#replaceChunk(at, changed);
    }
    if (this.#size === 0 || this.#start >= below || !isDeleted(this.#start, this.#dot)) return;
    if (--this.#size === 0) return this.clear();
    const last = countChunks(this.#chunks) - 1;
    this.readRun(last, stored).length--;
    this.#setNewest(stored, stored.length);
    this.#replaceChunk(last, stored);
  }

  /** An independent copy, which must be cleared unless its pool is discarded. */
  copy(pool: ChunkPool = this.#pool): Sums {
    const copy = new Sums(pool);
    copy.#chunks = mapChunks(this.#chunks, (chunk) => pool.copy(this.#pool, chunk));
    copy.#size = this.#size;
    copy.#chunksDot = this.#chunksDot;
    copy.#start = this.#start;
    copy.#dot = this.#dot;
    copy.#n = this.#n;
    return copy;
  }

  clear(): void {
    for (const chunk of chunksIn(this.#chunks)) this.#pool.release(chunk);
    this.#chunks = NO_CHUNKS;
    this.#size = 0;
    this.#start = Number.NEGATIVE_INFINITY;
  }

  #setNewest({ starts, dots, sums }: SumRun, i: number): void {
    this.#start = starts[i] as number;
    this.#dot = unboxed(dots[i] as number);
    this.#n = unboxed(sums[i] as number);
  }

  #visitRun(at: number, from: number, to: number, visit: (start: number, n: number) => void): void {
    const { starts, sums, length } = this.readRun(at, stored);
    for (let i = 0; i < length && (starts[i] as number) < to; i++)
      if ((starts[i] as number) >= from) visit(starts[i] as number, sums[i] as number);
  }

  #firstOf(at: number): number {
    return at < countChunks(this.#chunks) ? this.#pool.field(chunkAt(this.#chunks, at), FIRST) : this.#start;
  }

  /** The last run that begins at or before a time, or else 0. */
  #runOf(time: number): number {
    let low = 0;
    let high = countChunks(this.#chunks);
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#firstOf(middle) <= time) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Merges the sums from `from` on that belong into one chunk. Returns the index after them. */
  #putOlder(run: SumRun, from: number): number {
    const at = this.#runOf(run.starts[from] as number);
    const end = this.#firstOf(at + 1);
    const length = at < countChunks(this.#chunks) ? this.readRun(at, stored).length : 0;
    let next = 0;
    let i = from;
    for (changed.length = 0; i < run.length && (run.starts[i] as number) < end; i++) {
      const start = run.starts[i] as number;
      while (next < length && (stored.starts[next] as number) < start) changed.pushFrom(stored, next++);
      if (next < length && stored.starts[next] === start) {
        if ((stored.dots[next] as number) >= (run.dots[i] as number)) continue;
        next++;
      }
      changed.pushFrom(run, i);
    }
    while (next < length) changed.pushFrom(stored, next++);
    this.#size += changed.length - length;
    this.#replaceChunk(at, changed);
    return i;
  }

  /** Returns the number of chunks that take its place. */
  #replaceChunk(at: number, run: SumRun): number {
    if (at < countChunks(this.#chunks)) this.#pool.release(chunkAt(this.#chunks, at));
    // An even split leaves room for further late additions.
    const middle = run.length > CHUNK_SUMS ? run.length >>> 1 : run.length;
    let chunks = this.#append(NO_CHUNKS, run, 0, middle);
    for (const chunk of chunksIn(this.#append(NO_CHUNKS, run, middle, run.length))) chunks = withChunk(chunks, chunk);
    this.#chunks = withChunksAt(this.#chunks, at, chunks);
    return countChunks(chunks);
  }

  /** Encodes the sums [from, to) at the end of a list of chunks, and returns the list. */
  #append(list: ChunkList, run: SumRun, from: number, to: number): ChunkList {
    const pool = this.#pool;
    let chunks = list;
    for (let i = from; i < to;) {
      const last = lastChunk(chunks);
      const open = last !== undefined && hasRoomFor(pool, last, run.starts[i] as number) ? last : undefined;
      const countBefore = open === undefined ? 0 : pool.field(open, COUNT);
      const chunk = appendSums(pool, open, run, i, to);
      chunks = open === undefined ? withChunk(chunks, chunk) : withLastChunk(chunks, chunk);
      i += (pool.field(chunk, COUNT) - countBefore) | 0;
      this.#chunksDot = unboxed(Math.max(this.#chunksDot, pool.field(chunk, MAX_DOT)));
    }
    return chunks;
  }
}
