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

const LINE_END = '\r\n';
/** The maximum nesting depth of a result. Each level takes a stack slot, so the stack size serves as the depth. */
const MAX_DEPTH = 1000;
/** An error or status line from a script is truncated to this length. */
const MAX_LINE_BYTES = 64 << 10;
/** The replies that become a table with one field, by their first byte. */
const WRAPPER_FIELDS: Readonly<Record<string, string>> = {
  '+': 'ok',
  '-': 'err',
  ',': 'double',
  '%': 'map',
  '~': 'set',
};
/** The stack slots to reserve for a wrapper such as `{ map = { … } }`, including one key and value of the map. */
const WRAPPER_SLOTS = 8;

/**
 * Pushes the reply that begins at `at`, and returns the position after it. The first byte of a reply is `+` for a
 * status, `-` for an error, `:` for an integer, `*` for an array and `$` for a string. RESP 3 adds `_` for null, `#`
 * for a boolean, `,` for a float, `%` for a map and `~` for a set.
 */
export function pushReply(stack: LuaStack, reply: Buffer, at = 0): number {
  const lineEnd = reply.indexOf(LINE_END, at);
  const end = lineEnd + LINE_END.length;
  const kind = String.fromCharCode(reply[at] as number);
  const line = reply.subarray(at + 1, lineEnd);
  const text = line.toString('latin1');
  const field = WRAPPER_FIELDS[kind];
  if (field !== undefined) {
    // Build the wrapper `{ [field] = value }`.
    let next = end;
    stack.reserve(WRAPPER_SLOTS);
    stack.pushTable();
    stack.pushText(field);
    if (kind === '%' || kind === '~') next = pushPairs(stack, reply, end, Number(text), kind === '%');
    else if (kind === ',') stack.pushNumber(floatIn(text) ?? Number.NaN);
    else stack.pushBytes(line);
    stack.setField();
    return next;
  }
  // The integer itself, or the length of the array or string, which is -1 for null.
  const n = Number(text);
  if (kind === ':') stack.pushNumber(n);
  else if (kind === '_') stack.pushNil();
  else if (kind === '#') stack.pushBoolean(text === 't');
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

/** Pushes a table with the pairs of a map, or with the members of a set as its keys. */
function pushPairs(stack: LuaStack, reply: Buffer, start: number, count: number, hasValues: boolean): number {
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
  if (type === STRING) reply.bulk(stack.bytes(TOP));
  else if (type === NUMBER) reply.integer(integerOf(stack.number(TOP)));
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
  // Iterate twice, because the reply begins with the count. Starting from `nil`, `next` replaces the key at the top
  // with the next key and its value. The value must be popped before the next call.
  let count = 0;
  for (stack.pushNil(); stack.next(); stack.pop()) count++;
  reply[kind](count);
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
