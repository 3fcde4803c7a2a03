/**
 * Estimates the memory that `JSON.parse` needs for a text, without parsing it. The length alone says little: a long
 * string needs about as much as its text, and a list of empty objects thirty times as much.
 *
 * V8 describes the names of an object's fields by a *shape*, which objects with the same names share. So only the first
 * of many similar records pays for its names.
 *
 * Cost: some nanoseconds per character outside of strings.
 */
import type { Replica } from '../../replica/replica.js';
import { endOfString } from '../../../base/json/json-encoder.js';

/** An estimate up to this size is accepted without checking the free memory. */
const UNCHECKED_BYTES = 1 << 20;
/** A text up to this length cannot need more than UNCHECKED_BYTES, so it is not scanned. */
const SHORT_CHARACTERS = 4096;
/** Each parsed value is copied before it is stored, so a text needs up to twice the memory of its parsed form. */
const COPIES = 2;

// Measured with Node.js 20, including the memory that the parser needs only while it runs.
const CONTAINER_BYTES = 56;
const ITEM_BYTES = 24;
const STRING_BYTES = 24;
/** For a field that needs a new shape, or an entry in a hash table. */
const FIELD_BYTES = 200;
/** V8 shares only a limited number of shapes. Further shapes count as unshared. */
const MAX_SHAPES = 1000;
/** V8 gives an object with more fields its own hash table instead of a shape. */
const MAX_SHARED_FIELDS = 127;
/** Objects nested this deeply count as unshared without being examined. Such values cannot be stored anyway. */
const MAX_DEPTH = 128;

const [QUOTE, COMMA, COLON, ZERO, NINE, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x30, 0x39, 0x5c];
/** `code | BRACE_BIT` turns `[` into `{` and `]` into `}`, so one comparison matches arrays and objects. */
const [OPENING_BRACE, CLOSING_BRACE, BRACE_BIT] = [0x7b, 0x7d, 0x20];
/** A character beyond Latin-1, literal or escaped. V8 stores a string that has one with two bytes per character. */
const WIDE_CHARACTER = /[\u0100-\uffff]|\\u(?!00)/;
/** The multiplier of the FNV-1a hash. */
const FNV_PRIME = 0x01000193;

/**
 * Ensures that the heap has room to parse `text` and write it to the store. Must be called before parsing a text of
 * unbounded length. Errors: OUT_OF_MEMORY.
 */
export function makeRoomForJson(replica: Replica, text: string): void {
  const bytes = text.length > SHORT_CHARACTERS ? parsedBytesOf(text) : 0;
  if (bytes > UNCHECKED_BYTES) replica.host.memory.makeRoomFor(COPIES * bytes);
}

/** Estimates the memory of the parsed text, in bytes. The text need not be valid JSON. */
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
      // The name was just counted as a string. Subtract it again if it is part of a shared shape.
      const isShared = end > start && shapes.addField(text, start, end);
      if (isShared) bytes -= STRING_BYTES + characterBytes * (end - start);
      else bytes += FIELD_BYTES;
      // Consume the name, so that a second colon in invalid JSON cannot subtract it again.
      start = end;
    } else if ((code | BRACE_BIT) === OPENING_BRACE) {
      const isTooDeep = !shapes.open();
      bytes += CONTAINER_BYTES + (isTooDeep ? FIELD_BYTES : 0);
    } else if ((code | BRACE_BIT) === CLOSING_BRACE) shapes.close();
  }
  return bytes;
}

/** Recognizes objects that begin with the same names as an earlier one. */
class Shapes {
  /** The hashes of the shapes seen so far. Each prefix of an object's field names is a shape. */
  readonly #known = new Set<number>();
  /** By nesting depth: the hash of the open object's field names so far, and the number of these names. */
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

  /**
   * Adds a field to the open object; [start, end) is its quoted name in `text`. Returns whether an earlier object began
   * with the same sequence of names, so that the shape is shared.
   */
  addField(text: string, start: number, end: number): boolean {
    const depth = this.#depth;
    const first = text.charCodeAt(start + 1);
    // Numeric names are never shared: V8 keeps them in a table per object. An escape sequence may stand for a digit.
    const mayBeNumber = (first >= ZERO && first <= NINE) || first === BACKSLASH;
    if (mayBeNumber || depth >= MAX_DEPTH) return false;
    const fieldCount = ++this.#counts[depth]!;
    if (fieldCount > MAX_SHARED_FIELDS) return false;
    let hash = this.#hashes[depth] as number;
    for (let at = start; at < end; at++) hash = Math.imul(hash ^ text.charCodeAt(at), FNV_PRIME);
    this.#hashes[depth] = hash;
    if (this.#known.has(hash)) return true;
    if (this.#known.size < MAX_SHAPES) this.#known.add(hash);
    return false;
  }
}
