/**
 * Estimates the memory that `JSON.parse` needs for a text, without parsing it. The length alone says little: a long
 * string needs about as much as its text, and a list of empty objects thirty times as much.
 *
 * V8 describes the names of an object's fields by a *shape*, which objects with the same names share. So only the first
 * of many similar records pays for its names.
 *
 * Cost: some nanoseconds per character outside of strings.
 */
import type { Replica } from '../replica.js';
import { endOfString } from './json-encoder.js';

/** Less memory needs no check. No text up to `SHORT_CHARACTERS` takes more. */
const UNCHECKED_BYTES = 1 << 20;
const SHORT_CHARACTERS = 4096;
/** Each value is copied before it is written (`fromJson`), so a text needs up to twice the memory of its parsed form. */
const COPIES = 2;

// Measured with Node.js 20, including the memory that the parser needs only while it runs.
const CONTAINER_BYTES = 56;
const ITEM_BYTES = 24;
const STRING_BYTES = 24;
/** For a field that needs a new shape, or an entry in a hash table. */
const FIELD_BYTES = 200;
/** V8 shares only a limited number of shapes, and uses a hash table for an object with more fields. */
const MAX_SHAPES = 1000;
const MAX_SHARED_FIELDS = 127;
/** Deeper levels are not examined, and count as expensive. No value with so many can be stored. */
const MAX_DEPTH = 128;

const [QUOTE, COMMA, COLON, ZERO, NINE, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x30, 0x39, 0x5c];
/** An array begins and ends with the same codes as an object, except for one bit. */
const [OPENING_BRACE, CLOSING_BRACE, BRACE_BIT] = [0x7b, 0x7d, 0x20];
/** A string with such a character takes two bytes for each of its characters. */
const WIDE_CHARACTER = /[\u0100-\uffff]|\\u(?!00)/;

/** Must be called before a text of any length is parsed and written to the store. Errors: OUT_OF_MEMORY. */
export function makeRoomForJson(replica: Replica, text: string): void {
  const bytes = text.length > SHORT_CHARACTERS ? parsedBytesOf(text) : 0;
  if (bytes > UNCHECKED_BYTES) replica.makeRoomFor(COPIES * bytes);
}

/** The estimate in bytes. The text need not be valid. */
export function parsedBytesOf(text: string): number {
  const characterBytes = WIDE_CHARACTER.test(text) ? 2 : 1;
  const shapes = new Shapes();
  let bytes = 0;
  // The last string, with its quotes. It is the name of a field if a colon follows.
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      start = at;
      end = endOfString(text, at);
      at = end - 1;
      bytes += STRING_BYTES + characterBytes * (end - start);
    } else if (code === COMMA) bytes += ITEM_BYTES;
    else if (code === COLON) {
      // A shared name takes no memory.
      if (end > start && shapes.isShared(text, start, end)) bytes -= STRING_BYTES + characterBytes * (end - start);
      else bytes += FIELD_BYTES;
      start = end;
    } else if ((code | BRACE_BIT) === OPENING_BRACE) bytes += CONTAINER_BYTES + (shapes.open() ? 0 : FIELD_BYTES);
    else if ((code | BRACE_BIT) === CLOSING_BRACE) shapes.close();
  }
  return bytes;
}

/** Recognizes objects that begin with the same names as an earlier one. */
class Shapes {
  readonly #known = new Set<number>();
  /** For each level that is open: a hash of the names so far, and their number. */
  readonly #hashes = new Int32Array(MAX_DEPTH);
  readonly #counts = new Int32Array(MAX_DEPTH);
  #depth = 0;

  /** Begins an array or object. Returns false if it is too deep. */
  open(): boolean {
    if (++this.#depth >= MAX_DEPTH) return false;
    this.#hashes[this.#depth] = this.#counts[this.#depth] = 0;
    return true;
  }

  close(): void {
    if (this.#depth > 0) this.#depth--;
  }

  /** Adds a field to the open object. Returns whether an earlier object had its shape. */
  isShared(text: string, start: number, end: number): boolean {
    const depth = this.#depth;
    const first = text.charCodeAt(start + 1);
    // V8 keeps fields whose names are numbers in a table for each object. An escape can hide a digit.
    const mayBeNumber = (first >= ZERO && first <= NINE) || first === BACKSLASH;
    if (mayBeNumber || depth >= MAX_DEPTH || ++this.#counts[depth]! > MAX_SHARED_FIELDS) return false;
    let hash = this.#hashes[depth] as number;
    for (let at = start; at < end; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
    this.#hashes[depth] = hash;
    if (this.#known.has(hash)) return true;
    if (this.#known.size < MAX_SHAPES) this.#known.add(hash);
    return false;
  }
}
