/** BITFIELD and BITFIELD_RO, which read and write integers of 1 to 64 bits at any bit offset of a string. */
import { BAD_OFFSET, bitAt, BITS_STAY, EditedBits, MAX_BITS, setBit, writtenRanges } from './bits.js';
import { atLeast, type Command, ONE_KEY } from '../execution/command.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

const BAD_TYPE = 'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';

/** An integer of `size` bits. */
interface IntegerType {
  readonly isSigned: boolean;
  readonly size: number;
}

/** One GET, SET or INCRBY of BITFIELD. */
interface FieldOperation {
  readonly name: string;
  readonly type: IntegerType;
  readonly offset: number;
  /** The value of SET, or the amount of INCRBY. */
  readonly operand: bigint;
  /** The last OVERFLOW before the operation: `wrap`, `sat` or `fail`. */
  readonly overflow: string;
}

/** BITFIELD KEY [GET type offset | SET type offset value | INCRBY type offset n | OVERFLOW WRAP|SAT|FAIL] … */
export function bitfield({ isReadOnly }: { readonly isReadOnly: boolean }): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: isReadOnly ? ['read'] : ['read', 'write'],
    ...(!isReadOnly && { mergeNote: BITS_STAY }),
    run({ strings, reply }, request) {
      const key = request.key(1);
      const operations = operationsIn(request, isReadOnly);
      const writes = operations.filter(({ name }) => name !== 'get');
      // As in Redis, the string also grows for a write that OVERFLOW FAIL prevents.
      const end = writes.reduce((most, write) => Math.max(most, endOf(write)), 0);
      const bits = new EditedBits(strings.stored(key), end);
      const results = operations.map((operation) => apply(operation, bits));
      if (writes.length > 0) strings.editBits(key, bits);
      reply.array(results.length);
      for (const result of results)
        if (result === undefined) reply.null();
        else reply.integer(result);
    },
  };
}

/** Reads the operations of BITFIELD. Errors: ERR. */
function operationsIn(request: Request, isReadOnly: boolean): FieldOperation[] {
  const operations: FieldOperation[] = [];
  let overflow = 'wrap';
  for (let i = 2; i < request.count;) {
    const name = request.word(i);
    if (name === 'overflow') {
      overflow = request.word(i + 1);
      if (!['wrap', 'sat', 'fail'].includes(overflow)) throw new RedisError('ERR Invalid OVERFLOW type specified');
      i += 2;
      continue;
    }
    const length = name === 'get' ? 3 : 4;
    if (!['get', 'set', 'incrby'].includes(name) || i + length > request.count) throw syntaxError();
    if (isReadOnly && name !== 'get') throw new RedisError('ERR BITFIELD_RO only supports the GET subcommand');
    const type = typeIn(request.word(i + 1));
    const offset = fieldOffset(request, i + 2, type);
    const operand = name === 'get' ? 0n : request.bigint(i + 3);
    operations.push({ name, type, offset, operand, overflow });
    i += length;
  }
  return operations;
}

/** The position of the first bit after the integer. */
function endOf({ offset, type }: FieldOperation): number {
  return offset + type.size;
}

/**
 * Executes an operation. GET and SET return the old value, INCRBY the new one. Returns undefined if OVERFLOW FAIL
 * prevents the write.
 */
function apply({ name, type, offset, operand, overflow }: FieldOperation, bits: EditedBits): bigint | undefined {
  const before = integerAt(bits, offset, type);
  if (name === 'get') return before;
  // Redis reads a negative value for an unsigned type as a very large one.
  const given = type.isSigned ? operand : BigInt.asUintN(64, operand);
  const value = fitToType(name === 'incrby' ? before + operand : given, type, overflow);
  if (value === undefined) return undefined;
  writeInteger(bits, offset, type, value);
  bits.ranges.push(...writtenRanges(offset, type.size, value !== before, value === 0n));
  return name === 'set' ? before : value;
}

/** Parses a type such as `i16` (signed) or `u8` (unsigned). Errors: ERR. */
function typeIn(text: string): IntegerType {
  const [, kind, digits] = /^([iu])(\d{1,2})$/.exec(text) ?? [];
  const size = Number(digits);
  if (kind === undefined || size < 1 || size > (kind === 'i' ? 64 : 63)) throw new RedisError(BAD_TYPE);
  return { isSigned: kind === 'i', size };
}

/**
 * Reads an offset, and returns it in bits. An offset that begins with a number sign is a multiple of the type's size:
 * with the type `u8`, offset 2 then means bit 16. Errors: ERR.
 */
function fieldOffset(request: Request, i: number, { size }: IntegerType): number {
  const text = request.text(i);
  const countsIntegers = text.startsWith('#');
  const digits = countsIntegers ? text.slice(1) : text;
  const offset = Number(digits) * (countsIntegers ? size : 1);
  if (!/^\d{1,15}$/.test(digits) || offset + size > MAX_BITS) throw new RedisError(BAD_OFFSET);
  return offset;
}

/** Converts between an integer and its 64 bits, because arithmetic on a `bigint` for each bit is slow. */
const INTEGER = new DataView(new ArrayBuffer(8));
const INTEGER_BYTES = new Uint8Array(INTEGER.buffer);

function integerAt(bits: EditedBits, offset: number, { isSigned, size }: IntegerType): bigint {
  INTEGER_BYTES.fill(0);
  for (let bit = 0; bit < size; bit++) setBit(INTEGER_BYTES, 64 - size + bit, bits.get(offset + bit));
  const n = INTEGER.getBigUint64(0);
  return isSigned ? BigInt.asIntN(size, n) : n;
}

function writeInteger(bits: EditedBits, offset: number, { size }: IntegerType, value: bigint): void {
  INTEGER.setBigUint64(0, value);
  for (let bit = 0; bit < size; bit++) bits.set(offset + bit, bitAt(INTEGER_BYTES, 64 - size + bit));
}

/** Fits a value into the range of a type. Beyond it, `wrap` wraps around, `sat` saturates, `fail` gives undefined. */
function fitToType(value: bigint, { isSigned, size }: IntegerType, overflow: string): bigint | undefined {
  const wrapped = isSigned ? BigInt.asIntN(size, value) : BigInt.asUintN(size, value);
  if (wrapped === value || overflow === 'wrap') return wrapped;
  if (overflow === 'fail') return undefined;
  const most = 2n ** BigInt(isSigned ? size - 1 : size) - 1n;
  const least = isSigned ? -most - 1n : 0n;
  return value > most ? most : least;
}
