/** A range of a byte array. Creating one costs a fraction of a `subarray`. */
import { fromUtf8, temporaryUtf8 } from './text.js';
import type { Writer } from './bytes.js';

/** Up to this length, a loop is faster than a call of `set`. */
const SHORT_BYTES = 64;

export interface Span {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The memory of `bytes` as words, if the store has such a view. They are faster to copy. */
  readonly words?: Int32Array;
}

export function spanOf(content: string | Uint8Array): Span {
  const bytes = typeof content === 'string' ? temporaryUtf8(content) : content;
  return { bytes, start: 0, end: bytes.length };
}

/** Throws if the bytes are not valid UTF-8. */
export function decodeSpan({ bytes, start, end }: Span): string {
  return fromUtf8(bytes, start, end);
}

export function copySpan({ bytes, start, end }: Span, target: Uint8Array, at: number): void {
  if (end - start > SHORT_BYTES) target.set(bytes.subarray(start, end), at);
  else for (let from = start, to = at; from < end; from++, to++) target[to] = bytes[from] as number;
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
  const at = w.extend(span.end - span.start);
  copySpan(span, w.buffer, at);
}

/** Reads what `writeSpan` wrote at this position, without any checks. */
export function prefixedSpan(bytes: Uint8Array, at: number): Span {
  let start = at;
  let length = 0;
  for (let shift = 0, byte = 128; byte > 127; shift += 7) {
    byte = bytes[start++] as number;
    length |= (byte & 127) << shift;
  }
  return { bytes, start, end: start + length };
}
