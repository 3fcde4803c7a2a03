/**
 * Rewrites a WebAssembly module so that all its work can be interrupted. Each loop iteration, and each call of a
 * function that calls others, increments a new global counter.
 * Every 2,048th increment calls an imported function, which may throw. So does each long copy or fill of memory, which
 * is one instruction.
 *
 * The module is the Lua interpreter for Redis scripts. Lua's debug hook is not enough, because it runs only between the
 * instructions of a script. A single instruction or library function can take seconds or hours: comparing long strings,
 * a pattern that backtracks, or growing a table with colliding keys.
 *
 * `Writer.bytes` writes bytes with a length prefix, and `Writer.rest` without one. `Reader.rest` reads all that is
 * left.
 *
 * Cost: 10 ms for Lua, once. Source: the binary format of WebAssembly 2.0, without vectors and tables.
 */
import { assert } from '../../../../base/assert.js';
import { Reader, Writer } from '../../../../base/bytes.js';

/** 2047 in signed LEB128, the integer encoding of WebAssembly. */
const CHECK_MASK = [0xff, 0x0f];
/** 16,384. Up to so many bytes are copied or filled without a check. */
const SHORT_BYTES = [0x80, 0x80, 0x01];
/** The magic number and the version. */
const HEADER_BYTES = 8;
const [GLOBAL_SECTION, CODE_SECTION] = [6, 10];
// Opcodes.
const [BLOCK, LOOP, IF, END, BRANCH, BRANCH_IF, BRANCH_TABLE] = [0x02, 0x03, 0x04, 0x0b, 0x0c, 0x0d, 0x0e];
const [CALL, CALL_INDIRECT, DROP, LOCAL_GET, GLOBAL_GET, GLOBAL_SET] = [0x10, 0x11, 0x1a, 0x20, 0x23, 0x24];
const [FIRST_LOAD, LAST_STORE, I32_CONST, I64_CONST, F32_CONST, F64_CONST] = [0x28, 0x3e, 0x41, 0x42, 0x43, 0x44];
const [I32_IS_ZERO, I32_IS_ABOVE, I32_ADD, I32_AND, LAST_INSTRUCTION] = [0x45, 0x4b, 0x6a, 0x71, 0xc4];
// A prefix, and the opcodes that follow it.
const [PREFIX, LAST_TRUNCATION, MEMORY_COPY, MEMORY_FILL] = [0xfc, 7, 10, 11];
// Codes within types.
const [I32, NO_RESULT, MUTABLE] = [0x7f, 0x40, 1];

/** The instructions that are inserted. */
interface Metering {
  /** At the beginning of a function or loop. */
  readonly count: Uint8Array;
  /** Before a copy or fill, whose length is on top of the stack. */
  readonly checkLength: Uint8Array;
}

/**
 * Returns a copy of the module with the counter and the checks inserted.
 * @param module must have global variables, and import none
 * @param check the index of a function without parameters and with one result, which is dropped
 */
export function meterLoops(module: Uint8Array, check: number): Uint8Array {
  const [r, w] = [new Reader(module), new Writer()];
  while (r.position < HEADER_BYTES) w.byte(r.byte());
  // The index of the first new global. It is set in time, because the global section precedes the code section.
  let counter: number | undefined;
  while (!r.done) {
    const id = r.byte();
    const [section, rewritten] = [readLengthPrefixed(r), new Writer()];
    if (id === GLOBAL_SECTION) counter = addGlobals(section, rewritten);
    else if (id === CODE_SECTION) meterFunctions(section, rewritten, meteringCode(counter as number, check));
    else rewritten.rest(section.rest());
    w.byte(id);
    w.bytes(rewritten.finish());
  }
  return w.finish();
}

/** Consumes a length and that many bytes, such as a section or a function body. Returns a reader for these bytes. */
function readLengthPrefixed(r: Reader): Reader {
  const maxLength = r.left;
  return new Reader(r.view(maxLength));
}

/** Copies the global variables, and adds the counter and one for a length. Returns the counter's index. */
function addGlobals(r: Reader, w: Writer): number {
  const count = r.uint();
  w.uint(count + 2);
  w.rest(r.rest());
  const zero = [I32, MUTABLE, I32_CONST, 0, END];
  w.rest(Uint8Array.of(...zero, ...zero));
  return count;
}

