/**
 * Implements the library `cmsgpack` for scripts. The first byte of each encoded value names its format. Source: the
 * specification at msgpack.org.
 */
import { Writer } from '../../../../base/bytes.js';
import { appendSpan } from '../../../../base/span.js';
import { RedisError } from '../resp/redis-error.js';
import { CopyBudget } from './copy-budget.js';
import { BOOLEAN, type LuaFunction, type LuaStack, NIL, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';

const [NOTHING, FALSE, TRUE, FLOAT_32, FLOAT_64] = [0xc0, 0xc2, 0xc3, 0xca, 0xcb];
/** The format bytes of 8-bit integers. Add 1, 2 or 3 for integers of 16, 32 or 64 bits. */
const [UNSIGNED, SIGNED] = [0xcc, 0xd0];
/** The first format bytes that a length follows: of 8 bits for binary and text, else of 16. Add 1 for twice as many. */
const [BINARY, TEXT, ARRAY, MAP] = [0xc4, 0xd9, 0xdc, 0xde];
/** A small length is added to these. Example: a text of 3 bytes begins with 0xa0 + 3. */
const [SHORT_MAP, SHORT_ARRAY, SHORT_TEXT] = [0x80, 0x90, 0xa0];
const TWO_32 = 2 ** 32;
/** An integer from -32 to 127 is encoded as its own lowest byte. */
const [MIN_SHORT_INTEGER, MAX_SHORT_INTEGER] = [-32, 127];

/** The maximum nesting depth of arrays and maps when decoding. */
const MAX_DEPTH = 1000;
/** Deeper tables are encoded as nil, as the library does. */
const MAX_ENCODED_DEPTH = 16;

const packed = new Writer();

export const MESSAGE_PACK_FUNCTIONS: Readonly<Record<string, LuaFunction>> = {
  pack(stack) {
    const budget = new CopyBudget(stack);
    try {
      for (let i = 1, { size } = stack; i <= size; i++) encode(stack, i, 0, budget);
      stack.pushWritten(packed);
    } finally {
      packed.restart();
    }
    return 1;
  },
  unpack: (stack) => new Decoder(stack, 0).pushValues(Number.POSITIVE_INFINITY),
  unpack_one: (stack) => unpackSome(stack, 1, 2),
  unpack_limit: (stack) => unpackSome(stack, stack.checkedNumber(2), 3),
};

/** Results: the offset after the last value (-1 if no bytes are left), and then the values. */
function unpackSome(stack: LuaStack, limit: number, offsetIndex: number): number {
  const offset = stack.type(offsetIndex) > NIL ? Math.trunc(stack.checkedNumber(offsetIndex)) : 0;
  if (!(limit >= 0 && offset >= 0))
    throw new RedisError('Invalid request to unpack with an offset or a limit below 0.');
  const decoder = new Decoder(stack, offset);
  const count = decoder.pushValues(Math.trunc(limit));
  stack.pushNumber(decoder.offset);
  stack.moveTopTo(TOP - count);
  return count + 1;
}

/** Appends the value at an index to `packed`. @param depth the number of tables around it */
function encode(stack: LuaStack, index: number, depth: number, budget: CopyBudget): void {
  const type = stack.type(index);
  if (type === STRING) {
    const span = stack.span(index);
    const length = span.end - span.start;
    budget.countValue(length);
    if (length < 32) packed.byte(SHORT_TEXT + length);
    else writeSized(TEXT, 0, length, length);
    return appendSpan(packed, span);
  }
  budget.countValue();
  if (type === NUMBER) writeNumber(stack.number(index));
  else if (type === BOOLEAN) packed.byte(stack.boolean(index) ? TRUE : FALSE);
  else if (type === TABLE && depth < MAX_ENCODED_DEPTH) {
    if (!stack.reserve()) throw new RedisError('too many values');
    stack.pushCopy(index);
    encodeTable(stack, depth + 1, budget);
    stack.pop();
  } else packed.byte(NOTHING);
}

function encodeTable(stack: LuaStack, depth: number, budget: CopyBudget): void {
  const shape = stack.arrayShape();
  const isArray = shape !== undefined && shape.count === shape.last;
  const count = shape?.count ?? stack.countFields();
  if (count < 16) packed.byte((isArray ? SHORT_ARRAY : SHORT_MAP) + count);
  else writeSized((isArray ? ARRAY : MAP) - 1, 1, count, count);
  if (isArray)
    for (let i = 1; i <= count; i++) {
      stack.pushItem(TOP, i);
      encode(stack, TOP, depth, budget);
      stack.pop();
    }
  else
    for (stack.pushNil(); stack.next(); stack.pop()) {
      encode(stack, TOP - 1, depth, budget);
      encode(stack, TOP, depth, budget);
    }
}

function writeNumber(n: number): void {
  if (Number.isInteger(n) && n >= -(2 ** 63) && n < 2 ** 63) {
    if (n >= MIN_SHORT_INTEGER && n <= MAX_SHORT_INTEGER) packed.byte(n & 0xff);
    // A negative number needs one more bit, for its sign.
    else if (n < 0) writeSized(SIGNED, 0, -2 * n - 1, n);
    else writeSized(UNSIGNED, 0, n, n);
    return;
  }
  const isShort = Math.fround(n) === n;
  packed.byte(isShort ? FLOAT_32 : FLOAT_64);
  const at = packed.extend(isShort ? 4 : 8);
  if (isShort) packed.view.setFloat32(at, n);
  else packed.view.setFloat64(at, n);
}

/** Writes the byte `format + power`, and `n` in the fewest 2^power bytes that hold `magnitude`. */
function writeSized(format: number, minPower: number, magnitude: number, n: number): void {
  let power = minPower;
  while (power < 3 && magnitude >= 256 ** (1 << power)) power++;
  packed.byte(format + power);
  for (let i = (1 << power) - 1; i >= 0; i--) packed.byte(Math.floor(n / 256 ** i) & 0xff);
}

/** Builds the values of the string at index 1 in Lua, within Lua's limits of memory and time. */
class Decoder {
  readonly #stack: LuaStack;
  /** Positions in Lua's memory. */
  readonly #start: number;
  readonly #end: number;
  #at: number;

  constructor(stack: LuaStack, offset: number) {
    const { start, end } = stack.checkedSpan(1);
    if (offset > end - start) throw new RedisError(`Start offset ${offset} greater than input length ${end - start}.`);
    this.#stack = stack;
    this.#start = start;
    this.#end = end;
    this.#at = start + offset;
  }

  /** -1 if no bytes are left. */
  get offset(): number {
    return this.#at < this.#end ? this.#at - this.#start : -1;
  }

  /** Returns the number of values. */
  pushValues(limit: number): number {
    let count = 0;
    for (; this.#at < this.#end && count < limit; count++) {
      if (!this.#stack.reserve())
        throw new RedisError('too many return values at once; use unpack_one or unpack_limit instead.');
      this.#pushValue(0);
    }
    return count;
  }

  #pushValue(depth: number): void {
    const stack = this.#stack;
    const first = this.#unsigned(1);
    if (first <= MAX_SHORT_INTEGER) stack.pushNumber(first);
    else if (first < SHORT_ARRAY) this.#pushTable(first - SHORT_MAP, true, depth);
    else if (first < SHORT_TEXT) this.#pushTable(first - SHORT_ARRAY, false, depth);
    else if (first < NOTHING) this.#pushText(first - SHORT_TEXT);
    else if (first - 0x100 >= MIN_SHORT_INTEGER) stack.pushNumber(first - 0x100);
    else if (first >= ARRAY) this.#pushTable(this.#unsigned(2 << (first & 1)), first >= MAP, depth);
    else if (first >= TEXT) this.#pushText(this.#unsigned(1 << (first - TEXT)));
    else if (first >= FLOAT_32 && first < SIGNED + 4) stack.pushNumber(this.#number(first));
    else if (first >= BINARY && first < BINARY + 3) this.#pushText(this.#unsigned(1 << (first - BINARY)));
    else if (first === FALSE || first === TRUE) stack.pushBoolean(first === TRUE);
    else if (first === NOTHING) stack.pushNil();
    else throw new RedisError('Bad data format in input.');
  }

  /** Does not allocate the table in advance, because `count` comes from untrusted input. */
  #pushTable(count: number, isMap: boolean, depth: number): void {
    const stack = this.#stack;
    if (depth > MAX_DEPTH || !stack.reserve()) throw new RedisError('too many nested values');
    stack.pushTable();
    for (let i = 1; i <= count; i++) {
      this.#pushValue(depth + 1);
      if (isMap) {
        this.#pushValue(depth + 1);
        stack.setField();
      } else stack.setItem(i);
    }
  }

  #pushText(length: number): void {
    this.#stack.pushRange(this.#consume(length), this.#at);
  }

  #number(first: number): number {
    const { memory } = this.#stack;
    if (first === FLOAT_32) return memory.readFloatBE(this.#consume(4));
    if (first === FLOAT_64) return memory.readDoubleBE(this.#consume(8));
    const size = 1 << (first & 3);
    const highSize = Math.min(size, 4);
    const high = first >= SIGNED ? memory.readIntBE(this.#consume(highSize), highSize) : this.#unsigned(highSize);
    return size === 8 ? high * TWO_32 + this.#unsigned(4) : high;
  }

  #unsigned(size: number): number {
    const { memory } = this.#stack;
    let n = 0;
    for (let at = this.#consume(size); at < this.#at; at++) n = 256 * n + (memory[at] as number);
    return n;
  }

  /** Advances by `bytes`, and returns the position at which the caller can read them. */
  #consume(bytes: number): number {
    const start = this.#at;
    this.#at += bytes;
    if (this.#at > this.#end) throw new RedisError('Missing bytes in input.');
    return start;
  }
}
