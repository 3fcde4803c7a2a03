/**
 * After the node has refused a client's policy for a collection, refuses the client's writes to that collection too. A
 * client sends its writes right after the declaration of a policy, without waiting for the answer. They would otherwise
 * create documents with another expiry than the program has declared.
 *
 * The node cannot tell which handle of the client has sent a write. So the valid policy of another handle does not end a
 * refusal; only `configure` or the same policy does. Otherwise, a refusal applies until the client has received it, or the connection ends. From then on, the client declares the
 * policy again before each new write, and itself rejects the writes that it has queued or would have to repeat.
 */
import { checkCollectionName, readDocumentKey } from '../../base/collection-name.js';
import type { MerganserError } from '../../base/error.js';
import { hashText } from '../../base/hash.js';
import { readCollectionOperand } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { isDocumentWrite } from './collections.js';

/** Limits the memory for a client that acknowledges nothing. */
const MAX_COLLECTIONS = 100;

interface Refusal {
  /** The number of the declaration among the writes of the client. */
  readonly number: number;
  readonly policyHash: number;
  readonly error: MerganserError;
}

export class RefusedPolicies {
  /** By the name of the collection. */
  readonly #refusals = new Map<string, Refusal>();

  /** Must be called before each write. Errors: that of the declaration. */
  check(key: string, operation: Operation): void {
    if (this.#refusals.size === 0) return;
    if (operation.code === Op.store.declareCollection) this.#noteDeclaration(operation);
    const refusal = this.#refusals.get(collectionWrittenBy(key, operation) ?? '');
    if (refusal !== undefined) throw refusal.error;
  }

  /** Must be called after each refused write. */
  noteRefusal(number: number, operation: Operation, error: MerganserError): void {
    if (operation.code !== Op.store.declareCollection || this.#refusals.size >= MAX_COLLECTIONS) return;
    const declared = declarationIn(operation);
    if (declared !== undefined) this.#refusals.set(declared.name, { number, policyHash: declared.policyHash, error });
  }

  /** Forgets the refusals that the client has received: those of the writes up to this number. */
  acknowledge(last: number): void {
    for (const [name, { number }] of this.#refusals) if (number <= last) this.#refusals.delete(name);
  }

  #noteDeclaration(operation: Operation): void {
    const declared = declarationIn(operation);
    if (declared === undefined) return;
    const { name, policyHash, replaces } = declared;
    if (replaces || this.#refusals.get(name)?.policyHash === policyHash) this.#refusals.delete(name);
  }
}

/** Undefined if the operation is no write of a collection. */
function collectionWrittenBy(key: string, operation: Operation): string | undefined {
  const { code } = operation;
  if (code === Op.store.take) return readCollectionOperand(operation).name;
  return isDocumentWrite(code) || code === Op.store.delete ? readDocumentKey(key)?.[0] : undefined;
}

/** Undefined if the declaration is invalid. */
function declarationIn(operation: Operation): { name: string; policyHash: number; replaces: boolean } | undefined {
  try {
    const { name, indexes, unique, ttl, backing, replaces = false } = readCollectionOperand(operation);
    const policyHash = hashText(JSON.stringify({ indexes, unique, ttl, backing }));
    return { name: checkCollectionName(name), policyHash, replaces };
  } catch {
    return undefined;
  }
}