/** The instructions for `if ((++counter & CHECK_MASK) === 0) check()` and `if (length > SHORT_BYTES) check()`. */
function meteringCode(counter: number, check: number): Metering {
  const length = counter + 1;
  assert(length < 128 && check < 128, 'the indexes of the globals and of the check take one byte each');
  const increment = [GLOBAL_GET, counter, I32_CONST, 1, I32_ADD, GLOBAL_SET, counter];
  const isDue = [GLOBAL_GET, counter, I32_CONST, ...CHECK_MASK, I32_AND, I32_IS_ZERO];
  const isLong = [GLOBAL_SET, length, GLOBAL_GET, length, I32_CONST, ...SHORT_BYTES, I32_IS_ABOVE];
  const thenCheck = [IF, NO_RESULT, CALL, check, DROP, END];
  return {
    count: Uint8Array.of(...increment, ...isDue, ...thenCheck),
    checkLength: Uint8Array.of(...isLong, ...thenCheck, GLOBAL_GET, length),
  };
}

/** Copies all functions, and inserts the metering. */
function meterFunctions(section: Reader, w: Writer, metering: Metering): void {
  const count = section.uint();
  w.uint(count);
  for (let i = 0; i < count; i++) {
    const [r, body] = [readLengthPrefixed(section), new Writer()];
    // Skip the declarations of local variables, which are pairs of a count and a type.
    skipNumbers(r, 2 * r.uint());
    let copied = 0;
    // Copies the original code up to the reader's position, and appends the inserted instructions.
    const insert = (inserted: Uint8Array): void => {
      body.rest(r.source.subarray(copied, r.position));
      body.rest(inserted);
      copied = r.position;
    };
    if (hasCalls(r)) insert(metering.count);
    while (!r.done) {
      if (isAtCopyOrFill(r)) insert(metering.checkLength);
      const instruction = r.byte();
      skipOperands(r, instruction);
      if (instruction === LOOP) insert(metering.count);
    }
    body.rest(r.source.subarray(copied));
    w.bytes(body.finish());
  }
}

function isAtCopyOrFill({ source, position }: Reader): boolean {
  return source[position] === PREFIX && (source[position + 1] === MEMORY_COPY || source[position + 1] === MEMORY_FILL);
}

/** Whether the rest of a function calls any other. Without calls, only its loops can take long. */
function hasCalls({ source, position }: Reader): boolean {
  for (const r = new Reader(source.subarray(position)); !r.done;) {
    const instruction = r.byte();
    if (instruction === CALL || instruction === CALL_INDIRECT) return true;
    skipOperands(r, instruction);
  }
  return false;
}

/** Advances the reader past the immediate operands of an instruction. Opcodes that are not listed have none. */
function skipOperands(r: Reader, instruction: number): void {
  if (instruction === PREFIX) return skipPrefixed(r);
  const isIn = (first: number, last: number): boolean => instruction >= first && instruction <= last;
  assert(instruction <= LAST_INSTRUCTION, 'the module has only instructions whose operands are known');
  // A branch table has a count, that many labels, and a default label. An indirect call has a type and a table. Loads
  // and stores have an alignment and an offset.
  if (instruction === BRANCH_TABLE) skipNumbers(r, r.uint() + 1);
  else if (instruction === CALL_INDIRECT || isIn(FIRST_LOAD, LAST_STORE)) skipNumbers(r, 2);
  else if (instruction === F32_CONST) r.position += 4;
  else if (instruction === F64_CONST) r.position += 8;
  else if (isIn(BLOCK, IF) || isIn(BRANCH, BRANCH_IF) || instruction === CALL || isIn(LOCAL_GET, I64_CONST))
    skipNumbers(r, 1);
}

/** A copy names two memories, and a fill one. */
function skipPrefixed(r: Reader): void {
  const instruction = r.byte();
  if (instruction === MEMORY_COPY) skipNumbers(r, 2);
  else if (instruction === MEMORY_FILL) skipNumbers(r, 1);
  else assert(instruction <= LAST_TRUNCATION, 'the module has only instructions whose operands are known');
}

/** Skips integers of variable length, which can be too large for `Reader.uint`. The last byte of each is below 128. */
function skipNumbers(r: Reader, count: number): void {
  for (let left = count; left > 0;) if (r.byte() < 128) left--;
}
