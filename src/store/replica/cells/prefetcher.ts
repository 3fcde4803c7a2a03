/**
 * Loads a batch of cells into the CPU cache before they are used. A look-up has several dependent cache misses. Here
 * each level is one short loop over the batch, whose misses overlap. Nothing changes, and no page is unpacked.
 *
 * Source: group prefetching (Chen, Ailamaki, Gibbons and Mowry 2004).
 */
import {
  HEAD,
  INLINE,
  INLINE_VALUE,
  INLINE_WORD,
  NEXT,
  RECORD_WORDS,
  recordAt,
  RECORDS_BITS,
} from '../../../crdt/memory/slot-layout.js';
import { FIRST_BLOCK, NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { sorted } from '../../../crdt/containers/sorted.js';
import { type Cells, META, NO_CELL, TAG_SHIFT } from './cells.js';

export const PREFETCH_BATCH = 32;

const NO_PARENTS = new Int32Array(PREFETCH_BATCH);
const ADDRESSES = new Int32Array(PREFETCH_BATCH);
const CONTAINERS = new Int32Array(PREFETCH_BATCH);
const BLOCKS = new Int32Array(PREFETCH_BATCH);
const SCORES = new Int32Array(PREFETCH_BATCH);

export class Prefetcher {
  /** Keeps the compiler from removing the reads. */
  sink = 0;
  readonly #cells: Cells;
  readonly #slots: Slots;

  constructor(cells: Cells, slots: Slots) {
    this.#cells = cells;
    this.#slots = slots;
  }

  /** Loads the likely keys with these hashes, and overwrites the hashes. */
  loadKeys(hashes: Int32Array, count: number): void {
    const cells = this.#cells;
    cells.prefetch(hashes, NO_PARENTS, count);
    for (let i = 0; i < count; i++) hashes[i] = cells.guessKey(hashes[i] as number);
    this.load(hashes, count);
  }

  /** Loads the records and values of up to PREFETCH_BATCH cells, which may be NO_CELL. */
  load(cells: Int32Array, count: number): void {
    const { records } = this.#cells;
    const { words } = records;
    let mapped = 0;
    for (let i = 0, previous = NO_CELL; i < count; previous = cells[i++] as number) {
      const address = records.mappedAddressOf(cells[i] as number);
      if (address !== 0 && cells[i] !== previous) ADDRESSES[mapped++] = address;
    }
    let sum = 0;
    for (let i = 0; i < mapped; i++) {
      const address = ADDRESSES[i] as number;
      const segment = words[address >>> RECORDS_BITS] as Int32Array;
      sum ^= (segment[recordAt(address)] as number) ^ (segment[recordAt(address) + RECORD_WORDS - 1] as number);
    }
    this.sink = sum;
    this.#loadStates(mapped);
  }

  #loadStates(count: number): void {
    const { words, values } = this.#cells.records;
    let blocks = 0;
    let scores = 0;
    let containers = 0;
    for (let i = 0; i < count; i++) {
      const address = ADDRESSES[i] as number;
      const segment = words[address >>> RECORDS_BITS] as Int32Array;
      const at = recordAt(address);
      const head = segment[at + HEAD] as number;
      if (head === NO_SLOT) CONTAINERS[containers++] = address;
      if (head < INLINE) continue;
      const value = (values[address >>> RECORDS_BITS] as Float64Array)[(at >>> 1) + INLINE_VALUE] as number;
      if ((((segment[at + META] as number) >>> TAG_SHIFT) & 0xff) === sorted.tag)
        SCORES[scores++] = segment[at + INLINE_WORD + NEXT] as number;
      else if (value >= FIRST_BLOCK) BLOCKS[blocks++] = value;
    }
    this.#slots.arena.prefetchBlocks(BLOCKS, blocks);
    if (scores > 0) this.#loadScores(scores);
    if (containers > 0) this.#loadChildLists(containers);
  }

  #loadScores(count: number): void {
    const slots = this.#slots;
    let sum = 0;
    for (let i = 0; i < count; i++) {
      sum ^= slots.next(SCORES[i] as number);
      SCORES[i] = slots.value(SCORES[i] as number);
    }
    for (let i = 0; i < count; i++) sum ^= slots.pairs.touch(SCORES[i] as number);
    this.sink = sum;
  }

  #loadChildLists(count: number): void {
    const { records } = this.#cells;
    let sum = 0;
    for (let i = 0; i < count; i++) sum ^= records.touchColumns(CONTAINERS[i] as number);
    this.sink = sum;
  }
}
