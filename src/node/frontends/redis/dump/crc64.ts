/**
 * The checksum at the end of a serialized value: CRC-64 with the polynomial of Jones, as Redis uses it.
 *
 * Cost: a table lookup per byte. Numbers with 64 bits are kept in two halves, because `bigint` is slow.
 */

/** The polynomial, reflected. */
const [POLYNOMIAL_HIGH, POLYNOMIAL_LOW] = [0x95ac9329, 0xac4bc9b5];
const ENTRIES = 256;

/** The lookup table: for each value of a byte, the two halves of its remainder. */
const HIGH = new Int32Array(ENTRIES);
const LOW = new Int32Array(ENTRIES);
for (let i = 0; i < ENTRIES; i++) {
  let [high, low] = [0, i];
  for (let bit = 0; bit < 8; bit++) {
    const isOdd = (low & 1) === 1;
    low = (low >>> 1) | (high << 31);
    high >>>= 1;
    if (isOdd) [high, low] = [high ^ POLYNOMIAL_HIGH, low ^ POLYNOMIAL_LOW];
  }
  [HIGH[i], LOW[i]] = [high, low];
}

/**
 * Returns the checksum as eight bytes, little-endian.
 * @param before the checksum of the preceding bytes, if the data is processed in chunks
 */
export function crc64(bytes: Uint8Array, before: Buffer = Buffer.alloc(8)): Buffer {
  let [high, low] = [before.readInt32LE(4), before.readInt32LE(0)];
  // An index is several times faster than an iterator here.
  for (let i = 0; i < bytes.length; i++) {
    const entry = (low ^ (bytes[i] as number)) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ (LOW[entry] as number);
    high = (high >>> 8) ^ (HIGH[entry] as number);
  }
  const result = Buffer.alloc(8);
  result.writeInt32LE(low, 0);
  result.writeInt32LE(high, 4);
  return result;
}
