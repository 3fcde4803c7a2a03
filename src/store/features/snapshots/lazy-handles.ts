/**
 * The handles of an embedded snapshot for large containers. A read of one element copies only that element. Any other
 * call copies the whole key, and that copy then serves all calls. Until then, the handle needs the open snapshot.
 */
import { finish, type Steps } from '../../../base/steps.js';
import type { TypeName } from '../../../crdt/crdt.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { List } from '../../data-types/handles/list.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { SetHandle } from '../../data-types/handles/set.js';
import { Sorted } from '../../data-types/handles/sorted.js';
import type { Access } from '../../writes/access.js';
import type { SnapshotView } from './snapshot-view.js';

/** The reads whose result does not depend on the other elements of their key. The element is their first operand. */
export const ELEMENT_READS = {
  map: ['get', 'has', 'type', 'ttl', 'expiryTime'],
  set: ['has'],
  sorted: ['has', 'score'],
  list: ['get'],
} as const;

const CLASSES = { map: MapHandle, set: SetHandle, sorted: Sorted, list: List };

type Method = (...operands: unknown[]) => unknown;

/**
 * Undefined if the key is to be copied at once. Errors: BAD_KEY, KEY_TOO_LONG, SNAPSHOT_CLOSED.
 * @param owner stays reachable as long as the handle needs it, because its collection would close the view
 */
export function lazyHandle(owner: { readonly view: SnapshotView }, type: TypeName, key: string): unknown {
  if (!Object.hasOwn(CLASSES, type)) return undefined;
  const Class = CLASSES[type as keyof typeof CLASSES];
  const reads: readonly PropertyKey[] = ELEMENT_READS[type as keyof typeof CLASSES];
  const { tag } = dataTypeOf(type).crdt;
  if (!owner.view.isReadByElements(key, tag)) return undefined;
  // The copy replaces the owner, so that a kept handle does not keep a forgotten snapshot open.
  let source: typeof owner | InstanceType<typeof Class> = owner;

  function call(name: PropertyKey, method: Method, operands: unknown[]): unknown {
    if ('view' in source && !reads.includes(name)) source = new Class(source.view.accessTo(key), key);
    if (!('view' in source)) return method.apply(source, operands);
    function* read(access: Access): Steps<unknown> {
      // The memory of the copy is checked between steps.
      yield;
      return method.apply(new Class(access, key), operands);
    }
    return finish(source.view.readElementInSteps(key, tag, operands[0] as string, read));
  }

  return new Proxy(Object.assign(Object.create(Class.prototype) as object, { key }), {
    get(shell, name): unknown {
      const member: unknown = Reflect.get(shell, name);
      if (typeof member !== 'function' || name in Object.prototype) return member;
      return (...operands: unknown[]) => call(name, member as Method, operands);
    },
  });
}
