/**
 * The entries of a capped log: a list sorted by id, encoded (log-entry.ts) in chunks (chunk-pool.ts). Entries can be
 * added anywhere, and are usually removed at the front, where they are skipped until their chunk is empty. A chunk
 * therefore has a small share of the log. Those of a long log just exceed a block, so that pools share them.
 *
 * Readers search for the entries that their version vector does not cover. All chunks except the last few have a common
 * vector (`#frontDots`), so a reader that is nearly up to date skips them at once. In a long log, each full chunk also
 * has a summary of its dots.
 *
 * Methods take `slots` only for its actor table, which orders the ids of entries with equal times.
 *
 * Invariants: no chunk is empty; ids ascend within and between chunks.
 * Source: unrolled linked lists (Shao, Reppy, Appel, LFP 1994), with an array in place of the links.
 * Cost: constant for adding at the end, removing at the front, and a search by a reader that is up to date; O(log N)
 * plus a chunk for adding elsewhere; one step per chunk for a copy and for other searches.
 */
import { assert } from '../../base/assert.js';
import { Reader, Writer } from '../../base/bytes.js';
import { MAX_BLOCK_BYTES } from '../memory/arena-segments.js';
import type { ChunkPool } from '../memory/chunk-pool.js';
import type { Slots } from '../memory/slots.js';
import { VersionVector } from '../version-vector.js';
import {
  compareIds,
  type Entry,
  ENTRY_OVERHEAD,
  headerOf,
  type Id,
  readEnd,
  readEntry,
  sizeOf,
  withTemplate,
  writeEntry,
  writeRange,
} from './log-entry.js';
import { NO_TEMPLATE, type Template, templateOf, writeTemplate } from './value-template.js';
import {
  chunkAt,
  chunksIn,
  countChunks,
  lastChunk,
  mapChunks,
  NO_CHUNKS,
  withChunk,
  withChunksAt,
  withLastChunk,
} from '../memory/chunk-list.js';
import {
  type ByActor,
  NO_ACTORS,
  areCovered,
  copyOf,
  everyActor,
  numberOf,
  raiseNumber,
  setNumber,
  joinNumbers,
} from './by-actor.js';

/** The fields of a chunk: its number of entries, the offset of the last one, and whether it takes no more appends. */
const COUNT = 0;
const LAST = 1;
const IS_FULL = 2;

const USUAL_HEADER_BYTES = 16;
/** A log of up to this size has one or two chunks. */
const SHORT_LOG_BYTES = 1024;
/** Longer logs have a template. */
const UNPACKED_ENTRIES = 4;
/** Longer logs keep summaries. */
const SHORT_LOG_ENTRIES = 512;
/** The largest number of chunks at the end that `#frontDots` leaves out. */
const RECENT_CHUNKS = 16;
const NOTHING = new VersionVector();
/** Logs with similar entries share a template. */
const lastTemplates = new WeakMap<ChunkPool, Template>();
/** Scratch memory for the new content of a chunk. */
const [rewritten, filled] = [new Writer(), new Writer()];

/** Bounds of the dots in a chunk, by actor. */
interface Summary {
  readonly lowest: ByActor;
  readonly highest: ByActor;
}

export class Entries {
  /** The number of additions at the end. */
  appends = 0;
  /** The number of changes other than appends and removals at the front. */
  edits = 0;
  readonly #pool: ChunkPool;
  #chunks = NO_CHUNKS;
  /** Once an entry uses it, it never changes. */
  #template: Template = NO_TEMPLATE;
  #length = 0;
  #bytes = 0;
  #lastTime = Number.NEGATIVE_INFINITY;
  /** The removed entries at the beginning of the first chunk. */
  #skipped = 0;
  #skippedBytes = 0;
  /** Number of chunks at the front that `#frontDots` covers. The vector is immutable. */
  #frontChunks = 0;
  #frontDots = NO_ACTORS;

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  get length(): number {
    return this.#length;
  }

