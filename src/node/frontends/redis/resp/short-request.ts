/** Parses the usual request: a complete array with up to 99 arguments below 100 kB. */
import { viewOf } from '../../../../base/span.js';
import type { Request } from './request.js';

export const NOT_SHORT: number = 0;
const STAR = 0x2a;
const DOLLAR = 0x24;
const ZERO = 0x30;
const CRLF = 0x0a0d;
/** The bits of a word such as `$3 CRLF` besides its digit. */
const AROUND_DIGIT = 0xffff00ff | 0;
/** The shortest argument is the empty one: `$0 CRLF CRLF`. */
const MIN_ARGUMENT_BYTES = 6;

/** Returns the end of the request at `base`. For anything else, malformed or not, returns NOT_SHORT. */
export function readShortRequest(bytes: Buffer, base: number, request: Request): number {
  const size = bytes.length;
  if (base + 4 + MIN_ARGUMENT_BYTES > size || bytes[base] !== STAR) return NOT_SHORT;
  if (request.bytes !== bytes) request.bytes = bytes;
  const view = (request.view ??= viewOf(bytes));
  const { starts, ends } = request;
  let count = view.getUint8(base + 1) - ZERO;
  if (count < 1 || count > 9) return NOT_SHORT;
  let at = base + 2;
  const second = view.getUint8(at) - ZERO;
  if (second >= 0 && second <= 9) {
    count = 10 * count + second;
    at++;
  }
  if (view.getUint16(at, true) !== CRLF) return NOT_SHORT;
  at += 2;
  for (let i = 0; i < count; i++) {
    // Each argument is `$`, its length, CRLF, the content and CRLF.
    if (at + MIN_ARGUMENT_BYTES > size) return NOT_SHORT;
    const word = view.getInt32(at, true);
    let length = ((word >>> 8) & 0xff) - ZERO;
    if (length < 0 || length > 9) return NOT_SHORT;
    at += 2;
    if ((word & AROUND_DIGIT) !== (DOLLAR | (CRLF << 16))) {
      if ((word & 0xff) !== DOLLAR || length === 0) return NOT_SHORT;
      for (let pair = word >>> 16; pair !== CRLF; pair = view.getUint16(++at, true)) {
        const digit = (pair & 0xff) - ZERO;
        if (digit < 0 || digit > 9 || length > 9999 || at + 3 > size) return NOT_SHORT;
        length = length * 10 + digit;
      }
    }
    const end = at + 2 + length;
    if (end + 2 > size || view.getUint16(end, true) !== CRLF) return NOT_SHORT;
    starts[i] = at + 2 - base;
    ends[i] = end - base;
    at = end + 2;
  }
  request.base = base;
  request.count = count;
  return at;
}
