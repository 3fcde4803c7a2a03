/**
 * Implements the library `cmsgpack` for scripts. Lua strings are bytes, so each character of a string here is one byte
 * (Latin-1). The first byte of each encoded value names its format. Source: the specification at msgpack.org.
 *
 * The values are `Plain`: JavaScript copies of Lua values, in which a table is an array or a `Map`. A `CopyBudget`
 * counts the work, and throws if the call takes too much memory or exceeds the script's time limit.
 */
import { RedisError } from '../resp/redis-error.js';
import type { CopyBudget } from './copy-budget.js';
import type { Plain } from './plain-values.js';
import { latin1Of } from '../keys/names.js';

const [NIL, FALSE, TRUE, FLOAT_32, FLOAT_64] = [0xc0, 0xc2, 0xc3, 0xca, 0xcb];
/** The format bytes of 8-bit integers. Add 1, 2 or 3 for integers of 16, 32 or 64 bits. */
const [UNSIGNED, SIGNED] = [0xcc, 0xd0];
const INTEGER_SIZE_COUNT = 4;
const TWO_32 = 2 ** 32;
/** An integer from -32 to 127 is encoded as its own lowest byte. */
const [MIN_SHORT_INTEGER, MAX_SHORT_INTEGER] = [-32, 127];

/** The maximum nesting depth of arrays and maps when decoding. */
const MAX_DEPTH = 1000;
/** Deeper tables are encoded as nil, as the library does. */
export const MAX_ENCODED_DEPTH = 16;

/** How the length of a string, array or map is encoded. Example: a text of 3 bytes begins with 0xa0 + 3. */
interface Lengths {
  /** A length below `shortLimit` is added to this to give the first byte. */
  readonly short: number;
  readonly shortLimit: number;
  /** The other formats: the first byte, and the size of the length that follows it. */
  readonly long: readonly (readonly [first: number, bytes: 1 | 2 | 4])[];
}

const TEXT: Lengths = { short: 0xa0, shortLimit: 32, long: [[0xd9, 1], [0xda, 2], [0xdb, 4]] }; // prettier-ignore
const BINARY: Lengths = { short: 0, shortLimit: 0, long: [[0xc4, 1], [0xc5, 2], [0xc6, 4]] }; // prettier-ignore
const ARRAY: Lengths = { short: 0x90, shortLimit: 16, long: [[0xdc, 2], [0xdd, 4]] }; // prettier-ignore
const MAP: Lengths = { short: 0x80, shortLimit: 16, long: [[0xde, 2], [0xdf, 4]] }; // prettier-ignore

/** A reused buffer for one format byte and a number or length of up to 8 bytes. */
const SCRATCH = Buffer.alloc(9);

export function encodeMessagePack(value: Plain, budget: CopyBudget): string {
  const parts: string[] = [];
  encode(value, parts, budget);
  return parts.join('');
}

/** Appends the encoding of a value to `parts`. They are strings, because a Buffer per small value would be slow. */
function encode(value: Plain, parts: string[], budget: CopyBudget): void {
  budget.countStep();
  if (value === null || value === undefined) parts.push(String.fromCharCode(NIL));
  else if (typeof value === 'boolean') parts.push(String.fromCharCode(value ? TRUE : FALSE));
  else if (typeof value === 'number') parts.push(numberBytes(value));
  else if (typeof value === 'string') parts.push(lengthBytes(TEXT, value.length), value);
  else if (value instanceof Map && value.size > 0) {
    parts.push(lengthBytes(MAP, value.size));
    for (const [key, item] of value as ReadonlyMap<string | number, Plain>) {
      encode(key, parts, budget);
      encode(item, parts, budget);
    }
  } else {
    // An array, or an empty table, which arrives as a map and is encoded as an empty array.
    const items = [...(value as readonly Plain[])];
    parts.push(lengthBytes(ARRAY, items.length));
    for (const item of items) encode(item, parts, budget);
  }
}

function lengthBytes({ short, shortLimit, long }: Lengths, length: number): string {
  if (length < shortLimit) return String.fromCharCode(short + length);
  const [first, size] = long.find(([, bytes]) => length < 2 ** (8 * bytes)) as readonly [number, number];
  SCRATCH.writeUIntBE(length, 1, size);
  return scratchWith(first, size);
}

/** The first byte, followed by the `size` bytes that were written to `SCRATCH` from position 1 on. */
function scratchWith(first: number, size: number): string {
  SCRATCH[0] = first;
  return latin1Of(SCRATCH, 0, 1 + size);
}

