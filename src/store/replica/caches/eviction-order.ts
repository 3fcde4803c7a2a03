/**
 * The order in which a cache gives up its entries: S3-FIFO. New entries wait in a short queue. Those that are used
 * there move to a long queue, the others leave first, so that a scan over many keys displaces none that are in use. An
 * entry that returns soon after it left goes to the long queue at once.
 *
 * Example: a report reads a million keys once each. They pass through the short queue and leave. The keys of active
 * users are in the long queue, and stay.
 *
 * If the caller cannot evict the entry that `take` returns, it hands the entry back with `keep`. These *kept* entries
 * wait in a third queue, so that they do not distort the size ratio of the other two. `take` retries them from time to
 * time, and whenever no other entry is left.
 *
 * Entries are cell numbers. A use of an entry only raises its counter; `take` moves entries between the queues.
 * Source: Yang et al., "FIFO queues are all you need for cache eviction" (SOSP 2023).
 * Cost: 9 bytes per cell in segments that contain entries, and 4 bytes per entry that left.
 */
import { NO_CELL } from '../cells/cells.js';

const SEGMENT_BITS = 14;
const SEGMENT_CELLS = 1 << SEGMENT_BITS;
const OFFSET_MASK = SEGMENT_CELLS - 1;
/**
 * The state of a cell is one byte: NOT_QUEUED, or the flag of its queue (SHORT, LONG or KEPT) plus its use count. USES
 * is both the mask of the count and its maximum.
 */
const NOT_QUEUED = 0;
const USES = 3;
const SHORT = 4;
const LONG = 8;
const KEPT = 16;
/** `take` retries a kept entry once per this many examined entries. */
const KEPT_INTERVAL = 16;
/** Entries leave from the short queue once it has this fraction of the entries that are not kept. */
const SHORT_SHARE = 0.1;
/** From this fraction on, even entries for which `shouldStay` holds leave the short queue. */
const MAX_SHORT_SHARE = 0.5;
/** Bounds the work of `take`: after examining this many entries, it returns the next one even if it was used. */
const MAX_EXAMINED = 256;
/** Initial size of the table that remembers evicted entries. */
const INITIAL_DEPARTED_SIZE = 1 << 10;

/** A doubly linked list of entries, oldest first. `first` and `last` are NO_CELL if the list is empty. */
interface Queue {
  /** The flag of its entries. */
  readonly flag: number;
  first: number;
  last: number;
  size: number;
}

/** The states and queue links of SEGMENT_CELLS consecutive cells. Allocated when the first of them is queued. */
interface Segment {
  readonly states: Uint8Array;
  readonly previous: Int32Array;
  readonly next: Int32Array;
}

export class EvictionOrder {
  readonly #short: Queue = { flag: SHORT, first: NO_CELL, last: NO_CELL, size: 0 };
  readonly #long: Queue = { flag: LONG, first: NO_CELL, last: NO_CELL, size: 0 };
  readonly #kept: Queue = { flag: KEPT, first: NO_CELL, last: NO_CELL, size: 0 };
  /** Number of entries that were examined since the last kept one. */
  #sinceKept = 0;
  readonly #segments: (Segment | undefined)[] = [];
  readonly #hashOf: (entry: number) => number;
  readonly #shouldStay: (entry: number) => boolean;
  /**
   * The ghost queue of S3-FIFO: the name hashes of entries that were evicted from the short queue, indexed by their
   * lowest bits. A collision replaces the older hash.
   */
  #departed = new Uint32Array(0);

  /**
   * @param hashOf a hash of the entry's name, so that it is recognised when it returns under another number
   * @param shouldStay whether to delay the eviction of an entry from the short queue. caches.ts uses this for values
   * that other nodes have not acknowledged yet
   */
  constructor(hashOf: (entry: number) => number, shouldStay: (entry: number) => boolean = () => false) {
    this.#hashOf = hashOf;
    this.#shouldStay = shouldStay;
  }

  get size(): number {
    return this.#short.size + this.#long.size + this.#kept.size;
  }

  /** Whether all entries were put back with `keep`. */
  get hasOnlyKept(): boolean {
    return this.#kept.size === this.size;
  }

