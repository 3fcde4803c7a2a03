/** Encodes all registers of a HyperLogLog (hyperloglog.ts). unique.ts encodes the form RECENT itself. */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_RANK, MAX_SPARSE, entryWith, rankOf, REGISTERS, Registers } from './hyperloglog.js';

/** Size of the dense encoding: four registers in three bytes. */
const DENSE_BYTES = (REGISTERS * 3) / 4;

/**
 * The first byte of an encoding, its *form*:
 *
 *   RECENT   a count, then the entry, actor and dot of each change
 *   SPARSE   a count, then the entries of all non-zero registers, each as the difference from the previous entry
 *   DENSE    the ranks of all registers, 6 bits each
 */
export const RECENT = 0;
const SPARSE = 1;
const DENSE = 2;

export function writeWhole(registers: Registers, w: Writer): void {
  if (registers.used <= MAX_SPARSE) writeSparse(registers, w);
  else writeDense(registers, w);
}

function writeSparse(registers: Registers, w: Writer): void {
  w.byte(SPARSE);
  w.uint(registers.used);
  let previous = 0;
  registers.forEach((entry) => {
    w.uint(entry - previous);
    previous = entry;
  });
}

function writeDense(registers: Registers, w: Writer): void {
  w.byte(DENSE);
  // A rank takes 6 bits, so four registers are packed into three bytes.
  const packed = new Uint8Array(DENSE_BYTES);
  for (let index = 0, at = 0; index < REGISTERS; index += 4) {
    let bits = 0;
    for (let i = 0; i < 4; i++) bits = (bits << 6) | registers.rank(index + i);
    packed[at++] = bits >>> 16;
    packed[at++] = bits >>> 8;
    packed[at++] = bits;
  }
  w.bytes(packed);
}

/** Decodes the output of `writeWhole`. The caller has already read the first byte, `form`. */
export function readWhole(form: number, r: Reader): Registers {
  const registers = new Registers();
  if (form === SPARSE) readSparse(registers, r);
  else if (form === DENSE) readDense(registers, r);
  else throw new MerganserError('MALFORMED_MESSAGE', `registers in an unknown form, ${form}`);
  return registers;
}

function readSparse(registers: Registers, r: Reader): void {
  const count = r.count(/* minimum bytes per entry */ 1);
  if (count > MAX_SPARSE)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} registers in the sparse form are over the limit`);
  let previous = 0;
  for (let entriesRead = 1; entriesRead <= count; entriesRead++) {
    const entry = checkEntry(previous + r.uint());
    const hasRaised = registers.raise(entry);
    // Each entry must add a new register.
    if (!hasRaised || registers.used !== entriesRead) {
      throw new MerganserError('MALFORMED_MESSAGE', 'registers are out of order');
    }
    previous = entry;
  }
}

function readDense(registers: Registers, r: Reader): void {
  const packed = r.view(DENSE_BYTES);
  if (packed.length !== DENSE_BYTES) throw new MerganserError('MALFORMED_MESSAGE', 'registers are missing');
  for (let index = 0; index < REGISTERS; index++) {
    // A register takes 6 bits and spans at most two bytes. Read both bytes, and shift out the bits that follow the
    // register: 16 − 6 = 10, minus its offset in the first byte.
    const bit = index * 6;
    const twoBytes = ((packed[bit >>> 3] as number) << 8) | (packed[(bit >>> 3) + 1] ?? 0);
    const rank = (twoBytes >>> (10 - (bit & 7))) & 63;
    if (rank !== 0) registers.raise(checkEntry(entryWith(index, rank)));
  }
  if (registers.used <= MAX_SPARSE)
    throw new MerganserError('MALFORMED_MESSAGE', 'too few registers for the dense form');
}

export function checkEntry(entry: number): number {
  const rank = rankOf(entry);
  if (entry < entryWith(REGISTERS, 0) && rank > 0 && rank <= MAX_RANK) return entry;
  throw new MerganserError('MALFORMED_MESSAGE', 'invalid register or rank');
}
