/**
 * The layout of a log's entry in a chunk (chunk-pool.ts):
 *
 *   length of the rest · actor · dot · lift · arrival · time · encoded value
 *
 * A search reads only the first three numbers. No entry refers to another, so ranges of them are copied as bytes.
 * Transfers between nodes carry this layout (log-codec.ts).
 * Cost: 13 to 20 bytes beside the value.
 */
import { ANY_STRING, Reader, Writer } from '../../base/bytes.js';
import { LARGE_BYTES } from '../../base/encoded-items.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { utf8Length } from '../../base/text.js';
import { type LazyValue, readCheckedValue, type Storable } from '../../base/value.js';
import { MAX_BLOCK_BYTES } from '../memory/arena-segments.js';
import { copyRange } from '../memory/chunk-pool.js';
import type { Slots } from '../memory/slots.js';
import { NO_TEMPLATE, pack, PACKED, type Template, unpack, unpackedLength } from './value-template.js';

/** Position of an entry: milliseconds since 1970 (with a fraction), then actor, then dot. */
export interface Id {
  readonly time: number;
  readonly actor: number;
  /** The dot of the append. */
  readonly n: number;
}

/** An entry refers to the bytes of its value. One from a log is valid until the store is next written. */
export interface Entry extends Id {
  /**
   * Usually 0. After an append with a clock that was far ahead, the log adds this many milliseconds to the `time` of
   * later entries, so that they still sort last. Readers see `time` without the lift.
   */
  readonly lift: number;
  /** Sequence number in which entries became visible in this replica. */
  readonly arrival: number;
  /** The encoded value is [start, end) of `source`. */
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The template of the value, if that is packed (value-template.ts). */
  readonly template: Template;
}

/** What an entry counts beside its value in the limits of logs and pages: about its memory for a reader. */
export const ENTRY_OVERHEAD = 100;
/** What a number, a boolean or null counts. */
const SCALAR_BYTES = 9;
const FLOAT_BYTES = 8;
/** Scratch memory. */
const [header, encoding, unpacked, packed] = [new Writer(), new Writer(), new Writer(), new Writer()];

export function compareIds(slots: Slots, a: Id, b: Id): number {
  return a.time - b.time || slots.actors.compare(a.actor, b.actor) || a.n - b.n;
}

/** What an entry counts in limits. */
export function sizeOf({ source, start, end }: Entry): number {
  const kind = source[start] as number;
  if (kind === PACKED) return ENTRY_OVERHEAD + unpackedLength(source, start);
  if (kind !== ANY_STRING) return ENTRY_OVERHEAD + (kind > ANY_STRING ? SCALAR_BYTES : end - start);
  let text = start + 1;
  while ((source[text] as number) >= 128) text++;
  return ENTRY_OVERHEAD + end - text - 1;
}

/** The `sizeOf` an entry with this value, within a few bytes. */
export function entryBytes(value: Storable): number {
  if (EncodedValue.is(value)) return ENTRY_OVERHEAD + value.encoded.length;
  return ENTRY_OVERHEAD + (typeof value === 'string' ? utf8Length(value) : SCALAR_BYTES);
}

/** The result is valid until the next call. */
export function newEntry({ time, actor, n }: Id, lift: number, arrival: number, value: LazyValue): Entry {
  if (EncodedValue.is(value))
    return {
      time,
      actor,
      n,
      lift,
      arrival,
      source: value.encoded,
      start: 0,
      end: value.encoded.length,
      template: NO_TEMPLATE,
    };
  encoding.restart();
  encoding.any(value);
  return {
    time,
    actor,
    n,
    lift,
    arrival,
    source: encoding.buffer,
    start: 0,
    end: encoding.length,
    template: NO_TEMPLATE,
  };
}

/** The value of a stored entry, which stays valid. A large one is not decoded. */
export function valueOf(entry: Entry): LazyValue {
  const { source, start, end } = withTemplate(entry, NO_TEMPLATE);
  // Such a chunk is immutable.
  if (end - start > MAX_BLOCK_BYTES) return new EncodedValue(source.subarray(start, end));
  if (end - start >= LARGE_BYTES) return new EncodedValue(source.slice(start, end));
  const r = new Reader(source);
  r.position = start;
  return readCheckedValue(r);
}

export function writeValueOf(w: Writer, { source, start, end, template }: Entry): void {
  if (source[start] === PACKED) unpack(w, template, source, start, end);
  else writeRange(w, source, start, end);
}

/** The entry as a log with this template stores it. The result is valid until the next call. */
export function withTemplate(entry: Entry, template: Template): Entry {
  if (entry.template === template) return entry;
  let plain = entry;
  if (entry.source[entry.start] === PACKED) {
    unpacked.restart();
    writeValueOf(unpacked, entry);
    plain = withValue(entry, unpacked, NO_TEMPLATE);
  }
  const isPacked = template !== NO_TEMPLATE && pack(packed, template, plain.source, plain.start, plain.end);
  return isPacked ? withValue(entry, packed, template) : plain;
}

function withValue({ time, actor, n, lift, arrival }: Entry, value: Writer, template: Template): Entry {
  return { time, actor, n, lift, arrival, source: value.buffer, start: 0, end: value.length, template };
}

/** Encodes everything before the value. The result is valid until the next call. */
export function headerOf(entry: Entry, arrival: number): Writer {
  header.restart();
  writeHeader(header, entry, arrival);
  return header;
}

export function writeEntry(w: Writer, entry: Entry, arrival: number): void {
  writeHeader(w, entry, arrival);
  writeRange(w, entry.source, entry.start, entry.end);
}

function writeHeader(w: Writer, { time, actor, n, lift, start, end }: Entry, arrival: number): void {
  w.uint(uintBytes(actor) + uintBytes(n) + uintBytes(lift) + uintBytes(arrival) + FLOAT_BYTES + end - start);
  w.uint(actor);
  w.uint(n);
  w.uint(lift);
  w.uint(arrival);
  w.float(time);
}

/** @param template needed only to use the value */
export function readEntry(r: Reader, template: Template = NO_TEMPLATE): Entry {
  const end = readEnd(r);
  const actor = r.uint();
  const n = r.uint();
  const lift = r.uint();
  const arrival = r.uint();
  const time = r.float();
  const start = r.position;
  r.position = end;
  return { time, actor, n, lift, arrival, source: r.source, start, end, template };
}

/** Reads the first number of an entry, and returns the position after the entry. */
export function readEnd(r: Reader): number {
  return r.uint() + r.position;
}

export function writeRange(w: Writer, source: Uint8Array, start: number, end: number): void {
  const at = w.extend(end - start);
  copyRange(source, start, end, w.buffer, at);
}

function uintBytes(n: number): number {
  let bytes = 1;
  for (let limit = 128; n >= limit; limit *= 128) bytes++;
  return bytes;
}
