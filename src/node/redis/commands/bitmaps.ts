/**
 * Commands for the bits of strings. Bit 0 is the highest one of the first byte.
 *
 * A write copies the whole string, changes the copy, and stores it. Commands that can take long are generators; other
 * clients are served at each `yield`. Argument 0 of a request is the name of the command.
 */
import { MAX_VALUE_BYTES } from '../../../base/limits.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../command.js';
import { withHeldTarget } from '../held-target.js';
import { replyInParts } from '../long-replies.js';
import { checkArgumentCount } from '../long-requests.js';
import { RedisError, syntaxError } from '../redis-error.js';
import type { Request } from '../request.js';
import { editableCopy } from '../string-edits.js';

/** The `mergeNote` for docs/redis.md: the outcome if two regions write concurrently. */
const LAST_WINS = 'the last write wins, for the whole string';
const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';
const MAX_BITS = MAX_VALUE_BYTES * 8;
const BAD_TYPE = 'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';
/** Bytes of a string that are counted or combined before other clients may be served. */
const BYTES_PER_STEP = 16 << 10;

export const BITMAPS: Commands = {
  setbit: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: LAST_WINS,
    run({ strings, reply }, request) {
      const [key, offset] = [request.key(1), offsetIn(request, 2)];
      const bit = request.integer(3, 'ERR bit is not an integer or out of range');
      if (bit !== 0 && bit !== 1) throw new RedisError('ERR bit is not an integer or out of range');
      const bytes = copyWithRoomFor(strings.bytes(key), offset + 1);
      const before = bitAt(bytes, offset);
      setBit(bytes, offset, bit);
      strings.setKeepingExpiry(key, bytes);
      reply.integer(before);
    },
  },
  getbit: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ strings, reply }, request) => reply.integer(bitAt(strings.bytes(request.key(1)), offsetIn(request, 2))),
  },
  bitcount: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    *run({ strings, reply }, request) {
      const bytes = strings.bytes(request.key(1));
      const [from, to] = bitRangeIn(request, 2, bytes.length);
      // A reversed range of negative positions is empty. Check the original arguments, because `bitRangeIn` clamps
      // positions before the string to 0, which would turn `-100 -200` into the first byte.
      const isReversed = request.count > 3 && request.clamped(3) < request.clamped(2) && request.clamped(2) < 0;
      reply.integer(isReversed ? 0 : yield* countOnes(bytes, from, to));
    },
  },
  bitpos: { arity: atLeast(3), keys: ONE_KEY, effects: ['read'], run: findBit },
  bitop: {
    arity: atLeast(4),
    keys: { first: 2, last: -1 },
    effects: ['read', 'write'],
    // `withHeldTarget` locks the target, which can also be a source, and replies with the result of `bitop`.
    holdsTarget: true,
    mergeNote: LAST_WINS,
    run: (context, request) => withHeldTarget(context, request.key(2), bitop(context, request)),
  },
  bitfield: bitfield({ isReadOnly: false }),
  bitfield_ro: bitfield({ isReadOnly: true }),
};

/** Combines a byte of one source of BITOP with the result so far, which is undefined for the first source. */
type Combine = (soFar: number | undefined, byte: number) => number;

const OPERATIONS: ReadonlyMap<string, Combine> = new Map<string, Combine>([
  ['and', (soFar, byte) => (soFar ?? 0xff) & byte],
  ['or', (soFar, byte) => (soFar ?? 0) | byte],
  ['xor', (soFar, byte) => (soFar ?? 0) ^ byte],
  ['not', (_, byte) => ~byte & 0xff],
]);

