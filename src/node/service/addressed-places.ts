/** The places that the operation of a client overwrites or removes (store/features/ids/sessions/session-order.ts). */
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { transactionOf } from '../../protocol/transaction.js';
import type { Engine } from '../../store/engine.js';
import type { Addressed } from '../../store/features/ids/sessions/session-order.js';
import { namesOfChanges } from './collections.js';
import { type Address, kindOfWrite } from './write-kinds.js';

/** The names of each place within the key. */
const NAMES: Readonly<Record<Address, (operation: Operation) => string[][]>> = {
  key: () => [[]],
  name: ({ name }) => [[name]],
  element: ({ value }) => [[value as string]],
  'element of field': ({ name, value }) => [[name, value as string]],
  fields: (operation) => namesOfChanges(operation).map((name) => [name]),
};

/** Call it right after the operation has succeeded. */
export function addressedBy(engine: Engine, key: string, operation: Operation): Addressed[] {
  const { code } = operation;
  if (code === Op.store.transaction) {
    const { writes } = transactionOf(operation).readAll();
    return writes.flatMap((write) => addressedBy(engine, write.target.key, write.operation));
  }
  // The update of a missing document writes nothing.
  if (code === Op.store.updateDocument && engine.type(key) === undefined) return [];
  const { address, isRemoval = false } = kindOfWrite(code);
  return address === undefined ? [] : NAMES[address](operation).map((names) => ({ place: [key, ...names], isRemoval }));
}
