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
  while (values.length < names.length) {
    const value = read(names[values.length] as string);
    values.push(value);
    if (!EncodedValue.is(value)) continue;
    reply.checkRoom((bytes += value.encoded.length));
    if (mayBeLarge) countMemory(context, value.encoded.length);
    else if (isLarge(context, bytes)) {
      // The values are read anew after the wait, so that waiting clients hold none of them.
      values.length = bytes = 0;
      yield* becomeLargeReader(context);
      mayBeLarge = true;
    }
  }
  for (const [i, value] of values.entries()) {
    if (!needsSteps(value)) continue;
    if (EncodedValue.is(value)) bytes -= value.encoded.length;
    const text = (values[i] = yield* textInSteps(value));
    reply.checkRoom((bytes += text?.length ?? 0));
  }
  yield* replyTexts(reply, values, textOf);
}
