/**
 * The layout of a chunk (chunk-pool.ts) with the sums of consecutive buckets. Each sum is delta-encoded against the one
 * before it:
 *
 *   gap   omitted if the bucket starts one *unit* later, as most do. Otherwise GAP and a number: a positive one counts
 *         units, and a negative one is the negated gap, which becomes the unit
 *   dot   the difference to the previous dot
 *   n     the sum
 *
 * Transfers between nodes carry this layout (window-codec.ts).
 *
 * Source: the delta-of-delta timestamps of Gorilla (Pelkonen et al., VLDB 2015), on whole bytes.
 * Cost: two to five bytes for a small sum, depending on the number of writes between two buckets.
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { ChunkPool } from '../memory/chunk-pool.js';

/** The fields of a chunk. FIRST and LAST are starts of buckets. TOTAL is NaN if it would not be exact. */
export const COUNT = 0;
export const FIRST = 1;
export const LAST = 2;
export const MAX_DOT = 3;
export const TOTAL = 4;
const LAST_DOT = 5;
const UNIT = 6;

export const CHUNK_SUMS = 128;
/** The encoding of −0, which is no difference of two dots. */
const GAP = 64;

/** Iterates over the encoded sums of a chunk. */
class SumCursor {
  start = 0;
  dot = 0;
  unit = 0;
  hasWrongGap = false;

  begin(first: number): void {
    this.start = first;
    this.dot = this.unit = 0;
    this.hasWrongGap = false;
  }

  /** Moves to the next bucket, and returns its sum. */
  next(r: Reader): number {
    if (r.source[r.position] === GAP) {
      r.position++;
      const gap = r.int();
      if (gap < 0) this.unit = -gap;
      else this.start += (gap - 1) * this.unit;
      if (gap === 0 || gap * this.unit > Number.MAX_SAFE_INTEGER) this.hasWrongGap = true;
    }
    this.start += this.unit;
    this.dot += r.int();
    return r.int();
  }
}

const cursor = new SumCursor();

/** Decoded sums, ascending by start. It has room for two chunks. */
export class SumRun {
  readonly starts: Float64Array = new Float64Array(2 * CHUNK_SUMS);
  readonly dots: Float64Array = new Float64Array(2 * CHUNK_SUMS);
  readonly sums: Float64Array = new Float64Array(2 * CHUNK_SUMS);
  length = 0;

  push(start: number, dot: number, n: number): void {
    const i = this.length++;
    // Turns −0 into 0, which has another encoding.
    this.starts[i] = start + 0;
    this.dots[i] = dot;
    this.sums[i] = n;
  }

  pushFrom(run: SumRun, at: number): void {
    const i = this.length++;
    this.starts[i] = run.starts[at] as number;
    this.dots[i] = run.dots[at] as number;
    this.sums[i] = run.sums[at] as number;
  }

  /** Replaces the content with one sum. */
  only(start: number, dot: number, n: number): this {
    this.length = 0;
    this.push(start, dot, n);
    return this;
  }

  /** Replaces the content with that of a chunk. */
  decode(pool: ChunkPool, chunk: number): this {
    const r = pool.reader(chunk);
    const count = pool.field(chunk, COUNT) | 0;
    const { starts, dots, sums } = this;
    cursor.begin(pool.field(chunk, FIRST));
    for (let i = 0; i < count; i++) {
      sums[i] = cursor.next(r);
      starts[i] = cursor.start;
      dots[i] = cursor.dot;
    }
    this.length = count;
    return this;
  }
}

const w = new Writer();

/** Encodes a chunk for a peer: its number of sums, its first start, and its bytes. */
export function writeChunk(to: Writer, pool: ChunkPool, chunk: number): void {
  const { source, position } = pool.reader(chunk);
  to.uint(pool.field(chunk, COUNT));
  to.int(pool.field(chunk, FIRST));
  to.rest(source.subarray(position, position + pool.lengthOf(chunk)));
}

