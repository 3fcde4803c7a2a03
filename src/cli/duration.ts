/** Durations in the arguments and the output of commands. */
import { MerganserError } from '../base/error.js';
import { parseDuration } from '../base/units.js';

/** Formats a duration with its two largest units. */
export function duration(seconds: number): string {
  const [days, hours, minutes] = [
    Math.floor(seconds / 86_400),
    Math.floor(seconds / 3_600) % 24,
    Math.floor(seconds / 60) % 60,
  ];
  if (days > 0) return `${days} d ${hours} h`;
  if (hours > 0) return `${hours} h ${minutes} min`;
  return minutes > 0 ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}

/** Parses the duration in a flag, such as `90d`, to milliseconds. `0` needs no unit. Errors: BAD_ARGUMENT. */
export function timeOf(flag: string, text: string): number {
  const ms = text === '0' ? 0 : parseDuration(text);
  if (ms !== undefined) return ms;
  throw new MerganserError('BAD_ARGUMENT', `${flag}: "${text}" is not a time; it looks like 90d, in ms, s, m, h or d`);
}
