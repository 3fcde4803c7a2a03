/**
 * The *spool* of a large frame that does not fit beside the data: a temporary file with its chunks as they arrived, and
 * the place of each cell's state in it. A state is decoded only when it is merged, and so replaces the old one at once.
 *
 * Invariant: listing a state twice, or out of order, has no effect.
 * Cost: nine bytes of memory per listed cell.
 */
import { assert } from '../../../base/assert.js';
import { Reader } from '../../../base/bytes.js';
import type { Crdt, WireContext } from '../../../crdt/crdt.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import type { VersionVector } from '../../../crdt/version-vector.js';

export interface SpoolFile {
  /** Returns false if no disk takes the bytes. */
  append(bytes: Uint8Array): boolean;
  /** Returns a new array with bytes of one `append`. Errors: DISK_FAILED. */
  read(position: number, length: number): Uint8Array;
  close(): void;
}

/** How the node provides spools. */
export interface SpoolPort {
  /** Whether the rest of a frame should go to a file, now that this much of it is in memory. */
  isDue(stagedBytes: number): boolean;
  hasMemoryFor(bytes: number): boolean;
  hasDiskFor(bytes: number): boolean;
  open(): SpoolFile;
  /** Ends the process before anything reads, saves or sends the half of a frame that the replica now has. */
  crash(cause: unknown): never;
}

export interface SpooledChunk {
  readonly position: number;
  readonly length: number;
  readonly context: WireContext;
  /** Set once the disk has failed. */
  readonly bytes: Uint8Array | undefined;
}

const SEGMENT_CELLS = 1024;
/** A *place* is a position times this number, plus the number of bits in the state's length. */
const LENGTH_CLASSES = 32;
const NO_PLACE = 0;
/** Short states are read together, because neighbours in the file are mostly merged in a row. */
const BLOCK_BYTES = 2048;

export class Spool {
  readonly chunks: SpooledChunk[] = [];
  /** The writes that the context of the merge covers (`WireContext.known`). */
  known: VersionVector;
  hasDiskFailed = false;
  /** A measure of the work that `decode` has done. */
  decodedBytes = 0;
  /** @internal */
  hasRows = false;
  readonly #file: SpoolFile;
  /** By cell: the place of its last state, and whether merging it takes more memory than it frees. */
  readonly #segments = new Map<number, { readonly places: Float64Array; readonly grows: Uint8Array }>();
  /** All places of the cells that have several parts. */
  readonly #parts = new Map<number, Set<number>>();
  #block: { readonly position: number; readonly bytes: Uint8Array } = { position: 0, bytes: new Uint8Array(0) };
  #length = 0;
  #isClosed = false;

  constructor(file: SpoolFile, known: VersionVector) {
    this.#file = file;
    this.known = known;
  }

  append(bytes: Uint8Array, context: WireContext): void {
    assert(!this.#isClosed, 'a closed spool takes no chunk');
    assert(bytes.length > 0, 'each chunk has a position of its own');
    this.hasDiskFailed ||= !this.#file.append(bytes);
    const kept = this.hasDiskFailed ? bytes.slice() : undefined;
    this.chunks.push({ position: this.#length, length: bytes.length, context, bytes: kept });
    this.#length += bytes.length;
  }

  bytesOf({ position, length, bytes }: SpooledChunk): Uint8Array {
    assert(!this.#isClosed, 'a closed spool is not read');
    return bytes ?? this.#file.read(position, length);
  }

  /** Notes where a state of the cell lies. */
  list(cell: number, type: Crdt, position: number, length: number): void {
    const chunk = this.#chunkAt(position);
    assert(position > chunk.position, 'a state follows the number of its cell');
    assert(position + length <= chunk.position + chunk.length, 'a state lies within one chunk');
    const place = position * LENGTH_CLASSES + (32 - Math.clz32(length));
    this.hasRows ||= type.childTypes !== undefined;
    const previous = this.#placeOf(cell);
    if (previous !== NO_PLACE && type.divide !== undefined)
      this.#parts.set(cell, (this.#parts.get(cell) ?? new Set([previous])).add(place));
    this.#segmentOf(cell).places[cell % SEGMENT_CELLS] = Math.max(previous, place);
  }

  has(cell: number): boolean {
    return this.#placeOf(cell) !== NO_PLACE;
  }

  unlist(cell: number): void {
    assert(this.has(cell), 'a state leaves the spool once');
    this.#segmentOf(cell).places[cell % SEGMENT_CELLS] = NO_PLACE;
    this.#parts.delete(cell);
  }

  grows(cell: number): boolean {
    return this.has(cell) && this.#segmentOf(cell).grows[cell % SEGMENT_CELLS] === 1;
  }

  noteGrowth(cell: number): void {
    assert(this.has(cell), 'only a listed state grows');
    this.#segmentOf(cell).grows[cell % SEGMENT_CELLS] = 1;
  }

  /** Decodes the parts of a cell's state in order, and yields their heads. Errors: DISK_FAILED. */
  *decode(cell: number, type: Crdt, slots: Slots): Generator<number, void> {
    assert(!this.#isClosed, 'a closed spool is not read');
    assert(this.has(cell), 'only a listed state is decoded');
    for (const place of [...(this.#parts.get(cell) ?? [this.#placeOf(cell)])].sort((a, b) => a - b)) {
      const position = Math.floor(place / LENGTH_CLASSES);
      const chunk = this.#chunkAt(position);
      const r = new Reader(this.#read(chunk, position, 2 ** (place % LENGTH_CLASSES)));
      yield type.read(slots, r, { ...chunk.context, known: this.known });
      this.decodedBytes += r.position;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#file.close();
  }

  #read(chunk: SpooledChunk, position: number, maxLength: number): Uint8Array {
    if (chunk.bytes !== undefined) return chunk.bytes.subarray(position - chunk.position);
    const rest = chunk.position + chunk.length - position;
    const offset = position - this.#block.position;
    if (offset >= 0 && offset + Math.min(rest, maxLength) <= this.#block.bytes.length)
      return this.#block.bytes.subarray(offset);
    this.#block = { position, bytes: this.#file.read(position, Math.min(rest, Math.max(maxLength, BLOCK_BYTES))) };
    return this.#block.bytes;
  }

  #chunkAt(position: number): SpooledChunk {
    let low = 0;
    for (let high = this.chunks.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if ((this.chunks[middle] as SpooledChunk).position < position) low = middle;
      else high = middle - 1;
    }
    return this.chunks[low] as SpooledChunk;
  }

  #placeOf(cell: number): number {
    return this.#segments.get(Math.floor(cell / SEGMENT_CELLS))?.places[cell % SEGMENT_CELLS] ?? NO_PLACE;
  }

  #segmentOf(cell: number): { readonly places: Float64Array; readonly grows: Uint8Array } {
    const index = Math.floor(cell / SEGMENT_CELLS);
    let segment = this.#segments.get(index);
    if (segment === undefined) {
      segment = { places: new Float64Array(SEGMENT_CELLS), grows: new Uint8Array(SEGMENT_CELLS) };
      this.#segments.set(index, segment);
    }
    return segment;
  }
}
