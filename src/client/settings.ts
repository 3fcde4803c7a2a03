/**
 * Checks and copies the options (*settings*) of a key, such as the `cap` of a log, before anything is sent. The node
 * checks them again.
 *
 * For custom data types that an application has registered, it checks only that the options are JSON-like and short.
 */
import { checkKeyOptions, withoutUndefined } from '../base/argument.js';
import type { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { NO_OPTIONS } from '../base/known-options.js';
import { DEFAULT_BUCKET_MS, MAX_SETTINGS_BYTES } from '../base/limits.js';
import { toOperand } from '../base/value.js';
import { withSpansInMs } from '../base/window-spans.js';
import type { TypeName } from '../crdt/crdt.js';
import { boundsIn, checkRanges, spansIn } from '../crdt/settings.js';
import { type HandleOptions, isBuiltIn } from '../protocol/key-target.js';

/** Returns a validated copy of the options. Errors: BAD_ARGUMENT, BAD_VALUE, MESSAGE_TOO_LARGE, VALUE_TOO_LARGE. */
export function toKeyOptions(type: TypeName, options: object): HandleOptions {
  const given = { ...withoutUndefined(checkKeyOptions(type, options)) };
  const settings = type === 'window' ? withSpansInMs(given) : given;
  if (Object.keys(settings).length === 0) return NO_OPTIONS;
  if (!isBuiltIn(type)) return copyChecked(settings);
  // These functions throw for invalid settings. Their results are not needed. `checkRanges` serves all remaining
  // types; the cast to 'log' only satisfies the compiler.
  if (type === 'bounded') boundsIn(settings);
  else if (type === 'window') spansIn(settings, DEFAULT_BUCKET_MS);
  else checkRanges(type as 'log', settings);
  return settings;
}

/** Copies options by encoding and decoding them, which checks that they are JSON-like and short. */
function copyChecked(settings: object): HandleOptions {
  // `toOperand` always returns an object in its encoded form.
  const value = toOperand(settings) as EncodedValue;
  const { length } = value.encoded;
  if (length <= MAX_SETTINGS_BYTES) return value.decode() as HandleOptions;
  const message = `the settings of a key have ${length} bytes; the limit is ${MAX_SETTINGS_BYTES}`;
  throw new MerganserError('MESSAGE_TOO_LARGE', message);
}
