/** Builds a request from the arguments of `redis.call`. */
import { copyShort, copySpan, type Span, viewOf } from '../../../../base/span.js';
import { charCodeAt } from '../../../../base/text.js';
import { RedisError } from '../resp/redis-error.js';
import { textOfFloat } from '../resp/reply-writer.js';
import { Request } from '../resp/request.js';
import { CopyBudget } from './copy-budget.js';
import { type LuaStack, NUMBER, SHORT_BYTES, STRING } from './lua-stack.js';

const SLAB_BYTES = 32 << 10;
const MAX_REUSED_ARGUMENTS = 256;
/** Room for the text of any number. */
const DIGITS = Buffer.alloc(32);
const DIGITS_VIEW = viewOf(DIGITS);

/** Serves all short requests. They follow each other in its `bytes`, because a command may keep views of them. */
const reused = new Request();

/** The request is valid until the next call. Errors: ERR. */
export function requestIn(stack: LuaStack): Request {
  const count = stack.size;
  if (count === 0) throw new RedisError('Please specify at least one argument for this redis.call()');
  if (reused.count > 0) reused.base = reused.end(reused.count - 1);
  reused.count = 0;
  if (count <= MAX_REUSED_ARGUMENTS && tryFill(reused, stack, count)) return reused;
  const budget = new CopyBudget(stack);
  let length = 0;
  for (let i = 1; i <= count; i++) {
    const { start, end } = argumentAt(stack, i);
    budget.countValue(end - start);
    length += end - start;
  }
  const request = length > SLAB_BYTES / 2 || count > MAX_REUSED_ARGUMENTS ? new Request() : reused;
  request.bytes = Buffer.allocUnsafeSlow(request === reused ? SLAB_BYTES : length);
  request.view = viewOf(request.bytes);
  request.base = 0;
  tryFill(request, stack, count);
  return request;
}

/** Returns false if the arguments do not fit into the bytes of the request. */
function tryFill(request: Request, stack: LuaStack, count: number): boolean {
  const { bytes, view, base, starts, ends } = request;
  for (let i = 0, at = 0; i < count; i++) {
    const part = argumentAt(stack, i + 1);
    const length = part.end - part.start;
    if (view === undefined || base + at + length > bytes.length) return false;
    if (length > SHORT_BYTES) copySpan(part, bytes, base + at);
    else copyShort(part, view, base + at);
    starts[i] = at;
    ends[i] = at += length;
  }
  request.count = count;
  return true;
}

/** Valid until Lua allocates memory. Errors: ERR. */
function argumentAt(stack: LuaStack, index: number): Span {
  const type = stack.type(index);
  if (type === STRING) return stack.span(index);
  if (type === NUMBER) return spanOfNumber(stack.number(index));
  throw new RedisError('Command arguments must be strings or integers');
}

/** Valid until the next call. */
function spanOfNumber(n: number): Span {
  const text = textOfNumber(n);
  for (let i = 0; i < text.length; i++) DIGITS[i] = charCodeAt.call(text, i);
  return { bytes: DIGITS, start: 0, end: text.length, view: DIGITS_VIEW };
}

/** An integer that fits into 64 bits is written with all its digits, and never with an exponent. */
function textOfNumber(n: number): string {
  if (Number.isSafeInteger(n)) return `${n}`;
  return Number.isInteger(n) && Math.abs(n) < 2 ** 63 ? `${BigInt(n)}` : textOfFloat(n);
}