/** BITOP AND|OR|XOR|NOT TARGET KEY … Returns the length of the result. An empty result deletes the target. */
function* bitop({ strings, client: { permissions } }: Context, request: Request): Steps<number> {
  const combine = OPERATIONS.get(request.word(1));
  if (combine === undefined) throw syntaxError();
  if (request.word(1) === 'not' && request.count !== 4)
    throw new RedisError('ERR BITOP NOT must be called with a single source key.');
  const target = request.key(2);
  const firstSource = 3;
  let result = Buffer.alloc(0);
  // Holds only one source at a time, because a short request can name a long string many times.
  for (let at = firstSource; at < request.count; at++) {
    const bytes = strings.bytes(request.key(at));
    // Shorter strings count as padded with zeros.
    if (bytes.length > result.length) result = Buffer.concat([result], bytes.length);
    // Even an empty source takes one step.
    for (let from = 0; from < Math.max(1, result.length); from += BYTES_PER_STEP) {
      const part = result.subarray(from, from + BYTES_PER_STEP);
      for (let i = 0; i < part.length; i++)
        part[i] = combine(at === firstSource ? undefined : part[i], bytes[from + i] ?? 0);
      yield;
    }
  }
  const isEmpty = result.length === 0;
  // Deleting the target needs the permission to delete. So does overwriting a target that is not a string.
  if (isEmpty) permissions.check('delete', target);
  else strings.checkReplacement(permissions, target);
  // `replace` runs the callback. If the old target has many elements, it returns steps that first remove them.
  const steps = strings.replace([target], isEmpty ? [] : [result], () => {
    if (isEmpty) strings.delete(target);
    else strings.set(target, result);
  });
  if (steps !== undefined) yield* steps;
  return result.length;
}

function offsetIn(request: Request, i: number): number {
  const offset = request.integer(i, BAD_OFFSET);
  if (offset < 0 || offset >= MAX_BITS) throw new RedisError(BAD_OFFSET);
  return offset;
}

/** Bits after the end of the string are 0. */
function bitAt(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset >>> 3] ?? 0) >>> (7 - (offset & 7))) & 1;
}

function setBit(bytes: Uint8Array, offset: number, bit: number): void {
  const mask = 1 << (7 - (offset & 7));
  const byte = bytes[offset >>> 3] as number;
  bytes[offset >>> 3] = bit === 1 ? byte | mask : byte & ~mask;
}

/** Whether a byte begins at `bit`, and ends no later than `lastBit`. */
function startsWholeByte(bit: number, lastBit: number): boolean {
  return bit % 8 === 0 && bit + 7 <= lastBit;
}

function* countOnes(bytes: Uint8Array, firstBit: number, lastBit: number): Steps<number> {
  let count = 0;
  for (let bit = firstBit; bit <= lastBit;) {
    const isWholeByte = startsWholeByte(bit, lastBit);
    count += isWholeByte ? onesIn(bytes[bit / 8] as number) : bitAt(bytes, bit);
    bit += isWholeByte ? 8 : 1;
    if (bit % (8 * BYTES_PER_STEP) === 0) yield;
  }
  return count;
}

function onesIn(byte: number): number {
  let count = 0;
  // Each round clears the lowest bit that is set.
  for (let left = byte; left !== 0; left &= left - 1) count++;
  return count;
}

/** A copy with room for this many bits. */
function copyWithRoomFor(bytes: Uint8Array, bits: number): Buffer {
  return editableCopy(bytes, Math.ceil(bits / 8));
}

/**
 * Reads [start [end [BYTE | BIT]]] from argument `i` on. Returns the first and the last bit of the range. Errors: ERR.
 * @param length of the string in bytes. Negative positions count from its end
 */
function bitRangeIn(request: Request, i: number, length: number): readonly [first: number, last: number] {
  const hasUnit = request.count > i + 2;
  const unit = hasUnit ? request.word(i + 2) : 'byte';
  if (request.count > i + 3 || (unit !== 'byte' && unit !== 'bit')) throw syntaxError();
  const size = unit === 'bit' ? length * 8 : length;
  const position = (at: number, otherwise: number): number => {
    const n = request.count > at ? request.clamped(at) : otherwise;
    return n < 0 ? Math.max(0, size + n) : n;
  };
  const [from, to] = [position(i, 0), Math.min(position(i + 1, -1), size - 1)];
  return unit === 'bit' ? [from, to] : [from * 8, to * 8 + 7];
}

