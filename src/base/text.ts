/**
 * Properties of texts that matter when they are stored or sent: their encoding in UTF-8, its size, and the memory that
 * they keep alive.
 */
import { IN_PAGE } from './in-page.js';

// Node.js and browsers both have these classes, but this layer is compiled without the types of either.
declare const TextEncoder: new () => { encode(text: string): Uint8Array };
declare const TextDecoder: new (
  encoding: string,
  options: { readonly fatal: boolean; readonly ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string };

/** `text.length` counts UTF-16 units. Each takes one to three bytes in UTF-8. */
const MAX_BYTES_PER_UNIT = 3;

const ENCODER = new TextEncoder();
/** `ignoreBOM` keeps a leading byte order mark in the text, because it can be a part of a value. */
const DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Encodes a text as UTF-8. */
export function utf8(text: string): Uint8Array {
  return ENCODER.encode(text);
}

/** Decodes UTF-8. Throws if the bytes are not valid. */
export function fromUtf8(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  if (IN_PAGE) return strictText(bytes.subarray(start, end));
  return decodeShort(bytes, start, end) ?? decodeAscii(bytes, start, end) ?? strictText(bytes.subarray(start, end));
}

/** Scratch arrays for `decodeAscii`, by length. */
const CHARACTER_CODES: number[][] = [];
const MAX_CHARACTER_CODES = 96;

/** For texts such as identifiers, twice as fast as the native decoder. Undefined for longer texts and other characters. */
function decodeAscii(bytes: Uint8Array, start: number, end: number): string | undefined {
  const length = end - start;
  if (length > MAX_CHARACTER_CODES) return undefined;
  const codes = (CHARACTER_CODES[length] ??= Array.from({ length }, () => 0));
  let bits = 0;
  for (let i = 0; i < length; i++) bits |= codes[i] = bytes[start + i] as number;
  return bits < 128 ? String.fromCharCode.apply(null, codes) : undefined;
}

/** Like `fromUtf8`, without the shortcut for short texts. */
export function strictText(bytes: Uint8Array): string {
  return DECODER.decode(bytes);
}

/** V8 joins strings up to this length by copying. A longer result would be a rope, a tree of its parts. */
const SHORT_BYTES = 12;

/**
 * Decodes up to 12 bytes of ASCII, in a third of the time that a call of the native decoder takes. Returns undefined
 * for longer texts and other characters.
 */
export function decodeShort(bytes: Uint8Array, start: number, end: number): string | undefined {
  const isShort = end - start <= SHORT_BYTES;
  if (!isShort) return undefined;
  let text = '';
  let bits = 0;
  let i = start;
  for (; i + 3 < end; i += 4) {
    const a = bytes[i] as number;
    const b = bytes[i + 1] as number;
    const c = bytes[i + 2] as number;
    const d = bytes[i + 3] as number;
    bits |= a | b | c | d;
    text += String.fromCharCode(a, b, c, d);
  }
  for (; i < end; i++) {
    const code = bytes[i] as number;
    bits |= code;
    text += String.fromCharCode(code);
  }
  // `bits` is the OR of all bytes, so it is below 128 only if all of them are ASCII.
  return bits < 128 ? text : undefined;
}

/**
 * `String.prototype.charCodeAt`, for calls without a method lookup. Once any class in the process extends String, as
 * some database clients do, V8 repeats that lookup for every character, which makes a counter increment three
 * times slower.
 */
export const charCodeAt: (this: string, at: number) => number = Reflect.get(String.prototype, 'charCodeAt');

/** V8 copies slices shorter than this, so they never refer to the original string. */
const MIN_SLICED_LENGTH = 13;

/**
 * Copies a string, so that it keeps no other memory alive. V8 implements `text.slice(…)` as a reference into the whole
 * text, which stays in memory as long as the slice. Joining two parts and reading a character of the result forces a
 * copy.
 */
export function ownText(text: string): string {
  if (text.length < MIN_SLICED_LENGTH) return text;
  const copy = text.slice(0, 1) + text.slice(1);
  copy.charCodeAt(0);
  return copy;
}

const ELLIPSIS = '…';
const ELLIPSIS_BYTES = 3;

/** Truncates a string to at most `maxBytes` of UTF-8. A shortened string ends with an ellipsis. */
export function truncate(text: string, maxBytes: number): string {
  if (text.length <= maxBytes / MAX_BYTES_PER_UNIT) return text;
  const bytes = utf8(text.slice(0, maxBytes));
  if (text.length <= maxBytes && bytes.length <= maxBytes) return text;
  let end = maxBytes - ELLIPSIS_BYTES;
  // Steps back over continuation bytes (10xxxxxx), so that no character is cut.
  while (((bytes[end] as number) & 0xc0) === 0x80) end--;
  return fromUtf8(bytes.subarray(0, end)) + ELLIPSIS;
}

/**
 * Looked up by name, because the method is part of ECMAScript 2024, and this project does not load those types. A
 * regular expression takes five times as long.
 */
const isWellFormedString: (this: string) => boolean = Reflect.get(String.prototype, 'isWellFormed');

/**
 * Whether a string contains no lone surrogate. UTF-8 cannot encode those, so other replicas would receive a different
 * string. Cost: none for strings whose characters are all below U+0100.
 */
export function isWellFormed(text: string): boolean {
  return isWellFormedString.call(text);
}

/** The length of the UTF-8 encoding. */
export function utf8Length(text: string): number {
  return /[\u0080-\uffff]/.test(text) ? utf8(text).length : text.length;
}

/** Whether the UTF-8 encoding has at most `maxBytes`. Cost: none for strings that are much shorter or longer. */
export function fitsInBytes(text: string, maxBytes: number): boolean {
  if (text.length <= maxBytes / MAX_BYTES_PER_UNIT) return true;
  return text.length <= maxBytes && utf8(text).length <= maxBytes;
}
