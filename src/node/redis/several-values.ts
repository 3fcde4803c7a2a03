/** The reply to MGET and HMGET, which read all their values in one step. */
import { EncodedValue } from '../../base/encoded-value.js';
import type { Steps } from '../../base/steps.js';
import type { Context } from './command.js';
import { becomeLargeReader, countMemory, isLarge } from './large-reads.js';
import { replyTexts } from './long-replies.js';
import { needsSteps, textInSteps, textOf } from './strings.js';

/**
 * Replies with the values of several keys or fields. They are read at one moment, except the elements of sets, and are
 * then converted to texts in steps: a long JSON value takes milliseconds. Errors: ERR if the reply would be too large;
 * OUT_OF_MEMORY.
 * @param read returns a value that may still be encoded, or the steps that list a set
 */
export function* replyValues(context: Context, names: readonly string[], read: (name: string) => unknown): Steps<void> {
  const { reply } = context;
  const values: unknown[] = [];
  let bytes = 0;
  let mayBeLarge = false;
  // First read all values without a pause. Only long values are still encoded, and only their size is counted.
  while (values.length < names.length) {
    const value = read(names[values.length] as string);
    values.push(value);
    if (!EncodedValue.is(value)) continue;
    bytes += value.encoded.length;
    reply.checkRoom(bytes);
    if (mayBeLarge) countMemory(context, value.encoded.length);
    else if (isLarge(context, bytes)) {
      // Only one command at a time may hold this much memory (large-reads.ts), so wait for that permission. Drop the
      // values and start over afterwards, so that a waiting client holds none of them.
      values.length = bytes = 0;
      yield* becomeLargeReader(context);
      mayBeLarge = true;
    }
  }
  // Then convert the values that take long, with pauses. In `bytes`, the length of each text replaces the encoded
  // length.
  for (const [i, value] of values.entries()) {
    if (!needsSteps(value)) continue;
    if (EncodedValue.is(value)) bytes -= value.encoded.length;
    const text = yield* textInSteps(value);
    values[i] = text;
    bytes += text?.length ?? 0;
    reply.checkRoom(bytes);
  }
  yield* replyTexts(reply, values, textOf);
}
