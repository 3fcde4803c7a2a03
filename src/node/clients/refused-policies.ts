/**
 * Refuses the writes of a client to a collection whose policy the node has just refused. A client sends its writes right
 * after the declaration of a policy, without waiting for the answer. They would otherwise create documents with another
 * expiry than the program has declared.
 *
 * A refusal applies until the client has received it, or the connection ends. From then on, the client declares the
 * policy again before each new write, and itself rejects the writes that it has queued or would have to repeat.
 */
import { checkCollectionName, readDocumentKey } from '../../base/collection-name.js';
import type { MerganserError } from '../../base/error.js';
import { readCollectionOperand } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { isDocumentWrite } from './collections.js';

/** Limits the memory for a client that acknowledges nothing. */
const MAX_COLLECTIONS = 100;

export class RefusedPolicies {
  /** By the name of the collection: the number of the declaration among the writes of the client, and its error. */
  readonly #refusals = new Map<string, { readonly number: number; readonly error: MerganserError }>();

  /** Must be called before each write. Errors: that of the declaration. */
  check(key: string, operation: Operation): void {
    if (this.#refusals.size === 0) return;
    const { code } = operation;
    if (code === Op.store.declareCollection) this.#refusals.delete(collectionOf(operation));
    if (!isDocumentWrite(code) && code !== Op.store.delete) return;
    const refusal = this.#refusals.get(readDocumentKey(key)?.[0] ?? '');
    if (refusal !== undefined) throw refusal.error;
  }

  /** Must be called after each refused write. */
  noteRefusal(number: number, operation: Operation, error: MerganserError): void {
    if (operation.code !== Op.store.declareCollection || this.#refusals.size >= MAX_COLLECTIONS) return;
    const name = collectionOf(operation);
    if (name !== '') this.#refusals.set(name, { number, error });
  }

  /** Forgets the refusals that the client has received: those of the writes up to this number. */
  acknowledge(last: number): void {
    for (const [name, { number }] of this.#refusals) if (number <= last) this.#refusals.delete(name);
  }
}

/** The collection that a declaration names; empty if the declaration is invalid. */
function collectionOf(operation: Operation): string {
  try {
    return checkCollectionName(readCollectionOperand(operation).name);
  } catch {
    return '';
  }
}
