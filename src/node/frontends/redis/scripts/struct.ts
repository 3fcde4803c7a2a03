/**
 * Implements the library `struct`, with which scripts put numbers and strings into one binary string. Redisson keeps
 * the entries of its caches and queues in this way. A format consists of these options, with the sizes that they have
 * in Redis on a machine with 64 bits:
 *
 *   < >       little-endian (the default), big-endian
 *   !n        pads before each number, so that it begins at a multiple of its size or of n (default 8)
 *   b h i l   a signed integer of 1, 2, 4 and 8 bytes; in capitals, an unsigned one. `T` is the same as `L`
 *   in In     an integer of n bytes, such as "i3"
 *   f d       a float of 4 and 8 bytes
 *   x         a byte of padding
 *   s         a string that ends with a zero byte
 *   cn        a string of n bytes. `c0` packs a whole string, and unpacks as many bytes as the number before it says
 *
 * Example: `struct.pack('>Hs', 258, 'a')` returns the bytes 01 02 61 00.
 *
 * As in Lua's C API, each function finds its arguments on the stack, counted from 1. It pushes its results, and returns
 * their number. A `CopyBudget` aborts a call that takes too much JavaScript memory or time.
 */
import { RedisError } from '../resp/redis-error.js';
import { CopyBudget } from './copy-budget.js';
import { type LuaFunction, type LuaStack, NIL, TOP } from './lua-stack.js';

interface Field {
  readonly option: string;
  /** In bytes. 0 for `s` and `c0`, which have a variable length. */
  readonly size: number;
  /** The field begins at a multiple of this. */
  readonly alignment: number;
  readonly isBigEndian: boolean;
}

/** Matches one option of a format. Only `!`, `i`, `I` and `c` take a number. Spaces are skipped. */
const OPTIONS = /[!iIc]\d*|[^ ]/gs;
/** The default size of each option, by its lower-case letter. */
const SIZES: Readonly<Record<string, number>> = { b: 1, h: 2, i: 4, l: 8, t: 8, f: 4, d: 8, x: 1, s: 0, c: 1 };
const FIELD_OPTIONS = 'bBhHiIlLTfdxsc';
const MAX_INTEGER_BYTES = 32;
const DEFAULT_ALIGNMENT = 8;

export const STRUCT_FUNCTIONS: Readonly<Record<string, LuaFunction>> = {
  pack,
  unpack,
  size: measure,
};

/** struct.pack(format, value, …) */
function pack(stack: LuaStack): number {
  const budget = new CopyBudget(stack);
  const parts: Buffer[] = [];
  let length = 0;
  // The stack index of the next value to pack. The values follow the format.
  let index = 2;
  for (const field of fieldsIn(stack, budget)) {
    const padding = Buffer.alloc(paddingAt(length, field));
    const bytes = field.option === 'x' ? Buffer.alloc(1) : packField(stack, index++, field);
    budget.countValue(padding.length + bytes.length);
    parts.push(padding, bytes);
    length += padding.length + bytes.length;
  }
  stack.pushBytes(Buffer.concat(parts));
  return 1;
}

function packField(stack: LuaStack, index: number, { option, size, isBigEndian }: Field): Buffer {
  if (option === 's') return Buffer.concat([stack.checkedView(index), Buffer.alloc(1)]);
  if (option === 'c') {
    const text = stack.checkedView(index);
    if (text.length < size) throw new RedisError(`bad argument #${index} (string too short)`);
    return Buffer.from(size === 0 ? text : text.subarray(0, size));
  }
  const n = stack.checkedNumber(index);
  const bytes = Buffer.alloc(size);
  if (option === 'f') bytes.writeFloatLE(n);
  else if (option === 'd') bytes.writeDoubleLE(n);
  else {
    // Write the integer in two's complement, lowest byte first.
    let rest = Number.isFinite(n) ? BigInt(Math.trunc(n)) : 0n;
    for (let i = 0; i < size; i++, rest >>= 8n) bytes[i] = Number(rest & 0xffn);
  }
  return isBigEndian ? bytes.reverse() : bytes;
}

