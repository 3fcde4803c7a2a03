/** The conditions of a transaction: versions that keys must still have. */
import { checkOptions, wrongArgument } from './argument.js';
import { checkKey } from './key.js';

/** Key → version, as `store.version(key)` returns it. */
export type Versions = Readonly<Record<string, string>>;

/**
 * The version may also be a list, as in the headers of HTTP: `in:A,B` or `not:A,B`, where `*` stands for any version of
 * an existing key.
 */
export type VersionCondition = readonly [key: string, version: string];

/** 16 hexadecimal digits, or '0' for a key that must not exist. That of an element continues with `/` and its name. */
const VERSION = /^(?:0|[0-9a-f]{16})(?:$|\/)/;

/** The version of a key that does not exist. */
export const MISSING = '0';
const LIST = /^(in|not):/;

/** The element that a version is limited to, if any. */
export function elementIn(version: string): string | undefined {
  const [head] = VERSION.exec(version) ?? [];
  return head?.endsWith('/') ? version.slice(head.length) : undefined;
}

/** Errors: as `checkVersions`. */
export function checkCondition([key, expected]: VersionCondition): void {
  checkVersions({ [key]: LIST.test(expected) ? MISSING : expected });
}

/** Says how a key differs from its condition; undefined if the condition holds. */
export function differenceOf(version: string, expected: string): string | undefined {
  const [prefix = '', kind] = LIST.exec(expected) ?? [];
  const isListed = (named: string): boolean => version !== MISSING && (named === '*' || named === version);
  const holds =
    kind === undefined
      ? version === expected
      : expected.slice(prefix.length).split(',').some(isListed) === (kind === 'in');
  if (holds) return undefined;
  return version === MISSING
    ? 'does not exist'
    : expected === MISSING || kind === 'not'
      ? 'exists already'
      : 'has changed';
}

/** Validates the versions, and returns them as a list of pairs. Errors: BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG. */
export function checkVersions(versions: Versions | undefined): VersionCondition[] {
  if (versions === undefined) return [];
  return Object.entries(checkOptions(versions)).map(([key, version]) => {
    if (typeof version === 'string' && VERSION.test(version)) return [checkKey(key), version];
    throw wrongArgument(`the version of "${key}" must be a text that version() has returned`, version);
  });
}