/** Validates the output of `writeChunk`, and stores it as it is. The caller checks MAX_DOT. Errors: MALFORMED_MESSAGE. */
export function readChunk(r: Reader, pool: ChunkPool): number {
  const count = r.uint();
  const first = r.int() + 0;
  const { source, position } = r;
  let isValid = count > 0 && count <= CHUNK_SUMS && source[position] !== GAP;
  let maxDot = 0;
  let total = 0;
  cursor.begin(first);
  for (let i = 0; i < count && isValid; i++) {
    total += cursor.next(r);
    const { dot, unit, hasWrongGap } = cursor;
    if (dot > maxDot) maxDot = dot;
    if (Math.abs(total) > Number.MAX_SAFE_INTEGER) total = Number.NaN;
    if (hasWrongGap || dot <= 0 || (unit === 0 && i > 0)) isValid = false;
  }
  if (!isValid) throw new MerganserError('MALFORMED_MESSAGE', 'a chunk of a window is invalid');
  const chunk = pool.add(r.position - position);
  pool.write(chunk, 0, source, position, r.position);
  pool.setField(chunk, FIRST, first);
  pool.setField(chunk, COUNT, count);
  pool.setField(chunk, LAST, cursor.start);
  pool.setField(chunk, LAST_DOT, cursor.dot);
  pool.setField(chunk, MAX_DOT, maxDot);
  pool.setField(chunk, TOTAL, total);
  pool.setField(chunk, UNIT, cursor.unit);
  return chunk;
}

/** Whether a chunk can take a later bucket. */
export function hasRoomFor(pool: ChunkPool, chunk: number, start: number): boolean {
  return pool.field(chunk, COUNT) < CHUNK_SUMS && start - pool.field(chunk, LAST) <= Number.MAX_SAFE_INTEGER;
}

/**
 * Appends the sums [from, to) of a run to a chunk with room, or to a new one, and returns that chunk. Its COUNT tells how
 * many have fitted.
 */
export function appendSums(pool: ChunkPool, chunk: number | undefined, run: SumRun, from: number, to: number): number {
  const isNew = chunk === undefined;
  let count = isNew ? 0 : pool.field(chunk, COUNT);
  let last = isNew ? (run.starts[from] as number) : pool.field(chunk, LAST);
  let lastDot = isNew ? 0 : pool.field(chunk, LAST_DOT);
  let maxDot = isNew ? 0 : pool.field(chunk, MAX_DOT);
  let total = isNew ? 0 : pool.field(chunk, TOTAL);
  let unit = isNew ? 0 : pool.field(chunk, UNIT);
  w.restart();
  for (let i = from; i < to && count < CHUNK_SUMS; i++, count++) {
    const gap = (run.starts[i] as number) - last;
    if (gap !== unit) {
      if (gap > Number.MAX_SAFE_INTEGER) break;
      w.byte(GAP);
      w.int(gap % unit === 0 ? gap / unit : -(unit = gap));
    }
    last += gap;
    w.int((run.dots[i] as number) - lastDot);
    lastDot = run.dots[i] as number;
    if (lastDot > maxDot) maxDot = lastDot;
    w.int(run.sums[i] as number);
    total += run.sums[i] as number;
    if (Math.abs(total) > Number.MAX_SAFE_INTEGER) total = Number.NaN;
  }
  const result = isNew ? pool.add(w.length) : pool.extend(chunk, w.length, count === CHUNK_SUMS);
  pool.write(result, pool.lengthOf(result) - w.length, w.buffer, 0, w.length);
  if (isNew) pool.setField(result, FIRST, run.starts[from] as number);
  pool.setField(result, COUNT, count);
  pool.setField(result, LAST, last);
  pool.setField(result, LAST_DOT, lastDot);
  pool.setField(result, MAX_DOT, maxDot);
  pool.setField(result, TOTAL, total);
  pool.setField(result, UNIT, unit);
  return result;
}
