/**
 * Model of the counter: the sum of the increments that no reset had seen. Example: the counter is at 5. `us` resets it
 * while `eu` adds 2, so it ends at 2.
 */
import * as type from '../../crdt/scalars/counter.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import type { Random } from '../random.js';
import { type Dotted, observedRemoveReference } from '../reference-type.js';
import { lastOwnDot, type OnStore, type Subject } from '../subject.js';
import { type Event, unobserved } from './event.js';

export type CounterOp = { readonly kind: 'increment'; readonly n: number } | { readonly kind: 'reset' };

export interface CounterValue {
  readonly value: number;
  /** Whether the key exists: at least one increment has survived all resets. */
  readonly live: boolean;
}

export function counterModel(events: readonly Event<CounterOp>[]): CounterValue {
  const resets = events.filter(({ op }) => op.kind === 'reset');
  const increments = events.filter(({ op }) => op.kind === 'increment');
  const surviving = unobserved(increments, resets);
  const value = surviving.reduce((sum, { op }) => sum + (op.kind === 'increment' ? op.n : 0), 0);
  return { value, live: surviving.length > 0 };
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<CounterOp> = {
  perform(store, key, op) {
    if (op.kind === 'increment') store.counter(key).increment(op.n);
    else store.counter(key).reset();
  },
  value: (store, key) => ({ value: store.counter(key).value(), live: store.type(key) === 'counter' }),
  deletionOps: () => [{ op: { kind: 'reset' } }],
  exists: (value) => (value as CounterValue).live,
  kinds: ['increment', 'reset'],
  // Makes one random write, if the simulation `allows` its kind. Returns the operations to record for the model.
  performRandom({ store, random, allows, handleOnce }, key) {
    if (random.chance(20) && allows('reset')) {
      store.counter(key).reset();
      return [{ op: { kind: 'reset' } }];
    }
    if (!allows('increment')) return [];
    const n = drawAmount(random);
    // Test both write paths: a long-lived handle, which `handleOnce` caches per process, and the store's direct method.
    const handle = handleOnce(() => store.counter(key));
    if (random.chance(50)) handle.increment(n);
    else store.increment(key, n);
    return [{ op: { kind: 'increment', n } }];
  },
  /** Identifies a write that the store made by itself. For a counter, that can only be the reset after its expiry. */
  describeBackgroundOp: (store, key) => (dot) =>
    lastOwnDot(store, type.counter.tag, key) === dot ? { op: { kind: 'reset' } } : undefined,
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const counterSubject: Subject<CounterOp> = {
  crdt: type.counter,
  draw: (random) => (random.chance(25) ? { kind: 'reset' } : { kind: 'increment', n: drawAmount(random) }),
  perform(slots, head, self, dot, op) {
    // `hasDroppedSums` is set once this replica has dropped a counter's tombstone. Its sum may then restart at zero, so
    // `increment` must keep other replicas from subtracting an old reset from the new sum.
    if (op.kind === 'increment') return type.increment(slots, head, self, dot, op.n, slots.hasDroppedSums);
    // Undefined means that the operation changes nothing, because the state is empty.
    return head === NO_SLOT ? undefined : type.reset(slots, head, self, dot);
  },
  value: (slots, head) => ({ value: type.value(slots, head), live: type.counter.isLive(slots, head) }),
  model: counterModel,
  onStore,
  // The reference implementation keeps a list of all increments, which a reset empties.
  reference: observedRemoveReference<CounterOp, number>(
    (dots, op, id) => (op.kind === 'reset' ? [] : [...dots, { ...id, value: op.n }]),
    (dots) => ({ value: total(dots), live: dots.length > 0 }),
  ),
};

/** Draws the amount of an increment. 0 is an edge case: it leaves the sum unchanged, but creates the key. */
function drawAmount(random: Random): number {
  return random.chance(5) ? 0 : random.between(-3, 9);
}

function total(dots: readonly Dotted<number>[]): number {
  return dots.reduce((sum, { value }) => sum + value, 0);
}