/** struct.unpack(format, data, position): the values, and the position after them. Positions count from 1. */
function unpack(stack: LuaStack): number {
  const data = Buffer.from(stack.checkedView(2));
  // An absent argument has the type -1, which is below NIL.
  const hasPosition = stack.type(3) > NIL;
  let at = hasPosition ? Math.trunc(stack.checkedNumber(3)) - 1 : 0;
  if (!(at >= 0)) throw new RedisError('bad argument #3 (offset must be 1 or greater)');
  const parameterCount = stack.size;
  for (const field of fieldsIn(stack, new CopyBudget(stack))) {
    const { option } = field;
    let { size } = field;
    at += paddingAt(at, field);
    if (option === 'c' && size === 0) {
      // `c0` takes its length from the previously unpacked value, and removes that value from the results.
      if (stack.size === parameterCount) throw new RedisError("format 'c0' needs a previous size");
      size = Math.trunc(stack.checkedNumber(TOP));
      stack.pop();
    } else if (option === 's') {
      size = data.indexOf(0, at) + 1 - at;
      if (size <= 0) throw new RedisError('unfinished string in data');
    }
    if (!(size >= 0 && at + size <= data.length)) throw new RedisError('bad argument #2 (data string too short)');
    if (!stack.reserve()) throw new RedisError('too many results');
    const bytes = data.subarray(at, at + size);
    at += size;
    if (option === 'c') stack.pushBytes(bytes);
    else if (option === 's') stack.pushBytes(bytes.subarray(0, -1));
    else if (option !== 'x') stack.pushNumber(numberIn(bytes, field));
  }
  stack.pushNumber(at + 1);
  return stack.size - parameterCount;
}

function numberIn(bytes: Buffer, { option, size, isBigEndian }: Field): number {
  const littleEndian = isBigEndian ? Buffer.from(bytes).reverse() : bytes;
  if (option === 'f') return littleEndian.readFloatLE();
  if (option === 'd') return littleEndian.readDoubleLE();
  const unsigned = littleEndian.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  const isSigned = option === option.toLowerCase();
  return Number(isSigned ? BigInt.asIntN(8 * size, unsigned) : unsigned);
}

/** struct.size(format) */
function measure(stack: LuaStack): number {
  let length = 0;
  for (const field of fieldsIn(stack, new CopyBudget(stack))) {
    if (field.size === 0) throw new RedisError(`bad argument #1 (option '${field.option}' has no fixed size)`);
    length += paddingAt(length, field) + field.size;
  }
  stack.pushNumber(length);
  return 1;
}

/** The fields of the format, which is the first argument. Errors: an error for the script. */
function* fieldsIn(stack: LuaStack, budget: CopyBudget): Generator<Field> {
  let isBigEndian = false;
  let maxAlignment = 1;
  for (const [text] of Buffer.from(stack.checkedView(1)).toString('latin1').matchAll(OPTIONS)) {
    budget.countValue(text.length);
    const option = text.charAt(0);
    const n = text.length > 1 ? Number(text.slice(1)) : undefined;
    if (option === '<' || option === '>') isBigEndian = option === '>';
    else if (option === '!') {
      maxAlignment = n ?? DEFAULT_ALIGNMENT;
      if (!Number.isInteger(Math.log2(maxAlignment))) throw new RedisError(`alignment ${n} is not a power of 2`);
    } else {
      if (!FIELD_OPTIONS.includes(option)) throw new RedisError(`bad argument #1 (invalid format option '${option}')`);
      const size = n ?? SIZES[option.toLowerCase()] ?? 0;
      if (option !== 'c' && size > MAX_INTEGER_BYTES)
        throw new RedisError(`integral size ${size} is larger than limit of ${MAX_INTEGER_BYTES}`);
      const alignment = option === 'c' || size === 0 ? 1 : Math.min(size, maxAlignment);
      yield { option, size, alignment, isBigEndian };
    }
  }
}

/** The number of bytes from `position` to the next multiple of `alignment`, if that is a power of 2. */
function paddingAt(position: number, { alignment }: Field): number {
  return -position & (alignment - 1);
}
