/**
 * The one rule that says whether two writes with the same id of the same owner are the same write:
 *
 *   both have a scope   if the scopes are equal
 *   otherwise           if they share an operation: a method on a key, field or element, with the sign of its amount
 *
 * Values are not compared, because a retry may compute another time. But the second write is refused, instead of being
 * skipped, if it shows that it is no retry: a shared operation has another amount, or each has an operation that the
 * other lacks.
 *
 * Cost: one SHA-256 and 12 bytes for each operation (signature.ts). A large write keeps those with the lowest hashes, so
 * that equal writes keep the same ones (Broder 1997).
 */
import { MerganserError } from '../../../../base/error.js';
import { compareUtf16 } from '../../../../base/text-order.js';
import type { Access } from '../../../writes/access.js';
import { hashOfParts, hashOfScope } from '../../../writes/id-hash.js';
import { amountsByOperation } from '../../../writes/write-operations.js';
import { type FurtherClaims, hashesIn, NO_FURTHER_CLAIMS } from './claims.js';
import { FormerNames } from './former-names.js';
import type { Records } from './records.js';
import { claimOf, entryOf, ID_LENGTH, MAX_ENTRIES, operationIn, type Signature, textOf } from './signature.js';
import type { IdName, WriteContent } from './write-name.js';

/** How a receipt or a page makes a write known. */
export interface Claims {
  readonly text: string;
  /** Those of its plain hashes after the first. */
  readonly further: FurtherClaims;
}

export class Naming {
  readonly #records: Records;
  readonly #former: FormerNames;

  constructor(access: Access, records: Records) {
    this.#records = records;
    this.#former = new FormerNames(access, records);
  }

  /**
   * Returns the claim under which the write is known. For a new write, returns a function for its claims, which belongs
   * into its transaction. Errors: ID_REUSED.
   */
  examine(name: IdName, content: WriteContent): string | (() => Claims) {
    const records = this.#records;
    const { owner, id, scope, sha256 } = name;
    const scoped = scope === undefined ? undefined : hashOfScope(owner, id, scope, sha256);
    if (scoped !== undefined && records.knows(scoped)) {
      if (name.request !== undefined && !records.hasSignatureOf(hashOfId(name), scoped))
        this.#former.checkRequest(name);
      return scoped;
    }
    const signature = signatureOf(name, content);
    const unclaimed: string[] = [];
    let shared: string | undefined;
    const isNewId = !records.mayKnowClaimsOf(signature.id);
    if (isNewId) unclaimed.push(...signature.entries);
    for (const entry of isNewId ? [] : signature.entries) {
      const claim = claimOf(signature, entry);
      const earlier = records.signaturesWith(claim);
      if (earlier.length === 0) unclaimed.push(entry);
      const same = earlier.filter(({ isScoped }) => !isScoped || !signature.isScoped);
      if (same.some((other) => isRetryOf(other, signature))) return claim;
      if (same.length > 0) shared = claim;
    }
    if (shared !== undefined) throw reused();
    // Only the first of several scopes claims an operation, or each further one would be contested.
    const text = textOf({ id: signature.id, isScoped: signature.isScoped, entries: unclaimed });
    return (
      this.#former.find(name, content) ??
      (() => {
        if (!this.#former.areClaimed()) return { text: (scoped ?? '') + text, further: NO_FURTHER_CLAIMS };
        const [first, further] = this.#former.claimsOf(name, content, scoped);
        return { text: first + hashesIn(further).join('') + text, further };
      })
    );
  }
}

function hashOfId({ owner, id, sha256 }: IdName): string {
  return hashOfParts(['id', owner, id], sha256).slice(0, ID_LENGTH);
}

function signatureOf(name: IdName, { operations }: WriteContent): Signature {
  const { owner, id, scope, sha256 } = name;
  // An empty write counts once too.
  const amounts = operations.length === 0 ? [['', 0] as const] : amountsByOperation(operations);
  const entries: string[] = [];
  for (const [operation, amount] of amounts)
    entries.push(entryOf(hashOfParts(['entry', owner, id, operation], sha256), amount));
  return {
    id: hashOfId(name),
    isScoped: scope !== undefined,
    entries: entries.length > MAX_ENTRIES ? entries.sort(compareUtf16).slice(0, MAX_ENTRIES) : entries,
  };
}

function isRetryOf({ entries: earlier }: Signature, { entries }: Signature): boolean {
  const shared = entries.filter((entry) => earlier.some((other) => other.startsWith(operationIn(entry))));
  const isNested = shared.length === Math.min(entries.length, earlier.length);
  return isNested && shared.every((entry) => earlier.includes(entry));
}

function reused(): MerganserError {
  return new MerganserError(
    'ID_REUSED',
    'an earlier write with this id has made one of these operations with another amount, or together with other operations; nothing was done. Give each write its own id or scope',
  );
}
