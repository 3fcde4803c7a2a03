/** The options of a window that are times. */
import { parseDuration } from './units.js';

/** Converts a `bucket` or `keep` such as `'30d'` to milliseconds. Other values stay, for the check of their range. */
export function withSpansInMs<Options extends object>(
  options: Options,
): { [Name in keyof Options]: Exclude<Options[Name], string> } {
  let converted = options as Record<string, unknown>;
  for (const name of ['bucket', 'keep']) {
    const span = converted[name];
    if (typeof span === 'string') converted = { ...converted, [name]: parseDuration(span) ?? span };
  }
  return converted as never;
}