/** BITPOS KEY BIT [start [end [BYTE | BIT]]] */
function findBit({ store, strings, reply }: Context, request: Request): void {
  const bit = request.integer(2);
  if (bit !== 0 && bit !== 1) throw new RedisError('ERR The bit argument must be 1 or 0.');
  const bytes = strings.bytes(request.key(1));
  const [from, to] = bitRangeIn(request, 3, bytes.length);
  if (bytes.length === 0 && store.type(request.key(1)) === undefined) return reply.integer(bit === 1 ? -1 : 0);
  const byteWithoutBit = bit === 1 ? 0x00 : 0xff;
  for (let at = from; at <= to; at++) {
    // Skip a whole byte that lacks the bit: 7 positions here, and one more by the loop.
    if (startsWholeByte(at, to) && bytes[at / 8] === byteWithoutBit) at += 7;
    else if (bitAt(bytes, at) === bit) return reply.integer(at);
  }
  // Without an end, the string counts as followed by zeros, unless the search starts beyond its end.
  const hasEnd = request.count > 4;
  const isFoundAfterString = bit === 0 && !hasEnd && from <= to;
  return reply.integer(isFoundAfterString ? bytes.length * 8 : -1);
}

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
function bitfield({ isReadOnly }: { readonly isReadOnly: boolean }): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: isReadOnly ? ['read'] : ['read', 'write'],
    // `handsOutData` marks a write that also returns stored data. EXEC needs to know that if the command lacks memory.
    ...(!isReadOnly && { mergeNote: LAST_WINS, handsOutData: (request) => request.hasWord('get', 2) }),
    *run({ strings, reply }, request) {
      checkArgumentCount(request);
      const key = request.key(1);
      const operations = yield* operationsIn(request, isReadOnly);
      // All operations take effect in one step, so that no other client changes the string in between.
      const { results, changed } = applyAll(operations, strings.bytes(key));
      if (changed !== undefined) strings.setKeepingExpiry(key, changed);
      const write = (result: bigint | undefined): void => (result === undefined ? reply.null() : reply.integer(result));
      yield* replyInParts(reply, results, () => reply.array(results.length), write);
    },
  };
}

/** Returns the result of each operation, and a changed copy of the string if any operation has written. */
function applyAll(
  operations: readonly FieldOperation[],
  before: Buffer,
): { readonly results: (bigint | undefined)[]; readonly changed: Buffer | undefined } {
  const writes = operations.filter(({ name }) => name !== 'get');
  const bytes = writes.length === 0 ? before : copyWithRoomFor(before, Math.max(...writes.map(endOf)));
  // A write that OVERFLOW FAIL prevents must not make the string longer, so only the others count.
  let writtenEnd = 0;
  const results = operations.map((operation) => {
    const result = apply(operation, bytes);
    if (operation.name !== 'get' && result !== undefined) writtenEnd = Math.max(writtenEnd, endOf(operation));
    return result;
  });
  const length = Math.max(before.length, Math.ceil(writtenEnd / 8));
  return { results, changed: writtenEnd > 0 ? bytes.subarray(0, length) : undefined };
}

/** Reads the operations of BITFIELD. Errors: ERR. */
function* operationsIn(request: Request, isReadOnly: boolean): Steps<FieldOperation[]> {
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
    if (operations.length % ITEMS_PER_STEP === 0) yield;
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
function apply({ name, type, offset, operand, overflow }: FieldOperation, bytes: Uint8Array): bigint | undefined {
  const before = integerAt(bytes, offset, type);
  if (name === 'get') return before;
  const value = fitToType(name === 'incrby' ? before + operand : operand, type, overflow);
  if (value === undefined) return undefined;
  writeInteger(bytes, offset, type, value);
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

function integerAt(bytes: Uint8Array, offset: number, { isSigned, size }: IntegerType): bigint {
  INTEGER_BYTES.fill(0);
  for (let bit = 0; bit < size; bit++) setBit(INTEGER_BYTES, 64 - size + bit, bitAt(bytes, offset + bit));
  const n = INTEGER.getBigUint64(0);
  return isSigned ? BigInt.asIntN(size, n) : n;
}

function writeInteger(bytes: Uint8Array, offset: number, { size }: IntegerType, value: bigint): void {
  INTEGER.setBigUint64(0, value);
  for (let bit = 0; bit < size; bit++) setBit(bytes, offset + bit, bitAt(INTEGER_BYTES, 64 - size + bit));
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
