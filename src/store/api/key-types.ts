/** Questions about a key of any type, also a custom one. */
import type { TypeName } from '../../crdt/crdt.js';
import { dataTypeOf } from '../data-types/data-type.js';
import { ContainerHandle } from '../data-types/handles/container.js';
import type { Store } from './store.js';

/** The number by which `elements` and the scans of elements take a type. */
export function tagOfType(type: TypeName): number {
  return dataTypeOf(type).crdt.tag;
}

/** The number of elements of a key; undefined if its type has none. */
export function elementCountOf(store: Store, type: TypeName, key: string): number | undefined {
  const handle: unknown = store.open(type, key);
  return handle instanceof ContainerHandle ? handle.size() : undefined;
}

/** Whether a key exists and owns its content. Gauges and presences do not: they consist of the shares of sessions. */
export function hasOwnContent(store: Store, key: string): boolean {
  const type = store.type(key);
  return type !== undefined && dataTypeOf(type).share === undefined;
}
