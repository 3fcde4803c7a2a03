/** Finds the documents that an operation needs from a backing store (objects/documents/unloaded-documents.ts). */
import type { UnloadedDocuments } from '../../objects/index.js';
import { isWrite, Op, typeOf } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { transactionOf } from '../../protocol/transaction.js';

/**
 * Begins the loads for an operation whose permissions were checked. Undefined if it can run now.
 * @param loaded the keys for which this request has waited already; receives the new ones
 */
export function loadFor(
  documents: UnloadedDocuments,
  key: string,
  operation: Pick<Operation, 'code' | 'value'>,
  loaded?: Set<string>,
): Promise<unknown> | undefined {
  const { code, value } = operation;
  const load = (name: unknown): Promise<void> | undefined => {
    if (typeof name !== 'string' || loaded?.has(name) === true) return undefined;
    const loading = documents.load(name, !isWrite(code) && code !== Op.store.transaction);
    if (loading !== undefined) loaded?.add(name);
    return loading;
  };
  switch (code) {
    case Op.store.setDocument:
    case Op.register.set:
      return documents.loading(key)?.catch(() => undefined);
    case Op.store.updateDocument:
    case Op.store.delete:
    case Op.store.expire:
      return load(key);
    case Op.store.version:
    case Op.store.elementVersion:
    case Op.store.ttl:
    case Op.store.settings:
      return load(value);
    case Op.store.transaction: {
      const { conditions, writes } = transactionOf(operation).readAll();
      const loads = [
        ...conditions.map(([name]) => load(name)),
        ...writes.map((write) => loadFor(documents, write.target.key, write.operation, loaded)),
      ].filter((one) => one !== undefined);
      return loads.length === 0 ? undefined : Promise.all(loads);
    }
    default:
      return typeOf(code) === 'map' || typeOf(code) === 'register' ? load(key) : undefined;
  }
}
