/** Builds a request from the arguments of `redis.call`. */
import { copySpan, type Span, spanOf, viewOf } from '../../../../base/span.js';
import { RedisError } from '../resp/redis-error.js';
import { textOfFloat } from '../resp/reply-writer.js';
import { Request } from '../resp/request.js';
import { CopyBudget } from './copy-budget.js';
import { type LuaStack, NUMBER, STRING } from './lua-stack.js';

const SLAB_BYTES = 8 << 10;
const MAX_REUSED_ARGUMENTS = 256;

/** Serves all short requests. They follow each other in its `bytes`, because a command may keep views of them. */
const reused = new Request();
let slabEnd = 0;

/** The request is valid until the next call. Errors: ERR. */
export function requestIn(stack: LuaStack): Request {
  const count = stack.size;
  if (count === 0) throw new RedisError('Please specify at least one argument for this redis.call()');
  const budget = new CopyBudget(stack);
  const parts: Span[] = [];
  let length = 0;
  for (let i = 1; i <= count; i++) {
    const part = argumentAt(stack, i);
    budget.countValue(part.end - part.start);
    length += part.end - part.start;
    parts.push(part);
  }
  const request = requestWithRoom(count, length);
  const { bytes, base, starts, ends } = request;
  for (let i = 0, at = 0; i < count; i++) {
    const part = parts[i] as Span;
    copySpan(part, bytes, base + at);
    starts[i] = at;
    ends[i] = at += part.end - part.start;
  }
  request.count = count;
  return request;
}

function requestWithRoom(count: number, length: number): Request {
  if (length > SLAB_BYTES / 2 || count > MAX_REUSED_ARGUMENTS) {
    const request = new Request();
    request.bytes = Buffer.allocUnsafe(length);
    return request;
  }
  if (slabEnd + length > reused.bytes.length) {
    reused.bytes = Buffer.allocUnsafeSlow(SLAB_BYTES);
    reused.view = viewOf(reused.bytes);
    slabEnd = 0;
  }
  reused.base = slabEnd;
  slabEnd += length;
  return reused;
}

/** A string or number that a script has passed, valid until Lua allocates memory. Errors: ERR. */
export function argumentAt(stack: LuaStack, index: number): Span {
  const type = stack.type(index);
  if (type === STRING) return stack.span(index);
  if (type === NUMBER) return spanOf(textOfNumber(stack.number(index)));
  throw new RedisError('Command arguments must be strings or integers');
}

/** An integer that fits into 64 bits is written with all its digits, and never with an exponent. */
function textOfNumber(n: number): string {
  if (Number.isSafeInteger(n)) return `${n}`;
  return Number.isInteger(n) && Math.abs(n) < 2 ** 63 ? `${BigInt(n)}` : textOfFloat(n);
}
