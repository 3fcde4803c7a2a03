/**
 * Creates the identities with which processes sign their messages, for tests and simulations. A hash takes the place of
 * cryptography, so signatures are fast and the same in every run.
 */
import type { Identity } from '../sync/wire/identity.js';

/** @param name the name of the process, which must be unique in the test */
export function testIdentity(name: string): Identity {
  const key = `key of ${name}`;
  let challenges = 0;
  return {
    key,
    sign: (text) => signatureOf(key, text),
    verify: (owner, text, signature) => signature === signatureOf(owner, text),
    challenge: () => `${key} ${++challenges}`,
  };
}

/** Two FNV-1a hashes with different seeds. */
function signatureOf(key: string, text: string): string {
  let [one, two] = [0x811c9dc5, 0x01234567];
  const whole = `${key}\n${text}`;
  for (let i = 0; i < whole.length; i++) {
    one = Math.imul(one ^ whole.charCodeAt(i), 0x01000193);
    two = Math.imul(two ^ whole.charCodeAt(i), 0x01000193);
  }
  return `${(one >>> 0).toString(36)}.${(two >>> 0).toString(36)}`;
}
