/**
 * Model of a list, and its adapter for the test harness (a `Subject`). Each element is a cell that behaves as a
 * register (register.ts): it keeps the writes that nothing has overwritten or removed. The list shows the elements that
 * have such a write, in the order of their identifiers.
 *
 * Example: `us` removes an element while `eu` sets it to "b". The removal has not seen that write, so the element stays
 * with the value "b".
 */
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import type { Value } from '../../base/value.js';
import * as type from '../../crdt/containers/list.js';
import type { Engine } from '../../store/engine.js';
import type { OnStore, RecordedOp, Scene, Subject } from '../subject.js';
import { byName, INCONSISTENT_READS, isFull, liveElements } from './containers.js';
import { registerSubject } from './register.js';
import type { RegisterOp } from './register-value.js';

type Elements = (readonly [id: string, value: Value])[];

export const REMOVAL: RegisterOp = { kind: 'delete' };

/** The test adapter for one element of a list or stream: a register without increments and expiry. */
export const elementSubject: Subject<RegisterOp> = {
  ...registerSubject,
  draw(random) {
    if (random.chance(30)) return REMOVAL;
    return { kind: 'set', time: FIRST_TIMESTAMP + random.below(5), value: random.pick(['a', 'b', 7, null]) };
  },
};

/**
 * Computes the expected elements, sorted by id.
 * @param cells by element id: its concurrent values with the winner first; empty if the element was removed
 */
export function shownElements(cells: ReadonlyMap<string, unknown>): Elements {
  const shown = [...cells].flatMap(([id, values]): Elements => {
    const [winner] = values as Value[];
    return winner === undefined ? [] : [[id, winner]];
  });
  return shown.sort(byName);
}

/** Reads the actual elements from the store, and checks that `range`, `values`, `get` and `size` agree. */
function readElements(store: Engine, key: string): Elements | typeof INCONSISTENT_READS {
  const list = store.list<Value>(key);
  const all = list.range(0, Number.MAX_SAFE_INTEGER);
  const values = list.values();
  const haveSameValues = all.every(({ id, value }, i) => list.get(id) === value && values[i] === value);
  const haveSameLength = values.length === all.length && list.size() === all.length;
  return haveSameValues && haveSameLength ? all.map(({ id, value }) => [id, value]) : INCONSISTENT_READS;
}

/**
 * Calls a random method of the list, and returns its operations for the model. `dice` selects the method. If that
 * method is impossible or disabled in this simulation, control falls through to the next method.
 */
function performRandom({ store, random, allows, unique }: Scene, key: string): readonly RecordedOp<RegisterOp>[] {
  const list = store.list<Value>(key);
  const all = list.range(0, Number.MAX_SAFE_INTEGER);
  const dice = random.below(100);
  if (dice < 5 && allows('clear')) {
    const removed = removalsOfClear(store, key);
    list.clear();
    return removed;
  }
  const value = unique();
  // Call this after the write, when `clock.last` is the timestamp of that write.
  const writeOf = (element: string): RecordedOp<RegisterOp>[] => [
    { op: { kind: 'set', time: store.replica.clock.last, value }, element },
  ];
  const chosen = all.length === 0 ? undefined : random.pick(all).id;
  if (chosen !== undefined && dice < 35 && allows('remove')) {
    list.delete(chosen);
    return [{ op: REMOVAL, element: chosen }];
  }
  // The simulator keeps lists small: `isFull` limits the number of elements, including removed ones.
  const mayInsert = !isFull(store, type.list, key);
  const prefersAssignment = dice < 50 || !mayInsert;
  if (chosen !== undefined && prefersAssignment && allows('assign')) {
    list.set(chosen, value);
    return writeOf(chosen);
  }
  if (!mayInsert || !allows('insert')) return [];
  if (chosen === undefined || dice < 60) list.append(value);
  else if (dice < 70) list.prepend(value);
  else if (dice < 85) list.insertBefore(chosen, value);
  else list.insertAfter(chosen, value);
  // The value is unique, so it identifies the new element.
  const inserted = list.range(0, Number.MAX_SAFE_INTEGER).find((element) => element.value === value);
  return writeOf(inserted?.id ?? 'none');
}

/** The operations that a clear will perform: one removal per element. Call it before the clear. */
function removalsOfClear(store: Engine, key: string): RecordedOp<RegisterOp>[] {
  return liveElements(store, type.list, key).map((element) => ({ op: REMOVAL, element }));
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<RegisterOp> = {
  perform(store, key, op) {
    const list = store.list(key);
    // A register operation names no element. So a write appends an element, and a removal deletes the first one.
    if (op.kind === 'set') list.append(op.value);
    else for (const { id } of list.range(0, 1)) list.delete(id);
  },
  value: readElements,
  combineElements: shownElements,
  deletionOps: removalsOfClear,
  exists: (elements) => (elements as Elements).length > 0,
  kinds: ['insert', 'assign', 'remove', 'clear'],
  performRandom,
};

export const listSubject: Subject<RegisterOp> = { ...elementSubject, crdt: type.list, onStore };
