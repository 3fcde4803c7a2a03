/**
 * Reads the value that a register shows (register.ts). Values are stored as bytes, so the functions differ in how much
 * they decode and keep:
 *
 *   value, values           for a caller that may read again: caches the decoded value
 *   valueOnce               for a caller that reads many registers, such as a query: leaves the cache alone
 *   readPrimitive           like `valueOnce`, but points at the bytes of a primitive value instead of decoding them
 *   lazyValue, lazyValues   for a node that sends the value on: a large value stays encoded
 *   shows, showsEncoded     compare without decoding
 *
 * A state is passed as `slots` and `head` (slots.ts). Each slot has the last write of one actor, and `shownSlot` finds
 * the write that wins. A read must deal with three things:
 *
 *   - Storage. A write is a header (its time, expiry and increments) followed by the encoded value. The bytes lie in
 *     the *arena*, off-heap memory that is addressed by numeric *references*.
 *   - The cache. A value that was recently written or read also exists in decoded form (`recentWrite`).
 *   - Increments. They leave the written value unchanged, and are kept as one *sum* per actor. If 10 is written and two
 *     regions each add 1, the bytes still hold 10, but the register shows 12. `valueWithSums` decodes and adds.
 */
import { compareBytes } from '../../base/byte-array.js';
import { ANY_BYTES, ANY_STRING, Reader, Writer } from '../../base/bytes.js';
import { LARGE_BYTES } from '../../base/encoded-items.js';
import { EncodedPrimitive } from '../../base/encoded-primitive.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { type LazyValue, readCheckedValue, type Storable, type Value, writeValue } from '../../base/value.js';
import { HEADER_WORDS, OFFSET_MASK } from '../memory/arena-segments.js';
import { REMOVED } from '../merge/observed-remove.js';
import { NOT_PLAIN, plainValueAt, SHORT_STRING_AT, shortStringLength, readHeader } from './register-codec.js';
import { isInteger, mayHaveSums, valueWithSums, isIncremented, withSums } from './register-sums.js';
import { contentOf, slotWithAllEdits, withEdits } from './register-bits.js';
import { countsFor } from './register-lineage.js';
import { hasValue, headerOf, isLater, readerOf, recentWrite, shownSlot, showsValue } from './register-writes.js';
import { NO_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { type Span, prefixedSpan } from '../../base/span.js';

/** `valueOnce` leaves longer arrays, objects and bytes encoded. Decoding this much can take half a millisecond. */
const MAX_DECODED_BYTES = 4096;

/** Reused by each call, so that reads allocate less. */
const scratchWriter = new Writer();
const primitive = new EncodedPrimitive();

/** The value of the write that wins; undefined if there is none. */
export function value(slots: Slots, head: number): Value | undefined {
  const slot = shownSlot(slots, head);
  return slot === NO_SLOT ? undefined : valueWithSums(slots, head, slot);
}

/** All concurrent values, starting with the one that `value` returns. */
export function values(slots: Slots, head: number): Value[] {
  if (head !== NO_SLOT && slots.next(head) === NO_SLOT)
    return hasValue(slots, head) ? [valueWithSums(slots, head, head)] : [];
  return concurrentWrites(slots, head).map((slot) => valueWithSums(slots, head, slot));
}

/** Whether the register has no value, or shows an integer: a number, or a canonical text ("7", but not "07"). */
export function isIncrementable(slots: Slots, head: number): boolean {
  const shown = valueOnce(slots, head);
  return shown === undefined || (!EncodedValue.is(shown) && isInteger(shown));
}

/**
 * Like `value`, but does not add the value to the cache, and returns a long value still encoded.
 * @param maxDecoded values of more bytes stay encoded, unless they have increments
 */
export function valueOnce(slots: Slots, head: number, maxDecoded: number = MAX_DECODED_BYTES): LazyValue | undefined {
  const isPrimitive = readPrimitive(slots, head, primitive);
  if (isPrimitive) return primitive.value;
  const slot = shownSlot(slots, head);
  if (slot === NO_SLOT) return undefined;
  if (withEdits(slots, head, slot) !== slot) return lazyValueAt(slots, head, slot);
  const isCached = recentWrite(slots, slots.value(slot)) !== undefined;
  // A cached value needs no decoding, so its size matters only if the caller has lowered the limit.
  if (isCached && maxDecoded >= MAX_DECODED_BYTES) return valueWithSums(slots, head, slot);
  const r = readerOf(slots, slot);
  const header = readHeader(r);
  const mayBeNumber = r.left <= MAX_DECODED_BYTES && r.left > maxDecoded && isIncremented(slots, head, header);
  if (r.left > Math.min(maxDecoded, MAX_DECODED_BYTES) && !mayBeNumber) return encodedValueFrom(slots, slot, r);
  const written = readCheckedValue(r);
  return mayHaveSums(written) ? withSums(slots, head, header, written) : written;
}

/** The size of the write that wins, in memory or on disk; 0 if there is none. */
export function shownBytes(slots: Slots, head: number): number {
  const slot = shownSlot(slots, head);
  return slot === NO_SLOT ? 0 : slots.arena.lengthOf(slots.reference(slots.value(slot)));
}

/** Points `into` at the stored bytes. Returns false unless the register has a single, unincremented primitive value. */
export function readPrimitive(slots: Slots, head: number, into: EncodedPrimitive): boolean {
  const reference = onlyWriteInBlock(slots, head);
  if (reference === NO_BLOCK) return false;
  const { arena } = slots;
  const { bytes } = arena.segmentOf(reference);
  // `plainValueAt` skips the header. It returns NOT_PLAIN if the write has increments.
  const valueStart = plainValueAt(bytes, arena.startOf(reference));
  return valueStart !== NOT_PLAIN && into.read(bytes, valueStart);
}

/**
 * The stored content of a text or of bytes, valid until the store is used again. Undefined unless the register has a
 * single, unincremented write of such a value.
 */
export function storedString(slots: Slots, head: number): Span | undefined {
  const { arena } = slots;
  const reference = onlyWrite(slots, head);
  if (reference === NO_BLOCK) return undefined;
  if (reference < 0) return stringAt(arena.view(reference), 0, undefined);
  return stringInBlock(slots, reference | 0);
}

/** `storedString` for the address of the only write. */
export function stringInBlock({ arena }: Slots, address: number): Span | undefined {
  const { bytes, view } = arena.segmentOf(address);
  const writeStart = 4 * ((address & OFFSET_MASK) + HEADER_WORDS);
  const length = shortStringLength(view, writeStart);
  if (length < 0) return stringAt(bytes, writeStart, view);
  const start = writeStart + SHORT_STRING_AT;
  return { bytes, start, end: start + length, view };
}

function stringAt(bytes: Uint8Array, writeStart: number, view: DataView | undefined): Span | undefined {
  const at = plainValueAt(bytes, writeStart, view);
  if (at === NOT_PLAIN || (bytes[at] !== ANY_STRING && bytes[at] !== ANY_BYTES)) return undefined;
  return prefixedSpan(bytes, at + 1, view);
}

/** The stored bytes of the value; undefined unless the register has a single, unincremented write in a block. */
export function encodedValue(slots: Slots, head: number): Span | undefined {
  const reference = onlyWriteInBlock(slots, head);
  if (reference === NO_BLOCK) return undefined;
  const { arena } = slots;
  const { bytes, view } = arena.segmentOf(reference);
  const writeStart = arena.startOf(reference);
  const start = plainValueAt(bytes, writeStart);
  return start === NOT_PLAIN ? undefined : { bytes, start, end: (writeStart + arena.lengthOf(reference)) | 0, view };
}

/** Like `value`, but a value of about LARGE_BYTES or more stays encoded, unless it is a cached primitive. */
export function lazyValue(slots: Slots, head: number): LazyValue | undefined {
  const slot = shownSlot(slots, head);
  return slot === NO_SLOT ? undefined : lazyValueAt(slots, head, slot);
}

/** Like `values`, but large values stay encoded as in `lazyValue`. */
export function lazyValues(slots: Slots, head: number): LazyValue[] {
  return concurrentWrites(slots, head).map((slot) => lazyValueAt(slots, head, slot));
}

function lazyValueAt(slots: Slots, head: number, slot: number): LazyValue {
  const edited = withEdits(slots, head, slot);
  if (typeof edited !== 'number')
    return edited.encoded.length < LARGE_BYTES ? valueWithSums(slots, head, slot) : edited;
  const stored = slots.value(edited);
  const decoded = recentWrite(slots, stored)?.value;
  const isCachedPrimitive = decoded !== undefined && (typeof decoded !== 'object' || decoded === null);
  if (isCachedPrimitive) return valueWithSums(slots, head, slot);
  const bytes = slots.arena.view(slots.reference(stored));
  if (bytes.length < LARGE_BYTES) return valueWithSums(slots, head, slot);
  const r = new Reader(bytes);
  readHeader(r);
  // A log of edits can make the write of a short number large.
  return r.left < LARGE_BYTES ? valueWithSums(slots, head, slot) : encodedValueFrom(slots, edited, r);
}

/** Returns the value in a slot without decoding it. The caller may keep it. `r` must be positioned after the header. */
function encodedValueFrom(slots: Slots, slot: number, r: Reader): EncodedValue {
  return new EncodedValue(slots.arena.lend(slots.reference(slots.value(slot)), r.rest()));
}

/** The slot whose text or bytes readers see as they are stored, if those have at least LARGE_BYTES; or NO_SLOT. */
export function slotOfLongString(slots: Slots, head: number): number {
  const shown = shownSlot(slots, head);
  const slot = shown === NO_SLOT ? NO_SLOT : slotWithAllEdits(slots, head, shown);
  if (slot === NO_SLOT || !slots.isLongerThan(slots.value(slot), LARGE_BYTES)) return NO_SLOT;
  return (contentOf(slots, slot)?.length ?? 0) >= LARGE_BYTES ? slot : NO_SLOT;
}

/** Whether the register shows this value. */
export function shows(slots: Slots, head: number, expected: Storable): boolean {
  const slot = shownSlot(slots, head);
  if (slot === NO_SLOT) return false;
  const isEncoded = EncodedValue.is(expected);
  // After increments, the stored bytes differ from the visible value, so decoded values must be compared.
  const hasSum = isIncremented(slots, head, headerOf(slots, slot));
  if (hasSum) return valueWithSums(slots, head, slot) === (isEncoded ? expected.decode() : expected);
  const recent = recentWrite(slots, slots.value(slot));
  if (recent !== undefined && !isEncoded) return recent.value === expected;
  const r = readerOf(slots, slot);
  readHeader(r);
  if (isEncoded) return compareBytes(r.rest(), expected.encoded) === 0;
  scratchWriter.restart();
  writeValue(scratchWriter, expected);
  return (
    r.left === scratchWriter.length &&
    compareBytes(r.rest(), scratchWriter.buffer.subarray(0, scratchWriter.length)) === 0
  );
}

/** Whether the register shows the value that is encoded in `expected`, from `start` to `end`. */
export function showsEncoded(slots: Slots, head: number, expected: Uint8Array, start: number, end: number): boolean {
  const { arena } = slots;
  const reference = onlyWriteInBlock(slots, head);
  if (reference !== NO_BLOCK) {
    // Fast path: a single write without increments is compared in place.
    const stored = arena.bufferOf(reference);
    const writeStart = arena.startOf(reference);
    const valueStart = plainValueAt(stored, writeStart);
    if (valueStart !== NOT_PLAIN) {
      const length = writeStart + arena.lengthOf(reference) - valueStart;
      if (length !== end - start) return false;
      for (let i = 0; i < length; i++) if (stored[valueStart + i] !== expected[start + i]) return false;
      return true;
    }
  }
  return shows(slots, head, new EncodedValue(expected.slice(start, end)));
}

/**
 * If the register has exactly one write, and its bytes are in a block of the arena, returns their reference. Otherwise
 * returns NO_BLOCK. Long values and values on disk are outside the blocks, and have negative references
 * (byte-arena.ts).
 */
function onlyWriteInBlock(slots: Slots, head: number): number {
  return Math.max(NO_BLOCK, onlyWrite(slots, head));
}

/** Like `onlyWriteInBlock`, wherever the bytes are. */
function onlyWrite(slots: Slots, head: number): number {
  const sole = slots.soleBlock(head);
  return sole === NO_BLOCK ? searchOnlyWrite(slots, head) : sole;
}

/** The slow path of `onlyWrite`, which also handles several slots and cached writes. */
function searchOnlyWrite(slots: Slots, head: number): number {
  let only = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) === REMOVED) continue;
    if (only !== NO_SLOT || !hasValue(slots, slot)) return NO_BLOCK;
    only = slot;
  }
  return only === NO_SLOT ? NO_BLOCK : slots.reference(slots.value(only));
}

/**
 * The slots of all concurrent writes, the winner first. An actor that increments another actor's write keeps a copy of
 * it (register-sums.ts). Each write is listed only once: by its original, or by one copy if the original was deleted.
 */
function concurrentWrites(slots: Slots, head: number): number[] {
  const writes: number[] = [];
  if (!showsValue(slots, head)) return writes;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (hasValue(slots, slot)) writes.push(slot);
  writes.sort((a, b) => (isLater(slots, a, b) ? -1 : 1));
  const isPartOf = (slot: number, other: number): boolean => {
    const header = headerOf(slots, slot);
    return (
      (header.isCopy ||
        (header.extension?.initial ?? header.extension?.edits ?? header.extension?.run) !== undefined) &&
      countsFor(slots, head, header, headerOf(slots, other))
    );
  };
  return writes.filter((slot, i) => !writes.slice(0, i).some((other) => isPartOf(slot, other)));
}
