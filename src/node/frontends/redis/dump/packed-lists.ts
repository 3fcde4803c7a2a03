/**
 * Reads the compact lists in which Redis keeps and serializes small values: listpacks, their predecessor ziplists, and
 * intsets (sets of integers). Also writes listpacks. Each entry is a text or an integer; the readers return an integer
 * as its decimal text.
 *
 *   listpack   total bytes (4), count (2), entries, END   entry: encoding, content, back length
 *   ziplist    header (10), entries, END                  entry: length of the previous entry, encoding, content
 *   intset     size of an integer (4), count (4), integers
 *
 * Errors of all functions: `RangeError` for damaged bytes. Sources: the comments at the beginning of listpack.c,
 * ziplist.c and intset.c in Valkey.
 */

/** The byte after the last entry. */
const END = 0xff;
const LISTPACK_HEADER = 6;
const ZIPLIST_HEADER = 10;
const INTSET_HEADER = 8;
/** In a ziplist, this byte announces that the length of the previous entry follows in four bytes. */
const LONG_PREVIOUS_LENGTH = 0xfe;
/** The count in a listpack's header has 16 bits, and saturates at this value. */
const UNKNOWN_COUNT = 0xffff;

interface Entry {
  readonly content: Buffer;
  /** The position after the content. */
  readonly end: number;
}

export function* listpackItems(bytes: Buffer): Generator<Buffer, void> {
  for (let at = LISTPACK_HEADER; bytes.readUInt8(at) !== END;) {
    const { content, end } = listpackEntry(bytes, at);
    yield content;
    at = end + backLengthSize(end - at);
  }
}

/**
 * The first byte selects the encoding. The bits marked x begin the integer or the length:
 *
 *   0xxxxxxx   integer with 7 bits              1110xxxx   text, length with 12 bits
 *   10xxxxxx   text, length with 6 bits         0xf0       text, length with 32 bits
 *   110xxxxx   signed integer with 13 bits      0xf1-0xf4  signed integer with 2, 3, 4 or 8 bytes
 */
function listpackEntry(bytes: Buffer, at: number): Entry {
  const first = bytes.readUInt8(at);
  if (first < 0x80) return integerEntry(first, at + 1);
  if (first < 0xc0) return textEntry(bytes, at + 1, first & 0x3f);
  if (first < 0xe0) {
    const unsigned = ((first & 0x1f) << 8) | bytes.readUInt8(at + 1);
    const isNegative = unsigned >= 1 << 12;
    return integerEntry(isNegative ? unsigned - (1 << 13) : unsigned, at + 2);
  }
  if (first < 0xf0) return textEntry(bytes, at + 2, ((first & 0x0f) << 8) | bytes.readUInt8(at + 1));
  if (first === 0xf0) return textEntry(bytes, at + 5, bytes.readUInt32LE(at + 1));
  if (first === 0xf4) return integerEntry(bytes.readBigInt64LE(at + 1), at + 9);
  const size = first - 0xf1 + 2;
  return integerEntry(bytes.readIntLE(at + 1, size), at + 1 + size);
}

/** A listpack with these texts and integers. */
export function listpackOf(items: readonly (Buffer | number | bigint)[]): Buffer {
  const parts = items.flatMap((item) => {
    const entry = typeof item === 'object' ? [textHeader(item.length), item] : [encodeInteger(item)];
    return [...entry, backLength(totalLength(entry))];
  });
  const header = Buffer.alloc(LISTPACK_HEADER);
  header.writeUInt32LE(LISTPACK_HEADER + totalLength(parts) + 1);
  header.writeUInt16LE(Math.min(items.length, UNKNOWN_COUNT), 4);
  return Buffer.concat([header, ...parts, Buffer.of(END)]);
}

function totalLength(buffers: readonly Buffer[]): number {
  return buffers.reduce((sum, { length }) => sum + length, 0);
}

/** The encoding of a text, as in the table at `listpackEntry`. */
function textHeader(length: number): Buffer {
  if (length < 1 << 6) return Buffer.of(0x80 | length);
  if (length < 1 << 12) return Buffer.of(0xe0 | (length >>> 8), length & 0xff);
  const header = Buffer.alloc(5, 0xf0);
  header.writeUInt32LE(length, 1);
  return header;
}

