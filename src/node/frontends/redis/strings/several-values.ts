/**
 * Builds the reply to MGET and HMGET in two phases. First, all values are read without a pause, so that they show the
 * store at one moment. Then they are converted to texts with pauses, because a long JSON value takes milliseconds.
 */
import { EncodedValue } from '../../../../base/encoded-value.js';
import type { Steps } from '../../../../base/steps.js';
import type { Context } from '../execution/command.js';
import { becomeLargeReader, countMemory, isLarge } from '../execution/large-reads.js';
import { replyTexts } from '../execution/long-replies.js';
import { needsSteps, textInSteps, textOf } from './stored-text.js';

/**
 * Replies with the values of several keys or fields. Errors: ERR if the reply would be too large (`checkRoom`);
 * OUT_OF_MEMORY.
 * @param read returns the value for a name. A long value comes as an `EncodedValue`. A set comes as a generator that
 * lists its elements in phase 2, so these can be newer than the other values
 */
export function* replyValues(context: Context, names: readonly string[], read: (name: string) => unknown): Steps<void> {
  const { reply } = context;
  const values: unknown[] = [];
  let replyBytes = 0;
  let isLargeReader = false;
  // Phase 1: read. `replyBytes` estimates the size of the reply from the long values alone.
  while (values.length < names.length) {
    const value = read(names[values.length] as string);
    values.push(value);
    if (!EncodedValue.is(value)) continue;
    replyBytes += value.encoded.length;
    reply.checkRoom(replyBytes);
    if (isLargeReader) {
      // Charge the value to this client's memory.
      countMemory(context, value.encoded.length);
    } else if (isLarge(context, replyBytes)) {
      // A lock lets only one command at a time hold this much memory, and `becomeLargeReader` waits for that lock. Drop
      // the values first, so that a waiting client holds none. This also restarts the loop at the first name.
      values.length = 0;
      replyBytes = 0;
      yield* becomeLargeReader(context);
      isLargeReader = true;
    }
  }
  // Phase 2: convert nested values and sets. In `replyBytes`, the length of each text replaces the encoded length.
  for (const [i, value] of values.entries()) {
    if (!needsSteps(value)) continue;
    if (EncodedValue.is(value)) replyBytes -= value.encoded.length;
    const text = yield* textInSteps(value);
    values[i] = text;
    replyBytes += text?.length ?? 0;
    reply.checkRoom(replyBytes);
  }
  // `textOf` converts the remaining, simple values while the reply is written.
  yield* replyTexts(reply, values, textOf);
}
