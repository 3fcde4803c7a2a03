/**
 * The hashes under which release 0.9 knows a write with an id. They are looked up, because stored receipts have them.
 * They are also claimed while such a receipt can still arrive, as from the disk of a member that has skipped a release.
 *
 * That release names a write by its *identity*, the id with the keys. Over HTTP it adds the operations (claims.ts).
 */
import { MerganserError } from '../../../../base/error.js';
import type { Access } from '../../../writes/access.js';
import { hashOfParts, hashOfWrite } from '../../../writes/id-hash.js';
import type { WriteOperation } from '../../../writes/write-operations.js';
import { claimsInGroup, type FurtherClaims, Group, isClaimedOutside } from './claims.js';
import type { Records } from './records.js';
import type { IdName, WriteContent } from './write-name.js';

/** Beyond this, a write claims its methods for all its keys. */
const MAX_OPERATIONS = 16;

export class FormerNames {
  readonly #access: Access;
  readonly #records: Records;
  #hasEnded = false;

  constructor(access: Access, records: Records) {
    this.#access = access;
    this.#records = records;
  }

  /**
   * Whether a new receipt must claim them. That ends once the earlier receipts of all members have arrived.
   * A stored receipt without them proves the same, also after a restart.
   */
  areClaimed(): boolean {
    const { frontier, replica } = this.#access;
    this.#hasEnded ||=
      this.#records.hasBareSignature ||
      (frontier.awaited('ids').length === 0 && replica.cluster.hasWritesOfEarlierRuns());
    return !this.#hasEnded;
  }

  /** The known hash that makes the write a duplicate, if any. Errors: those of `checkRequest`. */
  find(name: IdName, content: WriteContent): string | undefined {
    if (!this.#records.mayKnowPlainHashes) return undefined;
    const [known, identity] = [this.#records, identityOf(name, content)];
    if (!known.knows(identity)) return undefined;
    if (isClaimedOutside(known, identity, name.scope === undefined ? Group.requests : Group.scopes)) {
      this.checkRequest(name);
      return identity;
    }
    if (name.scope !== undefined) return undefined;
    const { exact, methods } = operationsOf(name, identity, content);
    const shared = [...exact, ...methods].find((hash) => known.knows(hash));
    if (shared !== undefined) this.checkRequest(name);
    return shared;
  }

  /**
   * Call it for a write that only a receipt of that release knows. It has no amounts, so an HTTP request must equal the
   * first one, as in that release. Errors: ID_REUSED.
   */
  checkRequest({ request }: IdName): void {
    if (request === undefined || this.#records.knows(request)) return;
    throw new MerganserError(
      'ID_REUSED',
      'another request had this Idempotency-Key; nothing was done. Give each write its own key',
    );
  }

  /** @param scoped the hash of the id with its scope, if it has one */
  claimsOf(name: IdName, content: WriteContent, scoped?: string): [first: string, further: FurtherClaims] {
    const identity = identityOf(name, content);
    const request = name.request === undefined ? [] : [name.request];
    if (scoped !== undefined) return [scoped, claimsInGroup(this.#records, identity, Group.scopes, request)];
    const { exact, methods } = operationsOf(name, identity, content);
    const [first, ...others] = [...request, ...(exact.length > MAX_OPERATIONS ? methods : exact)];
    return [first as string, claimsInGroup(this.#records, identity, Group.requests, others)];
  }
}

/** The keys of a write outside a transaction. */
export function keysOfSingleWrite({ key, name, element }: WriteOperation): string[] {
  const keys = [key];
  if (name !== undefined) keys.push(`\u0000field ${name}`);
  if (element !== undefined) keys.push(`\u0000element ${element}`);
  return keys;
}

function identityOf({ owner, id, sha256 }: IdName, { keys }: WriteContent): string {
  return hashOfWrite(owner, id, keys, sha256);
}

function operationsOf(
  { sha256 }: IdName,
  identity: string,
  { operations }: WriteContent,
): Record<'exact' | 'methods', string[]> {
  const hashesOf = (parts: readonly unknown[][]): string[] =>
    Array.from(new Map(parts.map((one) => [JSON.stringify(one), one])).values(), (one) =>
      hashOfParts(['operation', identity, ...one], sha256),
    );
  const methodOf = ({ code, amount = 0 }: WriteOperation): unknown[] => [code, amount < 0];
  return {
    exact: hashesOf(
      operations.length === 0 ? [[]] : operations.map((one) => [...methodOf(one), ...keysOfSingleWrite(one)]),
    ),
    methods: hashesOf(operations.map(methodOf)),
  };
}
