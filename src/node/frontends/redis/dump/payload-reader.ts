/**
 * Reads the parts of a *payload*, the serialized value of Redis's DUMP and RESTORE: lengths, strings, scores, and lists
 * of them. A *listpack* is a compact list that is stored within one string.
 *
 * The *length* encoding also serves for counts and other unsigned integers. The two top bits of its first byte select
 * the form:
 *
 *   00   the other 6 bits are the number
 *   01   the other 6 bits and the next byte are the number
 *   10   32 bits (first byte 0x80) or 64 bits (0x81) follow
 *   11   no length, but a special string: an integer, or compressed bytes
 *
 * An ordinary string is its length followed by its bytes. Source: rdb.c in Valkey.
 */
import { RedisError } from '../resp/redis-error.js';
import { listpackItems } from './packed-lists.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';

/** The two top bits of a length. */
const [SHORT_LENGTH, MEDIUM_LENGTH, SPECIAL_STRING] = [0b00, 0b01, 0b11];
/** The mask for the other bits. */
const SIX_BITS = 0x3f;
/** The first bytes of long lengths. */
const [THIRTY_TWO_BITS, SIXTY_FOUR_BITS] = [0x80, 0x81];
/** The six bits of a special string that is compressed. The values 0, 1 and 2 mean an integer of 1, 2 or 4 bytes. */
const COMPRESSED = 3;
/** The old format stores a score as a length and a text. These two lengths mean ±infinity, and no text follows. */
const [PLUS_INFINITY, MINUS_INFINITY] = [254, 255];
/** Marks a quicklist node that holds a single long element instead of a listpack. */
const PLAIN_NODE = 1;
const MAX_UNPACKED = MAX_VALUE_BYTES;
/** The best ratio of compression: three bytes can stand for a repetition of 264. */
const MAX_RATIO = 88;
/** The memory of a decoded item besides its bytes. */
const ITEM_BYTES = 100;

/**
 * A callback that accounts for newly allocated bytes, and throws if memory is short. A decoded value can take thousands
 * of times the memory of its payload.
 */
export type CountMemory = (bytes: number) => void;

/** Encodes a length. */
export function lengthBytes(length: number | bigint): Buffer {
  if (length <= SIX_BITS) return Buffer.of(Number(length));
  const isLarge = length > 0xffffffff;
  const bytes = Buffer.alloc(isLarge ? 9 : 5);
  bytes[0] = isLarge ? SIXTY_FOUR_BITS : THIRTY_TWO_BITS;
  if (isLarge) bytes.writeBigUInt64BE(BigInt(length), 1);
  else bytes.writeUInt32BE(Number(length), 1);
  return bytes;
}

/** Parses the text of a score. Errors: `RangeError`. */
export function scoreOf(text: string): number {
  if (text === 'inf') return Number.POSITIVE_INFINITY;
  if (text === '-inf') return Number.NEGATIVE_INFINITY;
  const score = Number(text);
  if (Number.isNaN(score)) throw new RangeError('a score is no number');
  return score;
}

/** Errors of all methods: `RangeError` for damaged bytes. */
export class PayloadReader {
  readonly #bytes: Buffer;
  readonly #countMemory: CountMemory;
  readonly #maxUnpacked: number;
  #at = 0;

  constructor(bytes: Buffer, countMemory: CountMemory, maxUnpacked: number = MAX_UNPACKED) {
    this.#maxUnpacked = maxUnpacked;
    this.#bytes = bytes;
    this.#countMemory = countMemory;
  }

