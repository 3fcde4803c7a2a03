/** Reads the values that the BY and GET patterns of SORT (sort.ts) name, such as `age:*` or `user:*->name`. */
import type { Context } from '../execution/command.js';
import { nameOf } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import { bytesOf, textOf } from '../strings/stored-text.js';
import { isString } from '../strings/strings.js';

/** In a pattern, `*` stands for the element, and `->` precedes the name of a field. */
export const ELEMENT = '*';
const FIELD = '->';
/** The pattern for the element itself. */
const ITSELF = '#';
/** Limits the total bytes that one request reads through patterns, which can name a large value many times. */
const MAX_READ_BYTES = 64 << 20;
/** Memory for each value that is read through a pattern, besides its length. */
const VALUE_OVERHEAD_BYTES = 64;

/** Returns the value that a pattern names for an element; undefined if there is none. */
export type PatternReader = (pattern: Buffer, element: Buffer) => Buffer | undefined;

/** Wraps `readPattern`, and counts the bytes that one request reads. The reader throws ERR above `MAX_READ_BYTES`. */
export function limitedReader(context: Context): PatternReader {
  let bytes = 0;
  return (pattern, element) => {
    const value = readPattern(context, pattern, element);
    const valueBytes = VALUE_OVERHEAD_BYTES + (value?.length ?? 0);
    // Also charge the bytes to the client. This throws OUT_OF_MEMORY if the node runs short.
    context.store.commands.moment.hold(valueBytes);
    bytes += valueBytes;
    if (bytes <= MAX_READ_BYTES) return value;
    throw new RedisError(`ERR the values of BY and GET take more than ${MAX_READ_BYTES} bytes; sort fewer elements`);
  };
}

/** The value of the key, or of the field, that a pattern names for an element; undefined if there is none. */
function readPattern({ store, strings, client, route }: Context, pattern: Buffer, element: Buffer): Buffer | undefined {
  if (pattern.length === 1 && pattern.toString() === ITSELF) return element;
  const starAt = pattern.indexOf(ELEMENT);
  if (starAt < 0) return undefined;
  const arrow = pattern.indexOf(FIELD, starAt);
  const hasField = arrow >= 0 && arrow + FIELD.length < pattern.length;
  const keyEnd = hasField ? arrow : pattern.length;
  const bytes = Buffer.concat([pattern.subarray(0, starAt), element, pattern.subarray(starAt + 1, keyEnd)]);
  const key = client.keyPrefix + nameOf(bytes, 0, bytes.length);
  route?.checkKey(key);
  const type = store.type(key);
  if (!hasField) return isString(type) ? strings.bytes(key) : undefined;
  if (type !== 'map') return undefined;
  const value = textOf(store.map(key).lazyGet(nameOf(pattern, arrow + FIELD.length, pattern.length)));
  return value === undefined ? undefined : bytesOf(value);
}
