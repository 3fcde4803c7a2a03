/**
 * The entries of a capped log: a list sorted by id, stored in chunks. Entries can be added anywhere, and are
 * usually removed at the front.
 *
 * Chunks make removal at the front cheap, whereas one large array would have to be moved as a whole. A clone shares the
 * chunks until either list changes them (copy-on-write).
 *
 * Readers search for the entries that their version vector does not cover. Each chunk has a version vector of its
 * entries (`dots`), so that the search can skip the chunk. All chunks except the last few also have a common vector
 * (`#frontDots`). Example: in a log of 100 chunks, a reader lacks only the last entry. One comparison with `#frontDots`
 * skips 96 chunks, and three more comparisons leave only the last chunk to scan.
 *
 * Methods take `slots` only for its actor table, which orders the ids of entries with equal times.
 *
 * Invariants: no chunk is empty or longer than CHUNK_LENGTH; ids ascend within and between chunks; `dots`, if present,
 * covers all entries of the chunk.
 * Source: unrolled linked lists (Shao, Reppy, Appel, LFP 1994), with an array in place of the links.
 * Cost: constant for adding at the end, removing at the front, and a search by a reader that is up to date; O(log N)
 * plus half a chunk for adding elsewhere; one step per chunk for a copy and for other searches.
 */
import type { LazyValue } from '../../base/value.js';
import type { Slots } from '../memory/slots.js';
import { VersionVector } from '../version-vector.js';

/** Position of an entry: milliseconds since 1970 (with a fraction), then actor, then dot. */
export interface Id {
  readonly time: number;
  readonly actor: number;
  /** The dot of the append. */
  readonly n: number;
}

export interface Entry extends Id {
  /**
   * Usually 0. After an append with a clock that was far ahead, the log adds this many milliseconds to the `time` of
   * later entries, so that they still sort last. Readers see `time` without the lift.
   */
  readonly lift: number;
  /** Large values stay encoded, which saves time and memory. */
  readonly value: LazyValue;
  /** The memory that the entry takes (`entryBytes` in log-codec.ts). */
  readonly bytes: number;
  /** Sequence number in which entries became visible in this replica. */
  readonly arrival: number;
}

interface Chunk {
  entries: Entry[];
  /**
   * Covers the dots of all entries. Computed when a full chunk is created; for other chunks, at the first search for
   * new entries.
   */
  dots: VersionVector | undefined;
  /** By actor: a lower bound for the dots of its entries. Computed when `removeUpTo` first needs it. */
  lowestDots: readonly number[] | undefined;
  /** Copy-on-write flag: a clone or a reader also uses the chunk, so it must be copied before a change. */
  isShared: boolean;
}

/** Ascending entries, split into consecutive arrays (*parts*), so that chunks can be returned without copying. */
export type EntryParts = readonly (readonly Entry[])[];

const CHUNK_LENGTH = 512;
/**
 * Number of chunks at the end that `#frontDots` leaves out. A reader that lacks only entries of these chunks searches
 * no others.
 */
const RECENT_CHUNKS = 4;

export function compareIds(slots: Slots, a: Id, b: Id): number {
  return a.time - b.time || slots.actors.compare(a.actor, b.actor) || a.n - b.n;
}

export class Entries {
  #chunks: Chunk[] = [];
  #length = 0;
  #bytes = 0;
  /** Number of chunks at the front that `#frontDots` covers. */
  #frontChunks = 0;
  #frontDots = new VersionVector();

  /** Creates a list from entries that are already sorted. */
  static of(entries: readonly Entry[]): Entries {
    const list = new Entries();
    list.#spliceChunks(0, 0, splitEntries(entries, CHUNK_LENGTH));
    list.#length = entries.length;
    list.#bytes = bytesOf(entries);
    return list;
  }

  get length(): number {
    return this.#length;
  }