  /** Queues a new entry: in the long queue if its name was evicted recently, otherwise in the short one. */
  add(entry: number): void {
    const hash = this.#hashOf(entry) >>> 0;
    const at = hash & (this.#departed.length - 1);
    const hasReturned = this.#departed.length > 0 && this.#departed[at] === hash;
    if (hasReturned) this.#departed[at] = 0;
    this.#append(hasReturned ? this.#long : this.#short, entry);
  }

  has(cell: number): boolean {
    return (this.#segments[cell >>> SEGMENT_BITS]?.states[cell & OFFSET_MASK] ?? NOT_QUEUED) !== NOT_QUEUED;
  }

  isKept(cell: number): boolean {
    return ((this.#segments[cell >>> SEGMENT_BITS]?.states[cell & OFFSET_MASK] ?? NOT_QUEUED) & KEPT) !== 0;
  }

  /** Notes a use of an entry. Does nothing for other cells. */
  noteUse(entry: number): void {
    const states = this.#segments[entry >>> SEGMENT_BITS]?.states;
    if (states === undefined) return;
    const state = states[entry & OFFSET_MASK] as number;
    if (state !== NOT_QUEUED && (state & USES) < USES) states[entry & OFFSET_MASK] = state + 1;
  }

  /** Removes an entry that no longer exists. Does nothing for other cells. */
  remove(entry: number): void {
    const state = this.#segments[entry >>> SEGMENT_BITS]?.states[entry & OFFSET_MASK] ?? NOT_QUEUED;
    if ((state & SHORT) !== 0) this.#unlink(this.#short, entry);
    else if ((state & LONG) !== 0) this.#unlink(this.#long, entry);
    else if ((state & KEPT) !== 0) this.#unlink(this.#kept, entry);
  }

  /** Removes and returns the entry that is least likely to be used again; NO_CELL if there is none. */
  take(): number {
    for (let examined = 0; this.size > 0; examined++) {
      const queue = this.#pickQueue();
      const isShort = queue === this.#short;
      const entry = queue.first;
      const uses = this.#unlink(queue, entry) & USES;
      if (uses === 0 || examined >= MAX_EXAMINED) {
        if (isShort) this.#rememberDeparted(entry);
        return entry;
      }
      // A used entry gets another round in the long queue. Each round there costs it one use.
      this.#append(this.#long, entry, isShort ? 0 : uses - 1);
    }
    return NO_CELL;
  }

  /** Puts back an entry from `take` that cannot be evicted now. */
  keep(entry: number): void {
    this.#append(this.#kept, entry);
  }

  /** Picks the queue from which `take` examines the next entry, and counts this pick in `#sinceKept`. */
  #pickQueue(): Queue {
    if (this.#kept.size > 0) {
      this.#sinceKept++;
      if (this.hasOnlyKept || this.#sinceKept >= KEPT_INTERVAL) {
        this.#sinceKept = 0;
        return this.#kept;
      }
    }
    const { first, size } = this.#short;
    const both = size + this.#long.size;
    if (size < SHORT_SHARE * both) return this.#long;
    const sparesFirst = size < MAX_SHORT_SHARE * both && this.#shouldStay(first);
    return sparesFirst ? this.#long : this.#short;
  }

  #rememberDeparted(entry: number): void {
    // The table grows with the cache. Growing forgets the old hashes, which are only hints.
    if (this.#departed.length === 0) this.#departed = new Uint32Array(INITIAL_DEPARTED_SIZE);
    if (this.#departed.length < this.size) this.#departed = new Uint32Array(2 * this.#departed.length);
    const hash = this.#hashOf(entry) >>> 0;
    this.#departed[hash & (this.#departed.length - 1)] = hash;
  }

  #append(queue: Queue, entry: number, uses = 0): void {
    const segment = this.#segmentOf(entry);
    segment.states[entry & OFFSET_MASK] = queue.flag + uses;
    segment.previous[entry & OFFSET_MASK] = queue.last;
    segment.next[entry & OFFSET_MASK] = NO_CELL;
    if (queue.last === NO_CELL) queue.first = entry;
    else this.#segmentOf(queue.last).next[queue.last & OFFSET_MASK] = entry;
    queue.last = entry;
    queue.size++;
  }

  /** Removes an entry from its queue. Returns the state that the entry had. */
  #unlink(queue: Queue, entry: number): number {
    const segment = this.#segmentOf(entry);
    const previous = segment.previous[entry & OFFSET_MASK] as number;
    const next = segment.next[entry & OFFSET_MASK] as number;
    if (previous === NO_CELL) queue.first = next;
    else this.#segmentOf(previous).next[previous & OFFSET_MASK] = next;
    if (next === NO_CELL) queue.last = previous;
    else this.#segmentOf(next).previous[next & OFFSET_MASK] = previous;
    queue.size--;
    const state = segment.states[entry & OFFSET_MASK] as number;
    segment.states[entry & OFFSET_MASK] = NOT_QUEUED;
    return state;
  }

  #segmentOf(entry: number): Segment {
    const i = entry >>> SEGMENT_BITS;
    let segment = this.#segments[i];
    if (segment === undefined) {
      while (this.#segments.length < i) this.#segments.push(undefined);
      segment = {
        states: new Uint8Array(SEGMENT_CELLS),
        previous: new Int32Array(SEGMENT_CELLS),
        next: new Int32Array(SEGMENT_CELLS),
      };
      this.#segments[i] = segment;
    }
    return segment;
  }
}
