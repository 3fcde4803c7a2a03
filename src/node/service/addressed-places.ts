/** The places that the operation of a client overwrites or removes (store/ids/write-order.ts). */
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { transactionOf } from '../../protocol/transaction.js';
import type { Engine } from '../../store/engine.js';
import type { Place } from '../../store/ids/versions.js';
import { namesOfChanges } from './collections.js';

export interface Addressed {
  readonly place: Place;
  readonly isRemoval: boolean;
}

/** The names of each place within the key. */
type Names = (operation: Operation) => string[][];

const whole: Names = () => [[]];
const named: Names = ({ name }) => [[name]];
const element: Names = ({ value }) => [[value as string]];
const elementOfField: Names = ({ name, value }) => [[name, value as string]];
const fields: Names = (operation) => namesOfChanges(operation).map((name) => [name]);

const { flag, map, presence, register, set, sorted, store } = Op;

const CODES: readonly (readonly [Names, readonly number[]])[] = [
  [whole, [store.delete, store.setDocument, register.set, register.delete, flag.enable, flag.disable]],
  [whole, [set.clear, map.clear, sorted.clear]],
  [named, [map.set, sorted.set, store.joinLeased]],
  [element, [set.add, set.delete, map.enable, map.disable, map.delete, sorted.delete]],
  [element, [presence.leave, store.leaveLeased]],
  [elementOfField, [map.add, map.remove]],
  [fields, [store.updateDocument, map.assign]],
];
const NAMES = new Map(CODES.flatMap(([names, codes]) => codes.map((code) => [code, names] as const)));

const REMOVALS: readonly number[] = [
  [store.delete, register.delete, flag.disable, presence.leave, store.leaveLeased],
  [set.delete, set.clear, sorted.delete, sorted.clear, map.delete, map.disable, map.remove, map.clear],
].flat();

const MAY_OVERWRITE = new Uint8Array(256);
for (const code of [...NAMES.keys(), store.transaction, store.take, store.expire]) MAY_OVERWRITE[code] = 1;

export function mayOverwrite(code: number): boolean {
  return MAY_OVERWRITE[code] === 1;
}

/** Call it right after the operation has succeeded. */
export function addressedBy(engine: Engine, key: string, operation: Operation): Addressed[] {
  const { code } = operation;
  if (code === store.transaction) {
    const { writes } = transactionOf(operation).readAll();
    return writes.flatMap((write) => addressedBy(engine, write.target.key, write.operation));
  }
  // The update of a missing document writes nothing.
  if (code === store.updateDocument && engine.type(key) === undefined) return [];
  const isRemoval = REMOVALS.includes(code);
  return NAMES.get(code)?.(operation).map((names) => ({ place: [key, ...names], isRemoval })) ?? [];
}