  /** The sum of the `bytes` of all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  get first(): Entry | undefined {
    return this.#chunks[0]?.entries[0];
  }

  get last(): Entry | undefined {
    return this.#chunks.at(-1)?.entries.at(-1);
  }

  clone(): Entries {
    const copy = new Entries();
    for (const chunk of this.#chunks) chunk.isShared = true;
    copy.#chunks = this.#chunks.slice();
    copy.#length = this.#length;
    copy.#bytes = this.#bytes;
    copy.#frontChunks = this.#frontChunks;
    copy.#frontDots = this.#frontDots.clone();
    return copy;
  }

  /** All entries, ascending. */
  all(): Entry[] {
    return this.#chunks.flatMap(({ entries }) => entries);
  }

  /** The last `n` entries, ascending, in parts that never change. Cost: the number of chunks. */
  newest(n: number): EntryParts {
    let missing = Math.min(n, this.#length);
    const parts: (readonly Entry[])[] = [];
    for (let i = this.#chunks.length - 1; missing > 0; i--) {
      const chunk = this.#chunks[i] as Chunk;
      const { length } = chunk.entries;
      parts.push(missing < length ? chunk.entries.slice(-missing) : share(chunk));
      missing -= Math.min(missing, length);
    }
    return parts.reverse();
  }

  /** The entries that `covered` does not contain, ascending. */
  newerThan(covered: VersionVector): Entry[] {
    const newer: Entry[] = [];
    for (const { entries } of this.#chunksNewerThan(covered))
      for (const entry of entries) if (entry.n > covered.get(entry.actor)) newer.push(entry);
    return newer;
  }

  /** Like `newerThan`, but returns whole chunks without copying. The caller must skip the entries that it knows. */
  partsNewerThan(covered: VersionVector): EntryParts {
    return this.#chunksNewerThan(covered).map(share);
  }

  /** The chunks with at least one entry that `covered` does not contain, and perhaps others. */
  #chunksNewerThan(covered: VersionVector): Chunk[] {
    // Do not filter if there is only one chunk, or if the reader has seen nothing and needs all chunks.
    if (this.#chunks.length === 1 || covered.dots.length === 0) return this.#chunks;
    const frontEnd = this.#chunks.length - RECENT_CHUNKS;
    // `#frontDots` is maintained lazily. Extend it to all chunks except the recent ones.
    for (; this.#frontChunks < frontEnd; this.#frontChunks++)
      this.#frontDots.join(cachedDots(this.#chunks[this.#frontChunks] as Chunk));
    const searched = covered.covers(this.#frontDots) ? this.#chunks.slice(this.#frontChunks) : this.#chunks;
    return searched.filter((chunk) => !covered.covers(cachedDots(chunk)));
  }

  /** The sum of the `bytes` of the first `n` entries. */
  bytesOfOldest(n: number): number {
    let [bytes, left] = [0, n];
    for (const { entries } of this.#chunks) {
      if (left <= 0) break;
      bytes += bytesOf(entries.slice(0, left));
      left -= entries.length;
    }
    return bytes;
  }

  /**
   * Removes each entry for which `n <= lastDotOf(actor)`. Skips a chunk if its `lowestDots` rule out any match.
   * @param below only the entries below this id are removed; undefined for no such limit
   */
  removeUpTo(slots: Slots, below: Id | undefined, lastDotOf: (actor: number) => number): void {
    const isBelow = (entry: Entry | undefined): boolean =>
      entry !== undefined && (below === undefined || compareIds(slots, entry, below) < 0);
    const isCovered = ({ actor, n }: Entry): boolean => n <= lastDotOf(actor);
    // Fast path: the entries to remove are usually at the front, where no chunk needs to be rebuilt.
    if (below !== undefined) while (isBelow(this.first) && isCovered(this.first as Entry)) this.shift();
    for (let at = 0; isBelow(this.#chunks[at]?.entries[0]);) {
      const chunk = this.#chunks[at] as Chunk;
      const { entries } = chunk;
      const isAffected = cachedLowestDots(chunk).some((dot, actor) => dot <= lastDotOf(actor));
      const kept = isAffected ? entries.filter((entry) => !isBelow(entry) || !isCovered(entry)) : entries;
      if (kept.length < entries.length) {
        this.#length -= entries.length - kept.length;
        this.#bytes -= bytesOf(entries) - bytesOf(kept);
        this.#spliceChunks(at, 1, splitEntries(kept, CHUNK_LENGTH));
      }
      // If the whole chunk was removed, the next chunk is now at the same index.
      if (kept.length > 0) at++;
    }
  }

  /** Removes all but the last `n` entries. Records the dots of the removed entries in `removed`. */
  keepNewest(n: number, removed: VersionVector): void {
    while (this.#length > n) {
      const { entries } = this.#chunks[0] as Chunk;
      const keepsPartOfChunk = this.#length - entries.length < n;
      if (keepsPartOfChunk) {
        const first = this.shift();
        removed.raise(first.actor, first.n);
        continue;
      }
      for (const entry of entries) removed.raise(entry.actor, entry.n);
      this.#length -= entries.length;
      this.#bytes -= bytesOf(entries);
      this.#removeFirstChunk();
    }
  }

  /** Removes and returns the first entry. The list must not be empty. */
  shift(): Entry {
    const { entries } = this.#writableChunk(0);
    const first = entries.shift() as Entry;
    if (entries.length === 0) this.#removeFirstChunk();
    this.#length--;
    this.#bytes -= first.bytes;
    return first;
  }

  #removeFirstChunk(): void {
    this.#chunks.shift();
    this.#frontChunks = Math.max(0, this.#frontChunks - 1);
  }

  /** Adds an entry that the list does not contain yet. */
  add(slots: Slots, entry: Entry): void {
    const { last } = this;
    const lastIndex = this.#chunks.length - 1;
    const isLastFull = this.#chunks[lastIndex]?.entries.length === CHUNK_LENGTH;
    if (last === undefined || compareIds(slots, last, entry) > 0 || isLastFull) {
      // The general case, for an entry that cannot simply be appended to the last chunk.
      const lastArrival = entry.arrival - 1;
      this.addAll(slots, [entry], lastArrival);
      return;
    }
    const chunk = this.#writableChunk(lastIndex);
    // After `removeUpTo` has removed all recent chunks, the last chunk is one that `#frontDots` covers. Exclude it.
    if (this.#frontChunks > lastIndex) this.#frontChunks = lastIndex;
    chunk.entries.push(entry);
    chunk.dots?.raise(entry.actor, entry.n);
    chunk.lowestDots = undefined;
    this.#length++;
    this.#bytes += entry.bytes;
  }

  /**
   * Adds the entries that the list does not contain yet, and gives them consecutive `arrival` numbers. Returns the last
   * number in use. Each affected chunk is merged in one pass.
   * @param more ascending
   * @param lastArrival the last `arrival` number in use
   */
  addAll(slots: Slots, more: readonly Entry[], lastArrival: number): number {
    let arrival = lastArrival;
    for (let next = 0; next < more.length;) {
      const at = this.#findChunkIndex(slots, more[next] as Entry);
      const nextChunkStart = this.#chunks[at + 1]?.entries[0];
      const end = nextChunkStart === undefined ? more.length : positionOf(slots, more, nextChunkStart, next);
      arrival = this.#mergeIntoChunk(slots, at, more.slice(next, end), arrival);
      next = end;
    }
    return arrival;
  }

  /** The index of the chunk in which an id belongs: the last chunk that begins at or before the id, or else 0. */
  #findChunkIndex(slots: Slots, id: Id): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (compareIds(slots, (this.#chunks[middle] as Chunk).entries[0] as Entry, id) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /**
   * Merges the ascending entries `more` into the chunk at the index `at`, skipping duplicates. Splits the chunk if it
   * grows too long. Returns the last `arrival` number in use.
   */
  #mergeIntoChunk(slots: Slots, at: number, more: readonly Entry[], lastArrival: number): number {
    const existing = this.#chunks[at]?.entries ?? [];
    const start = positionOf(slots, existing, more[0] as Entry);
    const merged = existing.slice(0, start);
    let arrival = lastArrival;
    let next = start;
    for (const entry of more) {
      const { time, actor, n, lift, value, bytes } = entry;
      const id = { time, actor, n };
      while (next < existing.length && compareIds(slots, existing[next] as Entry, id) < 0)
        merged.push(existing[next++] as Entry);
      if (next < existing.length && compareIds(slots, existing[next] as Entry, id) === 0) continue;
      arrival++;
      // Entries are immutable, so an entry is copied if it needs a different `arrival`.
      merged.push(entry.arrival === arrival ? entry : { time, actor, n, lift, value, bytes, arrival });
      this.#bytes += bytes;
    }
    const isAtEnd = next === existing.length && at >= this.#chunks.length - 1;
    while (next < existing.length) merged.push(existing[next++] as Entry);
    this.#length += merged.length - existing.length;
    // When appending, fill each chunk completely. Elsewhere, split evenly to leave room for further insertions.
    const chunkCount = Math.ceil(merged.length / CHUNK_LENGTH);
    const length = isAtEnd ? CHUNK_LENGTH : Math.ceil(merged.length / chunkCount);
    this.#spliceChunks(at, 1, splitEntries(merged, length));
    return arrival;
  }

  /** Replaces `count` chunks, from the index `at`, by new chunks with these entries. */
  #spliceChunks(at: number, count: number, entries: readonly Entry[][]): void {
    const chunks = entries.map((part) => ({
      entries: part,
      // Compute the dots of full chunks now. Left to the first search, they would take 10 ms per million entries.
      dots: part.length === CHUNK_LENGTH ? computeDots(part) : undefined,
      lowestDots: undefined,
      isShared: false,
    }));
    // `#frontDots` may not cover the new chunks, so the front must end before them.
    this.#frontChunks = Math.min(this.#frontChunks, at);
    // Avoid `splice(at, count, ...chunks)`, because too many arguments would overflow the stack.
    if (chunks.length === 1) this.#chunks.splice(at, count, chunks[0] as Chunk);
    else this.#chunks = [...this.#chunks.slice(0, at), ...chunks, ...this.#chunks.slice(at + count)];
  }

  /** Returns the chunk at the index for modification. A shared chunk is first replaced by a copy. */
  #writableChunk(at: number): Chunk {
    const chunk = this.#chunks[at] as Chunk;
    if (!chunk.isShared) return chunk;
    return (this.#chunks[at] = {
      entries: chunk.entries.slice(),
      dots: chunk.dots?.clone(),
      lowestDots: chunk.lowestDots,
      isShared: false,
    });
  }
}

/** Returns the entries of a chunk for a reader, and marks the chunk to be copied before its next change. */
function share(chunk: Chunk): readonly Entry[] {
  chunk.isShared = true;
  return chunk.entries;
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { bytes }) => sum + bytes, 0);
}

function cachedDots(chunk: Chunk): VersionVector {
  return (chunk.dots ??= computeDots(chunk.entries));
}

function cachedLowestDots(chunk: Chunk): readonly number[] {
  if (chunk.lowestDots !== undefined) return chunk.lowestDots;
  const lowest: number[] = [];
  for (const { actor, n } of chunk.entries) lowest[actor] = Math.min(n, lowest[actor] ?? n);
  return (chunk.lowestDots = lowest);
}

function computeDots(entries: readonly Entry[]): VersionVector {
  const dots = new VersionVector();
  for (const { actor, n } of entries) dots.raise(actor, n);
  return dots;
}

/** The index of `id`, or the one where it would be inserted, starting from `from`. */
function positionOf(slots: Slots, entries: readonly Entry[], id: Id, from = 0): number {
  let low = from;
  let high = entries.length;
  // Fast path for an append.
  if (high > low && compareIds(slots, entries[high - 1] as Entry, id) < 0) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareIds(slots, entries[middle] as Entry, id) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function splitEntries(entries: readonly Entry[], length: number): Entry[][] {
  const chunks: Entry[][] = [];
  for (let i = 0; i < entries.length; i += length) chunks.push(entries.slice(i, i + length));
  return chunks;
}