  /** The sum of `sizeOf` all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** About the length of all entries in a message. */
  get encodedBytes(): number {
    return this.#bytes + this.#length * (USUAL_HEADER_BYTES - ENTRY_OVERHEAD);
  }

  get first(): Entry | undefined {
    return this.#length === 0 ? undefined : this.#firstOf(0);
  }

  get last(): Entry | undefined {
    const chunk = lastChunk(this.#chunks);
    if (chunk === undefined) return undefined;
    const r = this.#pool.reader(chunk);
    r.position += this.#pool.field(chunk, LAST) | 0;
    return readEntry(r, this.#template);
  }

  /** Minus infinity for an empty list. */
  get lastTime(): number {
    return this.#length === 0 ? Number.NEGATIVE_INFINITY : this.#lastTime;
  }

  get chunkCount(): number {
    return countChunks(this.#chunks);
  }

  /** An independent copy, which must be cleared unless its pool is discarded. */
  copy(pool: ChunkPool = this.#pool): Entries {
    const copy = new Entries(pool);
    copy.#chunks = mapChunks(this.#chunks, (chunk) => pool.copy(this.#pool, chunk));
    copy.#template = this.#template;
    copy.#length = this.#length;
    copy.#bytes = this.#bytes;
    copy.#lastTime = this.#lastTime;
    copy.#skipped = this.#skipped;
    copy.#skippedBytes = this.#skippedBytes;
    copy.#frontChunks = this.#frontChunks;
    copy.#frontDots = this.#frontDots;
    return copy;
  }

  clear(): void {
    for (const chunk of chunksIn(this.#chunks)) this.#pool.release(chunk);
    this.#chunks = NO_CHUNKS;
    this.#length = this.#bytes = this.#skipped = this.#skippedBytes = this.#frontChunks = 0;
  }

  /** The entries of one chunk that `covered` does not contain, ascending. */
  inChunk(at: number, covered: VersionVector = NOTHING, found: Entry[] = []): Entry[] {
    if (this.#keepsSummary(at) && areCovered(this.#summaryOf(at).highest, covered)) return found;
    const r = this.#readerOf(at);
    for (let left = this.#countOf(at); left > 0; left--) {
      const start = r.position;
      const end = readEnd(r);
      const isNew = covered.get(r.uint()) < r.uint();
      r.position = isNew ? start : end;
      if (isNew) found.push(readEntry(r, this.#template));
    }
    return found;
  }

  /** The number of chunks at the front that a reader can skip. */
  chunksKnownTo(covered: VersionVector): number {
    if (covered.dots.length === 0) return 0;
    const length = this.chunkCount;
    // A reader that lacks more than the last chunk of a short log can afford to scan it all.
    const frontEnd =
      length - (this.#length <= SHORT_LOG_ENTRIES && length > 2 ? 1 : Math.min(RECENT_CHUNKS, 2 + (length >>> 4)));
    if (this.#frontChunks < frontEnd) this.#frontDots = this.#frontChunks === 0 ? NO_ACTORS : copyOf(this.#frontDots);
    while (this.#frontChunks < frontEnd)
      this.#frontDots = joinNumbers(this.#frontDots, this.#summaryOf(this.#frontChunks++).highest);
    return areCovered(this.#frontDots, covered) ? this.#frontChunks : 0;
  }

  /** The entries that `covered` does not contain, ascending. */
  newerThan(covered: VersionVector = NOTHING): Entry[] {
    const newer: Entry[] = [];
    for (let at = this.chunksKnownTo(covered); at < this.chunkCount; at++) this.inChunk(at, covered, newer);
    return newer;
  }

  /** Reads the last `n` entries by their index among these, fastest in ascending order, until the list changes. */
  newest(n: number): (i: number) => Entry {
    // The present chunk and the index of its first entry; the index and offset of the next entry.
    let at = this.chunkCount;
    let first = n;
    let next = n;
    let offset = 0;
    return (i) => {
      if (i < next || i >= first + this.#countOf(at)) {
        while (i < first) first -= this.#countOf(--at);
        while (i >= first + this.#countOf(at)) first += this.#countOf(at++);
        next = first;
        offset = 0;
      }
      const r = this.#readerOf(at);
      const start = r.position;
      for (r.position += offset; next < i; next++) r.position = readEnd(r);
      const entry = readEntry(r, this.#template);
      next++;
      offset = entry.end - start;
      return entry;
    };
  }

  /** The sum of `sizeOf` the first `n` entries. */
  bytesOfOldest(n: number): number {
    let bytes = 0;
    for (let at = 0, left = Math.min(n, this.#length); left > 0; left -= this.#countOf(at++)) {
      const r = this.#readerOf(at);
      for (let i = Math.min(left, this.#countOf(at)); i > 0; i--) bytes += sizeOf(readEntry(r));
    }
    return bytes;
  }

  /** The index of the chunk in which an id belongs: the last chunk that begins at or before the id, or else 0. */
  chunkOf(slots: Slots, id: Id): number {
    let low = 0;
    let high = this.chunkCount - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (compareIds(slots, this.#firstOf(middle), id) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /**
   * Removes each entry for which `n <= lastDotOf(actor)`.
   * @param below only the entries below this id are removed; undefined for no such limit
   */
  removeUpTo(slots: Slots, below: Id | undefined, lastDotOf: (actor: number) => number): void {
    const isBelow = (entry: Entry): boolean => below === undefined || compareIds(slots, entry, below) < 0;
    const isRemoved = (entry: Entry): boolean => isBelow(entry) && entry.n <= lastDotOf(entry.actor);
    // The entries to remove are usually at the front, where no chunk needs to be rewritten.
    while (this.#length > 0 && isRemoved(this.#firstOf(0))) this.shift();
    for (let at = 0; at < this.chunkCount && isBelow(this.#firstOf(at));) {
      const mayMatch = !everyActor(this.#summaryOf(at).lowest, (actor, dot) => dot > lastDotOf(actor));
      at += mayMatch ? this.#removeFromChunk(at, isRemoved) : 1;
    }
  }

  remove(slots: Slots, id: Id): void {
    if (this.#length > 0)
      this.#removeFromChunk(this.chunkOf(slots, id), ({ actor, n }) => actor === id.actor && n === id.n);
  }

  /** Removes all but the last `n` entries. Returns `dropped`, raised to the dots of the removed entries. */
  keepNewest(n: number, dropped: ByActor): ByActor {
    let removed = dropped;
    while (this.#length > n) {
      if (this.#skipped > 0 || this.#countOf(0) === 1 || this.#length - this.#countOf(0) < n) {
        const first = this.shift();
        removed = raiseNumber(removed, first.actor, first.n);
        continue;
      }
      removed = joinNumbers(removed, this.#summaryOf(0).highest);
      this.#bytes -= this.bytesOfOldest(this.#countOf(0));
      this.#length -= this.#countOf(0);
      this.#removeFirstChunk();
    }
    return removed;
  }

  /** Removes the first entry, and returns its id. The list must not be empty. */
  shift(): Id {
    const r = this.#readerOf(0);
    const start = r.position;
    const first = readEntry(r);
    this.#skipped++;
    this.#skippedBytes += first.end - start;
    this.#length--;
    this.#bytes -= sizeOf(first);
    if (this.#countOf(0) === 0) this.#removeFirstChunk();
    return first;
  }

  /** Adds an entry whose id is above all others. */
  push(added: Entry, arrival: number = added.arrival): void {
    if (this.chunkCount === 1 && this.#skipped > 0) this.#discardSkipped();
    if (this.#chooseTemplate(added) && this.chunkCount === 1) this.#packEarlier();
    const entry = withTemplate(added, this.#template);
    const pool = this.#pool;
    const header = headerOf(entry, arrival);
    const length = header.length + entry.end - entry.start;
    this.#countAppend(entry);
    const last = lastChunk(this.#chunks);
    const isOpen = last !== undefined && pool.field(last, IS_FULL) === 0;
    const offset = isOpen ? pool.lengthOf(last) : 0;
    const isFull = offset + length > this.#chunkBytes;
    const chunk = isOpen ? pool.extend(last, length, isFull) : pool.add(length);
    pool.write(chunk, offset, header.buffer, 0, header.length);
    pool.write(chunk, offset + header.length, entry.source, entry.start, entry.end);
    this.#describe(chunk, isOpen ? pool.field(chunk, COUNT) + 1 : 1, offset, isFull);
    this.#chunks = isOpen ? withLastChunk(this.#chunks, chunk) : withChunk(this.#chunks, chunk);
    const at = this.chunkCount - 1;
    if (this.#frontChunks > at) this.#frontChunks = at;
    // Left to the first search, the summaries would take tens of milliseconds per million entries.
    if (isFull && this.#keepsSummary(at)) this.#summaryOf(at);
  }

  /**
   * Adds the entries that the list does not contain yet, and gives them consecutive `arrival` numbers. Returns the last
   * number in use. Each affected chunk is merged in one pass.
   * @param more ascending
   * @param lastArrival the last `arrival` number in use
   */
  addAll(slots: Slots, more: readonly Entry[], lastArrival: number): number {
    const base = lastArrival - this.#length;
    let next = 0;
    while (next < more.length && !this.#isAboveAll(slots, more[next] as Entry))
      next = this.#mergeIntoChunk(slots, more, next, base);
    while (next < more.length) this.push(more[next++] as Entry, base + this.#length + 1);
    return base + this.#length;
  }

  /** Like `push` for each entry of a new list, but allocates each chunk once. */
  fillFrom(source: { readonly template: Template; next(): Entry | undefined }): void {
    assert(this.appends === 0, 'only a new list is filled');
    this.#template = source.template;
    filled.restart();
    let count = 0;
    let last = 0;
    for (let added = source.next(); added !== undefined; added = source.next()) {
      const entry = this.#packed(added);
      last = filled.length;
      count++;
      writeEntry(filled, entry, entry.arrival);
      this.#countAppend(entry);
      if (filled.length <= this.#chunkBytes) continue;
      this.#addFilled(count, last, true);
      count = 0;
    }
    if (count > 0) this.#addFilled(count, last, false);
  }

  /** Writes the template, and all entries as they are stored. */
  writeStored(w: Writer): void {
    writeTemplate(w, this.#template);
    for (let at = 0; at < this.chunkCount; at++) {
      const { source, position } = this.#readerOf(at);
      writeRange(w, source, position, position + this.#bytesOf(at));
    }
  }

  /** Lets a short log stay in one chunk, which removed entries would otherwise fill. */
  #discardSkipped(): void {
    const pool = this.#pool;
    const chunk = chunkAt(this.#chunks, 0);
    if (!pool.tryDropFront(chunk, this.#skippedBytes)) return;
    this.#describe(
      chunk,
      this.#length,
      pool.field(chunk, LAST) - this.#skippedBytes,
      pool.lengthOf(chunk) > this.#chunkBytes,
    );
    this.#skipped = this.#skippedBytes = 0;
  }

  /** The entries from before the template would take half the memory of a short log. */
  #packEarlier(): void {
    const { edits } = this;
    const r = this.#readerOf(0);
    const earlier = Array.from({ length: this.#length }, () => readEntry(r));
    const shared = lastTemplates.get(this.#pool) ?? NO_TEMPLATE;
    const isAsGood =
      shared !== NO_TEMPLATE && packedBytes(earlier, shared) <= packedBytes(earlier, this.#template) + earlier.length;
    if (isAsGood) this.#template = shared;
    else lastTemplates.set(this.#pool, this.#template);
    for (const entry of earlier) writeEntry(rewritten, withTemplate(entry, this.#template), entry.arrival);
    this.#replaceChunk(0);
    this.edits = edits;
  }

  #addFilled(count: number, last: number, isFull: boolean): void {
    const at = this.chunkCount;
    const chunk = this.#pool.add(filled.length);
    this.#pool.write(chunk, 0, filled.buffer, 0, filled.length);
    filled.restart();
    this.#describe(chunk, count, last, isFull);
    this.#chunks = withChunk(this.#chunks, chunk);
    if (this.#keepsSummary(at)) this.#summaryOf(at);
  }

  #countAppend(entry: Entry): void {
    this.#length++;
    this.#bytes += sizeOf(entry);
    this.#lastTime = entry.time;
    this.appends++;
  }

  /** Returns whether the list has just got its template. */
  #chooseTemplate(entry: Entry): boolean {
    if (this.#template !== NO_TEMPLATE || this.#length < UNPACKED_ENTRIES) return false;
    this.#template = entry.template || templateOf(entry.source, entry.start, entry.end);
    return this.#template !== NO_TEMPLATE;
  }

  #packed(entry: Entry): Entry {
    this.#chooseTemplate(entry);
    return withTemplate(entry, this.#template);
  }

  #isAboveAll(slots: Slots, id: Id): boolean {
    const { lastTime } = this;
    return id.time > lastTime || (id.time === lastTime && compareIds(slots, id, this.last as Entry) > 0);
  }

  /**
   * Merges the entries from `from` on that belong into one chunk, and returns the index after them.
   * @param base an added entry gets the arrival number `base + length`
   */
  #mergeIntoChunk(slots: Slots, more: readonly Entry[], from: number, base: number): number {
    const at = this.chunkOf(slots, more[from] as Entry);
    const nextChunk = at + 1 < this.chunkCount ? this.#firstOf(at + 1) : undefined;
    const belongs = (id: Id): boolean =>
      nextChunk === undefined ? !this.#isAboveAll(slots, id) : compareIds(slots, id, nextChunk) < 0;
    const r = this.#readerOf(at);
    const end = r.position + this.#bytesOf(at);
    let copied = r.position;
    let next = from;
    do {
      const entry = this.#packed(more[next++] as Entry);
      if (seek(slots, r, end, entry)) continue;
      writeRange(rewritten, r.source, copied, r.position);
      copied = r.position;
      writeEntry(rewritten, entry, base + ++this.#length);
      this.#bytes += sizeOf(entry);
    } while (next < more.length && belongs(more[next] as Entry));
    if (rewritten.length === 0) return next;
    writeRange(rewritten, r.source, copied, end);
    this.#replaceChunk(at);
    return next;
  }

  /** Returns the number of chunks that take its place. */
  #removeFromChunk(at: number, isRemoved: (entry: Entry) => boolean): number {
    const r = this.#readerOf(at);
    const lengthBefore = this.#length;
    let copied = r.position;
    for (let left = this.#countOf(at); left > 0; left--) {
      const start = r.position;
      const entry = readEntry(r);
      if (!isRemoved(entry)) continue;
      writeRange(rewritten, r.source, copied, start);
      copied = entry.end;
      this.#length--;
      this.#bytes -= sizeOf(entry);
    }
    if (this.#length === lengthBefore) return 1;
    writeRange(rewritten, r.source, copied, r.position);
    return this.#replaceChunk(at);
  }

  /** Replaces a chunk with the content of `rewritten`, which it empties. Returns the number of new chunks. */
  #replaceChunk(at: number): number {
    const { buffer, length } = rewritten;
    rewritten.restart();
    const limit = this.#chunkBytes;
    const isAtEnd = at === this.chunkCount - 1;
    let chunks = NO_CHUNKS;
    const r = new Reader(buffer);
    for (let start = 0, count = 1; start < length; count++) {
      const last = r.position;
      const end = (r.position = readEnd(r));
      // A short rest stays with its chunk, unless appends will fill it, or it would keep a large entry in memory.
      const isCut = end - start > limit && (isAtEnd || length - end > limit || end - last > limit);
      if (!isCut && end < length) continue;
      const chunk = this.#pool.add(end - start);
      this.#pool.write(chunk, 0, buffer, start, end);
      this.#describe(chunk, count, last - start, isCut || !isAtEnd);
      chunks = withChunk(chunks, chunk);
      start = end;
      count = 0;
    }
    this.#pool.release(chunkAt(this.#chunks, at));
    this.#chunks = withChunksAt(this.#chunks, at, chunks);
    if (at === 0) this.#skipped = this.#skippedBytes = 0;
    if (isAtEnd) this.#lastTime = this.last?.time ?? Number.NEGATIVE_INFINITY;
    this.#frontChunks = Math.min(this.#frontChunks, at);
    this.edits++;
    return countChunks(chunks);
  }

  #removeFirstChunk(): void {
    this.#pool.release(chunkAt(this.#chunks, 0));
    this.#chunks = withChunksAt(this.#chunks, 0, NO_CHUNKS);
    this.#skipped = this.#skippedBytes = 0;
    this.#frontChunks = Math.max(0, this.#frontChunks - 1);
  }

  /** A chunk is full once it exceeds this length. */
  get #chunkBytes(): number {
    const bytes = this.encodedBytes;
    return Math.min(MAX_BLOCK_BYTES, Math.max(bytes / 8, Math.min(1.5 * bytes, SHORT_LOG_BYTES)));
  }

  #describe(chunk: number, count: number, last: number, isFull: boolean): void {
    this.#pool.setField(chunk, COUNT, count);
    this.#pool.setField(chunk, LAST, last);
    this.#pool.setField(chunk, IS_FULL, isFull ? 1 : 0);
  }

  #readerOf(at: number): Reader {
    const r = this.#pool.reader(chunkAt(this.#chunks, at));
    if (at === 0) r.position += this.#skippedBytes;
    return r;
  }

  #firstOf(at: number): Entry {
    return readEntry(this.#readerOf(at), this.#template);
  }

  #countOf(at: number): number {
    return (this.#pool.field(chunkAt(this.#chunks, at), COUNT) | 0) - (at === 0 ? this.#skipped : 0);
  }

  #bytesOf(at: number): number {
    return this.#pool.lengthOf(chunkAt(this.#chunks, at)) - (at === 0 ? this.#skippedBytes : 0);
  }

  #keepsSummary(at: number): boolean {
    return this.#length > SHORT_LOG_ENTRIES && this.#pool.field(chunkAt(this.#chunks, at), IS_FULL) === 1;
  }

  /** It includes skipped entries, because copies of the list share it. */
  #summaryOf(at: number): Summary {
    const chunk = chunkAt(this.#chunks, at);
    let summary = this.#pool.summaries.get(chunk) as Summary | undefined;
    if (summary !== undefined) return summary;
    summary = summarise(this.#pool.reader(chunk), this.#pool.field(chunk, COUNT));
    if (this.#keepsSummary(at)) this.#pool.summaries.set(chunk, summary);
    return summary;
  }
}

/** Moves the reader to the first entry that is not below the id, or to `end`. Returns whether that entry has the id. */
function seek(slots: Slots, r: Reader, end: number, id: Id): boolean {
  while (r.position < end) {
    const start = r.position;
    const order = compareIds(slots, readEntry(r), id);
    if (order < 0) continue;
    r.position = start;
    return order === 0;
  }
  return false;
}

function packedBytes(entries: readonly Entry[], template: Template): number {
  let bytes = 0;
  for (const entry of entries) {
    const { start, end } = withTemplate(entry, template);
    bytes += end - start;
  }
  return bytes;
}

function summarise(r: Reader, count: number): Summary {
  let lowest = NO_ACTORS;
  let highest = NO_ACTORS;
  for (let left = count; left > 0; left--) {
    const end = readEnd(r);
    const actor = r.uint();
    const n = r.uint();
    lowest = setNumber(lowest, actor, Math.min(n, numberOf(lowest, actor) || n));
    highest = raiseNumber(highest, actor, n);
    r.position = end;
  }
  return { lowest, highest };
}
