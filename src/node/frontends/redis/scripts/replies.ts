/**
 * Converts replies of commands into Lua values, and the result of a script into its reply:
 *
 *   reply       Lua value                      in the result of a script
 *   integer     number                         the fraction is dropped
 *   string      string
 *   array       table                          the array ends before the first `nil`
 *   null        `false`                        `nil` also becomes null, and `true` becomes 1
 *   status      table with the field `ok`
 *   error       table with the field `err`
 *
 * A script can also return the types of RESP 3, and receives them after `redis.setresp(3)`:
 *
 *   null        `nil`
 *   boolean     boolean                        only after `redis.setresp(3)`
 *   float       table with the field `double`
 *   map         table with the field `map`
 *   set         table with the field `set`, whose keys are the members
 *
 * No command replies with a big number or a verbatim string. In a result, both become strings.
 *
 * Values pass through a stack, as in Lua's C API. `TOP` is the index of the topmost value. `setField` pops a key and a
 * value into the table below them, and `setItem` pops an array item. `reserve` makes room on the stack.
 */
import { LongReplyError, RedisError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { floatIn, MAX_INT64, MIN_INT64 } from '../resp/request.js';
import { BOOLEAN, type LuaStack, NIL, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';
import { decodeSpan, type Span } from '../../../../base/span.js';

const [CR, MINUS, ZERO, LETTER_T] = [0x0d, 0x2d, 0x30, 0x74];
const LINE_END_BYTES = 2;
/** The first bytes of replies. */
export const ERROR = 0x2d;
const [STATUS, INTEGER, BULK, ARRAY] = [0x2b, 0x3a, 0x24, 0x2a];
const [NULL, DOUBLE, TRUTH, MAP, SET] = [0x5f, 0x2c, 0x23, 0x25, 0x7e];
/** An integer with this many characters is exact as a `number`. */
const SAFE_CHARACTERS = 15;
/** The maximum nesting depth of a result. Each level takes a stack slot, so the stack size serves as the depth. */
const MAX_DEPTH = 1000;
/** An error or status line from a script is truncated to this length. */
const MAX_LINE_BYTES = 64 << 10;
/** The replies that become a table with one field, by their first byte. */
const WRAPPER_FIELDS: ReadonlyMap<number, string> = new Map([
  [STATUS, 'ok'],
  [ERROR, 'err'],
  [DOUBLE, 'double'],
  [MAP, 'map'],
  [SET, 'set'],
]);
/** The stack slots to reserve for a wrapper such as `{ map = { … } }`, including one key and value of the map. */
const WRAPPER_SLOTS = 8;

/**
 * Pushes the reply that begins at `at`, and returns the position after it. The first byte of a reply is `+` for a
 * status, `-` for an error, `:` for an integer, `*` for an array and `$` for a string. RESP 3 adds `_` for null, `#`
 * for a boolean, `,` for a float, `%` for a map and `~` for a set.
 */
export function pushReply(stack: LuaStack, reply: Span, at: number): number {
  const { bytes, view } = reply;
  const kind = bytes[at] as number;
  let lineEnd = at + 1;
  while (lineEnd < reply.end && bytes[lineEnd] !== CR) lineEnd++;
  const line = { bytes, start: at + 1, end: lineEnd, view };
  const next = lineEnd + LINE_END_BYTES;
  if (kind === INTEGER) stack.pushNumber(numberIn(line));
  else if (kind === BULK || kind === ARRAY) {
    const length = numberIn(line);
    if (length < 0) stack.pushBoolean(false);
    else if (kind === ARRAY) return pushArray(stack, reply, next, length);
    else {
      stack.pushSpan({ bytes, start: next, end: next + length, view });
      return next + length + LINE_END_BYTES;
    }
  } else if (kind === NULL) stack.pushNil();
  else if (kind === TRUTH) stack.pushBoolean(bytes[at + 1] === LETTER_T);
  else return pushWrapped(stack, reply, kind, line);
  return next;
}

/** Pushes a table with one field, such as `{ ok = line }`. */
function pushWrapped(stack: LuaStack, reply: Span, kind: number, line: Span): number {
  let next = line.end + LINE_END_BYTES;
  stack.reserve(WRAPPER_SLOTS);
  stack.pushTable(0, 1);
  stack.pushName(WRAPPER_FIELDS.get(kind) as string);
  if (kind === MAP || kind === SET) next = pushPairs(stack, reply, next, numberIn(line), kind === MAP);
  else if (kind === DOUBLE) stack.pushNumber(floatIn(decodeSpan(line)) ?? Number.NaN);
  else stack.pushSpan(line);
  stack.setField();
  return next;
}

function numberIn(line: Span): number {
  const { bytes, start, end } = line;
  const isNegative = bytes[start] === MINUS;
  let n = 0;
  for (let at = isNegative ? start + 1 : start; at < end; at++) {
    const digit = (bytes[at] as number) - ZERO;
    if (digit < 0 || digit > 9 || at - start === SAFE_CHARACTERS) return Number(decodeSpan(line));
    n = 10 * n + digit;
  }
  return isNegative ? -n : n;
}

function pushArray(stack: LuaStack, reply: Span, start: number, count: number): number {
  let at = start;
  stack.reserve();
  stack.pushTable(count);
  for (let i = 1; i <= count; i++) {
    at = pushReply(stack, reply, at);
    stack.setItem(i);
  }
  return at;
}

/** Pushes a table with the pairs of a map, or with the members of a set as its keys. */
function pushPairs(stack: LuaStack, reply: Span, start: number, count: number, hasValues: boolean): number {
  let at = start;
  stack.pushTable();
  for (let i = 0; i < count; i++) {
    at = pushReply(stack, reply, at);
    if (hasValues) at = pushReply(stack, reply, at);
    else stack.pushBoolean(true);
    stack.setField();
  }
  return at;
}

/**
 * Writes the value at the top as a reply, and removes it. Errors: ERR for a table that contains itself or is too large.
 * @param isResp3 whether the script has chosen RESP 3
 */
export function writeResult(reply: ReplyWriter, stack: LuaStack, isResp3: boolean): void {
  // A small table can refer to the same string many times, and so produce a huge reply. The general size limit for
  // replies is too high for a node with little memory, so apply the interpreter's memory limit too.
  if (reply.size > stack.maxBytes)
    throw new LongReplyError(`ERR the reply would have more than ${stack.maxBytes >> 20} MB; request less at once`);
  const type = stack.type(TOP);
  if (type === STRING) {
    reply.bulkSpan(stack.span(TOP));
  } else if (type === NUMBER) reply.integer(integerOf(stack.number(TOP)));
  else if (type === BOOLEAN && isResp3) reply.boolean(stack.boolean(TOP));
  else if (type === BOOLEAN && stack.boolean(TOP)) reply.oneOrZero(true);
  else if (type === TABLE) writeTable(reply, stack, isResp3);
  else reply.null();
  stack.pop();
}

/** Writes the table at the top: as the reply type that it wraps (see the file header), or else as an array. */
function writeTable(reply: ReplyWriter, stack: LuaStack, isResp3: boolean): void {
  if (stack.size > MAX_DEPTH || !stack.reserve(WRAPPER_SLOTS)) throw new RedisError('ERR reached lua stack limit');
  const error = textField(stack, 'err');
  if (error !== undefined) return reply.error(error.replace(/^-/, ''));
  const status = textField(stack, 'ok');
  if (status !== undefined) return reply.status(status.replaceAll(/[\r\n]+/g, ' '));
  if (tryWriteField(stack, 'double', NUMBER, () => reply.double(stack.number(TOP)))) return undefined;
  const count = countItems(stack);
  if (count === 0 && tryWriteWrapped(reply, stack, isResp3)) return undefined;
  reply.array(count);
  for (let i = 1; i <= count; i++) {
    stack.pushItem(TOP, i);
    writeResult(reply, stack, isResp3);
  }
  return undefined;
}

/** Writes the table at the top if it wraps a map, set, big number or verbatim string. Otherwise returns false. */
function tryWriteWrapped(reply: ReplyWriter, stack: LuaStack, isResp3: boolean): boolean {
  const writeText = (): void => reply.bulk(stack.bytes(TOP));
  const writeVerbatim = (): void => {
    if (!tryWriteField(stack, 'string', STRING, writeText)) reply.array(0);
  };
  return (
    tryWriteField(stack, 'map', TABLE, () => writePairs(reply, stack, 'map', isResp3)) ||
    tryWriteField(stack, 'set', TABLE, () => writePairs(reply, stack, 'set', isResp3)) ||
    tryWriteField(stack, 'big_number', STRING, writeText) ||
    tryWriteField(stack, 'verbatim_string', TABLE, writeVerbatim)
  );
}

function writePairs(reply: ReplyWriter, stack: LuaStack, kind: 'map' | 'set', isResp3: boolean): void {
  reply[kind](stack.countFields());
  for (stack.pushNil(); stack.next();) {
    // Write a copy of the key, because `writeResult` pops its value, and `next` needs the key to continue.
    stack.pushCopy(TOP - 1);
    writeResult(reply, stack, isResp3);
    if (kind === 'map') writeResult(reply, stack, isResp3);
    else stack.pop();
  }
}

/** If the table at the top has a field of this type, calls `write` with that field at the top, and returns true. */
function tryWriteField(stack: LuaStack, name: string, type: number, write: () => void): boolean {
  stack.pushField(name);
  const isThere = stack.type(TOP) === type;
  if (isThere) write();
  stack.pop();
  return isThere;
}

/** A field of the table at the top; undefined if it is no text. */
export function textField(stack: LuaStack, name: string): string | undefined {
  stack.pushField(name);
  const text = stack.type(TOP) === STRING ? lineAtTop(stack) : undefined;
  stack.pop();
  return text;
}

/** The string at the top, for an error or status line. Truncated, because replacing many line breaks would be slow. */
export function lineAtTop(stack: LuaStack): string {
  return Buffer.from(stack.view(TOP).subarray(0, MAX_LINE_BYTES)).toString();
}

/** Number of items before the first `nil`. */
function countItems(stack: LuaStack): number {
  for (let count = 0; ; count++) {
    stack.pushItem(TOP, count + 1);
    const isEnd = stack.type(TOP) === NIL;
    stack.pop();
    if (isEnd) return count;
  }
}

/** Drops the fraction of a number, and limits it to 64 bits. NaN becomes the largest integer. */
function integerOf(n: number): number | bigint {
  const whole = Math.trunc(n);
  if (Number.isSafeInteger(whole)) return whole;
  if (Number.isNaN(whole) || whole >= Number(MAX_INT64)) return MAX_INT64;
  return whole > Number(MIN_INT64) ? BigInt(whole) : MIN_INT64;
}
