/** The stored form of an id: 84 bits of SHA-256, as ASCII. A weaker hash would let a tenant aim at the ids of others. */
import { digest } from 'lib0/hash/sha256';
import { toBase64url } from '../../base/base64url.js';
import { charCodeAt, utf8 } from '../../base/text.js';

export const HASH_LENGTH = 12;
const CODES = Array.from({ length: HASH_LENGTH }, () => 0);

/** Returns one character for each byte. Servers have a faster function than the pure layers may import. */
export type Sha256 = (text: string) => string;

const portableSha256: Sha256 = (text) => String.fromCharCode(...digest(utf8(text)));

export function hashOf(...parts: readonly (string | number)[]): string {
  return hashOfParts(parts);
}

/** Like `hashOf`, for the name of a reserved key. */
export function printableHashOf(...parts: readonly string[]): string {
  return toBase64url(utf8(hashOfParts(parts)));
}

export function hashOfParts(parts: readonly unknown[], sha256: Sha256 = portableSha256): string {
  return shortened(sha256(JSON.stringify(parts)));
}

/** @param owner whose ids these are; empty for administrators and embedded programs */
export function hashOfWrite(
  owner: string,
  id: string,
  keys: readonly string[],
  sha256: Sha256 = portableSha256,
): string {
  return hashOfParts(['write', owner, id, keys.length < 2 ? keys : [...new Set(keys)].sort()], sha256);
}

export function hashOfScope(owner: string, id: string, scope: string, sha256?: Sha256): string {
  return hashOfParts(['scope', owner, id, scope], sha256);
}

function shortened(hash: string): string {
  for (let i = 0; i < HASH_LENGTH; i++) CODES[i] = charCodeAt.call(hash, i) & 0x7f;
  return String.fromCharCode.apply(null, CODES);
}
