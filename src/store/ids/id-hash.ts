/** The stored form of an id: 84 bits of SHA-256, as ASCII. A weaker hash would let a tenant aim at the ids of others. */
import { digest } from 'lib0/hash/sha256';
import { utf8 } from '../../base/text.js';

export const HASH_LENGTH = 12;

export function hashOf(...parts: readonly (string | number)[]): string {
  const bytes = digest(utf8(JSON.stringify(parts)));
  const codes: number[] = [];
  for (let i = 0; i < HASH_LENGTH; i++) codes.push((bytes[i] as number) & 0x7f);
  return String.fromCharCode(...codes);
}

/** @param owner whose ids these are; empty for administrators and embedded programs */
export function hashOfWrite(owner: string, id: string, keys: Iterable<string>): string {
  return hashOf('write', owner, id, JSON.stringify([...new Set(keys)].sort()));
}
