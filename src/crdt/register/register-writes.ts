/**
 * Stores and reads the writes of a register (register.ts), and decides which of them wins. A register is a linked list
 * of *slots* that begins at `head`, and each slot has the last write of one actor. A write consists of a header (its
 * time, expiry and flags) and a value.
 *
 * A slot has room for only one number, `stored`, so the write itself is elsewhere: in a small cache of objects, or in
 * the *arena*, the memory for encoded values outside the JavaScript heap. The range of the number tells where:
 *
 *   1 to 2,048           in the cache of recent writes, as a JavaScript object (recent-values.ts)
 *   larger, or negative  in the arena, as encoded bytes to which the number refers (byte-arena.ts, register-codec.ts)
 *   between 0 and 1      nowhere: the value was evicted, and the fraction encodes the time of the write (evicted.ts)
 *   0                    nowhere: the write was removed or replaced
 */
import { Reader, Writer } from '../../base/bytes.js';
import { NEVER } from '../../base/expiry-time.js';
import { ownText } from '../../base/text.js';
import { readCheckedValue, type Storable, type Value } from '../../base/value.js';
import { hasStoredValue, isEvicted, timeOfEvicted } from '../memory/evicted.js';
import { REMOVED } from '../merge/observed-remove.js';
import type { Recent } from '../memory/recent-values.js';
import {
  afterTouch,
  encodeHeader,
  encodeWrite,
  hasExpiryAt,
  readHeader,
  type WriteHeader,
  EXTENDED,
  NOT_PLAIN,
  plainValueAt,
} from './register-codec.js';
import { NO_OWNER } from '../memory/relocation.js';
import { FIRST_BLOCK, NO_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import {
  CARRIED,
  type Carried,
  type Extension,
  isSpent,
  NO_VALUE,
  RUN,
  type Run,
  type Touch,
} from './register-extension.js';
import { appendSpan } from '../../base/span.js';
import { type ByteArena, STAGING } from '../memory/byte-arena.js';
import { Revision } from './revision.js';

/** Memory of a recent write besides its value, in bytes. */
const WRITE_BYTES = 80;

/** The `reference` of a recent write that has no bytes in the arena yet. */
const NOT_ENCODED = 0;

/** Reused to encode each write before it is copied to the arena. */
const draft = new Writer();

/** A write in the cache of recent writes. */
class RecentWrite implements Recent, WriteHeader {
  /** The cell of the register. The cache needs it to find and update the slot when it drops this write. */
  readonly owner: number;
  /** Approximate memory in bytes. */
  readonly size: number;
  /** The encoded write in the arena, or NOT_ENCODED. */
  reference: number;
  /** The hybrid timestamp of the write. */
  readonly time: number;
  /** When the value expires, in milliseconds since 1970, or NEVER. */
  readonly until: number;
  /** Whether the key is a cache entry, which replicas may evict. Unrelated to the cache of recent writes. */
  readonly isCached: boolean;
  /** The sum of this actor's increments of the value. */
  readonly added: number;
  /** Whether this actor has copied the write of another actor, in order to increment it. */
  readonly isCopy: boolean;
  readonly extension: Extension | undefined;
  readonly value: Value;

  constructor(owner: number, header: WriteHeader, value: Value, valueBytes: number, reference: number) {
    this.owner = owner;
    this.time = header.time;
    this.until = header.until;
    this.isCached = header.isCached;
    this.added = header.added;
    this.isCopy = header.isCopy;
    this.extension = header.extension;
    this.value = value;
    this.size = valueBytes + WRITE_BYTES;
    this.reference = reference;
  }

  encode(w: Writer): void {
    encodeWrite(w, this, this.value);
  }
}

/**
 * Stores a write, and returns the number for its slot. A primitive value goes to the cache, and is encoded only when
 * that is needed. Any other value arrives encoded, and goes to the arena.
 */
export function storeWrite(slots: Slots, header: WriteHeader, value: Storable | Revision): number {
  noteHeader(slots, header);
  // `slots.owner` is the cell that is being changed. It is NO_OWNER for a state that was decoded from a peer's message
  // and belongs to no cell yet. The writes of such a state are not cached.
  const { owner } = slots;
  const isPrimitive = typeof value !== 'object' || value === null;
  if (owner !== NO_OWNER && isPrimitive) {
    // Copy a string, because it may be a slice that keeps a much larger string in memory.
    const copy = typeof value === 'string' ? ownText(value) : value;
    const valueBytes = typeof copy === 'string' ? copy.length : 0;
    return slots.storeRecent(new RecentWrite(owner, header, copy, valueBytes, NOT_ENCODED));
  }
  draft.restart();
  if (value instanceof Revision) {
    encodeHeader(draft, header);
    return value.store(slots, draft);
  }
  encodeWrite(draft, header, value);
  const stored = slots.storeBytes(draft.buffer, 0, draft.length);
  // Releases the buffer of a large value.
  draft.restart();
  return stored;
}

/** Call it for each new write. The store skips the work for expiries, touches, runs and edits until it has one. */
export function noteHeader(slots: Slots, { until, extension }: WriteHeader): void {
  if (until !== NEVER) slots.mayExpire = true;
  if (extension === undefined) return;
  if (extension.touch !== undefined) slots.mayHaveTouches = slots.mayExpire = true;
  if (extension.run !== undefined) slots.mayHaveRuns = true;
  if (extension.carried !== undefined) slots.mayHaveEdits = true;
}

/** Whether the slot has a value that was not evicted. */
export function hasValue(slots: Slots, slot: number): boolean {
  return hasStoredValue(slots.value(slot)) && !isBare(slots, slot);
}

/** Whether the slot has a value or a bare touch. */
export function hasEntry(slots: Slots, slot: number): boolean {
  return hasStoredValue(slots.value(slot)) && !isSpent(runOf(slots, slot));
}

/** The extension in any slot, unless its encoding shows that it lacks a part. Decodes the header only if necessary. */
function extensionWith(flag: number, slots: Slots, slot: number): Extension | undefined {
  const stored = slots.value(slot);
  if (stored >= FIRST_BLOCK) {
    const bytes = slots.arena.bufferOf(stored);
    const start = slots.arena.startOf(stored);
    if (bytes[start] !== EXTENDED || ((bytes[start + 1] as number) & flag) === 0) return undefined;
  }
  return hasStoredValue(stored) ? headerOf(slots, slot).extension : undefined;
}

export function runOf(slots: Slots, slot: number): Run | undefined {
  return slots.mayHaveRuns ? extensionWith(RUN, slots, slot)?.run : undefined;
}

export function carriedIn(slots: Slots, slot: number): Carried | undefined {
  return extensionWith(CARRIED, slots, slot)?.carried;
}

/** Whether the written number counts, and not only the increments. */
export function holdsWrite({ extension }: WriteHeader): boolean {
  return extension?.run?.writeDot !== NO_VALUE;
}

/** Whether only increments remain of a write. They then count like those of an initial write of 0. */
export function isTaken(slots: Slots, head: number, write: WriteHeader): boolean {
  if (holdsWrite(write)) return false;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const header = hasValue(slots, slot) ? headerOf(slots, slot) : undefined;
    if (header?.time === write.time && holdsWrite(header)) return false;
  }
  return true;
}

