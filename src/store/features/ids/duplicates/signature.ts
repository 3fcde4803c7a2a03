/**
 * The text by which a receipt or a page makes writes known. It consists of plain hashes, and of *signatures*. A
 * signature has the hash of an id, and one *entry* for each operation of its write (naming.ts):
 *
 *   signature = marker, hash of the id, entry…      entry = hash of the id with the operation, check of the amount
 *
 * Only a marker is not ASCII. It has the number of entries, and whether the write has a scope.
 *
 * Release 0.9 takes each 12 characters for a hash, so the parts have that length. The hash of the id is mixed with the
 * first entry, or that release would find each reuse of an id contested.
 */
import { assert } from '../../../../base/assert.js';
import { HASH_LENGTH, hashOf } from '../../../writes/id-hash.js';

export interface Signature {
  readonly id: string;
  readonly isScoped: boolean;
  readonly entries: readonly string[];
}

/** A plain hash, or a signature. */
export type Part = string | Signature;

export const MAX_ENTRIES: number = 16;
export const ID_LENGTH: number = HASH_LENGTH - 1;
const OPERATION_LENGTH = HASH_LENGTH - 2;
const [MARKER, SCOPED, COUNT] = [0x80, 0x40, 0x3f];
/** The largest prime that fits into two characters. */
const AMOUNT_CHECKS = 16_381;

/**
 * Whole amounts have the same check only if they differ by a multiple of AMOUNT_CHECKS, and others by chance.
 * @param hash of the id with the operation
 */
export function entryOf(hash: string, amount: number): string {
  const operation = hash.slice(0, OPERATION_LENGTH);
  if (!Number.isInteger(amount)) return operation + hashOf(amount).slice(OPERATION_LENGTH);
  const check = Math.abs(amount) % AMOUNT_CHECKS;
  return operation + String.fromCharCode(check >> 7, check & 0x7f);
}

/** An entry without its amount. */
export function operationIn(entry: string): string {
  return entry.slice(0, OPERATION_LENGTH);
}

/** What the write claims for one of its operations. Unlike a plain hash, it is longer than HASH_LENGTH. */
export function claimOf({ id }: Signature, entry: string): string {
  return id + operationIn(entry);
}

export function claimsOf(signature: Signature): string[] {
  return signature.entries.map((entry) => claimOf(signature, entry));
}

export function textOf({ id, isScoped, entries }: Signature): string {
  const [first] = entries;
  if (first === undefined) return '';
  assert(entries.length <= MAX_ENTRIES, 'a marker holds the number of entries');
  return String.fromCharCode(MARKER | (isScoped ? SCOPED : 0) | entries.length) + mixed(id, first) + entries.join('');
}

export function partsOf(text: string): Part[] {
  const parts: Part[] = [];
  for (let at = 0; at < text.length; at += HASH_LENGTH) {
    const marker = text.charCodeAt(at);
    const unit = text.slice(at, at + HASH_LENGTH);
    const entries: string[] = [];
    for (let left = marker < MARKER ? 0 : marker & COUNT; left > 0; left--) {
      at += HASH_LENGTH;
      entries.push(text.slice(at, at + HASH_LENGTH));
    }
    const first = entries[0];
    parts.push(
      first === undefined ? unit : { id: mixed(unit.slice(1), first), isScoped: (marker & SCOPED) !== 0, entries },
    );
  }
  return parts;
}

export function isSignature(part: Part): part is Signature {
  return typeof part !== 'string';
}

export function beginsWithSignature(text: string): boolean {
  return text.charCodeAt(0) >= MARKER;
}

/** The plain hashes, and the claims of all operations. */
export function claimsIn(text: string): string[] {
  const claims: string[] = [];
  for (const part of partsOf(text))
    if (isSignature(part)) claims.push(...claimsOf(part));
    else claims.push(part);
  return claims;
}

interface KnownClaims {
  knows(claim: string): boolean;
  mayKnowClaimsOf(id: string): boolean;
}

/** Most ids are new, so their operations are not looked up. */
export function knownAmong(parts: readonly Part[], index: KnownClaims): string[] {
  const known: string[] = [];
  for (const part of parts) {
    if (isSignature(part) && !index.mayKnowClaimsOf(part.id)) continue;
    for (const claim of isSignature(part) ? claimsOf(part) : [part]) if (index.knows(claim)) known.push(claim);
  }
  return known;
}

const CODES = Array.from({ length: ID_LENGTH }, () => 0);

function mixed(id: string, entry: string): string {
  for (let i = 0; i < ID_LENGTH; i++) CODES[i] = id.charCodeAt(i) ^ entry.charCodeAt(i);
  return String.fromCharCode.apply(null, CODES);
}
