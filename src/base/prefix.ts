/** A prefix is plain text. Redis users write a pattern, which would match no key and so give an empty answer. */
import { checkString, describeValue } from './argument.js';
import { MerganserError } from './error.js';

/** Errors: BAD_ARGUMENT if a `*` ends the prefix or one of its parts. Phone numbers such as `*97` begin with one. */
export function refusePattern(prefix: string): void {
  if (!/\*(?![\p{L}\p{N}])/u.test(prefix)) return;
  const beginning = describeValue(prefix.slice(0, prefix.indexOf('*')));
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(prefix)} has a *; name the beginning of keys, not a pattern: ${beginning} matches all keys that begin so`,
  );
}

/** For lists of keys, which must also reach the keys that have a `*`. Errors: BAD_ARGUMENT. */
export function refuseFinalStar(prefix: string): void {
  if (prefix.endsWith('*')) refusePattern(prefix);
}

/** Whether a prefix ends in a separator, so that it matches no longer name: `t/acme` also matches `t/acme2/`. */
export function isWholePrefix(prefix: string): boolean {
  return /[/:|}]$/.test(prefix);
}

/** For a prefix whose keys are deleted or renamed. Errors: BAD_ARGUMENT. */
export function checkWholePrefix(given: unknown): string {
  const prefix = checkString('a prefix', given);
  refusePattern(prefix);
  if (isWholePrefix(prefix) && !prefix.startsWith('\u0000')) return prefix;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `the prefix ${describeValue(prefix)} must end in one of / : | }, or it would also match longer names; write it like t/acme/`,
  );
}