/** Whether the slot has only a touch or a spent run. */
function isBare(slots: Slots, slot: number): boolean {
  if (isSpent(runOf(slots, slot))) return true;
  if (!slots.mayHaveTouches) return false;
  const { arena } = slots;
  const stored = slots.value(slot);
  if (stored >= FIRST_BLOCK && plainValueIn(arena, stored) !== NOT_PLAIN) return false;
  return touchOf(slots, slot)?.valueDot === NO_VALUE;
}

/** The touch in any slot. Decodes the header only if there may be one. */
export function touchOf(slots: Slots, slot: number): Touch | undefined {
  if (!slots.mayHaveTouches || !hasEntry(slots, slot)) return undefined;
  const { arena } = slots;
  const stored = slots.value(slot);
  if (stored >= FIRST_BLOCK && arena.bufferOf(stored)[arena.startOf(stored)] !== EXTENDED) return undefined;
  return headerOf(slots, slot).extension?.touch;
}

/** The slots with a value or a bare touch. */
export function entriesOf(slots: Slots, head: number): number[] {
  const entries: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (hasEntry(slots, slot)) entries.push(slot);
  return entries;
}

/** The recent write to which the number in a slot refers; undefined if it refers to anything else. */
export function recentWrite(slots: Slots, stored: number): RecentWrite | undefined {
  return slots.recent(stored) as RecentWrite | undefined;
}

/** The header of the write in a slot that is not a removal. */
export function headerOf(slots: Slots, slot: number): WriteHeader {
  const stored = slots.value(slot);
  if (isEvicted(stored)) return { time: timeOfEvicted(stored), until: NEVER, isCached: true, added: 0, isCopy: false };
  if (stored >= FIRST_BLOCK) return readHeader(blockReader(slots, stored));
  return recentWrite(slots, stored) ?? readHeader(new Reader(slots.arena.beginningOf(stored)));
}

/** Reads on beyond the end of the block, because a view would cost more than decoding a header. */
function blockReader({ arena }: Slots, reference: number): Reader {
  const r = new Reader(arena.bufferOf(reference));
  r.position = arena.startOf(reference);
  return r;
}

