/**
 * Keeps each packed page as one block:
 *
 *   FEED_ENTRIES   one word per cell
 *   META_INDEXES   one byte per cell: the position of its META among the METAS
 *   INDEXED        one bit per cell: whether it is in the index of keys
 *   SIZES          the number of METAS, and above its 8 bits the length of the block
 *   METAS          the distinct META words, then the hash of each indexed cell
 *   cells          packed-cell.ts
 *
 * The fields before the cells allow random access. Scans for a type or flag, the growth of the hash index and merges in
 * the feed visit cells in thousands of pages at once, and must not unpack them.
 */
import { countBits } from '../../../base/bits.js';
import { HEADER_WORDS, MAX_BLOCK_BYTES, OFFSET_MASK } from '../../../crdt/memory/arena-segments.js';
import { ByteArena, referenceTo } from '../../../crdt/memory/byte-arena.js';
import type { Relocate } from '../../../crdt/memory/relocation.js';
import { recordAt, RECORDS_BITS } from '../../../crdt/memory/slot-layout.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { type Cells, CHILD, FEED_ENTRY, META } from '../cells/cells.js';
import { CellTable } from '../indexes/cell-table.js';
import { packCell, unpackCell } from './packed-cell.js';
import { type PackedFields, PAGE_BITS, PAGE_CELLS, PAGE_MASK } from './page-table.js';
import { DeltaReader, DeltaWriter } from './word-deltas.js';

const FEED_ENTRIES = 0;
const META_INDEXES = FEED_ENTRIES + PAGE_CELLS;
const INDEXED = META_INDEXES + PAGE_CELLS / 4;
const SIZES = INDEXED + 1;
const METAS = SIZES + 1;

const writer = new DeltaWriter(MAX_BLOCK_BYTES);
const header = new Int32Array(writer.bytes.buffer);
const reader = new DeltaReader();

export class PackedPages implements PackedFields {
  count = 0;
  freeCells = 0;
  readonly #cells: Cells;
  readonly #slots: Slots;
  /** The owner of a block is its page. */
  readonly #arena = new ByteArena();
  /** Page → the address of its block. */
  readonly #blocks = new CellTable();
  readonly #relocate: Relocate = (page, address, move) => {
    const length = (this.#arena.segmentOf(address).words[startOf(address) + SIZES] as number) >>> 8;
    this.#blocks.set(page, move(referenceTo(address, length)) | 0);
    return true;
  };

  constructor(cells: Cells, slots: Slots) {
    this.#cells = cells;
    this.#slots = slots;
  }

  get bytes(): number {
    return this.#arena.bytes + this.#blocks.bytes;
  }

  /** The part of `bytes` that other pages can use. */
  get freeBytes(): number {
    return this.#arena.freeBytes;
  }

  pack(page: number): void {
    const first = page << PAGE_BITS;
    writer.restart(4 * this.#writeHeader(first));
    for (let i = 0; i < PAGE_CELLS; i++) packCell(this.#cells, this.#slots, first + i, writer);
    (header[SIZES] as number) |= writer.length << 8;
    this.#blocks.set(page, this.#arena.storeWords(header, 0, writer.length, page) | 0);
    this.#cells.records.vacate(page, 'packed');
    this.count++;
  }

  unpack(page: number): void {
    const { records } = this.#cells;
    const block = this.#blocks.get(page);
    const { words, bytes } = this.#arena.segmentOf(block);
    const at = startOf(block);
    const headerWords = METAS + ((words[at + SIZES] as number) & 0xff) + countBits(words[at + INDEXED] as number);
    reader.restart(bytes, 4 * (at + headerWords));
    const address = records.allocate(page);
    const target = records.words[address >>> RECORDS_BITS] as Int32Array;
    // A loop of its own, so that the cache misses of all records overlap.
    for (let i = 0; i < PAGE_CELLS; i++) {
      const meta = words[at + METAS + (bytes[4 * (at + META_INDEXES) + i] as number)] as number;
      if (meta === 0) this.freeCells--;
      target[recordAt(address + i) + META] = meta;
      target[recordAt(address + i) + FEED_ENTRY] = words[at + FEED_ENTRIES + i] as number;
    }
    for (let i = 0; i < PAGE_CELLS; i++) unpackCell(this.#cells, this.#slots, (page << PAGE_BITS) + i, reader);
    this.count--;
    this.#arena.release(block >>> 0);
    if (this.#arena.needsCompaction) this.#arena.compact(this.#relocate);
  }

  word(cell: number, field: number): number {
    const block = this.#blocks.get(cell >>> PAGE_BITS);
    const { words, bytes } = this.#arena.segmentOf(block);
    const at = startOf(block);
    if (field === FEED_ENTRY) return words[at + FEED_ENTRIES + (cell & PAGE_MASK)] as number;
    return words[at + METAS + (bytes[4 * (at + META_INDEXES) + (cell & PAGE_MASK)] as number)] as number;
  }

  hash(cell: number): number | undefined {
    const block = this.#blocks.get(cell >>> PAGE_BITS);
    const { words } = this.#arena.segmentOf(block);
    const at = startOf(block);
    const indexed = words[at + INDEXED] as number;
    const bit = 1 << (cell & PAGE_MASK);
    if ((indexed & bit) === 0) return undefined;
    return words[at + METAS + ((words[at + SIZES] as number) & 0xff) + countBits(indexed & (bit - 1))];
  }

  setFeedEntry(cell: number, entry: number): void {
    const block = this.#blocks.get(cell >>> PAGE_BITS);
    this.#arena.segmentOf(block).words[startOf(block) + FEED_ENTRIES + (cell & PAGE_MASK)] = entry;
  }

  /** Returns the number of words. */
  #writeHeader(first: number): number {
    const cells = this.#cells;
    let end = METAS;
    let indexed = 0;
    for (let i = 0; i < PAGE_CELLS; i++) {
      const meta = cells.records.word(first + i, META);
      let at = METAS;
      while (at < end && header[at] !== meta) at++;
      if (at === end) header[end++] = meta;
      writer.bytes[4 * META_INDEXES + i] = at - METAS;
      header[FEED_ENTRIES + i] = cells.records.word(first + i, FEED_ENTRY);
      if (meta === 0) this.freeCells++;
      else if ((meta & CHILD) === 0) indexed |= 1 << i;
    }
    header[INDEXED] = indexed;
    header[SIZES] = end - METAS;
    for (let i = 0; i < PAGE_CELLS; i++) if ((indexed & (1 << i)) !== 0) header[end++] = cells.hashOf(first + i);
    return end;
  }
}

function startOf(block: number): number {
  return (block & OFFSET_MASK) + HEADER_WORDS;
}
