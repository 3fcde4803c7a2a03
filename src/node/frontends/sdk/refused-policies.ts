/**
 * After the node has refused a client's policy for a collection (its indexes, TTL and backing store), refuses the
 * client's writes to that collection too. The client pipelines its writes behind the declaration of the policy, so they
 * would otherwise create documents with a different TTL than the application has declared.
 *
 * A refusal ends in one of these cases:
 *
 * - The client acknowledges the error, or the connection ends. The client then takes over: it rejects its queued and
 *   unanswered writes itself, and declares the policy again before each new write.
 * - The client declares the same policy again, or replaces the policy with `configure`.
 *
 * Declaring a different, valid policy does not end a refusal. The client may have several handles for one collection,
 * each with its own policy, and the node cannot tell which handle has sent a write.
 */
import { checkCollectionName, readDocumentKey } from '../../../base/collection-name.js';
import type { MerganserError } from '../../../base/error.js';
import { hashText } from '../../../base/hash.js';
import { readCollectionOperand } from '../../../protocol/collections.js';
import { Op } from '../../../protocol/methods.js';
import type { Operation } from '../../../protocol/operands.js';
import { isDocumentWrite } from '../../service/collections.js';

/** Limits the memory for a client that acknowledges nothing. */
const MAX_COLLECTIONS = 100;

interface Refusal {
  /** The sequence number of the refused declaration among the client's writes. */
  readonly number: number;
  /** Recognises a later declaration of the same policy. */
  readonly policyHash: number;
  readonly error: MerganserError;
}

export class RefusedPolicies {
  /** By the name of the collection. */
  readonly #refusals = new Map<string, Refusal>();

  /**
   * Must be called before each write. If the policy of the write's collection was refused, throws that error again. If
   * the write is itself a declaration, it may end the refusal instead.
   */
  check(key: string, operation: Operation): void {
    if (this.#refusals.size === 0) return;
    if (operation.code === Op.store.declareCollection) this.#endRefusalIfRedeclared(operation);
    const refusal = this.#refusals.get(collectionWrittenBy(key, operation) ?? '');
    if (refusal !== undefined) throw refusal.error;
  }

  /** Must be called after each refused write. */
  noteRefusal(number: number, operation: Operation, error: MerganserError): void {
    if (operation.code !== Op.store.declareCollection || this.#refusals.size >= MAX_COLLECTIONS) return;
    const declared = declarationIn(operation);
    if (declared !== undefined) this.#refusals.set(declared.name, { number, policyHash: declared.policyHash, error });
  }

  /** Forgets the refusals up to the write number `last`, because the client has received their errors. */
  acknowledge(last: number): void {
    for (const [name, { number }] of this.#refusals) if (number <= last) this.#refusals.delete(name);
  }

  /** Ends a refusal if the client retries or replaces the policy. If that fails too, `noteRefusal` records it anew. */
  #endRefusalIfRedeclared(operation: Operation): void {
    const declared = declarationIn(operation);
    if (declared === undefined) return;
    const { name, policyHash, replaces } = declared;
    if (replaces || this.#refusals.get(name)?.policyHash === policyHash) this.#refusals.delete(name);
  }
}

/** The name of the collection in which an operation changes documents; undefined for other operations. */
function collectionWrittenBy(key: string, operation: Operation): string | undefined {
  const { code } = operation;
  if (code === Op.store.take) return readCollectionOperand(operation).name;
  // A transaction has a document as its target if it writes that through a collection with a policy.
  return isDocumentWrite(code) || code === Op.store.delete || code === Op.store.transaction
    ? readDocumentKey(key)?.[0]
    : undefined;
}

/** Decodes a declaration; undefined if it is invalid. `replaces` is true if it comes from `configure`. */
function declarationIn(operation: Operation): { name: string; policyHash: number; replaces: boolean } | undefined {
  try {
    const { name, indexes, unique, ttl, backing, replaces = false } = readCollectionOperand(operation);
    const policyHash = hashText(JSON.stringify({ indexes, unique, ttl, backing }));
    return { name: checkCollectionName(name), policyHash, replaces };
  } catch {
    return undefined;
  }
}
