/** Validates UTF-8. It is apart from text.ts, which every web page loads. */
import { strictText } from './text.js';

/** From this length on, the native decoder validates faster than a loop. */
const MIN_NATIVE_BYTES = 200;
/** The decoder creates a string, which must not strain the heap. So it gets pieces of this length. */
const MAX_NATIVE_BYTES = 100_000;
const SAMPLED_BYTES = 32;

/** Whether the bytes from `start` to `end` are valid UTF-8. */
export function isUtf8(bytes: Uint8Array, start = 0, end: number = bytes.length): boolean {
  if (end - start < MIN_NATIVE_BYTES) return beginsAsUtf8(bytes, start, end, end);
  // The decoder reports binary data by an exception, which takes microseconds. Most of it fails within a few bytes.
  if (!beginsAsUtf8(bytes, start, start + SAMPLED_BYTES, end)) return false;
  try {
    for (let at = start; at < end;) {
      const cut = at + MAX_NATIVE_BYTES >= end ? end : startOfCharacter(bytes, at + MAX_NATIVE_BYTES);
      strictText(bytes.subarray(at, cut));
      at = cut;
    }
    return true;
  } catch {
    return false;
  }
}

/** A valid character has at most three continuation bytes. */
function startOfCharacter(bytes: Uint8Array, within: number): number {
  let at = within;
  while (at > within - 3 && ((bytes[at] as number) & 0xc0) === 0x80) at--;
  return at;
}

/** Whether the characters that begin in [start, limit) are valid, and end by `end`. */
function beginsAsUtf8(bytes: Uint8Array, start: number, limit: number, end: number): boolean {
  for (let at = start; at < limit;) {
    const next = (bytes[at] as number) < 0x80 ? at + 1 : endOfCharacter(bytes, at, end);
    if (next === at) return false;
    at = next;
  }
  return true;
}

/** The position after the character at `start`; `start` itself if no valid one begins there and ends by `end`. */
export function endOfCharacter(bytes: Uint8Array, start: number, end: number): number {
  const lead = bytes[start] as number;
  if (lead < 0x80) return start + 1;
  const next = start + (lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4);
  if (lead < 0xc2 || lead > 0xf4 || next > end) return start;
  // The second byte rules out overlong forms, surrogates, and code points beyond U+10FFFF.
  const second = bytes[start + 1] as number;
  if (lead === (second < 0xa0 ? 0xe0 : 0xed) || lead === (second < 0x90 ? 0xf0 : 0xf4)) return start;
  for (let at = start + 1; at < next; at++) if (((bytes[at] as number) & 0xc0) !== 0x80) return start;
  return next;
}
