/** Validates keys, in the store and in the client. */
import { describeValue } from './argument.js';
import { fitsInBytes, isWellFormed } from './text.js';
import { MerganserError } from './error.js';
import { MAX_KEY_BYTES } from './limits.js';

/** Errors: BAD_KEY, KEY_TOO_LONG. */
export function checkKey(key: string): string {
  checkKeyStart(key);
  return checkKeyEncoding(key);
}

/** Errors: BAD_KEY if the key is not a string, empty or reserved. */
export function checkKeyStart(key: string): void {
  if (typeof key !== 'string' || key.length === 0)
    throw new MerganserError('BAD_KEY', `a key must be a non-empty string, not ${describeValue(key)}`);
  if (key.charCodeAt(0) === 0) throw new MerganserError('BAD_KEY', 'keys that start with U+0000 are reserved');
}

/** Errors: KEY_TOO_LONG, BAD_KEY for a lone surrogate. */
export function checkKeyEncoding(key: string): string {
  if (!fitsInBytes(key, MAX_KEY_BYTES))
    throw new MerganserError('KEY_TOO_LONG', `${describeValue(key)} takes more than ${MAX_KEY_BYTES} bytes`);
  if (!isWellFormed(key)) throw new MerganserError('BAD_KEY', `${describeValue(key)} contains a lone surrogate`);
  return key;
}