/** Uses only two of the integer encodings: one byte for 0 to 127, and 0xf4 with 8 bytes for all other numbers. */
function encodeInteger(n: number | bigint): Buffer {
  if (n >= 0 && n < 0x80) return Buffer.of(Number(n));
  const entry = Buffer.alloc(9, 0xf4);
  entry.writeBigInt64LE(BigInt(n), 1);
  return entry;
}

/**
 * Each entry of a listpack ends with its own length, so that Redis can read the list backwards. Each byte has seven
 * bits of the length, the highest first. All bytes except the first have their top bit set.
 */
function backLength(length: number): Buffer {
  const bytes = Buffer.alloc(backLengthSize(length));
  for (let i = 0; i < bytes.length; i++) {
    const sevenBits = (length >>> (7 * (bytes.length - 1 - i))) & 0x7f;
    bytes[i] = i === 0 ? sevenBits : sevenBits | 0x80;
  }
  return bytes;
}

/** The size of `backLength(length)` in bytes, with the thresholds of Redis. */
function backLengthSize(length: number): number {
  if (length < 1 << 7) return 1;
  if (length < (1 << 14) - 1) return 2;
  if (length < (1 << 21) - 1) return 3;
  return length < (1 << 28) - 1 ? 4 : 5;
}

export function* ziplistItems(bytes: Buffer): Generator<Buffer, void> {
  for (let at = ZIPLIST_HEADER; bytes.readUInt8(at) !== END;) {
    const previousLengthSize = bytes.readUInt8(at) < LONG_PREVIOUS_LENGTH ? 1 : 5;
    const { content, end } = ziplistEntry(bytes, at + previousLengthSize);
    yield content;
    at = end;
  }
}

/**
 * The first byte selects the encoding. The bits marked x begin the length:
 *
 *   00xxxxxx   text, length with 6 bits     0xc0, 0xd0, 0xe0   signed integer with 2, 4 or 8 bytes
 *   01xxxxxx   text, length with 14 bits    0xf0, 0xfe         signed integer with 3 bytes or 1
 *   10000000   text, length with 32 bits    0xf1-0xfd          the integers 0 to 12
 */
function ziplistEntry(bytes: Buffer, at: number): Entry {
  const first = bytes.readUInt8(at);
  if (first < 0x40) return textEntry(bytes, at + 1, first);
  if (first < 0x80) return textEntry(bytes, at + 2, ((first & 0x3f) << 8) | bytes.readUInt8(at + 1));
  if (first < 0xc0) return textEntry(bytes, at + 5, bytes.readUInt32BE(at + 1));
  if (first === 0xc0) return integerEntry(bytes.readInt16LE(at + 1), at + 3);
  if (first === 0xd0) return integerEntry(bytes.readInt32LE(at + 1), at + 5);
  if (first === 0xe0) return integerEntry(bytes.readBigInt64LE(at + 1), at + 9);
  if (first === 0xf0) return integerEntry(bytes.readIntLE(at + 1, 3), at + 4);
  if (first === 0xfe) return integerEntry(bytes.readInt8(at + 1), at + 2);
  return integerEntry((first & 0x0f) - 1, at + 1);
}

export function* intsetItems(bytes: Buffer): Generator<Buffer, void> {
  const [size, count] = [bytes.readUInt32LE(0), bytes.readUInt32LE(4)];
  const isValid = [2, 4, 8].includes(size) && INTSET_HEADER + size * count === bytes.length;
  if (!isValid) throw new RangeError('a damaged set of integers');
  for (let at = INTSET_HEADER; at < bytes.length; at += size)
    yield Buffer.from(`${size === 8 ? bytes.readBigInt64LE(at) : bytes.readIntLE(at, size)}`);
}

function integerEntry(n: number | bigint, end: number): Entry {
  return { content: Buffer.from(`${n}`), end };
}

function textEntry(bytes: Buffer, start: number, length: number): Entry {
  const end = start + length;
  if (end > bytes.length) throw new RangeError('an entry is longer than its list');
  return { content: bytes.subarray(start, end), end };
}
