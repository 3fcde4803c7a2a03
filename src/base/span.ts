/** A range of a byte array. Creating one costs a fraction of a `subarray`. */
import { fromUtf8, temporaryUtf8 } from './text.js';

/** Up to this length, a loop is faster than a call of `set`. */
const SHORT_BYTES = 64;

export interface Span {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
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

export function areSpansEqual(a: Span, b: Span): boolean {
  const length = a.end - a.start;
  if (length !== b.end - b.start) return false;
  for (let i = 0; i < length; i++) if (a.bytes[a.start + i] !== b.bytes[b.start + i]) return false;
  return true;
}
