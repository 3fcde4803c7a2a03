/**
 * Commands for the bits of strings. Bit 0 is the highest one of the first byte.
 *
 * Argument 0 of a request is the name of the command.
 */
import { checkKeyCount } from '../execution/request-limits.js';
import { BIT_OPERATIONS, combineInto, countOnes, positionOfBit } from '../strings/bit-words.js';
import { bitfield } from '../strings/bitfield.js';
import { BAD_OFFSET, bitAt, BITS_STAY, EditedBits, MAX_BITS, writtenRanges } from '../strings/bits.js';
import { atLeast, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

export const BITMAPS: Commands = {
  setbit: {
    arity: 4,
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BITS_STAY,
    run({ strings, reply }, request) {
      const [key, offset] = [request.key(1), offsetIn(request, 2)];
      const bit = request.integer(3, 'ERR bit is not an integer or out of range');
      if (bit !== 0 && bit !== 1) throw new RedisError('ERR bit is not an integer or out of range');
      const bits = new EditedBits(strings.stored(key), offset + 1);
      const before = bits.get(offset);
      bits.set(offset, bit);
      bits.ranges.push(...writtenRanges(offset, 1, bit !== before, bit === 0));
      strings.editBits(key, bits);
      reply.integer(before);
    },
  },
  getbit: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ strings, reply }, request) =>
      reply.integer(bitAt(strings.stored(request.key(1)).body, offsetIn(request, 2))),
  },
  bitcount: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    run({ strings, reply }, request) {
      const bytes = strings.stored(request.key(1)).body;
      const [from, to] = bitRangeIn(request, 2, bytes.length);
      // A reversed range of negative positions is empty. Check the original arguments, because `bitRangeIn` clamps
      // positions before the string to 0, which would turn `-100 -200` into the first byte.
      const isReversed = request.count > 3 && request.clamped(3) < request.clamped(2) && request.clamped(2) < 0;
      reply.integer(isReversed ? 0 : countOnes(bytes, from, to));
    },
  },
  bitpos: { arity: atLeast(3), keys: ONE_KEY, effects: ['read'], run: findBit },
  bitop: {
    targetAt: 2,
    arity: atLeast(4),
    keys: { first: 2, last: -1 },
    effects: ['read', 'write'],
    mergeNote: 'the last write wins, for the whole string',
    run: (context, request) => context.reply.integer(bitop(context, request)),
  },
  bitfield: bitfield({ isReadOnly: false }),
  bitfield_ro: bitfield({ isReadOnly: true }),
};

/** BITOP AND|OR|XOR|NOT TARGET KEY … Returns the length of the result. An empty result deletes the target. */
function bitop({ strings, client: { permissions } }: Context, request: Request): number {
  const operation = BIT_OPERATIONS.find((name) => name === request.word(1));
  if (operation === undefined) throw syntaxError();
  if (operation === 'not' && request.count !== 4)
    throw new RedisError('ERR BITOP NOT must be called with a single source key.');
  const target = request.key(2);
  const firstSource = 3;
  checkKeyCount('BITOP', request.count - firstSource);
  let result = Buffer.alloc(0);
  // Holds only one source at a time, because a short request can name a long string many times.
  for (let at = firstSource; at < request.count; at++) {
    const bytes = strings.stored(request.key(at)).body;
    // Shorter strings count as padded with zeros.
    if (bytes.length > result.length) result = Buffer.concat([result], bytes.length);
    if (at === firstSource && operation !== 'not') result.set(bytes);
    else combineInto(result, bytes, operation);
  }
  const isEmpty = result.length === 0;
  // Deleting the target needs the permission to delete. So does overwriting a target that is not a string.
  if (isEmpty) permissions.check('delete', target);
  else strings.checkReplacement(permissions, target);
  if (isEmpty) strings.delete(target);
  else strings.set(target, result);
  return result.length;
}

function offsetIn(request: Request, i: number): number {
  const offset = request.integer(i, BAD_OFFSET);
  if (offset < 0 || offset >= MAX_BITS) throw new RedisError(BAD_OFFSET);
  return offset;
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
  const bytes = strings.stored(request.key(1)).body;
  const [from, to] = bitRangeIn(request, 3, bytes.length);
  if (bytes.length === 0 && store.type(request.key(1)) === undefined) return reply.integer(bit === 1 ? -1 : 0);
  const position = positionOfBit(bytes, bit, from, to);
  if (position >= 0) return reply.integer(position);
  // Without an end, the string counts as followed by zeros, unless the search starts beyond its end.
  const hasEnd = request.count > 4;
  const isFoundAfterString = bit === 0 && !hasEnd && from <= to;
  return reply.integer(isFoundAfterString ? bytes.length * 8 : -1);
}
