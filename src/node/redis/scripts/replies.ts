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
 *   float       table with the field `double`  occurs only in results
 */
import { RedisError } from '../redis-error.js';
import type { ReplyWriter } from '../reply-writer.js';
import { MAX_INT64, MIN_INT64 } from '../request.js';
import { BOOLEAN, type LuaStack, NIL, NUMBER, STRING, TABLE, TOP } from './lua.js';

const LINE_END = '\r\n';
/** The most tables within each other. Each takes a value of the stack. */
const MAX_DEPTH = 1000;
const MAX_LINE_BYTES = 64 << 10;

/**
 * Pushes the reply that begins at `at`, and returns the position after it. The reply is in RESP 2, where the first byte
 * is `+` for a status, `-` for an error, `:` for an integer, `*` for an array and `$` for a string.
 */
export function pushReply(stack: LuaStack, reply: Buffer, at = 0): number {
  const lineEnd = reply.indexOf(LINE_END, at);
  const end = lineEnd + LINE_END.length;
  const kind = String.fromCharCode(reply[at] as number);
  const line = reply.subarray(at + 1, lineEnd);
  if (kind === '+' || kind === '-') {
    stack.pushTable();
    stack.pushText(kind === '+' ? 'ok' : 'err');
    stack.pushBytes(line);
    stack.setField();
    return end;
  }
  // The integer itself, or the length of the array or string, which is -1 for null.
  const n = Number(line.toString('latin1'));
  if (kind === ':') stack.pushNumber(n);
  else if (n < 0) stack.pushBoolean(false);
  else if (kind === '*') return pushArray(stack, reply, end, n);
  else {
    stack.pushBytes(reply.subarray(end, end + n));
    return end + n + LINE_END.length;
  }
  return end;
}

function pushArray(stack: LuaStack, reply: Buffer, start: number, count: number): number {
  let at = start;
  stack.reserve();
  stack.pushTable(count);
  for (let i = 1; i <= count; i++) {
    at = pushReply(stack, reply, at);
    stack.setItem(i);
  }
  return at;
}

/** Writes the value at the top as a reply, and removes it. Errors: ERR for a table that contains itself. */
export function writeResult(reply: ReplyWriter, stack: LuaStack): void {
  const type = stack.type(TOP);
  if (type === STRING) reply.bulk(stack.bytes(TOP));
  else if (type === NUMBER) reply.integer(integerOf(stack.number(TOP)));
  else if (type === BOOLEAN && stack.boolean(TOP)) reply.oneOrZero(true);
  else if (type === TABLE) writeTable(reply, stack);
  else reply.null();
  stack.pop();
}

function writeTable(reply: ReplyWriter, stack: LuaStack): void {
  if (stack.size > MAX_DEPTH || !stack.reserve()) throw new RedisError('ERR reached lua stack limit');
  const error = textField(stack, 'err');
  if (error !== undefined) return reply.error(error.replace(/^-/, ''));
  const status = textField(stack, 'ok');
  if (status !== undefined) return reply.status(status.replaceAll(/[\r\n]+/g, ' '));
  stack.pushField('double');
  const double = stack.type(TOP) === NUMBER ? stack.number(TOP) : undefined;
  stack.pop();
  if (double !== undefined) return reply.double(double);
  const count = countItems(stack);
  reply.array(count);
  for (let i = 1; i <= count; i++) {
    stack.pushItem(TOP, i);
    writeResult(reply, stack);
  }
  return undefined;
}

/** A field of the table at the top; undefined if it is no text. */
export function textField(stack: LuaStack, name: string): string | undefined {
  stack.pushField(name);
  const text = stack.type(TOP) === STRING ? lineAtTop(stack) : undefined;
  stack.pop();
  return text;
}

/** The text at the top, for an error or a status. A long one is cut, because replacing its line breaks takes long. */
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
  if (!(whole < Number(MAX_INT64))) return MAX_INT64;
  return whole > Number(MIN_INT64) ? BigInt(whole) : MIN_INT64;
}
