/**
 * Converts between a HyperLogLog of the store and the string in which Redis keeps a HyperLogLog. Both have 2^14
 * registers and the same estimate. Redis hashes elements differently, so an element that is added on both sides of a
 * conversion counts twice.
 *
 * The value of a register is its *rank*. An *entry* packs the index and the rank of a register into one number.
 *
 * The string begins with `HYLL`, a byte for its form, three unused bytes, and a cached count of eight bytes. The dense
 * form continues with six bits per register, the lowest bit first. The sparse form continues with runs of registers:
 *
 *   00nnnnnn             n + 1 registers are 0
 *   01nnnnnn nnnnnnnn    the same, for a longer run
 *   1rrrrrnn             n + 1 registers have the rank r + 1
 */
import { entryWith, indexOf, MAX_RANK, rankOf, REGISTERS, Registers } from '../../../../crdt/sketches/hyperloglog.js';

const MAGIC = 'HYLL';
const [DENSE, SPARSE] = [0, 1];
const HEADER_BYTES = 16;
const RANK_BITS = 6;
const DENSE_BYTES = (REGISTERS * RANK_BITS) / 8;
/** The bit prefixes 01 and 1 of the sparse form. */
const [LONG_ZERO_RUN, RANK_RUN] = [0x40, 0x80];
const MAX_SPARSE_RANK = 32;
/** Keeps a sparse string within Redis' limit of 3,000 bytes. Each non-zero register takes up to three bytes. */
const MAX_SPARSE_REGISTERS = 990;
/** A flag in the last byte of the header. It marks the cached count as stale, so that Redis computes it again. */
const STALE_COUNT = 0x80;

/** The registers in a string; undefined if it is no valid HyperLogLog. */
export function registersIn(text: Buffer): Registers | undefined {
  if (text.length <= HEADER_BYTES || text.toString('latin1', 0, MAGIC.length) !== MAGIC) return undefined;
  const [form, body] = [text[MAGIC.length], text.subarray(HEADER_BYTES)];
  if (form === SPARSE) return readSparse(body);
  return form === DENSE && body.length === DENSE_BYTES ? readDense(body) : undefined;
}

function readDense(body: Buffer): Registers | undefined {
  const registers = new Registers();
  for (let index = 0; index < REGISTERS; index++) {
    const bit = index * RANK_BITS;
    // The six bits of a register can span two bytes.
    const twoBytes = (body[bit >>> 3] as number) | ((body[(bit >>> 3) + 1] ?? 0) << 8);
    const rank = (twoBytes >>> (bit & 7)) & 0x3f;
    if (rank > MAX_RANK) return undefined;
    if (rank > 0) registers.raise(entryWith(index, rank));
  }
  return registers;
}

function readSparse(body: Buffer): Registers | undefined {
  const registers = new Registers();
  let [index, at] = [0, 0];
  while (at < body.length && index < REGISTERS) {
    const byte = body[at++] as number;
    if (byte < LONG_ZERO_RUN) {
      // 00nnnnnn
      index += byte + 1;
    } else if (byte < RANK_RUN) {
      // 01nnnnnn nnnnnnnn
      const lowByte = body[at++] ?? 0;
      index += (((byte - LONG_ZERO_RUN) << 8) | lowByte) + 1;
    } else {
      // 1rrrrrnn
      const end = index + (byte & 3) + 1;
      if (end > REGISTERS) return undefined;
      const rank = ((byte - RANK_RUN) >>> 2) + 1;
      for (; index < end; index++) registers.raise(entryWith(index, rank));
    }
  }
  return index === REGISTERS && at === body.length ? registers : undefined;
}

/** Encodes the registers as a Redis string: in the sparse form if they fit into it, otherwise in the dense form. */
export function stringOf(registers: Registers): Buffer {
  const entries: number[] = [];
  registers.forEach((entry) => entries.push(entry));
  const isSparse = entries.length <= MAX_SPARSE_REGISTERS && entries.every((entry) => rankOf(entry) <= MAX_SPARSE_RANK);
  const header = Buffer.alloc(HEADER_BYTES);
  header.write(MAGIC, 'latin1');
  header[MAGIC.length] = isSparse ? SPARSE : DENSE;
  header[HEADER_BYTES - 1] = STALE_COUNT;
  return Buffer.concat([header, isSparse ? writeSparse(entries) : writeDense(entries)]);
}

function writeDense(entries: readonly number[]): Buffer {
  // One more byte, so that the last register can be written as two bytes like all others.
  const body = Buffer.alloc(DENSE_BYTES + 1);
  for (const entry of entries) {
    const bit = indexOf(entry) * RANK_BITS;
    body.writeUInt16LE(body.readUInt16LE(bit >>> 3) | (rankOf(entry) << (bit & 7)), bit >>> 3);
  }
  return body.subarray(0, DENSE_BYTES);
}

/** Writes each non-zero register as a run of length 1, and each gap as a long run of zeros. */
function writeSparse(entries: readonly number[]): Buffer {
  const bytes: number[] = [];
  let firstUnwritten = 0;
  const writeZerosBefore = (index: number): void => {
    // The format stores the length of a run minus 1, so `n` is −1 if there is no gap.
    const n = index - firstUnwritten - 1;
    if (n >= 0) bytes.push(LONG_ZERO_RUN | (n >>> 8), n & 0xff);
    firstUnwritten = index + 1;
  };
  for (const entry of entries) {
    writeZerosBefore(indexOf(entry));
    bytes.push(RANK_RUN | ((rankOf(entry) - 1) << 2));
  }
  writeZerosBefore(REGISTERS);
  return Buffer.from(bytes);
}
