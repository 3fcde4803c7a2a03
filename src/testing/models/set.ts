/**
 * Model of one element of an add-wins set. Each operation replaces the operations that its author had seen. The element
 * is present if an `add` remains. Example: `us` removes the element while `eu` concurrently adds it again. It stays.
 */
import * as type from '../../crdt/containers/set.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import type { Engine } from '../../store/engine.js';
import { observedRemoveReference } from '../reference-type.js';
import type { OnStore, RecordedOp, Subject } from '../subject.js';
import { INCONSISTENT_READS } from './containers.js';
import { type Event, unobserved } from './event.js';

export interface SetOp {
  readonly kind: 'add' | 'remove';
}

export function elementModel(events: readonly Event<SetOp>[]): boolean {
  // The operations that no other operation had seen, and so has replaced.
  const surviving = unobserved(events, events);
  return surviving.some(({ op }) => op.kind === 'add');
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<SetOp> = {
  // An operation does not name an element, so apply it to the fixed element "e".
  perform(store, key, op) {
    if (op.kind === 'add') store.set(key).add('e');
    else store.set(key).delete('e');
  },
  value(store, key) {
    const elements = store.set(key).values();
    return store.set(key).size() === elements.length ? elements.sort() : INCONSISTENT_READS;
  },
  deletionOps: removalsOfClear,
  exists: (elements) => (elements as unknown[]).length > 0,
  combineElements: (elements) =>
    [...elements].flatMap(([element, isPresent]) => (isPresent === true ? [element] : [])).sort(),
  kinds: ['add', 'remove', 'clear'],
  // Makes one random write, if the simulation `allows` its kind. Returns the operations to record for the model.
  performRandom({ store, random, elements, allows }, key) {
    const set = store.set(key);
    const element = `e${random.below(elements)}`;
    const dice = random.below(100);
    if (dice < 10 && allows('clear')) {
      const removed = removalsOfClear(store, key);
      set.clear();
      return removed;
    }
    if (dice < 40 && allows('remove')) {
      set.delete(element);
      return [{ op: { kind: 'remove' }, element }];
    }
    if (!allows('add')) return [];
    set.add(element);
    return [{ op: { kind: 'add' }, element }];
  },
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const setSubject: Subject<SetOp> = {
  crdt: type.set,
  draw: (random) => ({ kind: random.chance(60) ? 'add' : 'remove' }),
  perform(slots, head, self, dot, op) {
    if (op.kind === 'add') return type.add(slots, head, self, dot);
    // Undefined means that the operation changes nothing, because the state is empty.
    return head === NO_SLOT ? undefined : type.remove(slots, head, self, dot);
  },
  value: (slots, head) => type.set.isLive(slots, head),
  model: elementModel,
  onStore,
  // The reference implementation keeps a list of the surviving adds. Each operation replaces the whole list.
  reference: observedRemoveReference<SetOp, true>(
    (_dots, op, id) => (op.kind === 'add' ? [{ ...id, value: true }] : []),
    (dots) => dots.length > 0,
  ),
};

/** The operations that a clear will perform: one removal per element. Call it before the clear. */
function removalsOfClear(store: Engine, key: string): RecordedOp<SetOp>[] {
  return store
    .set(key)
    .values()
    .map((element) => ({ op: { kind: 'remove' }, element }));
}
