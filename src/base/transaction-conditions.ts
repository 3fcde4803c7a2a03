/** The conditions of a transaction: versions that keys must still have. */
import { checkOptions, wrongArgument } from './argument.js';
import { checkKey } from './key.js';

/** Key → version, as `store.version(key)` returns it. */
export type Versions = Readonly<Record<string, string>>;

export type VersionCondition = readonly [key: string, version: string];

/** 16 hexadecimal digits, or '0' for a key that must not exist. */
const VERSION = /^(?:0|[0-9a-f]{16})$/;

/** Validates the versions, and returns them as a list of pairs. Errors: BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG. */
export function checkVersions(versions: Versions | undefined): VersionCondition[] {
  if (versions === undefined) return [];
  return Object.entries(checkOptions(versions)).map(([key, version]) => {
    if (typeof version === 'string' && VERSION.test(version)) return [checkKey(key), version];
    throw wrongArgument(`the version of "${key}" must be a text that version() has returned`, version);
  });
}