function plainValueIn(arena: ByteArena, block: number): number {
  const { bytes, view } = arena.segmentOf(block);
  return plainValueAt(bytes, arena.startOf(block), view);
}

/** The block of a register that has one slot, with an unincremented value; otherwise NO_BLOCK. */
export function plainBlock(slots: Slots, head: number): number {
  const { arena } = slots;
  const block = slots.soleBlock(head);
  return block !== NO_BLOCK && plainValueIn(arena, block) !== NOT_PLAIN ? block : NO_BLOCK;
}

/** Gives the write of a register with a `plainBlock` another header and dot. */
export function replaceHeader(slots: Slots, head: number, dot: number, header: WriteHeader): void {
  const { arena } = slots;
  const block = slots.value(head);
  const bytes = arena.bufferOf(block);
  const start = plainValueIn(arena, block);
  const end = arena.startOf(block) + arena.lengthOf(block);
  STAGING.restart();
  encodeHeader(STAGING, header);
  appendSpan(STAGING, { bytes, start, end, view: arena.segmentOf(block).view });
  slots.rewrite(head, slots.actor(head), dot, STAGING.buffer, 0, STAGING.length);
}

/**
 * A faster `headerOf(slots, slot).until`, because every merge calls it. For a write in a block of the arena, the first
 * bytes show whether it has an expiry, so the header is decoded only if it does.
 */
export function untilOf(slots: Slots, slot: number): number {
  const stored = slots.value(slot);
  // Numbers from FIRST_BLOCK on refer to blocks of the arena.
  if (stored < FIRST_BLOCK) return headerOf(slots, slot).until;
  const { arena } = slots;
  if (!hasExpiryAt(arena.bufferOf(stored), arena.startOf(stored))) return NEVER;
  const r = blockReader(slots, stored);
  r.position = afterTouch(r.source, r.position, arena.segmentOf(stored).view);
  return readHeader(r).until;
}

/** The value that was written to a slot, deeply frozen. Later increments are not added. The slot must have a value. */
export function writtenValue(slots: Slots, slot: number): Value {
  const stored = slots.value(slot);
  const recent = recentWrite(slots, stored);
  return recent === undefined ? decodeAndCache(slots, slot, stored) : recent.value;
}

/** Decodes the value of a slot, and puts the write into the cache for the next reader. */
function decodeAndCache(slots: Slots, slot: number, reference: number): Value {
  const r = readerOf(slots, slot);
  const header = readHeader(r);
  const valueBytes = r.left;
  const decoded = readCheckedValue(r);
  const owner = slots.arena.owner(reference);
  // Only the current state of a cell has an owner, which the cache needs. Snapshots can turn `cachesReads` off.
  if (owner !== NO_OWNER && slots.cachesReads)
    slots.setValue(slot, slots.storeRecent(new RecentWrite(owner, header, decoded, valueBytes, reference)));
  return decoded;
}

/** A reader for the encoded write in a slot. A write in the cache is encoded first, if necessary. */
export function readerOf(slots: Slots, slot: number): Reader {
  return new Reader(slots.arena.view(slots.reference(slots.value(slot))));
}

/** The slot of the write that wins, or NO_SLOT. */
export function winnerOf(slots: Slots, head: number): number {
  let best = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) !== REMOVED && !isBare(slots, slot) && (best === NO_SLOT || isLater(slots, slot, best)))
      best = slot;
  }
  return best;
}

/** The slot of the write that wins; NO_SLOT if there is none, or if its value was evicted. */
export function shownSlot(slots: Slots, head: number): number {
  const slot = winnerOf(slots, head);
  return slot !== NO_SLOT && isEvicted(slots.value(slot)) ? NO_SLOT : slot;
}

/** Whether there is a `shownSlot`. Faster, because it compares the times of writes only if one was evicted. */
export function showsValue(slots: Slots, head: number): boolean {
  if (slots.soleBlock(head) !== NO_BLOCK) return !isBare(slots, head);
  if (!hasAnyValue(slots, head)) return false;
  return !isAnyEvicted(slots, head) || hasValue(slots, winnerOf(slots, head));
}

export function hasAnyValue(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (hasValue(slots, slot)) return true;
  return false;
}

export function isAnyEvicted(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (isEvicted(slots.value(slot))) return true;
  return false;
}

/**
 * Whether the write of slot `a` wins over that of slot `b`. The later time wins. At equal times, the original write
 * wins over a copy that another actor made to increment it; then the actor's name decides.
 */
export function isLater(slots: Slots, a: number, b: number): boolean {
  const [one, other] = [headerOf(slots, a), headerOf(slots, b)];
  if (one.time !== other.time) return one.time > other.time;
  if (one.isCopy !== other.isCopy) return other.isCopy;
  return slots.actors.compare(slots.actor(a), slots.actor(b)) > 0;
}
