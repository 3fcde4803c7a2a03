/** Durations in the arguments of commands. */
import { MerganserError } from '../base/error.js';
import { parseDuration } from '../base/units.js';

/** Parses the duration in a flag, such as `90d`, to milliseconds. `0` needs no unit. Errors: BAD_ARGUMENT. */
export function timeOf(flag: string, text: string): number {
  const ms = text === '0' ? 0 : parseDuration(text);
  if (ms !== undefined) return ms;
  throw new MerganserError('BAD_ARGUMENT', `${flag}: "${text}" is not a time; it looks like 90d, in ms, s, m, h or d`);
}