  /** Collects lazily decoded items in an array, and counts their memory. */
  collect<T>(items: Iterable<T>): T[] {
    const all: T[] = [];
    for (const item of items) {
      this.#countMemory(ITEM_BYTES);
      all.push(item);
    }
    return all;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  get position(): number {
    return this.#at;
  }

  /** Milliseconds since 1970. */
  readTime(): number {
    return Number(this.take(8).readBigInt64LE());
  }

  skipLengths(count: number): void {
    for (let i = 0; i < count; i++) this.readUint64();
  }

  readByte(): number {
    return this.#bytes.readUInt8(this.#at++);
  }

  /** Reads this many bytes, without decoding them. */
  take(length: number): Buffer {
    const start = this.#at;
    if (start + length > this.#bytes.length) throw new RangeError('the payload ends too early');
    this.#at += length;
    return this.#bytes.subarray(start, this.#at);
  }

  readLength(): number {
    return Number(this.readUint64());
  }

  /** Reads a length exactly, with up to 64 bits. */
  readUint64(): bigint {
    const first = this.readByte();
    const form = first >>> 6;
    if (form === SHORT_LENGTH) return BigInt(first);
    if (form === MEDIUM_LENGTH) return BigInt(((first & SIX_BITS) << 8) | this.readByte());
    if (first === THIRTY_TWO_BITS) return BigInt(this.take(4).readUInt32BE());
    if (first === SIXTY_FOUR_BITS) return this.take(8).readBigUInt64BE();
    throw new RangeError('no length');
  }

  /** Reads a string in any of its forms. An integer is returned as its decimal text. */
  readString(): Buffer {
    const first = this.#bytes.readUInt8(this.#at);
    if (first >>> 6 !== SPECIAL_STRING) return this.take(this.readLength());
    this.#at++;
    const form = first & SIX_BITS;
    if (form > COMPRESSED) throw new RangeError('unknown form of a text');
    if (form === COMPRESSED) {
      const [packedLength, unpackedLength] = [this.readLength(), this.readLength()];
      const unpacked = decompressLzf(this.take(packedLength), unpackedLength, this.#maxUnpacked);
      this.#countMemory(unpacked.length);
      return unpacked;
    }
    const integerSize = 1 << form;
    return Buffer.from(`${this.take(integerSize).readIntLE(0, integerSize)}`);
  }

  /** Reads a count, and then that many strings. */
  *readStrings(): Generator<Buffer, void> {
    for (let left = this.readLength(); left > 0; left--) yield this.readString();
  }

  /** Reads a count, and then that many strings, each followed by a value. */
  *readPairs<T>(readValue: () => T): Generator<readonly [Buffer, T], void> {
    for (let left = this.readLength(); left > 0; left--) yield [this.readString(), readValue()];
  }

  readScore(): number {
    return this.take(8).readDoubleLE();
  }

  /** Reads a score in the old form: one byte for the length, and a decimal text. */
  readTextScore(): number {
    const length = this.readByte();
    if (length === PLUS_INFINITY) return Number.POSITIVE_INFINITY;
    if (length === MINUS_INFINITY) return Number.NEGATIVE_INFINITY;
    return scoreOf(this.take(length).toString('latin1'));
  }

  /** Reads the elements of a quicklist: a count of nodes, each of which is one long element or a listpack. */
  *readQuicklist(): Generator<Buffer, void> {
    for (let left = this.readLength(); left > 0; left--) {
      const nodeKind = this.readLength();
      const content = this.readString();
      if (nodeKind === PLAIN_NODE) yield content;
      else yield* listpackItems(content);
    }
  }
}

/**
 * Decompresses Marc Lehmann's format LZF. Each part begins with a control byte:
 *
 *   000nnnnn   the next n + 1 bytes are copied as they are
 *   nnnddddd   n + 2 bytes are repeated from d + 1 bytes back. If n is 7, the next byte is added to it. One more byte
 *              has the low 8 bits of d
 */
function decompressLzf(packed: Buffer, length: number, maxLength: number): Buffer {
  if (length > MAX_RATIO * packed.length) throw new RangeError('a text is too long');
  if (length > maxLength)
    throw new RedisError(`ERR a compressed part of a payload can have at most ${maxLength} bytes`);
  const result = Buffer.alloc(length);
  let end = 0;
  for (let at = 0; at < packed.length;) {
    const control = packed.readUInt8(at++);
    const isLiteral = control >>> 5 === 0;
    if (isLiteral) {
      const literal = packed.subarray(at, at + control + 1);
      result.set(literal, end);
      at += control + 1;
      end += literal.length;
      continue;
    }
    let repeated = control >>> 5;
    if (repeated === 7) repeated += packed.readUInt8(at++);
    const distance = (((control & 0x1f) << 8) | packed.readUInt8(at++)) + 1;
    const from = end - distance;
    const to = end + repeated + 2;
    if (from < 0 || to > length) throw new RangeError('a repetition lies outside the text');
    // Byte by byte, because the repetition can overlap its own source.
    for (let i = from; end < to; i++) result[end++] = result[i] as number;
  }
  if (end !== length) throw new RangeError('a text is too short');
  return result;
}