function numberBytes(n: number): string {
  if (!Number.isInteger(n) || n < -(2 ** 63) || n >= 2 ** 63) {
    const fitsFloat32 = Math.fround(n) === n;
    if (fitsFloat32) SCRATCH.writeFloatBE(n, 1);
    else SCRATCH.writeDoubleBE(n, 1);
    return fitsFloat32 ? scratchWith(FLOAT_32, 4) : scratchWith(FLOAT_64, 8);
  }
  if (n >= MIN_SHORT_INTEGER && n <= MAX_SHORT_INTEGER) return String.fromCharCode(n & 0xff);
  const isSigned = n < 0;
  // A negative number needs one more bit, for its sign.
  const magnitude = isSigned ? -2 * n - 1 : n;
  let sizeIndex = 0;
  for (let limit = 256; sizeIndex < INTEGER_SIZE_COUNT - 1 && magnitude >= limit; limit *= limit) sizeIndex++;
  const size = 1 << sizeIndex;
  if (size === 8) {
    SCRATCH.writeInt32BE(Math.floor(n / TWO_32), 1);
    SCRATCH.writeUInt32BE(n >>> 0, 5);
  } else if (isSigned) SCRATCH.writeIntBE(n, 1, size);
  else SCRATCH.writeUIntBE(n, 1, size);
  return scratchWith((isSigned ? SIGNED : UNSIGNED) + sizeIndex, size);
}

/**
 * Decodes up to `count` consecutive values from position `start` on. `end` is the position after them, or -1 if no
 * bytes are left. Errors: ERR.
 */
export function decodeMessagePack(
  bytes: Buffer,
  budget: CopyBudget,
  start = 0,
  count: number = Number.POSITIVE_INFINITY,
): { readonly values: readonly Plain[]; readonly end: number } {
  if (count < 0 || start < 0) throw new RedisError('Invalid request to unpack with an offset or a limit below 0.');
  if (start > bytes.length) throw new RedisError(`Start offset ${start} greater than input length ${bytes.length}.`);
  const reader = new Reader(bytes, budget);
  reader.at = start;
  const values: Plain[] = [];
  try {
    while (reader.at < bytes.length && values.length < count) values.push(reader.value(0));
  } catch (error) {
    if (error instanceof RangeError) throw new RedisError('Missing bytes in input.');
    throw error;
  }
  return { values, end: reader.at < bytes.length ? reader.at : -1 };
}

/** Errors: `RangeError` if bytes are missing. */
class Reader {
  at = 0;
  readonly #bytes: Buffer;
  readonly #budget: CopyBudget;

  constructor(bytes: Buffer, budget: CopyBudget) {
    this.#budget = budget;
    this.#bytes = bytes;
  }

  value(depth: number): Plain {
    this.#budget.countValue();
    const first = this.#bytes.readUInt8(this.at++);
    // Read the byte as signed. All format bytes (0x80 to 0xdf) then lie below MIN_SHORT_INTEGER.
    const shortInteger = first > MAX_SHORT_INTEGER ? first - 0x100 : first;
    if (shortInteger >= MIN_SHORT_INTEGER) return shortInteger;
    if (first === NIL) return undefined;
    if (first === FALSE || first === TRUE) return first === TRUE;
    if (first === FLOAT_32) return this.#bytes.readFloatBE(this.#consume(4));
    if (first === FLOAT_64) return this.#bytes.readDoubleBE(this.#consume(8));
    if (first >= UNSIGNED && first < SIGNED + INTEGER_SIZE_COUNT) return this.#integer(first);
    const textLength = this.#length(TEXT, first) ?? this.#length(BINARY, first);
    if (textLength !== undefined) return this.#text(textLength);
    if (depth > MAX_DEPTH) throw new RedisError('too many nested values');
    const itemCount = this.#length(ARRAY, first);
    if (itemCount !== undefined) return this.#items(itemCount, () => this.value(depth + 1));
    const fieldCount = this.#length(MAP, first);
    if (fieldCount === undefined) throw new RedisError('Bad data format in input.');
    const fields = new Map<string, Plain>();
    for (let left = fieldCount; left > 0; left--) fields.set(this.value(depth + 1) as string, this.value(depth + 1));
    return fields;
  }

  #integer(first: number): number {
    const sizeIndex = (first - UNSIGNED) % INTEGER_SIZE_COUNT;
    const size = 1 << sizeIndex;
    const start = this.#consume(size);
    if (size === 8) {
      const high = this.#bytes.readInt32BE(start);
      return (first >= SIGNED ? high : high >>> 0) * TWO_32 + this.#bytes.readUInt32BE(start + 4);
    }
    return first >= SIGNED ? this.#bytes.readIntBE(start, size) : this.#bytes.readUIntBE(start, size);
  }

  /** Reads the length of a string, array or map. Undefined if `first` is not a format byte of the given kind. */
  #length({ short, shortLimit, long }: Lengths, first: number): number | undefined {
    if (first >= short && first < short + shortLimit) return first - short;
    const size = long.find((format) => format[0] === first)?.[1];
    return size === undefined ? undefined : this.#bytes.readUIntBE(this.#consume(size), size);
  }

  #text(length: number): string {
    const start = this.#consume(length);
    this.#budget.countStep(length);
    return latin1Of(this.#bytes, start, this.at);
  }

  /** Reads `count` values. Does not preallocate the array, because `count` comes from untrusted input. */
  #items<T>(count: number, read: () => T): T[] {
    const items: T[] = [];
    while (items.length < count) items.push(read());
    return items;
  }

  /** Advances by `bytes`, and returns the position at which the caller can read them. */
  #consume(bytes: number): number {
    const start = this.at;
    this.at += bytes;
    if (this.at > this.#bytes.length) throw new RangeError('bytes are missing');
    return start;
  }
}
