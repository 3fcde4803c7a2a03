/** A range of a byte array. Creating one costs a fraction of a `subarray`. */
import { fromUtf8 } from './text.js';
import type { Writer } from './bytes.js';
import { temporaryUtf8 } from './temporary-utf8.js';

/** Up to this length, a loop is faster than a call of `set`. */
const SHORT_BYTES = 64;
const SHORT_BYTES_IN_WORDS = 160;
const HIGH_BITS = 0x80808080 | 0;

export interface Span {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The same memory, if its owner has such a view. A loop costs about as much per word as per byte. */
  readonly view: DataView | undefined;
}

export function spanOf(content: string | Uint8Array): Span {
  const bytes = typeof content === 'string' ? temporaryUtf8(content) : content;
  return { bytes, start: 0, end: bytes.length, view: undefined };
}

/** Throws if the bytes are not valid UTF-8. */
export function decodeSpan({ bytes, start, end }: Span): string {
  return fromUtf8(bytes, start, end);
}

export function copySpan({ bytes, start, end }: Span, target: Uint8Array, at: number): void {
  if (end - start > SHORT_BYTES) target.set(bytes.subarray(start, end), at);
  else for (let from = start, to = at; from < end; from++, to++) target[to] = bytes[from] as number;
}

/** Copies in a loop, and returns whether all bytes are ASCII. */
export function copyShort({ bytes, start, end, view }: Span, target: DataView, at: number): boolean {
  const shift = at - start;
  let bits = 0;
  if (view === undefined || end - start < 4)
    for (let i = start; i < end; i++) {
      bits |= bytes[i] as number;
      target.setUint8(i + shift, bytes[i] as number);
    }
  else {
    // The last word may overlap the one before.
    const last = end - 4;
    bits = view.getInt32(last, true);
    target.setUint32(last + shift, bits, true);
    for (let i = start; i < last; i += 4) {
      const word = view.getInt32(i, true);
      bits |= word;
      target.setUint32(i + shift, word, true);
    }
  }
  return (bits & HIGH_BITS) === 0;
}

export function isAsciiSpan({ bytes, start, end, view }: Span): boolean {
  let bits = 0;
  if (view === undefined || end - start < 4) for (let i = start; i < end; i++) bits |= bytes[i] as number;
  else {
    bits = view.getInt32(end - 4, true);
    for (let i = start; i < end - 4; i += 4) bits |= view.getInt32(i, true);
  }
  return (bits & HIGH_BITS) === 0;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Negative if `a` sorts first. */
export function compareSpans(a: Span, b: Span): number {
  const common = Math.min(a.end - a.start, b.end - b.start);
  for (let i = 0; i < common; i++) {
    const difference = (a.bytes[a.start + i] as number) - (b.bytes[b.start + i] as number);
    if (difference !== 0) return difference;
  }
  return a.end - a.start - (b.end - b.start);
}

/** Writes the length as a varint, and then the bytes. */
export function writeSpan(w: Writer, span: Span): void {
  w.uint(span.end - span.start);
  appendSpan(w, span);
}

export function appendSpan(w: Writer, span: Span): void {
  const length = span.end - span.start;
  const at = w.extend(length);
  if (length <= (span.view === undefined ? SHORT_BYTES : SHORT_BYTES_IN_WORDS)) copyShort(span, w.view, at);
  else if (length === span.bytes.length) w.buffer.set(span.bytes, at);
  else copySpan(span, w.buffer, at);
}

/** Reads what `writeSpan` wrote at this position, without any checks. */
export function prefixedSpan(bytes: Uint8Array, at: number, view?: DataView): Span {
  let start = at;
  let length = 0;
  for (let shift = 0, byte = 128; byte > 127; shift += 7) {
    byte = bytes[start++] as number;
    length |= (byte & 127) << shift;
  }
  return { bytes, start, end: start + length, view };
}
