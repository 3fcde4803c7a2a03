/** Makes a handle that is opened in an embedded transaction with an id report its operations (writes/write-operations.ts). */
import { documentPrefix } from '../../base/collection-name.js';
import { type BuiltIn, SCHEMA } from '../../crdt/schema.js';
import type { Effects } from '../writes/effects.js';
import { KEY_CODES, placeIn, type WriteOperation } from '../writes/write-operations.js';

/** The handle may outlive its transaction, so it asks for the recorder at each call. */
export interface EffectsSource {
  readonly effects?: Effects | undefined;
}

type Write = (...operands: unknown[]) => unknown;

/** Their effects tell the operation, with the amount in stored units. */
const ADD_AMOUNTS: readonly string[] = ['increment', 'decrement', 'window add', 'quantiles add', 'top add'];

/** Replaces a method of this one object. */
function recordCalls(
  source: EffectsSource,
  handle: object,
  method: string,
  describe: (...operands: unknown[]) => WriteOperation,
): void {
  const write = (Reflect.get(handle, method) as Write).bind(handle);
  const recorded: Write = (...operands) => {
    const recorder = source.effects?.recorder;
    return recorder === undefined ? write(...operands) : recorder.run(describe(...operands), () => write(...operands));
  };
  Reflect.set(handle, method, recorded);
}

export function recordWrites(source: EffectsSource, type: BuiltIn, handle: { readonly key: string }): void {
  const writes = Object.entries<{ readonly code: number; readonly takes?: string }>(SCHEMA[type].writes);
  for (const [method, { code, takes = '' }] of writes)
    if (method in handle && !ADD_AMOUNTS.includes(method) && !ADD_AMOUNTS.includes(`${type} ${method}`))
      recordCalls(source, handle, method, (first, second) => ({
        code,
        key: handle.key,
        ...placeIn(takes, first, second),
        fields: takes === 'fields' ? fieldsOf(first) : undefined,
      }));
}

export function recordDocumentWrites(source: EffectsSource, collection: { readonly name: string }): void {
  const prefix = documentPrefix(collection.name);
  for (const method of ['set', 'update', 'delete'] as const)
    recordCalls(source, collection, method, (id, changes) => ({
      code: KEY_CODES[method],
      key: prefix + String(id),
      fields: method === 'update' ? fieldsOf(changes) : undefined,
    }));
}

/** The write itself refuses what is no object. */
function fieldsOf(changes: unknown): string[] {
  return Object.keys(changes ?? {});
}
